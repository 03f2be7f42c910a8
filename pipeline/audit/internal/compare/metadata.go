package compare

import (
	"strconv"
	"time"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// meta is a column that holds no field.
type meta int

const (
	idColumn meta = iota
	topicColumn
	partitionColumn
	offsetColumn
	timestampColumn
	timestampTypeColumn
	leaderEpochColumn
	producerColumn
	producerEpochColumn
	headersColumn
	keyColumn
	tombstoneColumn
	valueColumn
	extraColumn
	metaColumns
)

var metaNames = [metaColumns]string{
	idColumn: "_twg_record_id", topicColumn: "__kafka_topic", partitionColumn: "__kafka_partition", offsetColumn: "__kafka_offset",
	timestampColumn: "__kafka_timestamp", timestampTypeColumn: "__kafka_timestamp_type", leaderEpochColumn: "__kafka_leader_epoch",
	producerColumn: "__kafka_producer_id", producerEpochColumn: "__kafka_producer_epoch", headersColumn: "__kafka_headers",
	keyColumn: "__kafka_key", tombstoneColumn: "__kafka_tombstone", valueColumn: "__kafka_value", extraColumn: column.Extra,
}

// null is never modified.
var null datum.Value

// take returns the value of a column, or null if there is none, and marks the column as compared.
func (p *pair) take(m meta) *datum.Value {
	i := p.meta[m]
	if i < 0 {
		return &null
	}
	p.used[i] = true
	return &p.row.Values[i]
}

// expect compares a metadata column.
func (p *pair) expect(m meta, want datum.Value) {
	if got := p.take(m); !p.has(m) {
		p.note(Differs, metaNames[m], func() string { return "the column is missing" })
	} else if !identical(&want, got) {
		p.report(Differs, metaNames[m], matcher{literal: want.Kind == got.Kind}.diff(want, *got))
	}
}

// expectText is expect for a value that has only a text, which it copies only if the column differs.
func (p *pair) expectText(m meta, kind datum.Kind, text []byte) {
	if got := p.take(m); got.Kind != kind || got.Text != string(text) {
		p.expect(m, datum.Value{Kind: kind, Text: string(text)})
	}
}

func (p *pair) expectInt(m meta, n int64) {
	var digits [20]byte
	p.expectText(m, datum.Number, strconv.AppendInt(digits[:0], n, 10))
}

func (p *pair) metadata() {
	r := &p.record
	if p.RequireIDs || !p.mayLackID() {
		p.expectID()
	}
	p.expect(topicColumn, datum.OfText(r.Partition.Topic))
	p.expectInt(partitionColumn, int64(r.Partition.Number))
	p.expectInt(offsetColumn, r.Offset)
	complete, unfilled := !p.layout.Typed || p.hasKafkaColumns(), false
	for m := timestampColumn; m <= keyColumn; m++ {
		if complete || p.filled(m) || m == keyColumn && p.needsKey() {
			p.expectOptional(m)
		} else if p.has(m) && p.recordHas(m) { // the row is older than the column, or was written with metadata: key
			unfilled = true
		}
	}
	if unfilled {
		p.result.Add(NoMetadata, "__kafka_*", r.Offset)
	}
}

// mayLackID reports whether the row can have been written with metadata: offset, which fills no optional column.
func (p *pair) mayLackID() bool {
	lacks := p.layout.Typed && !p.has(idColumn)
	for m := timestampColumn; lacks && m <= keyColumn; m++ {
		lacks = !p.filled(m)
	}
	return lacks
}

func (p *pair) expectID() {
	id, got := p.record.ID, p.take(idColumn)
	if (got.Kind == datum.UUID || got.Kind == datum.Bytes) && got.Text == string(id[:]) || got.Kind == datum.Text && got.Text == id.String() {
		return
	}
	p.expect(idColumn, datum.Value{Kind: datum.UUID, Text: string(id[:])})
}

func (p *pair) has(m meta) bool { return p.meta[m] >= 0 }

func (p *pair) filled(m meta) bool { return p.take(m).Kind != datum.Null }

// needsKey reports whether the row cannot have been written with metadata: key, which has a tombstone flag and no headers.
func (p *pair) needsKey() bool {
	return p.has(keyColumn) && (!p.has(tombstoneColumn) || p.filled(headersColumn))
}

// hasKafkaColumns reports whether a column is filled that only rows with all metadata have.
func (p *pair) hasKafkaColumns() bool {
	return p.filled(timestampTypeColumn) || p.filled(leaderEpochColumn) || p.filled(producerColumn) || p.filled(producerEpochColumn)
}

// tombstone compares the flag of a typed row. A row without Kafka's metadata needs it only for a delete.
func (p *pair) tombstone(deleted bool) {
	if deleted || p.filled(tombstoneColumn) || p.hasKafkaColumns() {
		p.expect(tombstoneColumn, datum.OfBool(deleted))
	}
}

// recordHas reports whether the record has a value for one of the optional columns.
func (p *pair) recordHas(m meta) bool {
	return (m != timestampColumn || p.record.TimestampType != record.TimestampNone) && (m != keyColumn || p.record.Key != nil)
}

// expectOptional compares one of the columns from timestampColumn to keyColumn.
func (p *pair) expectOptional(m meta) {
	if !p.recordHas(m) {
		p.expect(m, datum.Value{})
		return
	}
	switch r := p.record.Record; m {
	case timestampColumn:
		p.expect(m, datum.OfEpoch(datum.Timestamp, r.Timestamp, time.Millisecond))
	case timestampTypeColumn:
		p.expectInt(m, int64(r.TimestampType))
	case leaderEpochColumn:
		p.expectInt(m, int64(r.LeaderEpoch))
	case producerColumn:
		p.expectInt(m, r.ProducerID)
	case producerEpochColumn:
		p.expectInt(m, int64(r.ProducerEpoch))
	case headersColumn:
		if got := p.take(m); !listsHeaders(got, r.Headers) {
			p.expect(m, headers(r.Headers, got.Kind == datum.JSON))
		}
	case keyColumn:
		p.expectText(m, datum.Bytes, r.Key)
	}
}

// listsHeaders reports whether got is what headers returns for a list, without building that.
func listsHeaders(got *datum.Value, all []record.Header) bool {
	if got.Kind != datum.List || len(got.Items) != len(all) {
		return len(all) == 0 && got.Kind == datum.JSON && got.Text == "[]"
	}
	for i, h := range all {
		entry := &got.Items[i]
		if entry.Kind != datum.Object || len(entry.Items) != 2 || h.Value == nil {
			return false
		}
		key, value := &entry.Items[0], &entry.Items[1]
		if key.Name != "key" || key.Kind != datum.Text || key.Text != h.Key || value.Name != "value" || value.Kind != datum.Bytes || value.Text != string(h.Value) {
			return false
		}
	}
	return true
}

// headers returns a list of {key, value}, or the JSON document [[key, base64], ...].
func headers(all []record.Header, asJSON bool) datum.Value {
	list, kind := datum.Value{Kind: datum.List}, datum.Object
	if asJSON {
		kind = datum.List
	}
	for _, h := range all {
		list.Items = append(list.Items, datum.Value{Kind: kind, Items: []datum.Value{datum.OfText(h.Key).Named("key"), datum.OfBytes(h.Value).Named("value")}})
	}
	if asJSON {
		return parsed(datum.Value{Kind: datum.JSON, Text: list.String()})
	}
	return list
}

// bytes compares the value of a row that is not typed.
func (p *pair) bytes() error {
	want, got := datum.OfBytes(p.record.Value), p.take(valueColumn)
	switch {
	case want.Kind == datum.Null:
	case got.Kind == datum.Text:
		want.Kind = datum.Text
	case got.Kind == datum.JSON:
		doc, err := datum.ParseJSON(want.Text)
		if err != nil {
			return malformedError{err}
		}
		p.report(Differs, metaNames[valueColumn], matcher{literal: true}.diff(doc, *got))
		return nil
	}
	p.expect(valueColumn, want)
	return nil
}
