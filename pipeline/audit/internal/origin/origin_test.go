package origin

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/forget"
	"github.com/stream-arrow/twgd/sources"
)

var orders = record.Partition{Topic: "orders"}

// log delivers each record in a batch of its own, and then fails with err.
func log(err error, all ...record.Record) Read {
	return func(_ context.Context, _ record.Partition, _ record.Span, f func(*record.Batch) error) error {
		for _, r := range all {
			if err := f(&record.Batch{Records: []record.Record{r}}); err != nil {
				return err
			}
		}
		return err
	}
}

func (d Differences) String() string {
	text := fmt.Sprint(d.Count)
	for _, n := range d.Named {
		text += strings.TrimRight(fmt.Sprintf(" | %s@%d %s", n.Place, n.Offset, n.Changed), " ")
	}
	return text
}

func TestOffsetsAreComparedInEveryPart(t *testing.T) {
	v := []byte("v")
	c := ByOffset{
		Source: log(nil, record.Record{Offset: 0}, record.Record{Offset: 1, Value: []byte{}}, record.Record{Offset: 2, Key: v, Timestamp: 1},
			record.Record{Offset: 3, Headers: []record.Header{{Key: "h"}}}, record.Record{Offset: 5, Value: v}, record.Record{Offset: 6}, record.Record{Offset: 8}),
		Raw: log(nil, record.Record{Offset: 1}, record.Record{Offset: 2}, record.Record{Offset: 3, Headers: []record.Header{{Key: "h", Value: v}}},
			record.Record{Offset: 4}, record.Record{Offset: 5, Value: v}, record.Record{Offset: 7}),
	}
	var r Result
	if err := c.Compare(t.Context(), orders, record.Span{To: 9}, forget.Erased{Offsets: record.NewSpanSet(record.Span{From: 8, To: 9}), Below: 3}, &r); err != nil {
		t.Fatal(err)
	}
	got := fmt.Sprintf("%d compared, %d erased, %d only in raw; %v; %v", r.Compared, r.Erased, r.OnlyInRaw, r.Certain, r.Excusable)
	if want := "7 compared, 1 erased, 2 only in raw; 4 | @1 value | @2 key, timestamp | @3 headers | @6; 1 | @0"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestAFailedReadIsNoDifference(t *testing.T) {
	failure, two := errors.New("unreachable"), []record.Record{{Offset: 0}, {Offset: 1}}
	for _, c := range []ByOffset{{Raw: log(failure, two[0]), Source: log(nil, two...)}, {Raw: log(nil, two...), Source: log(failure, two[0])}} {
		var r Result
		if err := c.Compare(t.Context(), orders, record.Span{To: 2}, forget.Erased{}, &r); !errors.Is(err, failure) || r.Compared != 1 || r.Certain.Count+r.OnlyInRaw != 0 {
			t.Errorf("got %+v, %v", r, err)
		}
	}
}

// headerSchemas takes the header "schema" as the schema's text.
type headerSchemas struct{}

func (headerSchemas) AvroOf(_ context.Context, r *record.Record) (string, error) {
	return string(r.Header("schema")), nil
}

func row(place, value string, more ...record.Header) record.Record {
	return record.Record{Value: []byte(value), Headers: append(more, record.Header{Key: record.HeaderOrigin, Value: []byte(place)})}
}

func originals(all ...record.Record) (out []sources.Original) {
	for _, r := range all {
		out = append(out, sources.Original{Record: r})
	}
	return out
}

// match uses runs of a few entries, so that they are merged.
func match(t *testing.T, o MatchOptions, source []sources.Original, raw ...record.Record) Result {
	t.Helper()
	if o.Schemas = (headerSchemas{}); o.Share == 0 {
		o.Share = 1
	}
	m := NewMatcher(o)
	defer m.Close()
	m.sorter.Memory = 2000
	for i := range source {
		if err := m.Original(t.Context(), &source[i]); err != nil {
			t.Fatal(err)
		}
	}
	r, err := m.Match(t.Context(), func(f func(record.Partition, *record.Record) error) (err error) {
		for i := 0; i < len(raw) && err == nil; i++ {
			raw[i].Offset = int64(i)
			err = f(orders, &raw[i])
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestContentsAreMatched(t *testing.T) {
	schema := func(fields string) record.Header {
		return record.Header{Key: "schema", Value: []byte(`{"type":"record","name":"r","fields":[` + fields + `]}`)}
	}
	narrow, wide := schema(`{"name":"n","type":"int"}`), schema(`{"name":"added","type":["null","string"]},{"name":"n","type":"long"}`)
	for name, c := range map[string]struct {
		source []sources.Original
		raw    []record.Record
		want   string
	}{
		"renamed":        {originals(row("b:1", "x"), row("b:2", "x")), []record.Record{row("a:1", "x"), row("a:2", "x"), row("a:3", "deleted")}, "0"},
		"changed":        {originals(row("a:1", "x"), row("a:2", "y")), []record.Record{row("a:1", "x"), row("a:2", "z")}, "1 | a:2@1 content"},
		"one of equals":  {originals(row("a:1", "x"), row("a:2", "x"), row("a:3", "x")), []record.Record{row("a:1", "x"), row("a:3", "x")}, "1 | a:2@0"},
		"repeated":       {[]sources.Original{{Record: row("p1", "x"), MayRepeat: true}, {Record: row("p2", "x"), MayRepeat: true}}, []record.Record{row("p1", "x")}, "0"},
		"by key":         {[]sources.Original{{Record: record.Record{Key: []byte("7"), Value: []byte("new")}, Place: "page 2"}}, []record.Record{{}, {Key: []byte("7")}}, "1 | page 2@1 content"},
		"null and empty": {[]sources.Original{{Record: record.Record{Value: []byte{}}, Place: "m"}}, []record.Record{{}}, "1 | m@0"},
		"exact":          {[]sources.Original{{Record: row("1:1", "x", record.Header{Key: "h"}), Exact: true}}, []record.Record{row("1:1", "x")}, "1 | 1:1@0 content"},
		"evolved":        {originals(row("b:1", "\x00\x02", wide), row("b:2", "\x02\x02s\x04", wide)), []record.Record{row("a:1", "\x02", narrow), row("a:2", "\x04", narrow)}, "1 | b:2@0"},
	} {
		r := match(t, MatchOptions{}, c.source, c.raw...)
		if got := r.Excusable.String(); got != c.want || r.Compared != int64(len(c.source)) {
			t.Errorf("%s: got %s of %d, want %s", name, got, r.Compared, c.want)
		}
	}
}

func TestRecordsBeforeTheHorizonHaveExpired(t *testing.T) {
	horizon := time.Unix(1000, 0)
	r := match(t, MatchOptions{Horizon: horizon}, []sources.Original{
		{Record: row("old:1", "a"), Arrived: horizon.Add(-time.Second)}, {Record: row("old:2", "b"), Arrived: horizon.Add(-time.Second)},
		{Record: row("new:1", "c"), Arrived: horizon}, {Record: row("undated:1", "d")},
	}, row("old:2", "b"))
	if got := r.Excusable.String(); got != "2 | new:1@0 | undated:1@0" || r.Expired != 1 || r.Compared != 3 {
		t.Errorf("got %s in %+v", got, r)
	}
}

func TestNothingExcusesAnAlteredRecord(t *testing.T) {
	horizon := time.Unix(1000, 0)
	r := match(t, MatchOptions{Horizon: horizon}, []sources.Original{
		{Record: row("a:1", "kept"), Altered: true}, {Record: row("a:2", "new"), Altered: true, Arrived: horizon.Add(-time.Second)}, {Record: row("b:1", "erased")},
	}, row("a:1", "kept"))
	if got := fmt.Sprint(r.Certain, "; ", r.Excusable); got != "1 | a:2@0; 1 | b:1@0" {
		t.Errorf("got %s", got)
	}
}

func TestDifferencesEqualThoseOfAMultiset(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var source []sources.Original
	var raw []record.Record
	balance := map[string]int64{}
	for i := range 6000 {
		value := fmt.Sprint(random.IntN(4000))
		source, balance[value] = append(source, sources.Original{Record: row(fmt.Sprintf("a:%05d", i), value)}), balance[value]+1
		value = fmt.Sprint(random.IntN(4000))
		raw, balance[value] = append(raw, row(fmt.Sprint("b:", i), value)), balance[value]-1
	}
	var want int64
	for _, n := range balance {
		want += max(n, 0)
	}
	got := match(t, MatchOptions{}, source, raw...).Excusable
	if got.Count != want || len(got.Named) != MaxNamed || !slices.IsSortedFunc(got.Named, func(a, b Difference) int { return strings.Compare(a.Place, b.Place) }) {
		t.Errorf("%d differences, %d named; want %d, %d named in the source's order", got.Count, len(got.Named), want, MaxNamed)
	}
}

func TestASampleSelectsTheSameRecordsOnBothSides(t *testing.T) {
	var all []record.Record
	for i := range 4000 {
		all = append(all, row(fmt.Sprint(i), fmt.Sprint(i)))
	}
	if r := match(t, MatchOptions{Share: 0.25}, originals(all...), all...); r.Excusable.Count != 0 || r.Compared < 700 || r.Compared > 1300 {
		t.Errorf("got %+v", r)
	}
}

func TestRetentionExcusesNothingInAnotherPartition(t *testing.T) {
	horizon, old, other := time.Unix(1000, 0), time.Unix(1, 0), record.Partition{Topic: "orders", Number: 1}
	r := match(t, MatchOptions{Horizon: horizon, Horizons: map[record.Partition]time.Time{orders: horizon}}, []sources.Original{
		{Record: row("a:1", "a"), Arrived: old, Log: &orders}, {Record: row("b:1", "b"), Arrived: old, Log: &other},
	})
	if got := r.Excusable.String(); r.Expired != 1 || got != "1 | b:1@0" {
		t.Errorf("%d expired, and %s missing", r.Expired, got)
	}
}
