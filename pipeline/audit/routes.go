package audit

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/audit/internal/origin"
	"github.com/stream-arrow/twgd/pipeline/internal/rowstate"
	"github.com/stream-arrow/twgd/pipeline/internal/split"
	"github.com/stream-arrow/twgd/sinks"
)

// originStore is a Raw that knows where a chain was created, as raw.Store does. Raw itself is released, and cannot grow.
type originStore interface {
	Origin(ctx context.Context, p record.Partition) (int64, error)
}

// findRouteStart sets f.routeStart. After an error, all offsets before the chain count as older than raw.
func (a *auditor) findRouteStart(ctx context.Context, f *PartitionFacts) {
	store, ok := a.Raw.(originStore)
	if !ok || f.Chain.Genesis == 0 || !split.Of(a.Broker).IsRoute(f.Partition.Topic) {
		return
	}
	if first, err := a.proofs().FirstEver(ctx, f.Partition, store.Origin); err == nil {
		f.routeStart = first
	}
}

// routedBytes is the memory of the source's records that compareRoutes collects before it compares them.
const routedBytes = 32 << 20

// compareRoutes is ByOffset.Compare for a split partition. It reads the source once, and looks for each record in the chain
// that the rule gives it. A route's chain alone cannot show that records are missing, because it skips the other offsets.
// The span must end within the parent's chain.
func (a *auditor) compareRoutes(ctx context.Context, c *origin.ByOffset, parent record.Partition, span record.Span, erasures rowstate.Erasures, result *origin.Result) error {
	rule := split.Of(a.Broker)
	collected := map[record.Partition][]record.Record{}
	var bytes int64
	compare := func() error {
		for _, chain := range slices.SortedFunc(maps.Keys(collected), record.Partition.Compare) {
			if err := a.compareRoute(ctx, c, chain, collected[chain], erasures, result); err != nil {
				return err
			}
		}
		clear(collected)
		bytes = 0
		return nil
	}
	err := c.Source(ctx, parent, span, func(b *record.Batch) error {
		for i := range b.Records {
			chain := rule.Route(parent, &b.Records[i])
			collected[chain] = append(collected[chain], *cloneRecord(b.Records[i]))
			bytes += b.Records[i].Size()
		}
		if bytes < routedBytes {
			return nil
		}
		return compare()
	})
	if err != nil {
		return err
	}
	return compare()
}

// compareRoute looks for some records of the source in one chain, which may not exist.
func (a *auditor) compareRoute(ctx context.Context, c *origin.ByOffset, chain record.Partition, records []record.Record, erasures rowstate.Erasures, result *origin.Result) error {
	head, err := a.Raw.Head(ctx, chain) // later than that of the parent, so it has the records up to the parent's end
	if err != nil && !errors.Is(err, sinks.ErrNoChain) {
		return err
	}
	erased, err := erasures.In(ctx, chain)
	if err != nil {
		return err
	}
	var excused record.SpanSet // the chain's own gaps are findings already
	if a.Retains {
		excused.Add(record.Span{To: head.Genesis})
	}
	for _, f := range a.chains() {
		for i := 0; f.Partition == chain && i < len(f.Chain.Gaps); i++ {
			excused.Add(f.Chain.Gaps[i].Span)
		}
	}
	records = slices.DeleteFunc(records, func(r record.Record) bool { return excused.Overlaps(only(r.Offset)) })
	if len(records) == 0 {
		return nil
	}
	span := record.Span{From: records[0].Offset, To: records[len(records)-1].Offset + 1}
	stored := func(ctx context.Context, p record.Partition, s record.Span, f func(*record.Batch) error) error {
		s = s.Intersect(record.Span{From: head.Genesis, To: head.Next})
		if s.Empty() {
			return nil
		}
		return c.Raw(ctx, p, s, f)
	}
	return c.CompareRecords(ctx, chain, span, stored, records, erased, result)
}
