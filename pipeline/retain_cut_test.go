package pipeline

import (
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
)

func TestCut(t *testing.T) {
	files := []record.Span{{From: 30, To: 50}, {From: 45, To: 70}}
	for name, c := range map[string]struct {
		cut
		limit, to, heldBack int64
	}{
		"nothing is old":           {cut{first: 10, have: 100}, 100, 10, 0},
		"by age":                   {cut{old: 40, surplus: 20, have: 100}, 100, 40, 0},
		"by size":                  {cut{old: 20, surplus: 40, have: 100}, 100, 40, 0},
		"age waits for a sink":     {cut{old: 40, have: 30}, 100, 30, 10},
		"size waits for a sink":    {cut{surplus: 40, have: 30}, 100, 30, 10},
		"too old to wait":          {cut{old: 80, tooOld: 60, have: 30}, 100, 60, 20},
		"in files of two sinks":    {cut{tooOld: 60, have: 20, whole: files}, 100, 30, 0},
		"behind these files":       {cut{tooOld: 70, have: 20, whole: files}, 100, 70, 0},
		"a segment begins in them": {cut{tooOld: 70, have: 20, whole: files}, 65, 30, 0},
		"the sinks have them":      {cut{old: 60, have: 70, whole: files}, 100, 60, 0},
		"a file begins before raw": {cut{first: 40, tooOld: 60, have: 40, whole: files}, 100, 40, 0},
	} {
		if to, held := c.upTo(c.limit), c.waiting().Len(); to != c.to || held != c.heldBack {
			t.Errorf("%s: up to %d with %d held back, want %d with %d", name, to, held, c.to, c.heldBack)
		}
	}
}
