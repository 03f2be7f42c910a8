package cli

import (
	"os"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

func TestProtobufOffline(t *testing.T) {
	l, dir := &lab{T: t}, t.TempDir()
	t.Chdir(dir)
	write := func(name, text string) { l.must(os.WriteFile(name, []byte(text), 0o644)) }
	l.must(os.Mkdir("lib", 0o755))
	write("lib/money.proto", `syntax = "proto3"; message Money { int64 cents = 1; }`)
	write("order.proto", `syntax = "proto3"; package shop; import "lib/money.proto";
		message Refund { int64 id = 1; } message Order { int64 id = 1; Money price = 2; google.protobuf.Timestamp at = 3; }`)
	config := func(bare string) {
		text := `registries: [{name: c, confluent: {urls: ["http://127.0.0.1:1"]}}, {name: g, glue: {region: eu-west-1, endpoint: "http://127.0.0.1:1"}},
  {name: a, apicurio: {url: "http://127.0.0.1:1/apis/registry/v2"}}]` + "\nstreams:\n"
		for name, value := range map[string]string{"c": "registry: c", "g": "registry: g", "a": "registry: a", "bare": "format: protobuf, " + bare} {
			text += strings.ReplaceAll("  - {name: N, source: {kafka: {brokers: [\"127.0.0.1:1\"], topics: [N], group: N}}, raw: {to: file:///raw}, decode: {value: {", "N", name) + value + "}}}\n"
		}
		write("twgd.yaml", text)
	}
	file := "schema: file://" + dir + "/order.proto"
	config(file + ", message: shop.Order, nanoseconds: truncate")
	tests := `config: twgd.yaml
tests:
  - name: a file
    stream: bare
    records:
      - {value: {price: {cents: 5}, at: "2026-01-01T00:00:00.0000019Z"}, row: {id: 0, price: {cents: 5}, at: "2026-01-01T00:00:00.000001Z"}}
      - {value: {}, row: {id: 0}}
      - {value_b64: OAE=, row: {id: 0, _extra: {"@unknown": ["shop.Order:7"]}}}
      - {value_b64: EgU=, rejected: "decode: field price"}
`
	for _, registry := range []string{"c", "g", "a"} {
		tests += "  - name: registry " + registry + "\n    stream: " + registry + `
    records:
      - {value: {id: 1, price: {}}, schema: "order.proto#shop.Order", row: {id: 1, price: {cents: 0}}}
      - {value: {id: 2}, schema: "order.proto#Refund", row: {id: 2, _type: shop.Refund}}
`
	}
	write("fixtures.yaml", tests)
	l.wants(exit.Done, []string{"a file", "registry a"}, "test", "fixtures.yaml")

	config(file)
	l.wants(exit.Failed, []string{"decode.value.message", "the schema has shop.Refund, shop.Order"}, "validate", "-c", "twgd.yaml")
	config(file + ", message: Order")
	l.must(os.Rename("lib", "elsewhere"))
	l.wants(exit.Failed, []string{"type Money of field shop.Order.price is not defined"}, "validate", "-c", "twgd.yaml")
	l.must(os.Mkdir("root", 0o755))
	l.must(os.Rename("elsewhere", "root/lib"))
	config(file + ", message: Order, import_paths: [" + dir + "/root]")
	l.wants(exit.Done, nil, "validate", "-c", "twgd.yaml")
}
