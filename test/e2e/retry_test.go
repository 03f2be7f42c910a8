//go:build e2e

package e2e

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/test/harness"
)

func TestApplyRetriesRejectsInTables_Long(t *testing.T) {
	t.Parallel()
	b := layRetype(t, map[string]string{"id": "bigint", "discount": "bigint"})
	b.node.Start()
	b.discounts(2, "1")
	harness.Exec(t, b.dsn, "alter table orders add constraint two check (id <> 2), add constraint three check (id <> 3)")
	b.send(1, "10")
	b.send(1, "100")
	b.discounts(1, "2.5")
	b.counts(0, 3)
	harness.Exec(t, b.dsn, "alter table orders drop constraint two")
	b.run(0, "", "apply --yes")
	b.table(discountTotals, "bigint 3 12 0")
	b.counts(0, 2)
	b.stop()
	b.run(0, "constraint three", "quarantine causes")
	harness.Exec(t, b.dsn, "alter table orders drop constraint three")
	b.run(0, "", "apply --yes")
	b.table(discountTotals, "bigint 4 112 0")
	b.files(b.lake, "int64 4 112 0")
	b.run(0, "", "plan --check")
}

func TestKafkaSinksResendARejectOnce_Long(t *testing.T) {
	t.Parallel()
	small := map[string]string{"max.message.bytes": "5000"}
	source, once, plain, raw := suite.Topic(t, 1, nil), suite.Topic(t, 1, small).Name, suite.Topic(t, 1, small).Name, harness.Dir(t)
	stream := suite.Stream(source, "file://"+raw)
	stream.Sinks = []harness.Sink{onceToKafka(suite, once), toKafka("plain", suite.Kafka.Brokers(), plain, nil)}
	n := suite.Node(t, "a", stream)
	ask := func(command string) string {
		t.Helper()
		code, printed := n.Ask(strings.Fields(command)...)
		if code != 0 {
			t.Fatalf("%s exited with code %d:\n%s", command, code, printed)
		}
		return printed
	}
	large := harness.Record{Value: make([]byte, 9000)}
	rand.Read(large.Value)
	produced := suite.Producer(t, source).Send(harness.Record{Value: []byte("small")}, large)
	ask("run --once")
	if printed := ask("apply --yes"); strings.Count(printed, "0 records sent, 1 rejected again") != 2 {
		t.Errorf("before the limit is raised:\n%s", printed)
	}

	client, err := kgo.NewClient(kgo.SeedBrokers(suite.Kafka.Brokers()...))
	harness.Must(t, err)
	defer client.Close()
	_, err = kadm.NewClient(client).AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "max.message.bytes", Value: new("50000")}}, once, plain)
	harness.Must(t, err)
	n.Start()
	awaitCopied(n, 2)
	harness.Await(t, "the broker's new limit", kafkaPatience, func() (string, bool) {
		printed := ask("apply --yes")
		return printed, !strings.Contains(printed, "1 rejected again")
	})
	harness.Must(t, os.RemoveAll(filepath.Join(raw, "s", "_repaired", "copy"))) // as after a crash that follows the transaction
	if printed := ask("recover s/copy --from 0"); !strings.Contains(printed, "1 previously rejected record") {
		t.Errorf("recover printed:\n%s", printed)
	}
	ask("apply --yes")
	produced = append(produced, suite.Producer(t, source).Send(harness.Record{Value: []byte("later")})...)
	awaitCopied(n, 3)
	copiedOnce(t, suite, source, once, produced)
	copiedOnce(t, suite, source, plain, produced)
}

func TestPulsarSinkResendsAReject_Long(t *testing.T) {
	b := newPulsarBed(t, usePulsar(t), 0)
	b.retain()
	b.deduplicate()
	source := suite.Topic(t, 1, nil)
	suite.Producer(t, source).Send(harness.Record{Key: []byte("large"), Value: make([]byte, 9000)}, harness.Record{Key: []byte("small"), Value: []byte("v")})
	stream := suite.Stream(source, "file://"+harness.Dir(t))
	for _, step := range [][2]string{{"5KiB", "run --once"}, {"1MiB", "apply --yes"}, {"1MiB", "apply --yes"}} {
		stream.Sinks = []harness.Sink{b.sink("copy", "orders", nil)}
		stream.Sinks[0].MaxRecord = step[0]
		if code, printed := suite.Node(t, "a", stream).Ask(strings.Fields(step[1])...); code != 0 {
			t.Fatalf("%s exited with code %d:\n%s", step[1], code, printed)
		}
	}
	if keys := b.keys(t, "orders"); keys != "small large" {
		t.Errorf("the topic has %s", keys)
	}
}
