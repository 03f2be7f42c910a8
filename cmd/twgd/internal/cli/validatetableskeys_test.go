package cli

import (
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
