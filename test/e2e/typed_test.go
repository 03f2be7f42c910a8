//go:build e2e

package e2e

import (
	"crypto/rand"
	_ "embed"
	"encoding/binary"
	"fmt"
	"math/big"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// versions are schemas that producers of one topic use at the same time: the second has a new field
// and a wider amount, the third a type that excludes that of the column. Beside these fields each
// has those of versionSchema.
var versions = []string{
	`{"name":"country","type":"string"},{"name":"amount","type":"int"}`,
	`{"name":"country","type":"string"},{"name":"amount","type":"long"},{"name":"note","type":["null","string"]}`,
	`{"name":"country","type":{"type":"array","items":"int"}},{"name":"amount","type":"int"}`,
}

const versionSchema = `{"type":"record","name":"Order","fields":[{"name":"id","type":"long"},{"name":"paid","type":"boolean"},
	{"name":"price","type":{"type":"bytes","logicalType":"decimal","precision":12,"scale":2}},
	{"name":"sold_at","type":{"type":"long","logicalType":"timestamp-millis"}},{"name":"ratio","type":"double"},
	{"name":"state","type":{"type":"enum","name":"State","symbols":["OPEN","SENT","BACK"]}},
	{"name":"ship","type":{"type":"record","name":"Address","fields":[{"name":"city","type":"string"},{"name":"zip","type":["null","string"]}]}},
	{"name":"tags","type":{"type":"array","items":"string"}},{"name":"counts","type":{"type":"map","values":"long"}},%s]}`

// version is a schema with the id that the registry gave it.
type version struct {
	id int
	*avro.Schema
}

// register stores the versions, each under a subject of its own, since registries refuse the third one
// beside the others.
func register(t *testing.T, registry, subject string) (out []version) {
	t.Helper()
	cl, err := sr.NewClient(sr.URLs(registry), sr.HTTPClient(&http.Client{Timeout: time.Minute})) // the first request is slow
	harness.Must(t, err)
	for i, fields := range versions {
		text := fmt.Sprintf(versionSchema, fields)
		stored, err := cl.CreateSchema(t.Context(), fmt.Sprint(subject, i), sr.Schema{Schema: text})
		harness.Must(t, err)
		s, err := avro.Parse(text)
		harness.Must(t, err)
		out = append(out, version{stored.ID, s})
	}
	return out
}

// typedOrder returns the value of order i by the library that the sinks do not use, and its row.
func typedOrder(t *testing.T, schemas []version, i int64) (value []byte, row string) {
	t.Helper()
	country, amount, v := []string{"DE", "PT", "FR"}[i%7%3], i*i%1000, i%3
	if i < 300 {
		v = 0 // each partition has most values of this one, so that its types come first
	}
	cents, ms, state, tag := i*i%1_000_000, 1_767_225_600_000+i*1001, []string{"OPEN", "SENT", "BACK"}[i%3], "-"
	fields, note, extra := map[string]any{"id": i, "country": country, "amount": int32(amount), "paid": i%2 == 0, "price": big.NewRat(cents, 100),
		"sold_at": time.UnixMilli(ms), "ratio": float64(i) / 8, "state": state, "ship": map[string]any{"city": fmt.Sprint("Straße ", i), "zip": nil},
		"tags": []any{}, "counts": map[string]any{"sold": i}}, "-", "-"
	if i%4 > 0 {
		tag = fmt.Sprint("tag ", i%5)
		fields["tags"] = []any{tag, "new"}
	}
	switch v {
	case 1:
		amount += 1 << 40
		fields["amount"], fields["note"] = amount, nil
		if i%2 == 0 {
			note = fmt.Sprint("note ", i)
			fields["note"] = note
		}
	case 2:
		fields["country"], country, extra = []any{int32(i % 200)}, "-", fmt.Sprintf("[%d]", i%200)
	}
	frame := binary.BigEndian.AppendUint32([]byte{0}, uint32(schemas[v].id))
	value, err := schemas[v].AppendEncode(frame, fields)
	harness.Must(t, err)
	return value, fmt.Sprintf("%d %s %d %s %s %d %d.%02d %d %d %s Straße %d %s %d", i, country, amount, note, extra,
		(i+1)%2, cents/100, cents%100, ms, i, state, i, tag, i)
}

// orderColumns are the columns of a row as typedOrder writes it, but for those whose expressions
// differ between databases: the time, and what is nested.
const orderColumns = `concat_ws(' ', id, coalesce(country, '-'), amount, coalesce(note, '-'), coalesce(_extra->>'country', '-'),
	cast(paid as int), price, %s, cast(ratio * 8 as bigint), state, %s, coalesce(%s, '-'), %s)`

const readOrders = `
import duckdb, json, sys
rows = duckdb.connect().execute(f"select {sys.argv[2]} from read_parquet(?, union_by_name=true) order by id", [sys.argv[1] + "/**/*.parquet"]).fetchall()
print(json.dumps([r[0] for r in rows]))
`

func TestSchemaRegistry_Long(t *testing.T) {
	t.Parallel()
	registry, err := servers.Registry(t.Context())
	harness.Must(t, err)
	t.Cleanup(func() { registry.Close() })
	t.Run("several schemas", func(t *testing.T) { severalSchemas(t, registry.URL()) })
	t.Run("Confluent's serializers", func(t *testing.T) { confluentsSerializers(t, registry.URL()) })
	t.Run("Protobuf", func(t *testing.T) { confluentsProtobuf(t, registry.URL()) })
	t.Run("acceptance", func(t *testing.T) { acceptance(t, registry.URL()) })
}

//go:embed confluent.py
var confluent string

// confluentsSerializers: typed files have the values that the serializers of Confluent's client were
// given, as pyarrow reads them.
func confluentsSerializers(t *testing.T, registry string) {
	const n = 3000
	lake := harness.Dir(t)
	b := lay(t, 1, func(s *harness.Stream) {
		s.Decode = map[string]any{"value": map[string]any{"registry": "main"}}
		s.Sinks = []harness.Sink{harness.ToParquet("lake", "file://"+lake)}
		s.Sinks[0].Parquet.Rows = "typed"
	})
	b.node.Registries = []any{map[string]any{"name": "main", "confluent": map[string]any{"urls": []string{registry}}}}
	var values [][]byte
	harness.Must(t, servers.PythonJSON(t.Context(), confluent, nil, &values, "write", registry, b.topic.Name, fmt.Sprint(n)))
	var records []harness.Record
	for _, v := range values {
		records = append(records, harness.Record{Value: v})
	}
	b.Send(records...)
	b.node.Start()
	b.complete(n)
	b.stop()
	var wrong []string
	harness.Must(t, servers.PythonJSON(t.Context(), confluent, nil, &wrong, "read", lake, fmt.Sprint(n)))
	if len(wrong) > 0 {
		t.Error(strings.Join(wrong, "\n"))
	}
}

// severalSchemas: every record is once in a table and in files with a column for each field, while
// three versions of a schema alternate, the program is killed, and the registry is away.
func severalSchemas(t *testing.T, at string) {
	registry, err := url.Parse(at)
	harness.Must(t, err)
	schemas := register(t, registry.String(), strings.ToLower(rand.Text()))
	faults, err := servers.NewTCPFaults(registry.Host)
	harness.Must(t, err)
	t.Cleanup(func() { faults.Close() })
	registry.Host = faults.Addr()
	dsn, lake := suite.Database(t), harness.Dir(t)
	b := lay(t, 3, func(s *harness.Stream) {
		s.Decode = map[string]any{"value": map[string]any{"registry": "main"}}
		s.Sinks = []harness.Sink{harness.ToPostgres("db", dsn), harness.ToParquet("lake", "file://"+lake)}
		s.Sinks[0].Postgres.Rows, s.Sinks[1].Parquet.Rows = "typed", "typed"
	})
	b.node.Registries = []any{map[string]any{"name": "main", "confluent": map[string]any{"urls": []string{registry.String()}}}}
	var want []string
	send := func(n int64) {
		var records []harness.Record
		for range n {
			value, row := typedOrder(t, schemas, int64(len(want)))
			records = append(records, harness.Record{Partition: int32(len(want) / 3 % 3), Value: value})
			want = append(want, row)
		}
		b.Send(records...)
	}
	harness.Must(t, faults.Set(servers.TCPRefuse))
	b.node.Start()
	send(5000)
	b.node.WaitUntil("raw to have all while the sinks wait for the registry", patience, func(s harness.StreamStatus) bool {
		return s.Raw() == 5000 && s.Sink("db").State == "waiting" && s.Sink("lake").State == "waiting"
	})
	b.nothingRejected()
	harness.Must(t, faults.Set(servers.TCPPass))
	round := int64(15_000)
	if long {
		round = 330_000
	}
	for range 3 {
		send(round)
		b.node.WaitUntil("some of them in the table", patience, func(s harness.StreamStatus) bool {
			covered := s.Sink("db").Covered
			return covered != nil && *covered > b.Count()-round
		})
		b.node.Kill()
		b.node.Start()
	}
	b.complete(b.Count())
	b.stop()
	b.compare("PostgreSQL", harness.Query[string](t, dsn, "select "+
		fmt.Sprintf(orderColumns, "cast(extract(epoch from sold_at) * 1000 as bigint)", "ship->>'city'", "tags->>0", "counts->>'sold'")+" from orders order by id"), want)
	var rows []string
	harness.Must(t, servers.PythonJSON(t.Context(), readOrders, nil, &rows, lake,
		fmt.Sprintf(orderColumns, "epoch_ms(sold_at)", "ship.city", "tags[1]", "counts['sold']")))
	b.compare("DuckDB", rows, want)
}

func (b *bed) compare(who string, got, want []string) {
	b.Helper()
	if len(got) != len(want) {
		b.Errorf("%s has %d rows, want %d", who, len(got), len(want))
	}
	for i := range min(len(got), len(want)) {
		if got[i] != want[i] {
			b.Errorf("row %d of %s is %q, want %q", i, who, got[i], want[i])
			return
		}
	}
}
