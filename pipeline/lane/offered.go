package lane

import (
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// Offered is a stored batch that is offered to all lanes of a stream. They share its ids and its
// rows, which are computed once, when the first lane needs them.
type Offered struct {
	Batch  *record.Batch
	Stored time.Time // when raw had it

	file    record.Span // the reserved file that the batch is a part of; empty if none
	since   time.Time   // if it was read from raw: when raw stored the first record of its section; else zero
	maker   *IDs
	Dropped []int // records that no lane is given, ascending; set before the batch is offered

	identify, fill, fillBare sync.Once
	ids                      []record.ID
	rows, bare               *sinks.Batch
}

func NewOffered(b *record.Batch, stored time.Time, maker *IDs) *Offered {
	return &Offered{Batch: b, Stored: stored, maker: maker}
}

// IDs are the ids of all records of the batch.
func (o *Offered) IDs() []record.ID {
	o.identify.Do(func() { o.ids = o.maker.ids(o.Batch.Records) })
	return o.ids
}

// Rows is the batch as rows, without what is dropped. It is valid as long as the batch is held.
func (o *Offered) Rows() *sinks.Batch {
	o.fill.Do(func() { o.rows = sinks.FromRecords(o.Batch, o.IDs()).Without(o.Dropped) })
	return o.rows
}

// rowsFor is Rows for a lane. The ids are zero if Options.SkipsIDs says so.
func (o *Offered) rowsFor(l *Lane) *sinks.Batch {
	if l.opt.SkipsIDs == nil || !l.opt.SkipsIDs() {
		return o.Rows()
	}
	o.fillBare.Do(func() {
		o.bare = sinks.FromRecords(o.Batch, make([]record.ID, len(o.Batch.Records))).Without(o.Dropped)
	})
	return o.bare
}

// leaveOut drops the records that leave names; nil names none.
func (o *Offered) leaveOut(leave func(offset int64, id record.ID) bool) {
	if leave == nil {
		return
	}
	ids := o.IDs()
	for i := range o.Batch.Records {
		if leave(o.Batch.Records[i].Offset, ids[i]) {
			o.Dropped = append(o.Dropped, i)
		}
	}
}

// IDs computes the ids of one partition's records. It is safe for concurrent use.
type IDs struct {
	mu sync.Mutex
	h  *record.Hasher
}

func NewIDs(p record.Partition) *IDs { return &IDs{h: record.NewHasher(p)} }

func (m *IDs) ids(records []record.Record) []record.ID {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.h.IDs(make([]record.ID, 0, len(records)), records)
}
