package compare

import (
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

func TestPeriodIsComparedOrReportedAsUncompared(t *testing.T) {
	for _, c := range []struct {
		of, stored string
		want       Outcome
	}{
		{"__kafka_timestamp", "1969-12-31", 0},
		{"__kafka_timestamp", "1970-01-01", Differs},
		{"__kafka_timestamp", "", Differs},
		{"added_later", "", 0},
		{"__kafka_topic", "1969-12-31", NoTime},
		{"", "1969-12-31", NoTime},
	} {
		r := Record{Record: &record.Record{Timestamp: -2}, Partition: record.Partition{Topic: "orders"}}
		row := sinks.RecordRow(r.Partition, r.ID, r.Record)
		row.Layout = &sinks.RowLayout{Columns: row.Layout.Columns, Periods: []sinks.StoredPeriod{{Name: "_twg_day", Of: c.of, Format: time.DateOnly, Text: c.stored}}}
		var result Result
		if err := New(nil, false).Compare(t.Context(), r, row, &result); err != nil {
			t.Fatal(err)
		}
		var got Outcome
		for _, tally := range result.Tallies() {
			if tally.Name == "_twg_day" {
				got = tally.Outcome
			}
		}
		if got != c.want {
			t.Errorf("%q as the day of %q: the outcome is %d, want %d", c.stored, c.of, got, c.want)
		}
	}
}
