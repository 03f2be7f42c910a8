package kafka

import (
	"context"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// writer implements sinks.Writer. It remembers what the brokers have acknowledged, so a repeated
// Commit sends only the rest.
type writer struct {
	sink  *sink
	spans map[record.Partition]record.SpanSet
	size  sinks.Size

	unrouted []*run
	queues   map[destination]*queue
	rejects  []sinks.Reject
	reported int   // of rejects
	acked    int64 // messages
	sent     int64 // bytes of acknowledged batches
}

// run is the copy of one sinks.Batch.
type run struct {
	source record.Partition
	rows   []row
}

// row is one record. Only its body and timestamp are sent; the other fields are for a reject.
type row struct {
	body                          []byte
	derived                       *derivation // nil unless body holds a row of a derived table
	withheld                      []byte      // a body with the record's key and headers, if body lacks them
	source                        *record.Partition
	id                            record.ID
	timestamp, offset, producerID int64
	headers, leaderEpoch          int32
	producerEpoch                 int16
	timestampType                 int8
	transactional                 bool
}

// largestRecord keeps a request below the 100 MiB at which brokers close the connection by default.
const largestRecord = 96 << 20

func (w *writer) Add(b *sinks.Batch) error {
	set := w.spans[b.Partition]
	set.Add(b.Span)
	w.spans[b.Partition] = set
	if len(b.Records) == 0 {
		return nil
	}
	added := &run{source: b.Partition, rows: make([]row, 0, len(b.Records))}
	if w.sink.config.derived {
		w.addDerived(added, b)
	} else {
		w.addOriginals(added, b)
	}
	w.unrouted = append(w.unrouted, added)
	w.size.Held += int64(len(b.Records)) * int64(unsafe.Sizeof(row{})+8)
	return nil
}

func (w *writer) addOriginals(to *run, b *sinks.Batch) {
	bound := 0
	for i := range b.Records {
		bound += bodyBound(&b.Records[i])
	}
	bodies := make([]byte, 0, bound)
	for i := range b.Records {
		copied, message := w.newRow(to, b, i)
		from := len(bodies)
		bodies = appendBody(bodies, &message, w.headerID(b, i))
		copied.body = bodies[from:]
		w.accept(to, copied)
	}
	w.size.Held += int64(bound)
}

// newRow returns record i of b without a body, and the part of the record that may be sent.
func (w *writer) newRow(in *run, b *sinks.Batch, i int) (row, record.Record) {
	r := b.Records[i]
	copied := row{source: &in.source, id: b.IDs[i], timestamp: r.Timestamp, offset: r.Offset, producerID: r.ProducerID,
		headers: int32(len(r.Headers)), leaderEpoch: r.LeaderEpoch, producerEpoch: r.ProducerEpoch, timestampType: r.TimestampType, transactional: r.Transactional}
	if w.sink.config.withholds() {
		copied.withheld = appendBody(nil, &record.Record{Key: r.Key, Headers: r.Headers}, nil)
		w.size.Held += int64(cap(copied.withheld))
		r.Key, r.Headers = nil, nil
	}
	return copied, r
}

// headerID returns the id of record i, or nil if it is not sent.
func (w *writer) headerID(b *sinks.Batch, i int) *record.ID {
	if w.sink.config.RecordIDHeader {
		return &b.IDs[i]
	}
	return nil
}

// accept appends a row to a run, unless no broker would take it.
func (w *writer) accept(to *run, r row) {
	w.size.Out += int64(r.size())
	switch {
	case r.timestamp < -1:
		w.reject(&r, "Kafka cannot store a timestamp before 1970")
	case r.size() > largestRecord:
		w.reject(&r, "the record exceeds 96 MiB, the limit of the Kafka sink")
	default:
		to.rows = append(to.rows, r)
		w.size.Rows += int64(r.messages())
	}
}

func (w *writer) reject(r *row, detail string) {
	w.rejects = append(w.rejects, sinks.Reject{Partition: *r.source, Offset: r.offset, ID: r.id, Reason: sinks.ReasonSink, Detail: detail, Record: r.original()})
}

func (w *writer) Size() sinks.Size { return w.size }

func (w *writer) Spans() map[record.Partition]record.SpanSet {
	out := make(map[record.Partition]record.SpanSet, len(w.spans))
	for p, set := range w.spans {
		out[p] = set.Clone()
	}
	return out
}

func (w *writer) Commit(ctx context.Context, report sinks.Report) (sinks.Receipt, error) {
	err := w.sink.exclusive(ctx, func() error {
		if err := w.route(ctx); err != nil {
			return err
		}
		return w.deliver(ctx)
	})
	if err != nil {
		return sinks.Receipt{}, err
	}
	if w.reported < len(w.rejects) {
		if err := report(ctx, w.rejects[w.reported:]); err != nil {
			return sinks.Receipt{}, failure(sinks.Retry, err, "cannot store the rejected records")
		}
		w.reported = len(w.rejects)
	}
	return sinks.Receipt{Spans: w.Spans(), Rows: w.acked, Bytes: w.sent, Rejected: int64(len(w.rejects))}, nil
}

// route appends the rows to the queues of their partitions.
func (w *writer) route(ctx context.Context) error {
	s := w.sink
	for ; len(w.unrouted) > 0; w.unrouted = w.unrouted[1:] {
		r := w.unrouted[0]
		if err := s.checkLoop(r.source); err != nil { // before a topic is created for the copies of copies
			return err
		}
		name := s.config.TopicFor(r.source.Topic)
		t, err := s.topic(ctx, name)
		if err == nil {
			err = s.checkLoop(r.source)
		}
		if err != nil {
			return err
		}
		w.enqueue(r, name, len(t.leaders))
	}
	return nil
}

func (w *writer) enqueue(r *run, topic string, partitions int) {
	var byKey kgo.TopicPartitioner
	if w.sink.config.Partitioner == "key" {
		byKey = kgo.StickyKeyPartitioner(nil).ForTopic(topic)
	}
	var q *queue
	var keyed kgo.Record
	for i := range r.rows {
		to := destination{topic, r.source.Number % int32(partitions)}
		if byKey != nil {
			if keyed.Key = r.rows[i].key(); keyed.Key != nil {
				to.partition = int32(byKey.Partition(&keyed, partitions))
			}
		}
		if q == nil || q.to.partition != to.partition {
			if q = w.queues[to]; q == nil {
				q = &queue{to: to}
				w.queues[to] = q
			}
		}
		q.rows = append(q.rows, &r.rows[i])
	}
}

func (w *writer) Discard() { *w = writer{} }
