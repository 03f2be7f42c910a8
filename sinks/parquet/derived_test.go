package parquet

import (
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/sinktest"
)

func TestDerivedTables(t *testing.T) {
	for name, o := range map[string]Options{"portable": {RowGroup: 1 << 20}, "native": {Types: "native"}, "hourly": {PartitionBy: "hour"}} {
		t.Run(name, func(t *testing.T) {
			sinktest.RunDerived(t, func(t *testing.T) sinktest.DerivedFixture {
				b := openFaulty(t, memURL(t))
				return sinktest.DerivedFixture{Topic: "orders",
					Sink: func(t *testing.T, indexed bool) sinks.Sink {
						o.Typed, o.Indexed = true, indexed
						return newSink(t, b, o)
					},
					Spoil: func(r *record.Record) { r.Headers = []record.Header{{Key: "\xff"}} }}
			})
		})
	}
}
