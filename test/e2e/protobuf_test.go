//go:build e2e

package e2e

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

//go:embed protobuf.py
var protobufScript string

// protoBed is a stream that decodes the records of protobuf.py into Parquet files and a table.
type protoBed struct {
	*bed
	work, lake, dsn string
	types           []string // of the records, in turn
}

const protoRecords = 600

func layProto(t *testing.T, value func(work string) map[string]any, registry map[string]any, types ...string) *protoBed {
	p := &protoBed{work: harness.Dir(t), lake: harness.Dir(t), dsn: suite.Database(t), types: types}
	p.bed = lay(t, 1, func(s *harness.Stream) {
		s.Decode = map[string]any{"value": value(p.work)}
		s.Sinks = []harness.Sink{harness.ToPostgres("db", p.dsn), harness.ToParquet("lake", "file://"+p.lake)}
		s.Sinks[0].Postgres.Rows, s.Sinks[1].Parquet.Rows = "typed", "typed"
		s.Quarantine = map[string]any{"to": "file://" + harness.Dir(t)}
	})
	if registry != nil {
		registry["name"] = "main"
		p.node.Registries = []any{registry}
	}
	return p
}

func fromRegistry(string) map[string]any { return map[string]any{"registry": "main"} }

// python calls a function of protobuf.py.
func (p *protoBed) python(function string, more map[string]any, out any) {
	p.Helper()
	args := map[string]any{"folder": p.work, "n": protoRecords, "types": p.types}
	maps.Copy(args, more)
	harness.Must(p, servers.ProtobufPython(p.Context(), protobufScript, args, out, function))
}

// java returns the records of Produce.java, which takes each of the settings in turn.
func (p *protoBed) java(s servers.Serializers, env []string, imports bool, settings ...string) (records []harness.Record) {
	p.Helper()
	p.python("plain", map[string]any{"imports": imports}, &records)
	harness.Must(p, s.Run(p.Context(), env, "testdata/protobuf/Produce.java", append([]string{p.work}, settings...)...))
	text, err := os.ReadFile(filepath.Join(p.work, "records.json"))
	harness.Must(p, err)
	harness.Must(p, json.Unmarshal(text, &records))
	return records
}

// succeeds runs a command that must print want.
func (p *protoBed) succeeds(want string, args ...string) {
	p.Helper()
	if code, printed := p.node.Ask(args...); code != 0 || !strings.Contains(printed, want) {
		p.Errorf("twgd %q exits with code %d and prints %s\nwant %s", args, code, printed, want)
	}
}

// ingest sends the records, and checks their rows with pyarrow, PostgreSQL and the audit.
func (p *protoBed) ingest(records []harness.Record) {
	p.Helper()
	p.Send(records...)
	p.node.Start()
	p.complete(protoRecords)
	var wrong, want []string
	if p.python("compare", map[string]any{"folder": p.lake}, &wrong); len(wrong) > 0 {
		p.Error(strings.Join(wrong, "\n"))
	}
	for i := range protoRecords {
		if p.types[i%len(p.types)] == "Order" && i%12 == 1 {
			want = append(want, fmt.Sprintf("%d SENT %d %d s%d", i, 50-i, -uint64(i), i))
		}
	}
	p.compare("PostgreSQL", harness.Query[string](p, p.dsn, `select concat_ws(' ', id, state, price->>'cents', account, lines->0->>'sku')
		from orders where id % 12 = 1 and state is not null order by id`), want)
	p.succeeds("", "validate", "--connect")
	p.succeeds(fmt.Sprintf("%d rows compared with raw, 0 differences", 2*protoRecords), "audit", "--values", "--strict")
	p.succeeds(`"state":"SENT"`, "raw", "cat", "--decode")
}

