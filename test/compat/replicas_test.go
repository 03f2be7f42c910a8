//go:build e2e

package compat

import (
	_ "embed"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

//go:embed replicas.py
var replicasScript string

const checkpointOften = `
from deltalake import DeltaTable
for table in sys.argv[1:]:
    DeltaTable(table).alter.set_table_properties({"delta.checkpointInterval": "4"})
print("null")
`

// replicas is a deployment of testdata/replicas.yaml.
type replicas struct {
	*warehouse
	shop *shop
}

func (s *services) startReplicas(d *deployment) *replicas {
	writeFile(d.T, d.config, readFile(d.T, "testdata/replicas.yaml"))
	r := &replicas{s.warehouseOf(d), startShop(d)}
	d.env["SHOP"] = r.shop.dsn
	return r
}

// recordReplicas generates replicas.zip.
func recordReplicas(t *testing.T, release string) {
	r := startServices(t).startReplicas(deploy(t, harness.Dir(t)))
	r.shop.skipTo(releasedLSN)
	r.writeInbox(0, filteredTo)
	r.twgd("run --once --strict")
	harness.Must(t, servers.DeltaPython(t.Context(), checkpointOften, nil, new(any), r.path("delta/replica"), r.path("delta/files")))
	r.load(filteredTo, editedAt)
	for from := editedAt; from < releasedTo; from += 25 {
		r.load(from, from+25)
	}
	r.shop.skipTo(upgradedLSN)
	r.compare(releasedTo)
	r.audit()
	for _, pattern := range []string{"delta/replica/*/deletion_vector_*", "delta/replica/_twg_deleted/*.parquet", "delta/replica/_delta_log/*.checkpoint.parquet",
		"raw/shop/_source/mark/*", "raw/files/_plans/lookups/*", "raw/files/_notes/kafka/kafka-transactions"} {
		if len(r.glob(pattern)) == 0 {
			t.Fatalf("the fixture lacks %s", pattern)
		}
	}
	r.saveWarehouse()
	r.pack(filepath.Join(release, "replicas.zip"))
}

func (s *services) continueReplicas(t *testing.T, release string) {
	r := s.startReplicas(unpackArchive(t, filepath.Join(release, "replicas.zip")))
	r.restoreWarehouse()
	r.shop.apply(filteredTo, releasedTo) // the slot offers them again
	r.shop.skipTo(releasedLSN)           // this checks that they precede the cursor
	r.shop.skipTo(upgradedLSN)
	r.shop.adoptMark()
	r.audit()

	r.reconfigure("#added ", "")
	r.load(releasedTo, continueTo)
	r.compare(continueTo, "delta added")
	r.audit()
}

// audit checks the coverage of all sinks, and the values of those that can be read back.
func (r *replicas) audit() {
	r.Helper()
	r.twgd("audit")
	r.twgd("audit --rows --values --full --skip-sink kafka")
}

// load passes the records [from, to) from both origins to all sinks.
func (r *replicas) load(from, to int) {
	r.Helper()
	r.writeInbox(from, to)
	r.shop.apply(from, to)
	r.twgd("run --once --strict")
}

// writeInbox adds a file that needs the defaults of version 2, and replaces the lookup.
func (r *replicas) writeInbox(from, to int) {
	var csv strings.Builder
	fmt.Fprintln(&csv, "id,name,qty")
	for i := from; i < to; i++ {
		fmt.Fprintf(&csv, "%d,Zoë %d,%s\n", firstID+i, i, quantity(i, "NA"))
	}
	harness.Must(r, os.MkdirAll(r.path("inbox/region=north"), 0o755))
	writeFile(r.T, r.path(fmt.Sprintf("inbox/region=north/%03d.csv", from)), csv.String())
	writeFile(r.T, r.path("labels.csv"), "region,label\nsouth,unused\nnorth,"+planAt(from)+"\n")
}

func quantity(i int, null string) string {
	if i%9 == 0 {
		return null
	}
	return fmt.Sprint(i, ".5")
}

// compare checks that all sinks hold exactly the records below end. added are further replicas.
func (r *replicas) compare(end int, added ...string) {
	r.Helper()
	var all, labeled []string
	for i := range end {
		all, labeled = append(all, line(i)+" "+quantity(i, "None")+" north"), append(labeled, line(i)+" "+planAt(i))
	}
	r.compareSinks(
		expect("key id name", r.shop.latest(), append(added, "postgres replica", "delta replica", "iceberg sales.replica")...),
		expect("_op key id name", r.shop.events, "delta history"), // a repeated copy or change would show here
		expect("id name qty region", all, "parquet lake", "arrow arrow", "avro avro", "ndjson ndjson", "delta files"),
		expect("id name", labeled, "delta labeled", "kafka labeled"),
		expect("topic period", []string{"labeled 1"}, "compacted _twgd_coverage"), // the sink keeps its key and period
	)
}

// expectation is the content of some sinks, each of which is named by a reader of replicas.py and a place.
type expectation struct {
	columns string
	rows    []string // sorted
	sinks   []string
}

func expect(columns string, rows []string, sinks ...string) expectation {
	return expectation{columns, slices.Sorted(slices.Values(rows)), sinks}
}

func (w *warehouse) compareSinks(expectations ...expectation) {
	w.Helper()
	columns := map[string]string{}
	for _, e := range expectations {
		for _, sink := range e.sinks {
			columns[sink] = e.columns
		}
	}
	got := w.readSinks(columns)
	for _, e := range expectations {
		for _, sink := range e.sinks {
			w.compareLines(sink, got[sink], e.rows)
		}
	}
}

// readSinks runs replicas.py, and returns the sorted rows of each sink that columns has as a key.
func (w *warehouse) readSinks(columns map[string]string) (rows map[string][]string) {
	w.Helper()
	deltalake, err := servers.DeltaPythonPath(w.Context())
	harness.Must(w, err)
	harness.Must(w, w.catalog.Python(w.Context(), replicasScript, columns, &rows, w.state, w.env["DSN"], w.env["BROKER"], deltalake))
	return rows
}
