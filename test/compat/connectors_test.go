//go:build e2e

package compat

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/stream-arrow/twgd/test/harness"
)

// The records of connectors.zip and replicas.zip, by number. The fixtures depend on these: do not change them.
const (
	filteredTo = 20  // the table late filters all earlier records, so their file range is empty
	editedAt   = 50  // the first record of the second plan
	releasedTo = 100 // the release has stored all earlier records
	writtenTo  = 140 // the origins of fileStreams have all earlier records, and the release stopped among them
	continueTo = 180
)

var (
	fileStreams   = []string{"files", "iceberg", "delta_sharing"}
	sourceStreams = append([]string{"rest_link", "rest_cursor", "rest_offset", "rest_watermark", "websocket", "http",
		"flight_upload", "flight_download", "rabbitmq", "amqp"}, fileStreams...)
)

// TestConnectors covers what connectors.yaml, replicas.yaml, unfinished.yaml, requests.yaml and the folder markers in testdata configure.
func TestConnectors(t *testing.T) {
	parallelUnlessRecording(t)
	checkConnectors(t, leftToLongTests())
}

func TestConnectorsOfIntermediateReleases_Long(t *testing.T) {
	checkConnectors(t, notIntermediate(t))
}

// checkConnectors continues the deployments of all releases but the skipped ones.
func checkConnectors(t *testing.T, skipped []string) {
	except := func(withoutFixture ...string) []string { return slices.Concat(skipped, withoutFixture) }
	s := startServices(t)

	// The brokers start slowly, so the other deployments run meanwhile. Only one deployment can use the catalog at a time.
	catalogFree := make(chan struct{})
	var connectors sync.WaitGroup
	defer connectors.Wait()
	defer close(catalogFree)
	connectors.Go(func() {
		t.Run("connectors", func(t *testing.T) {
			withBrokers := s.withBrokers(t)
			<-catalogFree
			eachRelease(t, recordConnectors, withBrokers.continueConnectors, except(onlyKafka)...)
		})
	})
	t.Run("replicas", func(t *testing.T) {
		eachRelease(t, recordReplicas, s.continueReplicas, except(onlyKafka, "0.2.0")...)
	})
	t.Run("unfinished", func(t *testing.T) {
		eachRelease(t, recordUnfinished, s.continueUnfinished, except(onlyKafka, "0.2.0", "0.3.0")...)
	})
	t.Run("requests", func(t *testing.T) {
		eachRelease(t, recordRequests, s.continueRequests, except(onlyKafka, "0.2.0", "0.3.0", "0.4.0")...)
	})
	t.Run("markers", func(t *testing.T) {
		eachRelease(t, recordMarkers, s.continueMarkers, except(onlyKafka, "0.2.0", "0.3.0", "0.4.0", "0.5.0")...)
	})
}

// recordConnectors generates connectors.zip.
func recordConnectors(t *testing.T, release string) {
	o := startServices(t).withBrokers(t).startOrigins(deploy(t, harness.Dir(t)))
	admin := kadm.NewClient(o.client())
	defer admin.Close()
	for _, topic := range []string{"orders", "changes"} {
		_, err := admin.CreateTopic(t.Context(), 1, 1, map[string]*string{"retention.ms": new("-1")}, topic)
		harness.Must(t, err)
	}
	from := 0
	for _, to := range []int{filteredTo, editedAt, releasedTo} {
		o.env["PLAN"] = planAt(from)
		o.writeFiles(from, to)
		o.publish(to)
		o.spawn()
		o.deliver(from, to)
		o.stop()
		from = to
	}
	o.compare(releasedTo, "lake")
	if len(o.glob("raw/rest_watermark/_source/rest/*")) == 0 || len(o.glob("raw/derived/_plans/empty/*")) == 0 {
		t.Fatal("the fixture lacks a REST position outside the cursor, or an empty file range")
	}

	o.env["RATE"] = "1" // so that the cursors stop inside files
	o.writeFiles(releasedTo, writtenTo)
	o.spawn()
	o.awaitRows(releasedTo+1, fileStreams...)
	o.stop()
	for _, table := range fileStreams {
		if n := o.count(table); n >= writtenTo {
			t.Fatalf("%s has all %d rows, so its cursor is not inside a file", table, n)
		}
	}
	o.twgd("audit --rows --values")
	o.saveWarehouse()
	o.pack(filepath.Join(release, "connectors.zip"))
}

