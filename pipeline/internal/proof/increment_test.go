package proof

import (
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
)

func TestIncrementTellsNewSkippedAndExpiredOffsetsApart(t *testing.T) {
	set := func(bounds ...int64) (s record.SpanSet) {
		for i := 0; i < len(bounds); i += 2 {
			s.Add(record.Span{From: bounds[i], To: bounds[i+1]})
		}
		return s
	}
	for name, c := range map[string]struct {
		retained, since int64
		before          record.SpanSet
		want            Increment
	}{
		"the first audit":            {retained: 10, want: Increment{New: 90, Gained: 10, Skipped: 80}},
		"all is verified":            {before: set(0, 90), want: Increment{New: 10, Gained: 10}},
		"verified offsets expire":    {retained: 50, before: set(0, 70), want: Increment{New: 30, Gained: 10, Skipped: 20}},
		"the first backlog expires":  {retained: 50, before: set(60, 95), want: Increment{New: 5, Gained: 5, Skipped: 10}},
		"skipped offsets expire":     {retained: 50, before: set(20, 30, 60, 90), want: Increment{New: 10, Gained: 10, Skipped: 10, Expired: 20}},
		"new offsets expire":         {retained: 90, before: set(20, 30), want: Increment{New: 70, Gained: 10, Expired: 60}},
		"max_age precedes retention": {retained: 50, since: 55, before: set(20, 30, 60, 90), want: Increment{New: 10, Gained: 10, Skipped: 5}},
	} {
		selected := set(90, 100)
		after := c.before.Clone()
		after.Union(selected)
		var got Increment
		got.Add(Step{Written: set(0, 100), Retained: record.Span{From: c.retained, To: 100}, Since: c.since, Before: c.before, Selected: selected, After: after})
		if got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}