func TestProtobufFile_Long(t *testing.T) {
	t.Parallel()
	p := layProto(t, func(work string) map[string]any {
		return map[string]any{"format": "protobuf", "schema": "file://" + work + "/shop.proto", "message": "shop.Order"}
	}, nil, "Order")
	var records []harness.Record
	p.python("plain", nil, &records)
	p.ingest(records)

	p.succeeds("", "forget", "--where", "price.cents=43", "--yes")
	if left := harness.Query[int64](t, p.dsn, "select id from orders where id between 6 and 8 order by id"); !slices.Equal(left, []int64{6, 8}) {
		t.Errorf("after erasing order 7, the table has %v", left)
	}
	p.Send(harness.Record{Value: []byte("\x22\x03\x0a\x01\xff")})
	p.complete(protoRecords + 1)
	p.stop()
	p.succeeds("field price.currency: the text is not UTF-8", "quarantine", "cat")
}

// confluentsProtobuf decodes three message types of one file, which imports another.
func confluentsProtobuf(t *testing.T, registry string) {
	p := layProto(t, fromRegistry, map[string]any{"confluent": map[string]any{"urls": []string{registry}}}, "Refund", "Order", "Order", "Order.Line", "Order")
	var records []harness.Record
	p.python("confluent", map[string]any{"registry": registry, "topic": p.topic.Name}, &records)
	p.ingest(records)
	types := harness.Query[string](t, p.dsn, "select _type from orders where id in (595, 596, 598) order by id")
	p.compare("PostgreSQL", types, []string{"shop.Refund", "shop.Order", "shop.Order.Line"})
}

func TestApicurioSerializers_Long(t *testing.T) {
	t.Parallel()
	registry, err := servers.Registry(t.Context())
	harness.Must(t, err)
	t.Cleanup(func() { registry.Close() })
	url := strings.Replace(registry.URL(), "/ccompat/v6", "/registry/v2", 1)
	for name, c := range map[string]struct {
		config   map[string]any
		settings string
	}{
		"defaults": {map[string]any{"url": url}, ""},
		"short content ids": {map[string]any{"url": url, "ids": "content", "id_bytes": 4},
			" apicurio.registry.use-id=contentId apicurio.registry.id-handler=io.apicurio.registry.serde.Legacy4ByteIdHandler"},
	} {
		t.Run(name, func(t *testing.T) {
			p := layProto(t, fromRegistry, map[string]any{"apicurio": c.config}, "Order", "Order", "avro", "avro", "Refund")
			common := " apicurio.registry.auto-register=true apicurio.registry.url=" + url + c.settings
			avro, proto := "kind=avro class=io.apicurio.registry.serde.avro.AvroKafkaSerializer"+common, "kind=protobuf class=io.apicurio.registry.serde.protobuf.ProtobufKafkaSerializer"+common
			const inValue = " apicurio.registry.headers.enabled=false"
			p.ingest(p.java(servers.ApicurioSerializers, nil, true, proto, proto+inValue, avro, avro+inValue, proto+inValue))
		})
	}
}

func TestGlueSerializers_Long(t *testing.T) {
	t.Parallel()
	moto, err := servers.Moto(t.Context())
	harness.Must(t, err)
	t.Cleanup(func() { moto.Close() })
	var created string
	harness.Must(t, moto.Python(t.Context(), `import boto3, json; print(json.dumps(boto3.client("glue").create_registry(RegistryName="main")["RegistryArn"]))`, nil, &created))
	p := layProto(t, fromRegistry, map[string]any{"glue": map[string]any{"region": servers.MotoRegion, "endpoint": moto.URL()}},
		"Order", "Order", "avro", "avro", "json", "Refund", "Order.Line")
	settings := func(kind, compression string) string {
		return fmt.Sprintf("class=com.amazonaws.services.schemaregistry.serializers.GlueSchemaRegistryKafkaSerializer schemaAutoRegistrationEnabled=true "+
			"registry.name=main region=%s endpoint=%s kind=%s dataFormat=%s compression=%s", servers.MotoRegion, moto.URL(), kind, strings.ToUpper(kind), compression)
	}
	p.ingest(p.java(servers.GlueSerializers, moto.Env(), false, settings("protobuf", "NONE"), settings("protobuf", "ZLIB"),
		settings("avro", "NONE"), settings("avro", "ZLIB"), settings("json", "ZLIB"), settings("protobuf", "ZLIB"), settings("protobuf", "NONE")))
}
