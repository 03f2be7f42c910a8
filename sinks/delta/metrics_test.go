package delta

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/delta/internal/txlog"
)

// lastInfo returns the commitInfo of the current version.
func (l *lake) lastInfo() *txlog.Info {
	var first txlog.Action
	must(0, json.NewDecoder(bytes.NewReader(l.faults.Get(entryKey(l.view().state.Version)))).Decode(&first))
	return first.Info
}

// counts checks the operation of the current version, and its metrics other than sizes.
func (l *lake) counts(want string) {
	l.t.Helper()
	info := l.lastInfo()
	maps.DeleteFunc(info.Metrics, func(name, _ string) bool { return strings.Contains(name, "Bytes") })
	if got := fmt.Sprint(info.Operation, " ", info.Metrics); got != want {
		l.t.Errorf("got %s, want %s", got, want)
	}
}

func TestCommitsCountTheirRowsAndFiles(t *testing.T) {
	l := newLake(t)
	s := l.sink()
	l.write(s, rows(p0, 0, 3))
	if got, want := l.lastInfo().Metrics["numOutputBytes"], fmt.Sprint(l.view().scan().adds[0].Size); got != want {
		t.Errorf("the commit has %s bytes, and its file %s", got, want)
	}
	l.counts("STREAMING UPDATE map[numAddedFiles:1 numOutputRows:3 numRemovedFiles:0]")
	must(s.Erase(t.Context(), p0, []sinks.Erased{{Offset: 1, ID: rows(p0, 1, 2).IDs[0]}}))
	l.counts("DELETE map[numAddedFiles:1 numCopiedRows:2 numDeletedRows:1 numRemovedFiles:1]")

	l = newReplica(t)
	s = l.sink()
	l.write(s, changes(0, event{"u", 1, "a"}, event{"u", 2, "b"}))
	l.write(s, changes(2, event{"u", 1, "c"}))
	l.counts("MERGE map[numOutputRows:1 numTargetFilesAdded:1 numTargetFilesRemoved:0]")
}
