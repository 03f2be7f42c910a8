package kafka

import (
	"context"
	"errors"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/forward"
)

// writer implements sinks.Writer. Without transactions, it remembers what the brokers have acknowledged,
// so a repeated Commit sends only the rest.
type writer struct {
	sink  *sink
	spans map[record.Partition]record.SpanSet
	size  sinks.Size

	runs     []*run // without transactions, only those that are not queued yet
	queues   map[queueKey]*queue
	rejects  []sinks.Reject
	reported int   // of rejects
	refused  int64 // messages that a broker has refused
	sent     int64 // bytes of acknowledged batches

	late          bool // its rows are rejects, which arrive after newer records
	partlyRefused bool // the open transactions have messages of a rejected record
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
	transactional, rejected       bool
}

// isRejected reports whether the row or another one of its record was rejected.
func (r *row) isRejected() bool {
	whole := r.whole()
	return r.rejected || whole != nil && whole.rejected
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
	if !w.sink.config.derived {
		w.addOriginals(added, b)
	} else if err := w.addDerived(added, b); err != nil {
		return err
	}
	w.runs = append(w.runs, added)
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
	if w.sink.config.withholds() || w.sink.config.KeyColumn != "" {
		copied.withheld = appendBody(nil, &record.Record{Key: r.Key, Headers: r.Headers}, nil)
		w.size.Held += int64(cap(copied.withheld))
	}
	if w.sink.config.withholds() {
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

// accept appends the rows of one record to a run, unless no broker would take it.
func (w *writer) accept(to *run, parts ...row) {
	size, messages := 0, 0
	for i := range parts {
		size, messages = size+parts[i].size(), messages+parts[i].messages()
	}
	w.size.Out += int64(size)
	switch {
	case parts[0].timestamp < -1:
		w.reject(&parts[0], "Kafka cannot store a timestamp before 1970")
	case size > largestRecord:
		w.reject(&parts[0], "the record exceeds 96 MiB, the limit of the Kafka sink")
	default:
		to.rows = append(to.rows, parts...)
		w.size.Rows += int64(messages)
	}
}

// errPartlyRefused aborts transactions that have some messages of a record whose others a broker has refused.
var errPartlyRefused = errors.New("a broker has refused a part of a record")

// refuse rejects a record for a row that a broker has refused.
func (w *writer) refuse(r *row, detail string) {
	messages := r.messages()
	if whole := r.whole(); whole != nil {
		if whole.rejected {
			return
		}
		messages, whole.rejected, w.partlyRefused = whole.messages, true, true
	}
	w.reject(r, detail)
	w.refused += int64(messages)
}

func (w *writer) reject(r *row, detail string) {
	r.rejected = true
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

func (w *writer) Commit(ctx context.Context, report sinks.Report) (_ sinks.Receipt, err error) {
	var holds map[record.Partition]record.SpanSet
	if w.sink.config.ExactlyOnce() {
		holds, err = w.transactAll(ctx, report)
	} else if err = w.sink.exclusive(ctx, func() error { return w.send(ctx) }); err == nil {
		err = w.report(ctx, report)
	}
	if errors.Is(err, sinks.ErrUnfinished) {
		return sinks.Receipt{Holds: holds}, err
	} else if err != nil {
		return sinks.Receipt{}, err
	}
	return sinks.Receipt{Spans: w.Spans(), Holds: holds, Rows: w.size.Rows - w.refused, Bytes: w.sent, Rejected: int64(len(w.rejects))}, nil
}

// send delivers the unacknowledged rows without a transaction.
func (w *writer) send(ctx context.Context) error {
	for ; len(w.runs) > 0; w.runs = w.runs[1:] {
		if err := w.route(ctx, w.runs[0].source, w.runs[0].rows, &w.sink.producer); err != nil {
			return err
		}
	}
	return w.deliver(ctx, yieldTime(ctx))
}

// report passes on the rejects that have not been reported yet.
func (w *writer) report(ctx context.Context, report sinks.Report) error {
	if w.reported < len(w.rejects) {
		if err := report(ctx, w.rejects[w.reported:]); err != nil {
			return forward.Failure(sinks.Retry, err, "cannot store the rejected records")
		}
		w.reported = len(w.rejects)
	}
	return nil
}

// route appends rows to a producer's queues for their partitions.
func (w *writer) route(ctx context.Context, source record.Partition, rows []row, by *producer) error {
	s := w.sink
	if err := s.checkLoop(source); err != nil { // before a topic is created for the copies of copies
		return err
	}
	s.routed[source.Topic] = source
	if s.config.TopicColumn == "" {
		return w.routeTo(ctx, s.config.TopicFor(source.Topic), source, rows, by)
	}
	// Every topic is opened before a row is queued, because after an error all rows are routed again.
	partitions := map[string]int{}
	for i := range rows {
		if name := rows[i].derived.topic; partitions[name] == 0 {
			if err := s.computed.Use(ctx, name, func() (err error) {
				partitions[name], err = w.open(ctx, name, source, rows)
				return err
			}); err != nil {
				return err
			}
		}
	}
	w.enqueue(source, rows, by, func(r *row) (string, int) { return r.derived.topic, partitions[r.derived.topic] })
	return nil
}

func (w *writer) routeTo(ctx context.Context, name string, source record.Partition, rows []row, by *producer) error {
	partitions, err := w.open(ctx, name, source, rows)
	if err == nil {
		w.enqueue(source, rows, by, func(*row) (string, int) { return name, partitions })
	}
	return err
}

// open finds or creates a topic for rows of a source partition.
func (w *writer) open(ctx context.Context, name string, source record.Partition, rows []row) (partitions int, _ error) {
	s := w.sink
	if s.isCoverageTopic(name) {
		return 0, forward.Failure(sinks.Blocked, nil, "the records of topic %s would be written to the coverage topic; exclude it from the source, or change coverage_topic", source.Topic)
	}
	t, err := s.topic(ctx, name, source.Topic)
	if err == nil {
		err = s.checkLoop(source)
	}
	if err != nil {
		return 0, err
	}
	if w.late {
		if err := checkUncompacted(name, s.settingsOf(ctx, name, t)); err != nil {
			return 0, err
		}
	}
	s.warnOfExpiry(ctx, name, t, rows)
	return len(t.leaders), nil
}

// enqueue appends rows to their queues. topicOf returns a row's topic and the number of its partitions.
func (w *writer) enqueue(source record.Partition, rows []row, by *producer, topicOf func(*row) (string, int)) {
	var byKey kgo.TopicPartitioner
	if p := w.sink.config.Partitioner; p == "key" || p == "auto" && (record.SourceKind(source.Cluster) != "kafka" || w.sink.config.KeyColumn != "") {
		byKey = kgo.StickyKeyPartitioner(nil).ForTopic("")
	}
	var q *queue
	var keyed kgo.Record
	for i := range rows {
		if rows[i].isRejected() { // in an earlier transaction
			continue
		}
		topic, partitions := topicOf(&rows[i])
		to := destination{topic, source.Number % int32(partitions)}
		if byKey != nil {
			if keyed.Key = rows[i].key(); keyed.Key != nil {
				to.partition = int32(byKey.Partition(&keyed, partitions))
			}
		}
		if q == nil || q.to != to {
			q = w.queue(by, to)
			q.source = source.Topic
		}
		q.rows = append(q.rows, &rows[i])
	}
}

func (w *writer) Discard() { *w = writer{} }
