package cli

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

func TestValidateNamesTheSinksOfTablesThatGetTheKey(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.deriving("{format: json, columns: {id: bigint}}", "    tables: [{name: a, sql: select id from orders}]\n", "a")
	l.edited(file, "sinks: [", `sinks: [{name: plain, kafka: {brokers: ["127.0.0.1:1"], topic: plain}}, {name: copy, from: a, kafka: {brokers: ["127.0.0.1:1"], topic: copy}}, `)
	l.wants(exit.Done, []string{"stream orders: 2 sinks (copy, lake) will get each record's key and headers"}, "validate", "-c", file)
	l.edited(file, "topic: copy", "topic: copy, metadata: key")
	l.wants(exit.Done, []string{"1 sink (lake) will get each record's key and headers"}, "validate", "-c", file)
	l.edited(file, "roll:", "metadata: key, roll:")
	if out := l.wants(exit.Done, nil, "validate", "-c", file); strings.Contains(out, "will get") {
		t.Errorf("no sink of a table gets the key, but:\n%s", out)
	}

	l.edited(file, "select id", "select *")
	l.edited(file, "decode: {", "decode: {key: {format: json, columns: {email: text}}, ")
	l.wants(exit.Done, []string{"2 sinks (copy, lake) will get each record's key in the column _key"}, "validate", "-c", file)

	l.edited(file, "topic: copy,", "topic: copy, partitioner: key,")
	l.edited(file, "quarantine: {", `quarantine: {kafka: {brokers: ["127.0.0.1:1"], topic: rejected, metadata: key}, `)
	l.wants(exit.Usage, []string{"messages have no key with metadata: key", "the quarantine publishes whole records"}, "validate", "-c", file)
}

func TestValidateChecksComputedKeysAndTopics(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.deriving("{format: json, columns: {id: bigint}}", "    tables: [{name: a, sql: select id from orders}]\n", "a")
	l.edited(file, "sinks: [", `sinks: [{name: copy, from: a, kafka: {brokers: ["127.0.0.1:2"], topic: "to.{column}", topic_column: id, key_column: id}}, `)
	l.wants(exit.Done, []string{"1 sink (copy) will get each record's headers"}, "validate", "-c", file)
	l.edited(file, "key_column: id", "key_column: sku")
	l.wants(exit.Usage, []string{"sinks[0].kafka.key_column: table a has no column"}, "validate", "-c", file)
	l.edited(file, "copy, from: a,", "copy,")
	l.wants(exit.Usage, []string{"key_column: this option needs from", "topic_column: this option needs from"}, "validate", "-c", file)
}

func TestValidateRefusesComputedRoutesThatCannotBeRight(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	const (
		kafka  = `kafka: {brokers: ["127.0.0.1:2"], `
		pulsar = `pulsar: {url: "pulsar://127.0.0.1:2", `
	)
	for sink, want := range map[string]string{
		"from: rows, " + kafka + "topic: to, key_column: id}":                                                          "below unnest, key_column and topic_column need delivery: exactly_once",
		"from: rows, " + kafka + "topic: to, key_column: id, delivery: exactly_once}":                                  "",
		"from: rows, " + pulsar + "topic: to, key_column: id}":                                                         "cannot be used below unnest",
		"from: asks, " + pulsar + "topic: to, key_column: id}":                                                         "cannot be used with a sidecar",
		"from: a, " + pulsar + "topic: to, key_column: id}":                                                            "",
		pulsar + "topic: to, key_column: id}":                                                                          "key_column: this option needs",
		"from: a, " + pulsar + `topic: "to-{column}", topic_column: sku}`:                                              "pulsar.topic_column: table a has no column",
		"from: a, " + kafka + "topic: to, topic_column: id}":                                                           "write {column} where the value of topic_column belongs",
		"from: a, " + kafka + `topic: "to.{column}"}`:                                                                  "{column} needs topic_column",
		fmt.Sprintf(`from: a, kafka: {brokers: [%q], topic: "{column}", topic_column: id}`, l.broker.ListenAddrs()[0]): "put a prefix before {column}",
	} {
		file := l.deriving("{format: json, columns: {id: bigint, list: json}}", `    functions: [{name: f, takes: [bigint], returns: bigint, flight: {to: "grpc://127.0.0.1:2"}}]
    tables: [{name: a, sql: select id from orders}, {name: rows, sql: "select id from orders, json_array_elements(list)"}, {name: asks, sql: select f(id) as id from orders}]
`, "a")
		if l.edited(file, "sinks: [", "sinks: [{name: copy, "+sink+"}, "); want == "" {
			l.wants(exit.Done, nil, "validate", "-c", file)
		} else {
			l.wants(exit.Usage, []string{want}, "validate", "-c", file)
		}
	}
}
