package rejectlog

import (
	"context"
	"errors"
	"time"

	"github.com/stream-arrow/twgd/internal/format/avrofile"
	"github.com/stream-arrow/twgd/pipeline/internal/rowstate"
	"github.com/stream-arrow/twgd/pipeline/quarantine"
	"github.com/stream-arrow/twgd/pipeline/rejects"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// loadDuplicates reads how many duplicates all nodes have dropped. It skips damage, which an audit reports.
func (l *Log) loadDuplicates(ctx context.Context) error {
	total, err := l.opt.Duplicates.Total(ctx)
	if err != nil && !errors.Is(err, avrofile.ErrDamaged) {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dropped = max(l.dropped, total)
	l.known = true
	return nil
}

// LogDuplicates stores duplicates, and counts them until the log is read again. It adds them to the
// count from before the write, because a count that is read meanwhile may have them already.
func (l *Log) LogDuplicates(ctx context.Context, all raw.Duplicates) error {
	l.mu.Lock()
	total := l.dropped
	l.mu.Unlock()
	err := l.opt.Duplicates.Append(ctx, all)
	l.Announce()
	for p, list := range all {
		if raw.Logged(p, err) {
			total += int64(len(list))
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dropped = max(l.dropped, total)
	return err
}

// Counts returns the counts of the logs, or nil until they have been read.
func (l *Log) Counts() map[rejects.Count]int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.known {
		return nil
	}
	counts := l.index.Counts()
	if l.dropped > 0 {
		counts[rejects.Count{Reason: rowstate.Duplicate}] += l.dropped
	}
	return counts
}

// Unrepaired is Counts without the records that were written later.
func (l *Log) Unrepaired() map[rejects.Count]int64 {
	counts := l.Counts()
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range counts {
		counts[c] -= l.repaired[c]
		if counts[c] <= 0 {
			delete(counts, c)
		}
	}
	return counts
}

// Shed returns how many rejects the quarantine has left out since the start of this process.
func (l *Log) Shed() map[quarantine.Key]int64 {
	out := map[quarantine.Key]int64{}
	for k, c := range l.opt.Quarantine.Counts() {
		out[k] = c.Shed
	}
	return out
}

// OpenRecords returns the number of records that some sink has rejected and still lacks, or false if that is unknown.
func (l *Log) OpenRecords() (int64, bool) { return l.open.Count() }

// Rejecting returns the current series of rejects of a sink, or nil if it has none.
func (l *Log) Rejecting(sink string, now time.Time) *Series { return l.recent.Of(sink, now) }
