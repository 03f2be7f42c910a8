//go:build linux && e2e

package cluster

import (
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/fleet"
	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// The scripts print the rows of a table as harness.Held. Their argument is the table's location, if it needs one.
const (
	printHeld = `
import uuid
def text(id):
    return str(uuid.UUID(bytes=id) if isinstance(id, bytes) else id)
print(json.dumps([{"ID": text(r["_twg_record_id"]), "Value": "null" if r["__kafka_value"] is None else r["__kafka_value"].hex()} for r in rows.to_pylist()]))
`
	readIceberg = `rows = catalog().load_table("default.orders").scan().to_arrow()` + printHeld
	readDelta   = "import deltalake, json, sys\nrows = deltalake.DeltaTable(sys.argv[1]).to_pyarrow_table()" + printHeld
)

// Nodes of release 0.5.0 commit for themselves, while later ones share a committer.
func TestRollingUpgradeWithBothReleasesWritingOneTable(t *testing.T) {
	t.Parallel()
	catalog, err := servers.Iceberg(t.Context(), servers.IcebergOptions{})
	harness.Must(t, err)
	t.Cleanup(func() { catalog.Close() })
	address, err := url.Parse(catalog.URL)
	harness.Must(t, err)
	delta := suite.Bucket(t, "delta")
	roll := map[string]string{"age": "3s"}
	r, old := startRollout(t, "0.5.0", func(o *fleet.Options, s *harness.Stream) {
		o.Forward = append(o.Forward, address.Host)
		s.Sinks = append(s.Sinks,
			harness.Sink{Name: "ice", Other: map[string]any{"iceberg": map[string]any{"catalog": map[string]string{"uri": catalog.URL}, "table": "orders", "roll": roll}}},
			harness.Sink{Name: "delta", Other: map[string]any{"delta": map[string]any{"to": delta, "roll": roll}}})
	})
	for _, program := range []string{suite.Program, old, suite.Program} {
		for _, n := range r.Nodes {
			r.replace(n, program)
			r.stream.Assigned(r.Fleet, time.Minute)
			time.Sleep(10 * time.Second) // each node writes a few loads
		}
	}
	r.Judge(r.traffic, 50)
	r.stream.Verify(r.Fleet)

	// Verify has compared this table with what was produced.
	want := harness.TableRows(t, r.stream.DSN, fleet.Table)
	var inIceberg, inDelta []harness.Held
	harness.Must(t, catalog.Python(t.Context(), readIceberg, nil, &inIceberg))
	harness.Must(t, servers.DeltaPython(t.Context(), readDelta, nil, &inDelta, suite.Local(t, delta)))
	byID := func(a, b harness.Held) int { return strings.Compare(a.ID, b.ID) }
	slices.SortFunc(want, byID)
	for format, got := range map[string][]harness.Held{"Iceberg": inIceberg, "Delta": inDelta} {
		slices.SortFunc(got, byID)
		if !slices.Equal(got, want) {
			t.Errorf("the %d rows in %s differ from the %d in Postgres; the first are %v and %v", len(got), format, len(want), got[:min(1, len(got))], want[0])
		}
	}
}