func (s *services) continueConnectors(t *testing.T, release string) {
	o := s.startOrigins(unpackArchive(t, filepath.Join(release, "connectors.zip")))
	o.restoreWarehouse()
	o.env["PLAN"] = planAt(releasedTo)
	o.publish(releasedTo)
	o.twgd("audit --rows --values --full")

	o.reconfigure("#added ", "") // these sinks are filled from the old raw store and its schemas
	o.writeFiles(writtenTo, continueTo)
	o.publish(continueTo)
	o.loseAcknowledgements(releasedTo)
	o.spawn()
	o.deliver(releasedTo, continueTo)
	// The release's versions and deleted keys must keep these old records out of the table.
	o.twgd(fmt.Sprint("recover --stream latest --sink db --from 0 --to ", editedAt))
	o.awaitSinks(continueTo)
	o.stop()
	o.compare(continueTo, "lake", "added")
	o.twgd("audit --rows --values --full")
}

// planAt returns the text that the queries add to the name of record i. The upgrade comes with a new one.
func planAt(i int) string {
	switch {
	case i < editedAt:
		return "first"
	case i < releasedTo:
		return "second"
	}
	return "third"
}

// deliver sends the records below to, and waits until all sinks have them. The brokers have had those below from.
func (o *origins) deliver(from, to int) {
	o.Helper()
	o.produce(from, to)
	o.enqueue(from, to)
	o.send(to)
	o.awaitRows(to, sourceStreams...)
	o.awaitSinks(to)
}

// count returns 0 for a table that does not exist yet.
func (d *deployment) count(table string) int {
	if !harness.Query[bool](d, d.env["DSN"], "select to_regclass($1) is not null", table)[0] {
		return 0
	}
	return harness.Query[int](d, d.env["DSN"], "select count(*) from "+table)[0]
}

// awaitRows waits until each table has at least n rows. Offsets do not tell, because a commit that
// only moves a cursor takes one too.
func (d *deployment) awaitRows(n int, tables ...string) {
	d.Helper()
	for _, table := range tables {
		d.await(fmt.Sprintf("%d rows in %s", n, table), func(status) bool { return d.count(table) >= n })
	}
}

// awaitSinks waits until every sink covers at least n offsets and has no backlog.
func (d *deployment) awaitSinks(n int) {
	d.Helper()
	d.await(fmt.Sprintf("%d offsets in all sinks", n), func(s status) bool {
		for _, stream := range s.Streams {
			for _, k := range stream.Sinks {
				if k.Covered == nil || *k.Covered < int64(n) || k.Behind == nil || *k.Behind > 0 {
					return false
				}
			}
		}
		return len(s.Streams) > 0
	})
}

// line is a row as connectors.py prints it.
func line(i int) string { return fmt.Sprintf("%d Zoë %d", firstID+i, i) }

// compare checks that all sinks hold exactly the records below end. lakes are the Parquet folders of
// sourceStreams.
func (o *origins) compare(end int, lakes ...string) {
	o.Helper()
	var all, late, parts []string
	latest := map[string]string{}
	for i := range end {
		planned := line(i) + " " + planAt(i)
		all, parts = append(all, line(i)), append(parts, planned+" left", planned+" right")
		if i >= 25 {
			late = append(late, planned)
		}
		if key, deletes := change(i); deletes {
			delete(latest, key)
		} else {
			latest[key] = line(i)
		}
	}
	want := map[string][]string{
		o.path("lake/derived"): late, "derived": parts, "sales.derived": parts, "sales.plain": all,
		"latest":                        slices.Sorted(maps.Values(latest)),
		o.path("lake/without_raw_lake"): all, "without_raw_db": all, "sales.without_raw_iceberg": all,
	}
	for _, stream := range sourceStreams {
		want[stream] = all
		for _, lake := range lakes {
			want[o.path(filepath.Join(lake, stream))] = all
		}
	}
	var got map[string][]string
	harness.Must(o, o.catalog.Python(o.Context(), connectorsScript, slices.Collect(maps.Keys(want)), &got, "read", o.env["DSN"]))
	for sink := range want {
		o.compareLines(sink, got[sink], want[sink])
	}
}

func (d *deployment) compareLines(sink string, got, want []string) {
	d.Helper()
	at := 0
	for at < min(len(got), len(want)) && got[at] == want[at] {
		at++
	}
	if at < max(len(got), len(want)) {
		d.Errorf("%s has %d rows, want %d; from row %d:\n got %q\nwant %q", sink, len(got), len(want), at,
			got[at:min(at+3, len(got))], want[at:min(at+3, len(want))])
	}
}
