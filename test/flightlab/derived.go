package flightlab

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/sinktest"
)

// DerivedFixture returns a fixture for a sink with typed rows that writes to this store. maxMessage is the
// sink's limit on a message.
func (s Store) DerivedFixture(topic string, config sinks.Config, maxMessage int) sinktest.DerivedFixture {
	return sinktest.DerivedFixture{
		Topic:   topic,
		Sink:    func(t *testing.T, indexed bool) sinks.Sink { return NewSink(t, config, sinks.Deps{Indexed: indexed}) },
		Read:    s.Cells,
		Spoil:   func(r *record.Record) { r.Headers = []record.Header{{Key: "\xff"}} },
		BadText: strings.Repeat("x", maxMessage),
	}
}

// Cells returns the stored rows of a partition.
func (s Store) Cells(t *testing.T, p record.Partition) (rows []sinktest.Cells) {
	for _, b := range s.Batches(t) {
		for i := range int(b.NumRows()) {
			cells := sinktest.Cells{}
			for k, c := range b.Columns() {
				if binary, ok := c.(interface{ Value(int) []byte }); ok && c.IsValid(i) {
					cells[b.ColumnName(k)] = string(binary.Value(i))
				} else if c.IsValid(i) {
					cells[b.ColumnName(k)] = c.ValueStr(i)
				}
			}
			cells["_twg_record_id"] = record.ID(bytesAt(b.Column(0), i)).String()
			if cells["__kafka_topic"] == p.Topic && cells["__kafka_partition"] == strconv.Itoa(int(p.Number)) {
				rows = append(rows, cells)
			}
		}
	}
	return rows
}
