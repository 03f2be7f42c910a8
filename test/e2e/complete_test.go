//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
)

const storedTimeSQL = "SELECT coalesce((SELECT extract(epoch FROM complete_through)::bigint FROM _twg_complete WHERE table_name = 'public.orders'), 0)"

func TestReplicaOfPostgresIsCompleteOnlyWithAllEarlierCommits_Long(t *testing.T) {
	t.Parallel()
	b := layPostgres(t, logicalServer(t, false, nil), "CREATE TABLE orders (id int PRIMARY KEY, qty int); INSERT INTO orders VALUES (1, 1), (2, 2)", "public.*")
	s, lake := &b.node.Streams[0], harness.Dir(t)
	s.Sinks[0].Other = map[string]any{"heartbeat": "1m"}
	s.Sinks = append(s.Sinks, harness.Sink{Name: "lake", Parquet: &harness.Parquet{To: "file://" + lake}, Other: map[string]any{"heartbeat": "1m"}})
	began := time.Now().Add(-2 * time.Second).Truncate(time.Second)

	t.Log("a single load stores the time")
	b.twgd(0, "run --once")
	b.twgd(0, "run --once") // the first one has taken its position before the slot existed
	if stored := harness.Query[int64](t, b.replica, storedTimeSQL)[0]; stored < began.Unix() || stored > time.Now().Unix() {
		t.Errorf("the table is complete through %v, want a time after %v", time.Unix(stored, 0), began)
	}
	objects, err := filepath.Glob(lake + "/s/public.orders~*/_twg_complete")
	if err != nil || len(objects) != 1 {
		t.Fatalf("the folder has %q: %v", objects, err)
	}
	text, err := os.ReadFile(objects[0])
	harness.Must(t, err)
	if stored, err := time.Parse(time.RFC3339, strings.TrimSpace(string(text))); err != nil || stored.Before(began) {
		t.Errorf("the folder is complete through %q, want a time after %v", text, began)
	}
	through := "--through " + began.UTC().Format(time.RFC3339)
	b.twgd(0, "wait s/db --timeout 0s "+through, "s/db is complete through")

	t.Log("changes and tables that no node has read hold the time back")
	b.exec("UPDATE orders SET qty = 20 WHERE id = 2; CREATE TABLE items (id int PRIMARY KEY); INSERT INTO items VALUES (7)")
	b.twgd(3, "wait s/db --timeout 0s --through now --topic public.orders", "timed out")
	b.twgd(3, "wait s/db --timeout 0s "+through, "table public.items is not being read")

	t.Log("a running node reaches the present")
	b.node.Start()
	b.twgd(0, "wait s/db --timeout 2m --through now")
	b.equal("public.orders", "public.items")
	b.exec("DELETE FROM orders WHERE id = 1")
	b.twgd(0, fmt.Sprintf("wait s/db --timeout 3m --through now --topic public.orders --url %s", b.node.Address()))
	b.equal("public.orders")
	b.twgd(0, "status", "db: complete through 20")

	t.Log("a dropped table is not complete")
	harness.Exec(t, b.replica, `DROP TABLE "public.orders"`)
	printed := b.twgd(3, "wait s/db --timeout 0s --topic public.orders "+through, "timed out")
	if !strings.Contains(printed, "lacks") && !strings.Contains(printed, "is damaged") { // the node may find the damage first
		t.Fatalf("the wait names neither missing offsets nor damage:\n%s", printed)
	}
}

func TestWaitBelievesTheStoredTimesOfAPostgresSourceWithoutANode_Long(t *testing.T) {
	t.Parallel()
	b := layPostgres(t, logicalServer(t, false, nil), `CREATE TABLE orders (id int PRIMARY KEY); INSERT INTO orders VALUES (1);
		CREATE TABLE unused (id int PRIMARY KEY)`, "public.*")
	b.node.Streams[0].Sinks[0].Other = map[string]any{"heartbeat": "1h"} // as `twgd init` writes it
	b.twgd(0, "run --once")
	b.twgd(0, "run --once")
	stored := time.Unix(harness.Query[int64](t, b.replica, storedTimeSQL)[0], 0)
	if time.Since(stored) > time.Hour {
		t.Fatalf("the table has stored %v", stored)
	}
	wait := "wait s/db --timeout 0s --through " + stored.Add(-time.Minute).UTC().Format(time.RFC3339)
	const ofOrders = " --topic public.orders"

	t.Log("later changes do not matter")
	b.exec("INSERT INTO orders VALUES (2)")
	b.twgd(0, wait, "is complete through")
	b.twgd(0, wait+ofOrders, "is complete through")
	b.twgd(3, "wait s/db --timeout 0s --through now", "timed out")
	b.twgd(3, wait+" --topic public.other", "has no topic public.other")

	t.Log("a table that the sink lacks does")
	b.exec("CREATE TABLE items (id int PRIMARY KEY); INSERT INTO items VALUES (7)")
	b.twgd(3, wait, "table public.items is not being read")
	b.twgd(3, wait+" --topic public.items", "table public.items is not being read")
	b.twgd(0, wait+ofOrders, "is complete through")

	t.Log("even if raw has it")
	b.twgd(0, "run --once")
	harness.Exec(t, b.replica, `DROP TABLE "public.items"`)
	b.exec("INSERT INTO orders VALUES (3)")
	b.twgd(3, wait, "not known to be complete through any time")
	b.twgd(0, wait+ofOrders, "is complete through")
}

func TestStoredTimeDoesNotCountForAnAddedTopicOrADamagedTable_Long(t *testing.T) {
	t.Parallel()
	dsn := suite.Database(t)
	b := lay(t, 1, func(s *harness.Stream) {
		s.Sinks = []harness.Sink{harness.ToPostgres("db", dsn)}
		s.Sinks[0].Other = map[string]any{"heartbeat": "1m"}
	})
	added := suite.Topic(t, 1, nil)
	suite.Producer(t, added).Send(harness.Numbered(0, 1))
	b.sendNumbered(3)
	through := time.Now().Add(time.Second).Truncate(time.Second)
	wait := []string{"wait", "s/db", "--timeout", "0s", "--through", through.UTC().Format(time.RFC3339)}
	time.Sleep(time.Until(through))
	b.exits(0, "", "run", "--once")
	if stored := harness.Query[int64](t, dsn, strings.Replace(storedTimeSQL, "public.", "", 1))[0]; stored < through.Unix() {
		t.Fatalf("the table has stored %v", time.Unix(stored, 0))
	}
	b.exits(0, "is complete through", wait...)

	source := &b.node.Streams[0].Source.Kafka
	source.Topics = append(source.Topics, added.Name)
	b.exits(3, "lacks 1 offset of "+added.Name, wait...)
	b.exits(3, "lacks 1 offset of "+added.Name, append(wait, "--topic", added.Name)...)
	b.exits(0, "", "run", "--once")
	b.exits(0, "is complete through", wait...)

	harness.Exec(t, dsn, "DELETE FROM orders WHERE __kafka_offset = 1")
	b.exits(3, "missing", "audit", "--values")
	b.exits(3, "is damaged: rows are missing", wait...)
	b.exits(0, "", "apply", "--yes")
	b.auditsClean()
	b.exits(0, "is complete through", wait...)
}
