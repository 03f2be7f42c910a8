//go:build e2e

package e2e

import (
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
)

func TestAuditFindsRowsThatATruncateShouldHaveRemoved_Long(t *testing.T) {
	t.Parallel()
	value := map[string]any{"unwrap": "debezium", "others": "infer"}
	r := layReplica(t, decodingOf(true, value), "", harness.Postgres{})
	r.load(keyedRecord(`{"id":1}`, `{"op":"c","after":{"id":1}}`), keyedRecord("", `{"op":"t"}`), keyedRecord(`{"id":2}`, `{"op":"c","after":{"id":2}}`))
	r.has("id", "1", "2")
	r.expect(3, "offset 1: the source table was truncated, but the sink has kept its earlier rows", "audit", "--values")

	value["truncates"] = "apply" // the event stays rejected until the rebuild
	r.expect(3, "offset 1: the source table was truncated, but the sink has kept its earlier rows", "audit", "--values")
	r.expect(0, "", "sink", "rebuild", r.node.Streams[0].Name+"/db")
	r.has("id", "2")
	r.passesAudit()
}
