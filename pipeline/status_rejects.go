package pipeline

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/sinks"
)

// Rejecting describes a sink's current series of rejects, which ends after five minutes without one.
type Rejecting struct {
	Records int64  `json:"records"`
	Cause   string `json:"cause"` // of a record with the most frequent reason
}

const rejectingFor = 5 * time.Minute

// plus adds the rejects of another node. Either may be nil.
func (r *Rejecting) plus(other *Rejecting) *Rejecting {
	if r == nil || other == nil {
		return cmp.Or(r, other)
	}
	sum := &Rejecting{Records: r.Records + other.Records, Cause: r.Cause}
	if other.Records > r.Records {
		sum.Cause = other.Cause
	}
	return sum
}

// recentRejects follows what this process rejects. The zero value is ready, and safe for concurrent use.
type recentRejects struct {
	mu     sync.Mutex
	bySink map[string]*rejectSeries
}

type rejectSeries struct {
	last     time.Time
	records  int64
	byReason map[string]*Rejecting // at most maxLogged
}

func (r *recentRejects) add(sink string, list []sinks.Reject, now time.Time) {
	if len(list) == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.bySink == nil {
		r.bySink = map[string]*rejectSeries{}
	}
	series := r.bySink[sink]
	if series == nil || now.Sub(series.last) > rejectingFor {
		series = &rejectSeries{byReason: map[string]*Rejecting{}}
		r.bySink[sink] = series
	}
	series.last = now
	series.records += int64(len(list))
	for i := range list {
		why := list[i].Why()
		if series.byReason[why] == nil && len(series.byReason) < maxLogged {
			series.byReason[why] = new(Rejecting)
		}
		if same := series.byReason[why]; same != nil {
			same.Records++
			same.Cause = cmp.Or(list[i].Detail, list[i].Reason)
		}
	}
}

// of returns nil if the sink's series has ended.
func (r *recentRejects) of(sink string, now time.Time) *Rejecting {
	r.mu.Lock()
	defer r.mu.Unlock()
	series := r.bySink[sink]
	if series == nil || now.Sub(series.last) > rejectingFor {
		return nil
	}
	leading := slices.MaxFunc(slices.Collect(maps.Values(series.byReason)), func(a, b *Rejecting) int {
		return cmp.Or(cmp.Compare(a.Records, b.Records), cmp.Compare(a.Cause, b.Cause))
	})
	return &Rejecting{Records: series.records, Cause: fmt.Sprintf("%.160s", leading.Cause)}
}

// rejectSummary describes the sink that is rejecting the most records. It returns "" if none is, or if all were repaired.
func (st *Status) rejectSummary() string {
	rejecting := slices.DeleteFunc(slices.Clone(st.Sinks), func(k SinkStatus) bool { return k.Rejecting == nil })
	if len(rejecting) == 0 || st.Quarantine.Records == 0 {
		return ""
	}
	k := slices.MaxFunc(rejecting, func(a, b SinkStatus) int { return cmp.Compare(a.Rejecting.Records, b.Rejecting.Records) })
	return fmt.Sprintf("sink %s has rejected %s recently (%s); see `twgd quarantine causes`", k.Name, records(Count(k.Rejecting.Records)), k.Rejecting.Cause)
}
