//go:build e2e

package compat

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/test/harness"
)

var recordFormat1 = flag.Bool("record-format1", false, "record testdata/format1/state.zip; TWGD_E2E_PROGRAM must be a binary of commit 4dd2360")

const (
	format1Dir        = "testdata/format1"
	format1Partitions = 2
)

var format1Streams = []string{"orders", "payments"}

// oldDeployment is a deployment of testdata/format1/twgd.yaml.
type oldDeployment struct {
	*deployment
	readers harness.Suite // read raw and Parquet without twgd
}

func configureFormat1(d *deployment) *oldDeployment {
	writeFile(d.T, d.config, readFile(d.T, format1Dir, "twgd.yaml"))
	for _, name := range format1Streams {
		d.env["RAW_"+name], d.env["LAKE_"+name] = "file://"+d.path("raw_"+name), "file://"+d.path("lake_"+name)
	}
	return &oldDeployment{deployment: d}
}

func unpackFormat1(t *testing.T) *oldDeployment {
	d := configureFormat1(unpack(t, format1Dir))
	d.reconfigure("#late ", "")
	return d
}

// recordFormat1State runs two nodes of the old binary in turn. Each is a cluster of its own, and has its own
// folders in the reject log and its own quarantine.
func recordFormat1State(t *testing.T) {
	d := configureFormat1(deploy(t, harness.Dir(t)))
	admin := kadm.NewClient(d.client())
	defer admin.Close()
	_, err := admin.CreateTopics(t.Context(), format1Partitions, 1, map[string]*string{"retention.ms": new("-1")}, format1Streams...)
	harness.Must(t, err)
	d.start()
	d.ingest(0, 3)
	d.stop()

	d.env["NODE"] = "other"
	d.start()
	d.ingest(3, 6)
	d.ingest(6, 7) // only a duplicate, so a file range without rows
	d.ingest(7, 10)
	d.stop()

	delete(d.env, "NODE")
	d.reconfigure("#late ", "") // recovery fills this sink, in cells
	d.start()
	d.ingest(10, 15)
	d.ingest(15, upgradeAt)
	d.twgd("tune cluster.settle=7m")
	d.twgd("backup now")
	d.stop()
	d.twgd("audit --rows")
	for _, pattern := range []string{"node/raft/snapshots/*", "backup/node/*", "*/quarantine/*/db/*", "raw_*/*/_cuts/lake/*/*/_empty/*", "raw_*/*/_verified/*"} {
		if len(d.glob(pattern)) == 0 {
			t.Errorf("the fixture has no %s", pattern)
		}
	}
	d.pack(filepath.Join(format1Dir, "state.zip"))
}

// format1Record returns a record of either topic. The partitions have different contents.
func format1Record(partition int32, offset int) harness.Record {
	r := stream{encode: func(offset int) []byte { return plainJSON(offset + 100*int(partition)) }}.recordAt(offset)
	r.Partition = partition
	return r
}

// format1Records returns the records below an offset that none of the predicates excludes.
func format1Records(next int, exclude ...func(offset int) bool) (out []harness.Record) {
	for partition := range int32(format1Partitions) {
		for offset := range next {
			if !slices.ContainsFunc(exclude, func(f func(int) bool) bool { return f(offset) }) {
				out = append(out, format1Record(partition, offset))
			}
		}
	}
	return out
}

// ingest produces the offsets [from, to) to every partition and waits until all sinks have them.
func (d *oldDeployment) ingest(from, to int) {
	d.Helper()
	client := d.client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer client.Close()
	var batch []*kgo.Record
	for _, topic := range format1Streams {
		for _, r := range format1Records(to, func(offset int) bool { return offset < from }) {
			batch = append(batch, &kgo.Record{Topic: topic, Partition: r.Partition, Key: r.Key, Value: r.Value,
				Timestamp: time.UnixMilli(r.Timestamp), Headers: []kgo.RecordHeader{kgo.RecordHeader(r.Headers[0])}})
		}
	}
	harness.Must(d, client.ProduceSync(d.Context(), batch...).FirstErr())
	want := int64(to * format1Partitions)
	d.await(fmt.Sprintf("offset %d in raw and all sinks", to), func(s status) bool {
		incomplete := func(s harness.StreamStatus) bool { // Complete needs a field that the old binary lacks
			return s.Committed() != want || slices.ContainsFunc(s.Sinks, func(k harness.SinkStatus) bool { return !k.Covers(want) })
		}
		return len(s.Streams) == len(format1Streams) && !slices.ContainsFunc(s.Streams, incomplete)
	})
}

// compareStores compares the records in raw and the rows in all sinks with what was produced.
func (d *oldDeployment) compareStores(next int) {
	admin := kadm.NewClient(d.client())
	defer admin.Close()
	broker, err := admin.Metadata(d.Context())
	harness.Must(d, err)
	for _, name := range format1Streams {
		harness.SameRecords(d, "raw of "+name, d.readers.RawRecords(d, d.env["RAW_"+name], name), format1Records(next))
		for _, lake := range []string{d.env["LAKE_"+name], "file://" + d.path("late")} {
			harness.SameRecords(d, lake, d.readers.Lake(d, lake, name), format1Records(next, duplicate))
		}
		var want []string
		for _, r := range format1Records(next, duplicate, malformed) {
			id := harness.RecordID(broker.Cluster, harness.Topic{Name: name, ID: broker.Topics[name].ID}, 0, r)
			want = append(want, id+" "+harness.Query[string](d, d.env["DSN"], "select $1::text::jsonb::text", string(r.Value))[0])
		}
		got := harness.Query[string](d, d.env["DSN"], "select _twg_record_id || ' ' || __kafka_value from public."+name+" order by __kafka_partition, __kafka_offset")
		if !slices.Equal(got, want) {
			d.Errorf("table %s has\n%s\nwant\n%s", name, strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	}
}

// compareAudit checks that an audit passes, and what it finds in the reject and duplicate logs.
func (d *oldDeployment) compareAudit(command string, next int) {
	d.Helper()
	var reports []harness.AuditReport
	harness.Must(d, json.Unmarshal(d.twgd(command), &reports))
	duplicates, rejects := format1Partitions*len(offsets(next, duplicate)), format1Partitions*len(offsets(next, malformed))
	for i, name := range format1Streams {
		dropped, rejected := reports[i].LeftOut("duplicate"), reports[i].LeftOut("sink")
		got := [...]int64{dropped["lake"], dropped["late"], dropped["db"], rejected["db"]}
		if want := [...]int64{int64(duplicates), int64(duplicates), int64(duplicates), int64(rejects)}; got != want {
			d.Errorf("%s: %s left out %v, want %v", command, name, got, want)
		}
	}
}

// compareQuarantine checks the values in the current node's quarantine, as twgd and an Avro library read them.
func (d *oldDeployment) compareQuarantine(want ...int) {
	d.Helper()
	for _, name := range format1Streams {
		rows := harness.Quarantine(d, d.path(cmp.Or(d.env["NODE"], "node")+"/quarantine"), name)
		for _, r := range rows {
			if !slices.Contains(want, int(r.Offset)) || string(*r.Value) != string(format1Record(r.Partition, int(r.Offset)).Value) {
				d.Errorf("the quarantine of %s has %v with the value %q", name, r, *r.Value)
			}
		}
		shown := strings.Count(string(d.twgd("quarantine cat --stream "+name)), "\n")
		if n := format1Partitions * len(want); len(rows) != n || shown != n {
			d.Errorf("the quarantine of %s has %d rows and twgd shows %d, want %d", name, len(rows), shown, n)
		}
	}
}
