//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
)

var truncateEvent = keyedRecord("", `{"op":"t","before":null,"after":null,"source":{}}`)

func TestReplicaAppliesARejectedTruncateInARebuild_Long(t *testing.T) {
	t.Parallel()
	value := map[string]any{"unwrap": "debezium"}
	r := layReplica(t, decodingOf(true, value), "", harness.Postgres{})
	r.load(changeEvent(1, `"n":1`), truncateEvent, changeEvent(2, `"n":2`))
	r.has("id", "1", "2")
	r.expect(0, "set decode.value.truncates: apply", "quarantine", "cat")

	value["truncates"] = "apply"
	r.node.Start()
	r.expect(0, "", "sink", "rebuild", "s/db")
	r.has("id", "2")
	r.passesAudit()

	r.Send(truncateEvent, changeEvent(3, `"n":3`))
	awaitRows(t, r.dsn, "SELECT id::text FROM orders", "3")
	r.expect(0, "", "recover", "--sink", "db", "--topic", r.topic.Name, "--from", "0", "--to", "3")
	r.has("id", "3")
	r.passesAudit()
}

func TestReplicaRetriesRowsThatPrecedeTheirParents_Long(t *testing.T) {
	t.Parallel()
	dsn := suite.Database(t)
	b := lay(t, 1, func(s *harness.Stream) {
		s.Source.Kafka.Regex, s.Source.Kafka.Topics = s.Source.Kafka.Topics[0]+".*", nil
		s.Decode, s.Sinks = debeziumDecoding, []harness.Sink{latestPerTopic(dsn)}
	})
	parents := suite.TopicNamed(t, b.topic.Name+".p", 1, nil)
	child := `"` + b.topic.Name + `"`
	harness.Exec(t, dsn, fmt.Sprintf(`CREATE TABLE "%s" (id int PRIMARY KEY, n int); CREATE TABLE %s (id int PRIMARY KEY, p int CONSTRAINT fk REFERENCES "%[1]s")`, parents.Name, child))
	var children, theirs []harness.Record
	for id := range 20 {
		children, theirs = append(children, changeEvent(id, fmt.Sprint(`"p":`, id))), append(theirs, changeEvent(id, `"n":1`))
	}
	b.Send(children...)
	suite.Producer(t, parents).Send(theirs...)
	b.expect(0, "", "run", "--once")
	count := "SELECT count(*)::text FROM " + child
	awaitRows(t, dsn, count, "20")

	b.Send(changeEvent(20, `"p":20`), changeEvent(21, `"p":1`))
	b.node.Start()
	awaitRows(t, dsn, count, "21")
	b.expect(3, "because a foreign key or a unique index needs other rows first", "audit")
	b.node.WaitUntil("the reason", time.Minute, func(s harness.StreamStatus) bool {
		return strings.Contains(s.Sink("db").LastError, "23503 foreign_key_violation, constraint fk")
	})
	b.node.Kill()
	suite.Producer(t, parents).Send(changeEvent(20, `"n":1`))
	b.expect(0, "", "run", "--once")
	awaitRows(t, dsn, count, "22")
	b.expect(0, "43 rows compared with raw, 0 differences", "audit", "--values", "--strict")
}

func TestRunOnceFailsWhileARowWaits_Long(t *testing.T) {
	t.Parallel()
	r := layReplica(t, debeziumDecoding, "CREATE TABLE orders (id int PRIMARY KEY, p int REFERENCES orders)", harness.Postgres{})
	var chain []harness.Record
	for id := range 5000 { // each of the first half refers to one of the second
		chain = append(chain, changeEvent(id, fmt.Sprint(`"p":`, id%2500+2500)))
	}
	r.Send(append(chain, changeEvent(5000, `"p":-1`))...)
	r.expect(1, "records wait for other rows", "run", "--once")
	awaitRows(t, r.dsn, "SELECT count(*)::text FROM orders", "5000")
	r.expect(0, "", "sink", "accept-rejects", "s/db", "--topic", r.topic.Name)
	r.load(changeEvent(5001, `"p":0`))
	r.expect(3, "offset 5000", "audit", "--values")
}
