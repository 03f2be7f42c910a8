package cli

import (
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
	for _, row := range []string{`{"id":1,"a":true,"b":true}`, `{"id":2,"a":"x","b":"y"}`} {
		l.must(l.client.ProduceSync(l.Context(), &kgo.Record{Topic: hit, Value: []byte(`{"op":"c","after":` + row + `}`)}).FirstErr())
		l.load()
	}
	commands := regexp.MustCompile(`columns retype -c .* --type TYPE`).FindAllString(l.run(exit.Done, "audit --values"), -1)
	if len(commands) != 2 {
		t.Fatalf("the audit advises %q", commands)
	}
	for _, command := range commands {
		l.wants(exit.Done, nil, strings.Fields(strings.Replace(command, "TYPE", "text", 1))...)
	}
	l.run(exit.Done, "audit --values --strict")
}
