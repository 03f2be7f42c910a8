//go:build e2e

package e2e

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
)

// pulsarWithoutRaw is a node that loads the topic orders into a Postgres table.
type pulsarWithoutRaw struct {
	*pulsarBed
	node    *harness.Node
	options map[string]any // of the source
	dsn     string
}

func layPulsarWithoutRaw(t *testing.T, partitions int) *pulsarWithoutRaw {
	b := &pulsarWithoutRaw{pulsarBed: newPulsarBed(t, usePulsar(t), partitions), dsn: suite.Database(t)}
	b.options = map[string]any{"url": b.server.URL, "namespace": b.namespace, "topics": []string{"orders"}, "subscription": "twgd", "discover": "500ms"}
	s := harness.Stream{Name: "s", State: map[string]any{"to": "file://" + harness.Dir(t)}, Sinks: []harness.Sink{harness.ToPostgres("db", b.dsn)}}
	s.Source.Other = map[string]any{"pulsar": b.options}
	s.Sinks[0].Postgres.Rows = "typed"
	b.node = suite.Node(t, "a", s)
	return b
}

func (b *pulsarWithoutRaw) exits(code int, text string, args ...string) {
	b.t.Helper()
	if got, out := b.node.Ask(args...); got != code || !strings.Contains(out, text) {
		b.t.Fatalf("%q exits with code %d, want %d and %q:\n%s", args, got, code, text, out)
	}
}

// awaitRows waits until the table has each row of some ranges once, and no other. Each range is a start and an end.
func (b *pulsarWithoutRaw) awaitRows(ranges ...int) {
	b.t.Helper()
	var want []string
	for r := range slices.Chunk(ranges, 2) {
		for i := r[0]; i < r[1]; i++ {
			want = append(want, fmt.Sprintf("%d row-%[1]d", i))
		}
	}
	harness.Await(b.t, fmt.Sprint("the rows ", ranges), patience, func() (string, bool) {
		if !harness.Query[bool](b.t, b.dsn, "select count(*) = 2 from information_schema.columns where table_name = 'orders' and column_name in ('id', 'name')")[0] {
			return "no table", false
		}
		got := harness.Query[string](b.t, b.dsn, "select id::bigint || ' ' || name from orders order by id")
		return fmt.Sprint(len(got), " rows"), slices.Equal(got, want)
	})
}

// killAfterReading sends rows while the table refuses them, and kills the node once it has their cursor.
func (b *pulsarWithoutRaw) killAfterReading(from, to int) {
	b.t.Helper()
	harness.Exec(b.t, b.dsn, `create function fail() returns trigger language plpgsql as $$begin raise disk_full; end$$;
		create trigger fail before insert on orders for each row execute function fail()`)
	b.send("orders", from, to)
	harness.Await(b.t, "the cursor of the rows", patience, func() (string, bool) {
		_, report := b.node.Audit()
		return fmt.Sprintf("%+v", report), len(report.Partitions) == 1 && report.Partitions[0].Broker != nil && report.Partitions[0].Broker.To >= int64(to)
	})
	b.node.Kill()
}

func TestPulsarWithoutRawAcknowledgesOnlyWhatTheSinkHas_Long(t *testing.T) {
	b := layPulsarWithoutRaw(t, 0)
	b.exits(0, "no raw store", "validate", "--connect")
	b.node.Start()
	b.awaitBacklog("orders", 0)
	b.send("orders", 0, 100)
	b.awaitRows(0, 100)
	b.awaitBacklog("orders", 0)

	t.Log("a node that starts after its last cursor leaves the messages before it unacknowledged")
	b.killAfterReading(100, 101)
	b.node.Start()
	b.node.WaitUntil("the partition", patience, func(s harness.StreamStatus) bool { return s.Raw() == 101 })
	b.node.WaitUntil("the sink to fail", patience, func(s harness.StreamStatus) bool { return strings.Contains(s.Sinks[0].LastError, "disk_full") })
	time.Sleep(3 * time.Second) // for an acknowledgement that must not be sent
	b.awaitBacklog("orders", 1)
	harness.Exec(t, b.dsn, "drop function fail cascade")
	b.awaitRows(0, 101)
	b.awaitBacklog("orders", 0)
	b.exits(0, "0 differences", "audit", "--rows", "--values")

	t.Log("recover reads lost rows again")
	harness.Exec(t, b.dsn, "delete from orders where id between 40 and 59")
	b.exits(3, "", "audit", "--rows")
	b.exits(0, "", "recover", "s/db", "--from", "0")
	b.awaitRows(0, 101)
	b.exits(0, "0 differences", "audit", "--rows", "--values") // this ends the finding while Pulsar still has the messages

	t.Log("messages that Pulsar deletes before the sink has them are a gap")
	b.killAfterReading(101, 102)
	b.deleteMessages()
	b.node.Start()
	harness.Exec(t, b.dsn, "drop function fail cascade")
	b.send("orders", 102, 110)
	b.awaitRows(0, 101, 102, 110)
	b.exits(3, "gap", "audit")
	b.exits(0, "", "audit", "--values", "--accept-gaps")

	b.exits(0, "", "forget", "--stream", "s", "--key", "7", "--yes")
	b.awaitRows(0, 7, 8, 101, 102, 110)
}

