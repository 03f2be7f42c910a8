package delta

import (
	"bytes"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/sinks/delta/internal/txlog"
)

// rewriteFiles is a repairtest.Engine.
func (l *lake) rewriteFiles(was, is string) {
	for _, a := range l.view().scan().adds {
		data := must(l.bucket.Read(l.t.Context(), a.Path))
		copied := *a
		copied.Path = "part-" + a.Path
		must(0, l.bucket.Create(l.t.Context(), copied.Path, bytes.ReplaceAll(data, []byte(was), []byte(is))))
		l.commit(txlog.Action{Remove: a.Removal(time.Now(), was != is)}, txlog.Action{Add: &copied})
	}
}

func TestOldRowsOutlastTheLossOfTheUsersValues(t *testing.T) {
	l, x := repairable(t)
	l.define(txlog.Protocol{Reader: 1, Writer: 2}, map[string]string{}, nil, "email:string")
	x.DiscardUsersValues(l.rewriteFiles)
}

func TestReplacementKeepsAnUpdateOfAnOldRow(t *testing.T) {
	l, x := repairable(t)
	x.UpdateCarriedRow(l.rewriteFiles)
}

func TestRetentionDuringAnInspectionIsNoLoss(t *testing.T) {
	_, x := repairable(t)
	x.InspectDuringRetention()
}
