//go:build linux && e2e

package cluster

import (
	"net/url"
	"testing"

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

// lakes is an Iceberg table in a real catalog and a Delta table, both on the S3 server.
type lakes struct {
	t       *testing.T
	catalog *servers.IcebergServer
	delta   string // the table's URL
}

func startLakes(t *testing.T) *lakes {
	catalog, err := servers.Iceberg(t.Context(), servers.IcebergOptions{S3: suite.S3})
	harness.Must(t, err)
	t.Cleanup(func() { catalog.Close() })
	return &lakes{t: t, catalog: catalog, delta: suite.Bucket(t, "delta")}
}

// addSinks makes a stream write both tables, and lets the nodes reach the catalog.
func (l *lakes) addSinks(o *fleet.Options, s *harness.Stream) {
	address, err := url.Parse(l.catalog.URL)
	harness.Must(l.t, err)
	o.Forward = append(o.Forward, address.Host)
	roll := map[string]string{"age": "3s"}
	s.Sinks = append(s.Sinks,
		harness.Sink{Name: "ice", Other: map[string]any{"iceberg": map[string]any{"catalog": map[string]string{"uri": l.catalog.URL}, "table": "orders", "roll": roll}}},
		harness.Sink{Name: "delta", Other: map[string]any{"delta": map[string]any{"to": l.delta, "roll": roll}}})
}

// verify compares what pyiceberg and deltalake read with what was produced. It follows Stream.Verify.
func (l *lakes) verify(s *fleet.Stream) {
	t := l.t
	var inIceberg, inDelta []harness.Held
	harness.Must(t, l.catalog.Python(t.Context(), readIceberg, nil, &inIceberg))
	harness.Must(t, servers.DeltaPython(t.Context(), readDelta, nil, &inDelta, suite.Local(t, l.delta)))
	s.VerifyRows("ice", inIceberg)
	s.VerifyRows("delta", inDelta)
}
