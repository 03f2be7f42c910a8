package lakehouse

import (
	"context"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/complete"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

// CarryCompleteness implements complete.Carrier.
func (f *Front) CarryCompleteness(w complete.Watcher) func(topic string) string {
	f.shared.Times = w
	return committedTables{f.shared}.Name
}

// ReadCompleteness implements complete.Store.
func (f *Front) ReadCompleteness(ctx context.Context, partitions []record.Partition) (complete.Version, error) {
	t := f.shared.tableOf(partitions[0].Topic)
	v, err := t.Completeness(ctx)
	return v, Failure(t, "read the coverage of", err)
}

// StoreCompleteness implements complete.Store with a commit that adds no file.
func (f *Front) StoreCompleteness(ctx context.Context, cut complete.Cut) error {
	for p := range cut.Needs.Partitions() { // they all have the same table
		t := f.shared.tableOf(p.Topic)
		return Failure(t, "commit a heartbeat to", t.Heartbeat(ctx, cut))
	}
	return nil
}

// WithdrawCompleteness implements complete.Store with a commit that adds no file.
func (f *Front) WithdrawCompleteness(ctx context.Context, partitions []record.Partition) error {
	t := f.shared.tableOf(partitions[0].Topic)
	return Failure(t, "withdraw the completeness time of", t.Withdraw(ctx))
}

// ReportSuspects implements ability.SuspectReporter.
func (f *Front) ReportSuspects(suspect func(table string)) {
	f.shared.Upkeep.Suspect = func(t tablesink.Table) { suspect(t.(Table).Owner()) }
}

// TimeKey returns the key under which the sink's tables store through what time they are complete.
func (s *Shared) TimeKey() string { return complete.Key(s.deps.Stream, s.deps.Name) }
