package tablesink

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
)

var p0, p1 = record.Partition{Topic: "t"}, record.Partition{Topic: "t", Number: 1}

// runs has a run for each pair of offsets.
func runs(bounds ...int64) (out []datafile.Run) {
	for i := 0; i < len(bounds); i += 2 {
		out = append(out, datafile.Run{Span: record.Span{From: bounds[i], To: bounds[i+1]}})
	}
	return out
}

func every(step, from, to int64) (out []datafile.Run) {
	for o := from; o < to; o += step {
		out = append(out, runs(o, o+1)...)
	}
	return out
}

func divided(rows, maxRows int64, files ...located) []Spans {
	all := record.NewSpanSet(record.Span{To: 100})
	d := division{offsets: Spans{p0: all, p1: all}, extents: map[record.Partition][]extent{}}
	for _, f := range files {
		d.add(1, f)
	}
	return d.parts(rows, maxRows)
}

func TestPartsFollowFiles(t *testing.T) {
	f := func(want string, rows, maxRows int64, files ...located) {
		t.Helper()
		got := ""
		for _, part := range divided(rows, maxRows, files...) {
			got += fmt.Sprintf("{%v; %v}", part[p0], part[p1])
		}
		if got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	first, second := located{p0: runs(5, 30), p1: runs(0, 60)}, located{p0: runs(40, 90), p1: runs(60, 100)}
	f("{[0, 100); [0, 100)}", 10, 1000)
	f("{[0, 100); [0, 100)}", 1000, 1000, first, second)
	f("{[0, 40); [0, 60)}{[40, 100); [60, 100)}", 10, 1000, second, first)
	f("{[0, 20); [0, 30)}{[20, 40); [30, 60)}{[40, 70); [60, 80)}{[70, 100); [80, 100)}", 10, 50, first, second)
	// A backlog was written beside new records.
	f("{[0, 10) [90, 100); [50, 100)}{[10, 90); [0, 50)}", 10, 1000, located{p0: runs(0, 10, 90, 100), p1: runs(50, 100)}, located{p0: runs(10, 90), p1: runs(0, 50)})
	// Two table partitions share each load.
	f("{[0, 50); }{[50, 100); [0, 100)}", 10, 1000, located{p0: every(2, 0, 50)}, located{p0: every(2, 50, 100)}, located{p0: every(2, 1, 50)}, located{p0: every(2, 51, 100)})
}

func TestPartsHaveEachOffsetOnce(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 300 {
		files := make([]located, random.IntN(8))
		for i := range files {
			from := random.Int64N(99)
			files[i] = located{[]record.Partition{p0, p1}[random.IntN(2)]: every(1+random.Int64N(3), from, from+1+random.Int64N(100-from))}
		}
		parts := divided(1+random.Int64N(50), 1+random.Int64N(100), files...)
		for _, p := range []record.Partition{p0, p1} {
			var all record.SpanSet
			var sum int64
			for _, part := range parts {
				all.Union(part[p])
				sum += part[p].Len()
			}
			if sum != 100 || all.String() != "[0, 100)" {
				t.Fatalf("files %v are divided into %v", files, parts)
			}
		}
	}
}

func TestIndexesBeyondMemoryAreKept(t *testing.T) {
	var c IndexCache
	defer c.Close()
	c.put("small", datafile.Index{})
	c.held = maxCachedRuns
	o0, o1 := datafile.OriginOf(p0), datafile.OriginOf(p1)
	index := func(n int64) datafile.Index {
		return datafile.Index{o0: {{Span: record.Span{From: 70, To: 80}, Position: n}, {Span: record.Span{From: 3, To: 4}, Position: 20}}, o1: runs(n, 9)}
	}
	for n := range int64(3) {
		c.put(fmt.Sprint(n), index(n))
	}
	for _, n := range []int64{2, 0, 0, 1} {
		got, known := c.runs(fmt.Sprint(n), o0, record.NewSpanSet(AllOffsets))
		if !known || !reflect.DeepEqual(got, index(n)[o0]) || !reflect.DeepEqual(c.get(fmt.Sprint(n)), index(n)) {
			t.Errorf("file %d has %v", n, got)
		}
	}
	if got, known := c.runs("1", datafile.Origin{Topic: "other"}, record.NewSpanSet(AllOffsets)); !known || got != nil || len(c.indexes) != 1 || c.get("3") != nil {
		t.Errorf("another topic has %v, and %d indexes are in memory", got, len(c.indexes))
	}
}
