//go:build linux && e2e

package chaos

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
)

// journal records what happens in a run: journal.jsonl for the checker, and faults.log for people.
// Each line is a single write, so it is safe for concurrent use.
type journal struct {
	t               *testing.T
	records, faults *os.File
}

// entry is a line of journal.jsonl.
type entry struct {
	At     float64 `json:"at"`    // Unix time in seconds
	Event  string  `json:"event"` // one of those below, or copy or dropped, which precede that for a table
	Stream string  `json:"stream"`
	Table  string  `json:"table,omitempty"` // its first name, if the stream has several tables

	Record *record `json:"record,omitempty"` // sent: written before any attempt to send it
	IDs    []int64 `json:"ids,omitempty"`    // acknowledged, posted; gap: they precede the slot, or a restore has lost them
	Place  []int64 `json:"place,omitempty"`  // acknowledged: partition and offset, if the source has them
	Node   string  `json:"node,omitempty"`   // posted: the node that may have received the records
	Key    string  `json:"key,omitempty"`    // forget: written before the request; forgotten: after its end; kept: its row has expired, but stays in replicas
	Name   string  `json:"name,omitempty"`   // named: the name of the table for the records that follow
}

func newJournal(t *testing.T, dir string) *journal {
	create := func(name string) *os.File {
		f, err := os.OpenFile(filepath.Join(dir, name), os.O_CREATE|os.O_EXCL|os.O_APPEND|os.O_WRONLY, 0o644)
		harness.Must(t, err)
		closeLater(t, f, nil)
		return f
	}
	return &journal{t: t, records: create("journal.jsonl"), faults: create("faults.log")}
}

func (j *journal) add(e entry) {
	e.At = unix(time.Now())
	harness.Must(j.t, json.NewEncoder(j.records).Encode(e))
}

// logf writes to faults.log, with the time as the nodes' logs have it.
func (j *journal) logf(format string, args ...any) {
	_, err := fmt.Fprintf(j.faults, "%s %s\n", time.Now().Format("15:04:05.000"), fmt.Sprintf(format, args...))
	harness.Must(j.t, err)
}

func unix(t time.Time) float64 { return float64(t.UnixMicro()) / 1e6 }
