package simulation

import (
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
)

func TestLossOfUncountedRowsEndsWithThePrintedRemedy_Slow(t *testing.T) {
	t.Parallel()
	expectNoViolation(t, scenario{Seed: *seedFlag, Nodes: 1, Shifts: 1, Shift: 10 * time.Second, Gap: 10 * time.Second,
		Traffic: 3 * time.Second, Hurried: true, Actions: []string{"drop an uncounted table"}})
}

// dropUncountedTable drops a table that was unreachable while raw deleted its oldest records. The node could not count
// their rows, so it reports them as lost records.
func dropUncountedTable(o *operator) {
	t := table{Stream: orders, Sink: "archive", Format: iceberg}
	o.sleep(time.Minute) // so that the table has rows
	setRetention(o)
	o.sleep(time.Minute)
	o.store.setBroken(t, fails)
	o.sleep(6 * time.Minute)
	o.store.setBroken(t, sound)
	o.damageTable(t)
	o.await("a gap to be recorded", func() bool { return len(o.store.listOpenGaps(orders)) > 0 })
	if o.audit() == 0 {
		o.fail(falseSuccess, "the audit has passed, although %v has lost records", t)
	}
	defer o.disturbing()()
	o.apply(o.anyMachine())
	o.acceptLosses()
}

// acceptGaps runs the command that twgd prints for the lost records of a table. That command applies to all sinks, so
// it is left out if a gap concerns raw or a sink without an irreparable table. A later audit then fails the run.
func (o *operator) acceptGaps(t table) {
	gaps := o.store.listOpenGaps(t.Stream)
	unexplained := func(gap objstore.Entry) bool {
		return !slices.ContainsFunc(o.current().Tables(), func(damaged table) bool {
			ofTable := damaged.Stream == t.Stream && path.Ext(gap.Key) == "."+damaged.Sink &&
				(damaged.Topic == "" || strings.Contains(gap.Key, "/"+damaged.Topic+"~"))
			return ofTable && (o.irreparable[damaged] || o.accepting[damaged] > 0)
		})
	}
	if len(gaps) == 0 || slices.ContainsFunc(gaps, unexplained) {
		return
	}
	o.insist("lost records to be accepted", func() bool { return o.twgd(o.anyMachine(), "raw accept-gaps --stream "+t.Stream) == 0 })
}

func (s *store) listOpenGaps(stream string) []objstore.Entry {
	return s.list("raw/" + stream + "/_gaps/open/")
}
