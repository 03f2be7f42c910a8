package lane

import (
	"context"
	"errors"
	"sync"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables"
	"github.com/stream-arrow/twgd/sinks"
)

// A query that names an unknown column blocks the lane, and a column is only added when a record with its
// field is decoded. A blocked lane therefore decodes the records after the blocked ones, without writing them.

// scoutTime limits one search. The next one continues it.
const scoutTime = prepareTime / 2

var errScouted = errors.New("the topic has gained a column")

// needsColumn reports whether a preparation has failed for lack of a column.
func needsColumn(err error) bool {
	mistake, ok := errors.AsType[*tables.TableError](err)
	return ok && mistake.UnknownColumn()
}

// scout decodes the backlog of a partition's topic until that gains a column, and reports whether it has. It runs
// as a part of a preparation. Its own failures only end the search, since the lane is blocked anyway.
func (l *Lane) scout(ctx context.Context, d *decoder, blocked record.Partition) (grown bool) {
	if l.opt.Moved != nil { // the source keeps the backlog
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, scoutTime)
	defer cancel()
	v := &l.values
	for p, span := range l.unscouted(topicOf(blocked)) {
		ids := record.NewHasher(p)
		err := l.opt.Raw.Read(ctx, p, span, func(b *record.Batch) error {
			plain := &decoder{BatchDecoder: d.BatchDecoder, traces: d.traces}
			err := siftAll(ctx, plain, sinks.FromRecords(b, ids.IDs(nil, b.Records)), l.limits.Load().MaxRecord, maxSlice, func(s sifted) error {
				if shape := s.rows.Values.Shape(); v.scouted.grows(topicOf(p), shape) {
					grown = true
				}
				return nil
			})
			if err != nil {
				return err
			}
			v.scouted.advance(p, b.Next)
			if grown {
				return errScouted
			}
			return nil
		})
		if grown || err != nil && ctx.Err() != nil {
			break
		}
	}
	return grown
}

// unscouted returns the offsets of a topic that raw has, from the first one that is neither written nor searched.
func (l *Lane) unscouted(t topic) map[record.Partition]record.Span {
	l.mu.Lock()
	defer l.mu.Unlock()
	spans := map[record.Partition]record.Span{}
	for p, g := range l.mu.progress {
		span := record.Span{From: max(g.raw.From, l.values.scouted.nextOf(p)), To: g.raw.To}
		if c := l.mu.coverage[p]; topicOf(p) == t && c != nil && c.known && !span.Empty() {
			if missing := c.set.Missing(span); len(missing) > 0 {
				spans[p] = record.Span{From: missing[0].From, To: span.To}
			}
		}
	}
	return spans
}

// scouted is how far the searches have come. It is safe for concurrent use.
type scouted struct {
	mu      sync.Mutex
	next    map[record.Partition]int64
	columns map[topic]int
}

// grows notes the columns of a topic, and reports whether they may be more than the query has seen.
func (s *scouted) grows(t topic, shape *column.Shape) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.columns[t]
	s.columns[t] = len(shape.Fields)
	return len(shape.Fields) != before
}

// nextOf returns the first offset of a partition that has not been searched.
func (s *scouted) nextOf(p record.Partition) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.next[p]
}

func (s *scouted) advance(p record.Partition, next int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.next[p] = next
}
