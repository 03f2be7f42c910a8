package complete

import (
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
)

func TestCutIsReachedOnlyWithoutHoles(t *testing.T) {
	p, idle := record.Partition{Topic: "orders"}, record.Partition{Topic: "orders", Number: 1}
	for name, c := range map[string]struct {
		covered, excused []record.Span
		reached          bool
	}{
		"all of raw":                      {covered: []record.Span{{From: 10, To: 20}}, reached: true},
		"rows that are older than raw":    {covered: []record.Span{{From: 2, To: 25}}, reached: true},
		"nothing":                         {},
		"not the last offset":             {covered: []record.Span{{From: 10, To: 19}}},
		"not the first offset":            {covered: []record.Span{{From: 11, To: 20}}},
		"a hole":                          {covered: []record.Span{{From: 10, To: 12}, {From: 13, To: 20}}},
		"a hole before raw":               {covered: []record.Span{{From: 2, To: 5}, {From: 10, To: 20}}},
		"an accepted hole before raw":     {covered: []record.Span{{From: 2, To: 5}, {From: 10, To: 20}}, excused: []record.Span{{From: 5, To: 10}}, reached: true},
		"a hole that is accepted in part": {covered: []record.Span{{From: 2, To: 5}, {From: 10, To: 20}}, excused: []record.Span{{From: 5, To: 9}}},
	} {
		cut := Cut{Time: time.Unix(1000, 0), Needs: NewCompact(map[record.Partition]record.Span{p: {From: 10, To: 20}, idle: {From: 7, To: 7}}),
			Excused: Coverage{p: record.NewSpanSet(c.excused...)}}
		if got := cut.ReachedBy(Coverage{p: record.NewSpanSet(c.covered...)}); got != c.reached {
			t.Errorf("a table with %s: reached is %v", name, got)
		}
	}
}

func TestCommitKeepsTheInheritedTimeUnlessItReachesALaterCut(t *testing.T) {
	const early, late = "2027-01-01T00:00:00Z", "2027-01-01T01:00:00Z"
	p := record.Partition{Topic: "orders"}
	for _, c := range []struct {
		inherited, cut string
		covered        int64
		want           string
	}{{early, late, 5, late}, {early, late, 4, early}, {late, early, 5, late}, {Unknown, early, 5, early}, {"", late, 4, ""}, {early, "", 5, early}} {
		cut := Cut{Time: Parse(c.cut), Needs: NewCompact(map[record.Partition]record.Span{p: {To: 5}})}
		if got := Next(c.inherited, cut, Coverage{p: record.NewSpanSet(record.Span{To: c.covered})}); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
