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

	allocate, fill, fillBare sync.Once
	identified               []sync.Once // by portion
	ids                      []record.ID
	rows, bare               *sinks.Batch
}

func NewOffered(b *record.Batch, stored time.Time, maker *IDs) *Offered {
	return &Offered{Batch: b, Stored: stored, maker: maker}
}

// IDs are the ids of all records of the batch.
func (o *Offered) IDs() []record.ID { return o.identify(0, len(o.Batch.Records)) }

// identify returns the ids of all records, of which at least those from index i up to j are computed.
func (o *Offered) identify(i, j int) []record.ID {
	records, step := o.Batch.Records, portionRecords(o.Batch)
	o.allocate.Do(func() {
		o.ids, o.identified = make([]record.ID, len(records)), make([]sync.Once, (len(records)+step-1)/step)
	})
	for p := i / step; p*step < j; p++ {
		from, to := p*step, min((p+1)*step, len(records))
		o.identified[p].Do(func() { o.maker.ids(o.ids[from:from], records[from:to]) })
	}
	return o.ids
}

// Rows is the batch as rows, without what is dropped. It is valid as long as the batch is held.
func (o *Offered) Rows() *sinks.Batch {
	o.fill.Do(func() { o.rows = sinks.FromRecords(o.Batch, o.IDs()).Without(o.Dropped) })
	return o.rows
}

// rowsFor is Rows, with ids that are zero if skipsIDs is set.
func (o *Offered) rowsFor(skipsIDs bool) *sinks.Batch {
	if !skipsIDs {
		return o.Rows()
	}
	o.fillBare.Do(func() {
		o.bare = sinks.FromRecords(o.Batch, make([]record.ID, len(o.Batch.Records))).Without(o.Dropped)
	})
	return o.bare
}

func (l *Lane) skipsIDs() bool { return l.opt.SkipsIDs != nil && l.opt.SkipsIDs() }

// rowsIn returns the part of rowsFor that is in s. It does not wait for the ids of other portions.
func (o *Offered) rowsIn(s record.Span, skipsIDs bool) *sinks.Batch {
	if len(o.Dropped) > 0 || skipsIDs {
		return within(o.rowsFor(skipsIDs), s)
	}
	ids := o.identify(firstAt(o.Batch.Records, s.From), firstAt(o.Batch.Records, s.To))
	return within(sinks.FromRecords(o.Batch, ids), s)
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
	partition record.Partition

	mu sync.Mutex
	h  *record.Hasher // nil until it is needed
}

func NewIDs(p record.Partition) *IDs { return &IDs{partition: p} }

// ids appends the ids of records to dst, which has room for them.
func (m *IDs) ids(dst []record.ID, records []record.Record) {
	if !m.mu.TryLock() {
		record.NewHasher(m.partition).IDs(dst, records)
		return
	}
	defer m.mu.Unlock()
	if m.h == nil {
		m.h = record.NewHasher(m.partition)
	}
	m.h.IDs(dst, records)
}
