package verdicts

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
)

func TestAnAuditThatHasFailedDuringABacklogIsRepeatedOnceAfterIt(t *testing.T) {
	for name, c := range map[string]struct {
		missingAfterwards *record.Span
		want              string
	}{
		"the backlog was the cause": {nil, Verified},
		"rows are still missing":    {&record.Span{To: 5}, Failed},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(cl *cluster) {
				var lagging atomic.Bool
				w, _ := cl.start("a")
				go w.WatchBacklogs(cl.Context(), func(string) bool { return lagging.Load() })
				time.Sleep(20 * time.Minute)
				lagging.Store(true)
				cl.with(func() { cl.missing = &record.Span{To: 9} })
				if runs := cl.during(20 * time.Minute); len(runs) != 1 {
					cl.Fatalf("%d audits ran during the outage, want the scheduled one", len(runs))
				}
				cl.shows(w, Failed, "")

				cl.with(func() { cl.missing = c.missingAfterwards })
				lagging.Store(false)
				if runs := cl.during(time.Minute); len(runs) != 1 {
					cl.Errorf("%d audits ran in the minute after the backlog, want 1", len(runs))
				}
				cl.shows(w, c.want, "")

				lagging.Store(true)
				time.Sleep(time.Minute)
				lagging.Store(false)
				if runs := cl.during(20 * time.Minute); len(runs) != 0 {
					cl.Errorf("%d audits ran after a backlog that had none", len(runs))
				}
			})
		})
	}
}
