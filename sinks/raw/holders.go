package raw

import (
	"context"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
)

// Holder is the process that owns a partition, or is taking it over.
type Holder struct {
	Partition record.Partition
	Node      string // node.id of the process
	Former    string // node.id of the previous owner; empty if there is none, or if its records are compacted
	Entry     int64  // the entry of the owner table in which the process claimed the partition
	Ours      bool   // it is this process
	Claiming  bool   // the takeover is not complete
	Older     bool   // its release is 0.4.0 or earlier
	MarksGaps bool   // its release is 0.6.0 or later, so it stores a marker before it records a loss
	// ReadsFindings means that its release is 0.7.0 or later, so it stores no time in a table with a finding.
	ReadsFindings bool

	share share
}

// Holders lists the holder of each partition, and the number of the owner table's entry that says
// so. It does no I/O: the answer is as old as the last commit or CheckOwned. A store that belongs to
// one process has no holders.
func (s *Store) Holders() (all []Holder, entry int64) {
	m, ok := s.medium.(*logs)
	if !ok {
		return nil, -1
	}
	table, entry := m.owners.known()
	for i := range table.Partitions {
		o := &table.Partitions[i]
		p, err := o.identity(table.Cluster)
		if err != nil || len(o.Logs) == 0 { // without a first owner it has no records
			continue
		}
		sh := o.holder()
		h := Holder{Partition: p, Node: nodeOf(sh.Log), Entry: int64(sh.Term), Ours: sh.Log == m.log.name, Claiming: o.Claim != nil, share: sh}
		h.Older = !strings.HasSuffix(sh.Log, formatSuffix)
		h.MarksGaps = strings.HasSuffix(sh.Log, marksGapsSuffix)
		h.ReadsFindings = strings.HasSuffix(sh.Log, findingsSuffix)
		if n := len(o.Logs); h.Claiming {
			h.Former = nodeOf(o.Logs[n-1].Log)
		} else if n > 1 {
			h.Former = nodeOf(o.Logs[n-2].Log)
		}
		all = append(all, h)
	}
	return all, entry
}

// formatSuffix ends the name of a log from storage format 6 on, whose nodes follow the control log.
const formatSuffix = "-6"

// marksGapsSuffix ends the name of a log from storage format 7 on. It includes formatSuffix, which release 0.5.0 looks for.
const marksGapsSuffix = "-7" + formatSuffix

// findingsSuffix ends the name of a log from storage format 8 on.
const findingsSuffix = "-8" + marksGapsSuffix

// nodeOf returns the node.id in the name of a log.
func nodeOf(log string) string { return log[:max(strings.LastIndex(log, "~"), 0)] }

// Adopt takes partitions over from their holders. It takes none, without an error, if another process
// has claimed one of them meanwhile; Owned tells the result. A holder that is still running learns of
// the takeover with its next commit.
func (a *Adopter) Adopt(ctx context.Context, from []Holder) error {
	orphans := make([]wanted, len(from))
	for i, h := range from {
		orphans[i] = wanted{partition: h.Partition, from: h.share}
	}
	return a.take(ctx, a.store.medium.(*logs).log, orphans)
}

// TakenSince reports whether another process has taken p from this one, now or at any time after t. The
// answer may be a second old. With an error, it says what was known before.
func (s *Store) TakenSince(ctx context.Context, p record.Partition, t time.Time) (taken bool, err error) {
	m, ok := s.medium.(*logs)
	if !ok {
		return false, nil
	}
	err = m.log.recheck(ctx)
	h, lost := m.log.find(p)
	return h != nil && (lost || h.taken.After(t)), err
}
