//go:build e2e

package memory

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

var auditedKeys = flag.Int("keys", 3_000_000, "rows of the source table that is audited")

// The audit compares a source table with its replica, and the replica with raw. Nothing limits its heap.
func TestAuditOfManyKeys(t *testing.T) {
	server, err := servers.Postgres(t.Context(), servers.PostgresOptions{Settings: map[string]string{"wal_level": "logical", "fsync": "off"}})
	harness.Must(t, err)
	t.Cleanup(func() { harness.Must(t, server.Close()) })
	source, err := server.NewDatabase(t.Context())
	harness.Must(t, err)
	harness.Exec(t, source, fmt.Sprintf("CREATE TABLE items (id bigint PRIMARY KEY, body text); INSERT INTO items SELECT n, repeat(md5(n::text), 4) FROM generate_series(1, %d) n", *auditedKeys))
	stream := harness.Stream{Name: "s", Raw: harness.Raw{To: "file://" + harness.Dir(t)},
		Sinks: []harness.Sink{{Name: "db", Postgres: &harness.Postgres{DSN: suite.Database(t), Table: "items", Rows: "typed", Keep: "latest"}}}}
	stream.Source.Other = map[string]any{"postgres": map[string]any{"dsn": source, "slot": "twgd", "publication": "twgd", "tables": []string{"public.items"}}}
	node := suite.Node(t, "a", stream)
	if out, err := node.Command("run", "--once", "-c", node.Config()).CombinedOutput(); err != nil {
		t.Fatalf("run: %v\n%s", err, out)
	}

	temporary, cmd := harness.Dir(t), node.Command("audit", "--end-to-end", "-c", node.Config())
	cmd.Env = append(cmd.Env, "TMPDIR="+temporary)
	out, err := cmd.CombinedOutput()
	for _, want := range []string{"%d rows of its tables compared, 0 keys differ", "%d rows compared with raw, 0 differences"} {
		if err != nil || !strings.Contains(string(out), fmt.Sprintf(want, *auditedKeys)) {
			t.Fatalf("audit: %v\n%s", err, out)
		}
	}
	peak := int64(cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss) >> 10
	if t.Logf("peak RSS %d of %d MiB, CPU %v", peak, *limitMiB, cmd.ProcessState.UserTime()+cmd.ProcessState.SystemTime()); peak > *limitMiB {
		t.Error("the audit exceeds the limit")
	}
	if left, err := os.ReadDir(temporary); err != nil || len(left) > 0 {
		t.Errorf("TMPDIR has %v; %v", left, err)
	}
}
