package rejectlog

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/sinks"
)

// Series describes consecutive rejects of a sink.
type Series struct {
	Records int64
	Cause   string // of a record with the most frequent reason
}

// seriesGap is the time without a reject after which a series ends.
const seriesGap = 5 * time.Minute

// Recent has the latest series of each sink in this process. The zero value is ready, and safe for concurrent use.
type Recent struct {
	mu     sync.Mutex
	bySink map[string]*tally
}

// tally counts the rejects of one series.
type tally struct {
	last     time.Time
	records  int64
	byReason map[string]*Series // at most maxLogged
}

// Add adds rejects to the series of a sink, or starts a new series with them.
func (r *Recent) Add(sink string, list []sinks.Reject, now time.Time) {
	if len(list) == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.bySink == nil {
		r.bySink = map[string]*tally{}
	}
	series := r.bySink[sink]
	if series == nil || now.Sub(series.last) > seriesGap {
		series = &tally{byReason: map[string]*Series{}}
		r.bySink[sink] = series
	}
	series.last = now
	series.records += int64(len(list))
	for i := range list {
		why := list[i].Why()
		if series.byReason[why] == nil && len(series.byReason) < maxLogged {
			series.byReason[why] = new(Series)
		}
		if same := series.byReason[why]; same != nil {
			same.Records++
			same.Cause = cmp.Or(list[i].Detail, list[i].Reason)
		}
	}
}

// Of returns the series of a sink, or nil if it has ended.
func (r *Recent) Of(sink string, now time.Time) *Series {
	r.mu.Lock()
	defer r.mu.Unlock()
	series := r.bySink[sink]
	if series == nil || now.Sub(series.last) > seriesGap {
		return nil
	}
	leading := slices.MaxFunc(slices.Collect(maps.Values(series.byReason)), func(a, b *Series) int {
		return cmp.Or(cmp.Compare(a.Records, b.Records), cmp.Compare(a.Cause, b.Cause))
	})
	return &Series{Records: series.records, Cause: fmt.Sprintf("%.160s", leading.Cause)}
}
