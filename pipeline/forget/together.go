package forget

import (
	"context"
	"iter"
	"maps"
	"slices"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// batchesAtOnce bounds the records that wait in a gathering, in batches of Options.Batch.
const batchesAtOnce = 5

// gathering lets partitions share their calls of a sinks.BulkEraser, which then reads and copies each file once.
// The work of each partition is a coroutine, which pauses at such a call until the others have made theirs. Only
// one runs at a time.
type gathering struct {
	maxRecords int
	pause      func(*call) // of the coroutine that is running
}

// call is a call of Erase, or of Search if query is set.
type call struct {
	sink      Sink
	partition record.Partition
	records   []sinks.Erased
	query     *sinks.Query

	result sinks.EraseResult
	err    error
	resume func() (*call, bool)
}

// each calls work for all partitions, which must have the same filter in their queries.
func (g *gathering) each(ctx context.Context, partitions []record.Partition, work func(record.Partition)) {
	var ready []func() (*call, bool)
	for _, p := range partitions {
		resume, stop := iter.Pull(func(yield func(*call) bool) {
			var pause func(*call)
			pause = func(c *call) {
				if !yield(c) {
					c.err = context.Canceled
				}
				g.pause = pause
			}
			g.pause = pause
			work(p)
		})
		defer stop()
		ready = append(ready, resume)
	}
	for len(ready) > 0 {
		var waiting []*call
		for records := 0; len(ready) > 0 && records < g.maxRecords; ready = ready[1:] {
			if c, paused := ready[0](); paused {
				c.resume = ready[0]
				waiting, records = append(waiting, c), records+len(c.records)
			}
		}
		answer(ctx, waiting)
		for _, c := range slices.Backward(waiting) { // they go first, because they hold records
			ready = slices.Insert(ready, 0, c.resume)
		}
	}
}

// answer makes the calls, those of the same kind together.
func answer(ctx context.Context, calls []*call) {
	type kind struct {
		sink             string
		searches, counts bool
	}
	var kinds []kind
	byKind := map[kind][]*call{}
	for _, c := range calls {
		k := kind{c.sink.Name, c.query != nil, c.query != nil && !c.query.Erase}
		if byKind[k] == nil {
			kinds = append(kinds, k)
		}
		byKind[k] = append(byKind[k], c)
	}
	for _, k := range kinds {
		same := byKind[k]
		results, err := callTogether(ctx, same)
		for _, c := range same {
			if c.result, c.err = results[c.partition], err; err != nil && len(same) > 1 { // a fault of one partition must not delay the others
				c.repeatAlone(ctx, !k.counts)
			}
		}
	}
}

func callTogether(ctx context.Context, same []*call) (map[record.Partition]sinks.EraseResult, error) {
	eraser, q := ability.Of(same[0].sink.Eraser).BulkEraser, same[0].query
	records, below := map[record.Partition][]sinks.Erased{}, map[record.Partition]int64{}
	for _, c := range same {
		if records[c.partition] = c.records; q != nil {
			below[c.partition] = c.query.Below
		}
	}
	if q == nil {
		return eraser.EraseAll(ctx, records)
	}
	return eraser.SearchAll(ctx, q.Filter, below, q.Erase)
}

// repeatAlone keeps the rows and keys of the failed call if that has removed them.
func (c *call) repeatAlone(ctx context.Context, removed bool) {
	before := c.result
	results, err := callTogether(ctx, []*call{c})
	if c.result, c.err = results[c.partition], err; removed {
		keys := map[string]bool{}
		maps.Copy(keys, before.Keys)
		maps.Copy(keys, c.result.Keys)
		c.result.Rows, c.result.Keys = c.result.Rows+before.Rows, keys
	}
}

// call calls the sink's Eraser, together with other partitions if it can.
func (s Sink) call(ctx context.Context, c *call) (sinks.EraseResult, error) {
	if ability.Of(s.Eraser).BulkEraser != nil {
		c.sink = s
		s.gathering.pause(c)
		return c.result, c.err
	}
	if c.query != nil {
		return s.Eraser.Search(ctx, c.partition, *c.query)
	}
	return s.Eraser.Erase(ctx, c.partition, c.records)
}
