package audit

import (
	"context"
	"errors"
	"fmt"

	"github.com/stream-arrow/twgd/internal/format/avrofile"
	"github.com/stream-arrow/twgd/internal/record"
)

// readNoted reads what a sink has written of a partition, as raw knows it. What the sink does not have any
// more is lost, unless the sink itself has deleted it because of its age.
func (a *auditor) readNoted(ctx context.Context, i int, f *PartitionFacts) {
	s, h := &a.Sinks[i], &f.Sinks[i]
	if f.Chain == nil {
		return
	}
	if s.Ranges != nil {
		state, err := s.Ranges.State(ctx, f.Partition)
		h.Noted = state.Covered
		a.sinkFault(i, err)
		return
	}
	set, err := a.Raw.NotedCoverage(ctx, f.Partition, s.Name)
	if h.Noted = set; err != nil {
		a.updateSink(i, func(s *SinkFacts) { s.Noted = err.Error() })
	}
}

func (a *auditor) sinkFault(i int, err error) { a.updateSink(i, func(s *SinkFacts) { s.fault(err) }) }

// updateSink changes the facts of sink i while partitions are read at once.
func (a *auditor) updateSink(i int, change func(*SinkFacts)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	change(&a.facts.Sinks[i])
}

// sinkFacts returns a copy of them.
func (a *auditor) sinkFacts(i int) *SinkFacts {
	a.mu.Lock()
	defer a.mu.Unlock()
	return new(a.facts.Sinks[i])
}

// readDeleted reads what a file sink has deleted. It comes after the listing of the files, which may lack
// some that were deleted meanwhile. The caller marks ctx with asof.Now after that listing, because raw would otherwise
// answer from what it has read a few seconds earlier.
func (a *auditor) readDeleted(ctx context.Context, i int, f *PartitionFacts) {
	if ranges := a.Sinks[i].Ranges; ranges != nil && f.Chain != nil {
		state, err := ranges.State(ctx, f.Partition)
		a.sinkFault(i, err)
		f.Sinks[i].Deleted = record.Span{To: max(state.Reserved.From, f.Sinks[i].unexpected)}
	}
}

// readOn is how many offsets are read between two places rather than asked for anew.
const readOn = 10_000

// findWithoutRows adds to the coverage of a file sink what it has written and what no file has, because
// there were no rows: markers of transactions, compacted records, and records that were left out.
func (a *auditor) findWithoutRows(ctx context.Context, f *PartitionFacts, h *Holding) error {
	there := h.Coverage.Clone()
	there.Union(h.excused().All())
	var lacking []record.Span
	for _, s := range h.Noted.Within(record.Span{From: f.Chain.Genesis, To: f.Chain.Next}).Spans() {
		lacking = append(lacking, there.Missing(s)...)
	}
	for len(lacking) > 0 {
		n := 1
		for n < len(lacking) && lacking[n].From-lacking[n-1].To < readOn {
			n++
		}
		if err := a.addWithoutRows(ctx, f, h, lacking[:n]); err != nil {
			return err
		}
		lacking = lacking[n:]
	}
	return nil
}

// errRow ends a reading, since the last span has a row.
var errRow = errors.New("there is a row")

func (a *auditor) addWithoutRows(ctx context.Context, f *PartitionFacts, h *Holding, spans []record.Span) error {
	d := &dropping{notes: a.notes, p: f.Partition, ids: record.NewHasher(f.Partition)}
	rows, at := make([]bool, len(spans)), 0
	err := a.readAvailable(ctx, f.Partition, record.Span{From: spans[0].From, To: spans[len(spans)-1].To}, func(b *record.Batch) error {
		dropped, err := d.in(ctx, b)
		if err != nil {
			return err
		}
		for i := range b.Records {
			o := b.Records[i].Offset
			if len(dropped) > 0 && dropped[0] == o {
				dropped = dropped[1:]
				continue
			}
			for at < len(spans) && spans[at].To <= o {
				at++
			}
			if at < len(spans) && o >= spans[at].From {
				rows[at] = true
				if at == len(spans)-1 {
					return errRow
				}
			}
		}
		return nil
	}, func(record.Span) {}) // archived offsets are reported as unchecked, not as lost
	if errors.Is(err, avrofile.ErrDamaged) {
		return nil // which is reported
	}
	if err != nil && !errors.Is(err, errRow) {
		return fmt.Errorf("reading raw partition %v: %w", f.Partition, err)
	}
	for i, s := range spans {
		if !rows[i] {
			h.Coverage.Add(s)
		}
	}
	return nil
}
