package simulation

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/change/control"
)

// The upload of a rewritten file is unconditional, so it can arrive after a later apply has rewritten the same file.
// That is a known fault. This test checks that the nodes repair the table without a command.
func TestNodesRepairFilesThatASuspendedNodeReplacedLate_Slow(t *testing.T) {
	t.Parallel()
	expectNoViolation(t, scenario{Seed: *seedFlag, Nodes: 3, Shifts: 1, Shift: 10 * time.Second, Gap: 10 * time.Second, Traffic: 3 * time.Second,
		Actions: []string{"await the repair of a late rewrite"}})
}

func TestANodeThatMissesAnApplyWhileOpeningLeavesNoPendingEdit_Slow(t *testing.T) {
	t.Parallel()
	expectNoViolation(t, scenario{Seed: *seedFlag, Nodes: 3, Shifts: 1, Shift: 10 * time.Second, Gap: 10 * time.Second, Traffic: 3 * time.Second,
		Actions: []string{"miss an apply while opening"}})
}

// missApplyWhileOpening suspends a node that has joined a stream's control log, and is about to read the settings of its sinks.
func missApplyWhileOpening(o *operator) {
	m := o.machines[1]
	o.stop(m)
	o.start(m)
	var joined atomic.Bool
	held := m.node.holdRequests(func(r request) bool {
		if r.writes() && strings.Contains(r.key, "/"+orders+"/_rebuild/nodes/") {
			joined.Store(true)
		}
		return joined.Load() && r.lists() && strings.Contains(r.key, "/"+orders+"/_changes/")
	})
	if !o.within(time.Minute, held.caught.Load) {
		o.fail(stuck, "%v has not read the settings of the sinks", m)
	}
	o.suspend(m, func() {
		edited := o.current()
		edited.Factor++
		o.publish(edited)
		o.apply(o.machines[0])
	})
	o.sleep(40 * time.Second)
	if code := o.twgd(o.machines[0], "plan --check"); code != 0 {
		o.fail(stuck, "after the apply and the return of %v, `plan --check` exits with %d", m, code)
	}
}

// lateTable is the table whose rewrite these actions suspend. Only sinks of plain files replace a file that has rows.
var lateTable = table{Stream: orders, Sink: "lake", Format: parquet}

// readAfterLateRewrite expects the tables to stay right from the moment at which an apply has succeeded.
func readAfterLateRewrite(o *operator) {
	if overtakeRewritingNode(o) {
		o.confirm(o.latest(), time.Now())
		o.verify(running)
	}
}

// awaitRepairOfLateRewrite expects the tables to be right once the plan is empty again.
func awaitRepairOfLateRewrite(o *operator) {
	if !overtakeRewritingNode(o) {
		o.fail(stuck, "no upload has brought outdated rows back, so there is nothing to repair")
	}
	o.awaitStoredApply()
}

// overtakeRewritingNode leaves an apply to the nodes, suspends the one that replaces a file, and applies another edit
// meanwhile. It returns just after the upload has arrived, and reports whether that has brought outdated rows back. It does
// not tell the model that the edit is applied.
func overtakeRewritingNode(o *operator) bool {
	nextRevision := func() settings {
		s := o.current()
		s.Factor++
		return s
	}
	o.sleep(90 * time.Second) // so that there are files
	o.unsettled = true
	if !o.publishApplicable(nextRevision()) {
		return false
	}
	o.deploy(o.laptop)
	o.twgd(o.laptop, o.applyLine()+" --yes --no-wait")
	rewriter := o.catchRewriter()
	if rewriter == nil {
		return false
	}
	var applied bool
	o.log.periods = append(o.log.periods, &accident{table: lateTable, from: time.Now(), to: time.Now().Add(patience)})
	o.suspend(rewriter, func() {
		o.publish(nextRevision())
		others := slices.DeleteFunc(o.members(), func(m *machine) bool { return m == rewriter })
		applied = o.twgd(others[0], o.applyLine()+" --yes") == 0 && !o.hasOutdatedRows()
	})
	o.sleep(time.Second)
	o.unsettled = !applied
	return applied && o.hasOutdatedRows()
}

// hasOutdatedRows reports whether lateTable has rows with the factor of an earlier revision.
func (w *world) hasOutdatedRows() bool {
	synctest.Wait()
	return slices.ContainsFunc(must(w.reader.rows(lateTable)), func(r row) bool { return r.points != r.id*w.current().Factor })
}

// catchRewriter returns a machine whose node is about to replace a file of lateTable, and leaves that request held.
// It returns nil if no node does so.
func (w *world) catchRewriter() (rewriter *machine) {
	members := w.members()
	replacesFile := func(r request) bool {
		return r.op == "replace" && r.publishesRows() && strings.HasPrefix(r.key, lateTable.Folder())
	}
	var holds []*hold
	for _, m := range members {
		holds = append(holds, m.node.holdRequests(replacesFile))
	}
	caught := func(h *hold) bool { return h.caught.Load() }
	w.within(5*time.Minute, func() bool { return slices.ContainsFunc(holds, caught) })
	first := slices.IndexFunc(holds, caught)
	for i, m := range members {
		if i == first {
			rewriter = m
		} else {
			m.node.release()
		}
	}
	return rewriter
}

// hasStoredApply reports whether the nodes have an apply or a repair to finish.
func (s *store) hasStoredApply() bool {
	return slices.ContainsFunc(streams, func(stream string) bool {
		request := must(control.Store{Bucket: s.objects, Stream: "raw/" + stream}.Load(context.Background())).Request
		return request != nil && !request.Stopped
	})
}
