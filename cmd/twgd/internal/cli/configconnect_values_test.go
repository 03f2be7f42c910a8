package cli

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

const convertedTopic = "shop.public.orders"

const schemalessJSON = "value.converter=JsonConverter; value.converter.schemas.enable=false; "

// convertedConfig converts a connector for convertedTopic, whose settings are separated by semicolons.
func (l *lab) convertedConfig(settings string) string {
	l.Helper()
	file := filepath.Join(l.dir, "connector.properties")
	l.must(os.WriteFile(file, []byte("name=orders\ntopics="+convertedTopic+"\n"+strings.ReplaceAll(settings, "; ", "\n")), 0o600))
	return l.wants(exit.Done, nil, "config", "from-connect", file, "--brokers", l.broker.ListenAddrs()[0], "--raw", "file://"+l.dir+"/raw")
}

var (
	subscription   = regexp.MustCompile(`topics: .*\n *group: .*`)
	sinkOptions    = regexp.MustCompile(`(?s)        (files|iceberg|postgres):\n.*`)
	twgdsOwnFields = regexp.MustCompile(`,"(_twg_\w+|__kafka_\w+|_op|_unchanged)":("[^"]*"|\w+)|,"_extra":null`)
)

// rowsOfConverted runs a converted connector with NDJSON files as its destination, and returns their lines without
// twgd's own columns. An empty value is sent as a tombstone.
func (l *lab) rowsOfConverted(settings string, values ...string) (rows []string) {
	l.Helper()
	for _, value := range values {
		r := &kgo.Record{Topic: convertedTopic, Key: []byte("k")}
		if value != "" {
			r.Value = []byte(value)
		}
		l.must(l.client.ProduceSync(l.Context(), r).FirstErr())
	}
	config := strings.Replace(l.convertedConfig(settings), "start: committed", "start: earliest", 1)
	config = subscription.ReplaceAllString(config, "partitions: {"+convertedTopic+": [0]}") // joining a group takes seconds
	config = sinkOptions.ReplaceAllString(config, fmt.Sprintf("        files: {to: 'file://%s/out', format: ndjson, metadata: key}\n", l.dir))
	file := filepath.Join(l.dir, "twgd.yaml")
	l.must(os.WriteFile(file, fmt.Appendf([]byte(config), "node: {data_dir: %s/node, http: '127.0.0.1:0'}\n", l.dir), 0o600))
	l.wants(exit.Done, nil, "run", "--once", "--strict", "-c", file)
	l.wants(exit.Done, nil, "audit", "--values", "--strict", "-c", file)
	l.must(filepath.WalkDir(l.dir+"/out", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".ndjson" {
			return err
		}
		data, err := os.ReadFile(path)
		rows = append(rows, strings.Split(strings.TrimSpace(twgdsOwnFields.ReplaceAllString(string(data), "")), "\n")...)
		return err
	}))
	return rows
}

func TestConvertedConnectorsWriteTheConnectorsRows_Slow(t *testing.T) {
	t.Parallel()
	const (
		s3       = "connector.class=S3Sink; s3.bucket.name=b; format.class=JsonFormat; "
		aiven    = "connector.class=AivenKafkaConnectS3Sink; aws.s3.bucket.name=b; format.output.type=jsonl; key.converter=StringConverter; "
		iceberg  = "connector.class=IcebergSink; iceberg.catalog.type=rest; iceberg.catalog.uri=http://127.0.0.1:1; iceberg.tables=n.t; iceberg.tables.evolve-schema-enabled=true; "
		debezium = "connector.class=io.debezium.connector.jdbc.JdbcSinkConnector; connection.url=jdbc:postgresql://127.0.0.1:1/d; value.converter=JsonConverter; "
		exact    = `{"qty":3,"ts_ms":1767225600123,"zip":10115,"price":1.50,"at":"2026-01-01T10:00:00.123456789+02:00"}`
		other    = `{"qty":"many","ts_ms":9007199254740993,"zip":"01067","price":{"net":1},"at":7}`
	)
	event := func(payload string) string {
		const row = `"type":"struct","name":"row","optional":true,"fields":[{"field":"id","type":"int32"},{"field":"ssn","type":"string"},` +
			`{"field":"at","type":"int64","name":"io.debezium.time.NanoTimestamp"}]`
		return `{"schema":{"type":"struct","name":"a.Envelope","fields":[{"field":"before",` + row + `},{"field":"after",` + row + `},{"field":"op","type":"string"}]},"payload":` + payload + `}`
	}
	const image = `{"id":1,"ssn":"x","at":1767225600123456200}`
	events := []string{event(`{"op":"c","after":` + image + `}`), event(`{"op":"d","before":` + image + `}`), "", event(`{"op":"t"}`)}
	for name, c := range map[string]struct {
		settings     string
		values, want []string
	}{
		"JSON stays as it was sent": {s3 + schemalessJSON + "behavior.on.null.values=ignore", []string{exact, "", other}, []string{exact, other}},
		"JSON stays as it was sent after a rename": {s3 + schemalessJSON + "transforms=a; transforms.a.type=ReplaceField$Value; transforms.a.renames=a:b",
			[]string{`{"a":1}`, `{"a":"01"}`}, []string{`{"b":1}`, `{"b":"01"}`}},
		"Aiven's envelope": {aiven + schemalessJSON + "format.output.fields=key,value,offset", []string{exact, ""},
			[]string{`{"key":"k","value":` + exact + `,"offset":0}`, `{"key":"k","value":null,"offset":1}`}},
		"Aiven's envelope without the schema": {aiven + "value.converter=JsonConverter", events[:1], []string{`{"value":{"op":"c","after":` + image + `}}`}},
		"Aiven without an envelope":           {aiven + schemalessJSON + "format.output.envelope=false", []string{exact, other}, []string{exact, other}},
		"only rows are appended, without excluded fields": {debezium + "field.exclude.list=shop.public.orders:ssn,other:id", events,
			[]string{`{"id":1,"at":"2026-01-01T00:00:00.123456"}`}},
		"included fields and coordinates": {debezium + "field.include.list=id; primary.key.mode=kafka", events,
			[]string{`{"id":1,"__connect_topic":"shop.public.orders","__connect_partition":0,"__connect_offset":0}`}},
		"DebeziumTransform": {iceberg + schemalessJSON + "iceberg.tables.cdc-field=_cdc.op; iceberg.tables.default-id-columns=id; " +
			"transforms=a; transforms.a.type=DebeziumTransform; transforms.a.cdc.target.pattern=lake.{db}_{table}", []string{`{"op":"u","after":{"id":1},"ts_ms":17}`},
			[]string{`{"id":1,"_cdc":{"op" : "U", "offset" : 0, "source" : "public.orders", "target" : "lake.public_orders", "ts" : 17}}`}},
		"KafkaMetadataTransform": {iceberg + schemalessJSON + "transforms=a,b; transforms.a.type=KafkaMetadataTransform; transforms.a.field_name=m; " +
			"transforms.a.external_field=site,eu; transforms.b.type=ReplaceField$Value; transforms.b.exclude=m_timestamp", []string{"", `{"id":7,"at":"2026-01-01T10:00:00+02:00"}`},
			[]string{`{"id":7,"at":"2026-01-01T10:00:00+02:00","m_topic":"shop.public.orders","m_partition":0,"m_offset":1,"m_site":"eu"}`}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if got := newLab(t, kfake.SeedTopics(1, convertedTopic)).rowsOfConverted(c.settings, c.values...); !slices.Equal(got, c.want) {
				t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(c.want, "\n"))
			}
		})
	}
}
