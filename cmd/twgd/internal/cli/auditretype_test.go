package cli

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

func TestAnAuditPrintsARetypeForEachMisfittingColumnOfATopic_Slow(t *testing.T) {
	t.Parallel()
	l := newDamageLab(t, "delta", deltaTables)
	l.changes = true
	for _, row := range []string{`{"id":1,"a":true,"b":true}`, `{"id":2,"a":"x","b":2}`} {
		l.must(l.client.ProduceSync(l.Context(), &kgo.Record{Topic: hit, Value: []byte(`{"op":"c","after":` + row + `}`)}).FirstErr())
		l.load()
	}
	commands := regexp.MustCompile(`columns retype -c .* --type \w+`).FindAllString(l.run(exit.Done, "audit --values"), -1)
	if len(commands) != 2 || !strings.HasSuffix(commands[0], "a --type text") || !strings.HasSuffix(commands[1], "b --type text") {
		t.Fatalf("the audit advises %q", commands)
	}
	for _, command := range commands {
		l.wants(exit.Done, nil, strings.Fields(command)...)
	}
	l.run(exit.Done, "audit --values --strict")
}

func TestAnAuditAdvisesTypesThatHoldTheValuesOfBothSchemas_Slow(t *testing.T) {
	t.Parallel()
	l := newDamageLab(t, "delta", deltaTables)
	l.changes = true
	const event = `{"schema":{"type":"struct","fields":[{"type":"string","field":"op"},{"type":"struct","field":"after","fields":[` +
		`{%s,"field":"day"},{%s,"field":"price"},{%s,"field":"state"}]}]},"payload":{"op":"c","after":{"day":%s,"price":%s,"state":%s}}}`
	for _, value := range [][]byte{
		fmt.Appendf(nil, event, `"type":"int32","name":"io.debezium.time.Date"`, `"type":"int32"`, `"type":"boolean"`, "19782", "5", "true"),
		fmt.Appendf(nil, event, `"type":"int64","name":"io.debezium.time.Timestamp"`,
			`"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}`, `"type":"int16"`, "1709208000000", `"B88="`, "2"),
	} {
		l.must(l.client.ProduceSync(l.Context(), &kgo.Record{Topic: hit, Value: value}).FirstErr())
		l.configure()
		l.send(spared)
		l.run(exit.Done, "run --once")
	}
	printed := l.run(exit.Done, "audit --values", "day --type timestamp_ntz", "price --type 'decimal(38,2)'", "state --type bigint")
	for _, command := range regexp.MustCompile(`columns retype -c .*`).FindAllString(printed, -1) {
		l.wants(exit.Done, nil, strings.Fields(strings.ReplaceAll(command, "'", ""))...)
	}
	l.run(exit.Done, "audit --values --strict")
}
