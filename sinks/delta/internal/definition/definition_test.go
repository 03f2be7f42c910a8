package definition

import (
	"fmt"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/sinks/delta/internal/txlog"
)

func TestIntervals(t *testing.T) {
	for text, want := range map[string]time.Duration{"interval 1 week 2 days": 9 * 24 * time.Hour, "36 HOURS": 36 * time.Hour, "interval 0 seconds": 0,
		"interval 99999999999 weeks 1 week": 10428 * 7 * 24 * time.Hour, "": -1, "interval 1 month": -1, "interval -1 day": -1, "7": -1} {
		got, err := Blank(map[string]string{FileRetention: text}).Interval(FileRetention, time.Second)
		if (err != nil) != (want < 0) || err == nil && got != want {
			t.Errorf("%q: got %v, %v", text, got, err)
		}
	}
}

func TestUpgradeKeepsTheFeaturesOfALegacyProtocol(t *testing.T) {
	const older = "appendOnly invariants checkConstraints changeDataFeed generatedColumns"
	for reader, want := range map[int32]string{1: "{3 7 [new] [" + older + " new]}", 2: "{3 7 [columnMapping new] [" + older + " columnMapping new]}"} {
		if got := fmt.Sprint(*WithFeature(&txlog.Protocol{Reader: reader, Writer: 5}, "new")); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

// A definition must keep its columns when it is written again, and take any statistics and partition value.
func FuzzDefinition(f *testing.F) {
	f.Add(`{"type":"struct","fields":[{"name":"p","type":"date","nullable":true,"metadata":{"delta.columnMapping.id":1,"delta.columnMapping.physicalName":"c"}}]}`, "name", "2026-01-02")
	f.Add(`{"type":"struct","fields":[{"name":"p","type":"short"},{"name":"m","type":{"type":"map","keyType":"string","valueType":{"type":"array","elementType":"void"}}}]}`, "", `{"numRecords":1}`)
	f.Fuzz(func(t *testing.T, schema, mode, text string) {
		d, err := Of(&txlog.Protocol{Reader: 2, Writer: 5}, &txlog.Metadata{Schema: schema, PartitionColumns: []string{"p"}, Properties: map[string]string{mappingMode: mode}})
		if err != nil {
			return
		}
		file := &txlog.Add{Stats: WideStats(text), Partition: map[string]*string{"p": &text, "c": &text}}
		d.Extent(file)
		d.Constants(file)
		if again, err := d.With(d.Columns.Schema()); err != nil || again.Columns.Schema().String() != d.Columns.Schema().String() {
			t.Fatalf("the schema has changed: %v", err)
		}
	})
}