func TestPulsarWithoutRawContinuesAfterItsCursorsExpire_Long(t *testing.T) {
	b := layPulsarWithoutRaw(t, 0)
	b.retain()
	b.node.Streams[0].State["retain"] = "1s"
	sent := 0
	harness.Await(t, "the first cursors to expire", pulsarPatience, func() (string, bool) {
		b.send("orders", sent, sent+10)
		sent += 10
		b.exits(0, "", "run", "--once")
		_, report := b.node.Audit()
		return fmt.Sprintf("%+v", report), report.Partitions[0].Broker.From > 0
	})
	b.send("orders", sent, sent+10)
	b.exits(0, "", "run", "--once")
	b.awaitRows(0, sent+10)
	b.awaitBacklog("orders", 0)
	b.exits(0, "0 differences", "audit", "--rows", "--values")
}

func TestPulsarReadsChosenPartitionsAndDiscoversOtherTopics_Long(t *testing.T) {
	b := layPulsarWithoutRaw(t, 3)
	delete(b.options, "topics")
	b.options["topics_regex"], b.options["partitions"] = "^(orders|later)$", map[string][]int{"orders": {0, 2, 5}}
	b.retain()
	for i := range 3 {
		b.send(fmt.Sprint("orders-partition-", i), 10*i, 10*i+10)
	}
	b.exits(1, "orders-partition-5", "validate", "--connect")
	b.options["partitions"] = map[string][]int{"orders": {0, 2}}
	b.node.Start()
	b.awaitRows(0, 10, 20, 30)
	b.create("later", 2)
	b.send("later", 30, 50)
	b.awaitRows(0, 10, 20, 50)
}

func TestPulsarWithoutRawReconnectsAtOnceAndMissesNoFile_Long(t *testing.T) {
	b := layPulsarWithoutRaw(t, 0)
	lake, s := harness.Dir(t), &b.node.Streams[0]
	s.Sinks = []harness.Sink{{Name: "lake", Parquet: &harness.Parquet{To: "file://" + lake, Rows: "typed", Roll: harness.Roll{Age: "1h"}}}}
	awaitRead := func(n int64) {
		b.node.WaitUntil(fmt.Sprint(n, " messages to be read"), patience, func(s harness.StreamStatus) bool { return s.Raw() == n })
	}
	b.send("orders", 0, 10)
	b.node.Start()
	awaitRead(10)
	b.admin(http.MethodPut, b.path("orders")+"/unload", nil, nil)
	b.send("orders", 10, 20)
	awaitRead(20) // long before the file is stored
	b.node.Stop()
	b.awaitBacklog("orders", 0)

	b.deleteMessages()
	b.exits(0, "100% is no longer in the source", "audit", "--values")
	files, err := filepath.Glob(lake + "/s/*/*/*.parquet")
	if err != nil || len(files) != 1 {
		t.Fatalf("the folder has %q: %v", files, err)
	}
	t.Log("the audit finds the rows of a state that was lost")
	state := s.State["to"]
	s.State["to"] = "file://" + harness.Dir(t)
	b.send("orders", 20, 30)
	b.exits(1, "make sure that the source still has their records", "run", "--once")
	b.exits(3, "has rows from an earlier raw store", "audit")

	s.State["to"] = state
	harness.Must(t, os.Remove(files[0]))
	b.exits(3, "the sink lacks them, and the source has deleted them", "audit")
}
