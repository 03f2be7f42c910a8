package lane

import (
	"testing"
	"time"
)

func TestLoanLastsWhileTheBorrowerMakesProgress(t *testing.T) {
	type phase struct {
		polls       int
		held, moves bool
	}
	working, stuck, free := phase{30, true, true}, phase{30, true, false}, phase{1, false, true}
	for name, c := range map[string]struct {
		phases []phase
		active bool
	}{
		"nobody borrows":                  {[]phase{{30, false, false}}, false},
		"a borrower works":                {[]phase{working}, true},
		"between two windows":             {[]phase{working, free}, true},
		"the borrower has left":           {[]phase{working, free, free}, false},
		"a slow window":                   {[]phase{working, {12, true, false}}, true},
		"the borrower hangs":              {[]phase{working, stuck}, false},
		"the owner then makes progress":   {[]phase{stuck, working}, false},
		"the owner was stuck before that": {[]phase{{30, false, false}, {1, true, false}}, true},
	} {
		var n loan
		var next int64
		now := time.Unix(1, 0)
		for _, p := range c.phases {
			for range p.polls {
				now = now.Add(loanPoll)
				if p.moves {
					next++
				}
				n.observe(p.held, next, now)
			}
		}
		if n.active() != c.active {
			t.Errorf("%s: got %v, want %v", name, n.active(), c.active)
		}
	}
}
