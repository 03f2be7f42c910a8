package cli

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
	"github.com/stream-arrow/twgd/internal/config"
)

func TestUnknownPlaceholdersAreRefused(t *testing.T) {
	parse := func(sink, name string) error {
		text := `node: {id: n, data_dir: /data}
streams: [{name: s, source: {http: {listen: "127.0.0.1:1"}}, raw: {to: "file:///raw"}, sinks: [{name: k, ` + strings.Replace(sink, "NAME", name, 1) + `}]}]`
		_, err := nodeconfig.Parse(standard.Format, []config.Text{{Name: "c.yaml", Data: []byte(text)}}, func(string) (string, bool) { return "", false }, nodeconfig.Peer{})
		return err
	}
	for _, c := range []struct{ key, sink, accepted string }{
		{"to", `delta: {to: 'file:///lake/NAME'}`, "{topic} %7Bkind%7D"},
		{"to", `parquet: {to: 'file:///lake/NAME'}`, "%7Btopic%7D {a23e4567-e89b-12d3-a456-426614174000}"},
		{"to", `files: {to: 'file:///lake/NAME', format: avro}`, "%7Bkind%7D"},
		{"table", `iceberg: {catalog: {uri: 'http://127.0.0.1:1'}, table: 'n.NAME'}`, `{topic} "{kind}"`},
		{"location", `iceberg: {catalog: {uri: 'http://127.0.0.1:1'}, table: n.t, location: 'file:///lake/NAME'}`, "kind"},
		{"table", `postgres: {dsn: 'postgres://127.0.0.1:1/d', table: 'n.NAME'}`, `{topic} "{kind}"`},
		{"topic", `kafka: {brokers: ['127.0.0.1:1'], topic: 'copy.NAME'}`, "{topic}"},
		{"topic", `pulsar: {url: 'pulsar://127.0.0.1:1', topic: 'copy.NAME'}`, "{topic}"},
		{"path", `flight: {to: 'grpc://127.0.0.1:1', path: 'a/NAME'}`, "{topic} %7Bkind%7D"},
		{"table", `zerobus: {endpoint: 'https://127.0.0.1:1', workspace: 'https://127.0.0.1:1', client_id: a, client_secret: b, table: 'a.b.NAME'}`, "kind"},
	} {
		for name := range strings.FieldsSeq(c.accepted) {
			if err := parse(c.sink, name); err != nil {
				t.Errorf("%s with %s: %v", c.sink, name, err)
			}
		}
		for _, name := range []string{"{kind}", "{Topic}", "{topic}_{value:kind}", "{topic}"} {
			if err := parse(c.sink, name); !strings.HasPrefix(c.accepted, name) && !strings.Contains(fmt.Sprint(err), "."+c.key+": unknown placeholder") {
				t.Errorf("%s with %s: %v", c.sink, name, err)
			}
		}
	}
}
