package tables

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/sinks"
)

// chainOf returns n tables t1, t2 and so on, of which each reads the one before it. t0 is the stream.
func chainOf(n int, first, others string) Definitions {
	d := Definitions{Stream: "t0"}
	for i, columns := 0, first; i < n; i, columns = i+1, others {
		d.Tables = append(d.Tables, Config{Name: fmt.Sprint("t", i+1), SQL: fmt.Sprintf("select %s from t%d", columns, i)})
	}
	return d
}

func TestLimitsOfTheGraph(t *testing.T) {
	if mistakes := chainOf(MaxDepth, "n", "n").Mistakes(); len(mistakes) > 0 {
		t.Errorf("the longest chain: %v", mistakes)
	}
	const tooDeep = "table t17, line 1, column 15: a table may be 16 queries below the stream"
	if mistakes := chainOf(MaxDepth+1, "n", "n").Mistakes(); len(mistakes) != 1 || mistakes[0].Error() != tooDeep {
		t.Errorf("a longer chain: %v", mistakes)
	}
	for n, want := range map[int][]string{MaxTables: nil, MaxTables + 1: {"a stream may have 64 tables, and has 65"}} {
		var got []string
		chainOf(n, "n", "n").Check(func(_, _, text string) { got = append(got, text) })
		if !slices.Equal(got, want) {
			t.Errorf("%d tables: %q, want %q", n, got, want)
		}
	}
}

// Each table doubles a text of n*n*10 bytes. Records 0 to 7 fit, but not in one batch.
func TestWorkerRejectsOnlyTheRecordsThatAreTooLarge(t *testing.T) {
	d := chainOf(MaxDepth, "repeat('x', n * n * 10) as x", "x || x as x")
	d.Tables[MaxDepth-1].SQL = fmt.Sprintf("select length(x || x) + octet_length(x || x) as x from t%d", MaxDepth-1)
	tap, err := New(d, nil, true).Try(d.Tables[MaxDepth-1])
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	decoding := Decoding{Decode: new(offsetDecoder).decode, Reject: func(_ *sinks.Batch, _ int, _, detail string) sinks.Reject { return sinks.Reject{Detail: detail} }}
	for w, b := tap.Worker(false), offsetBatch(9); b != nil; {
		s, ok := w.Derive(t.Context(), b, decoding)
		if !ok {
			if needed, err := w.Prepare(t.Context()); !needed || err != nil {
				t.Fatalf("Prepare returned %v, %v", needed, err)
			}
			continue
		}
		for row, r := range s.Rows.Records {
			got = append(got, fmt.Sprint(r.Offset, ":", s.Rows.Values.Column(0).Value(row).Int()/(20<<15)))
		}
		for _, r := range s.Rejects {
			got = append(got, r.Detail)
		}
		b = s.Rest
	}
	if want := "0:0 1:1 2:4 3:9 4:16 5:25 6:36 7:49 table t16, column x: a value would exceed 16 MiB"; strings.Join(got, " ") != want {
		t.Errorf("got %q, want %s", got, want)
	}
}
