package verdicts

import (
	"math"
	"time"

	"github.com/stream-arrow/twgd/pipeline/internal/proof"
)

// Shortage is the reason why background audits cannot keep up with a stream. It is empty if they can.
type Shortage string

// The shortages.
const (
	TooShort Shortage = "time"     // the audits use their whole budget
	TooRare  Shortage = "interval" // they have time, but retention deletes records between two of them
)

// setbacksToWarn is the number of consecutive audits that must fall behind. A burst can span two intervals.
const setbacksToWarn = 3

// Pace records how the background audits of a sink keep up with its stream. The zero value means that nothing is known.
// The counts are offsets, as of the last audit.
type Pace struct {
	Budget    float64 `json:"budget"`              // of that audit, in seconds
	Arrived   int64   `json:"arrived,omitempty"`   // since the audit before it
	Gained    int64   `json:"gained,omitempty"`    // verified for the first time
	Backlog   int64   `json:"backlog,omitempty"`   // left unverified for lack of time
	Unwritten int64   `json:"unwritten,omitempty"` // in raw, but not yet in the sink

	Inherited bool     `json:"inherited,omitempty"` // the backlog predates this budget, and has not grown since
	Expiring  bool     `json:"expiring,omitempty"`  // retention has deleted unverified records
	Setbacks  int      `json:"setbacks,omitempty"`  // consecutive audits that have fallen behind
	Shortage  Shortage `json:"shortage,omitempty"`
}

// after returns the pace after another audit that has passed.
//
// An audit falls behind if it runs out of time before it has verified as many offsets as have arrived, or if unverified
// ones have expired. Comparing the backlog's size would miss a stream whose backlog only retention keeps constant.
func (p Pace) after(inc proof.Increment, unwritten int64, budget time.Duration) Pace {
	next := Pace{Budget: budget.Seconds(), Gained: inc.Gained, Backlog: inc.Skipped, Unwritten: unwritten}
	if p.Budget != next.Budget {
		next.Inherited = next.Backlog > 0
		return next
	}
	caughtUp := max(0, p.Unwritten-unwritten) // a sink that catches up writes faster than the stream will
	next.Arrived = max(0, inc.New-caughtUp)
	grew := next.Backlog > 0 && next.Arrived > next.Gained
	recovering := p.Inherited && !grew
	next.Inherited = recovering && next.Backlog > 0
	next.Expiring = inc.Expired > 0 && !recovering
	if !grew && !next.Expiring {
		return next
	}
	next.Setbacks = p.Setbacks + 1
	switch {
	case next.Expiring && p.Backlog > 0:
		next.Shortage = TooShort
	case next.Setbacks < setbacksToWarn:
	case grew:
		next.Shortage = TooShort
	default:
		next.Shortage = TooRare
	}
	return next
}

// MostTimeShare is the limit of Schedule.TimeShare. An audit must end before its next slot, or it would miss that slot.
const MostTimeShare = 0.8

// Remedy is the change of a Schedule that ends a shortage. One of TimeShare and Every is set.
type Remedy struct {
	TimeShare    float64
	Every        time.Duration
	Insufficient bool // even MostTimeShare is too little
}

// Remedy returns false if the audits keep up, or if none has run with this schedule's budget yet.
func (s *Schedule) Remedy(p Pace) (Remedy, bool) {
	const margin = 1.5 // for the variation of the rates, and to work off the backlog
	if p.Shortage == "" || p.Budget != s.Budget().Seconds() {
		return Remedy{}, false
	}
	overload := max(1, float64(p.Arrived)/float64(max(p.Gained, 1)))
	if p.Shortage == TooRare {
		every := time.Duration(float64(s.Every) / overload / margin)
		if every > time.Minute {
			every = every.Truncate(time.Minute)
		}
		return Remedy{Every: max(every.Truncate(time.Second), time.Second)}, true
	}
	needed := overload * p.Budget / s.Every.Seconds()
	return Remedy{TimeShare: min(math.Ceil(100*needed*margin)/100, MostTimeShare), Insufficient: needed >= MostTimeShare}, true
}
