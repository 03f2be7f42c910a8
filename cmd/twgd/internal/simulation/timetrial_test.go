package simulation

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

// The trial of this file leads two tables through the events that could make their times lead.

func timesTrial(f format) trial {
	return trial{Name: completing, Format: f, Tables: 2, Roll: "{age: 20s}", Heartbeat: time.Minute}
}

func TestTimesNeverLeadAndAlwaysResume_Slow(t *testing.T) {
	t.Parallel()
	for _, f := range []format{delta, iceberg} {
		t.Run(string(f), func(t *testing.T) {
			t.Parallel()
			r := simulateTrial(t, scenario{Seed: *seedFlag, Nodes: 1, Latency: cloudLatency, Trial: new(timesTrial(f))})
			t.Logf("it took %.1f CPU-seconds", r.cpu.Seconds())
		})
	}
}

// timedLake is the state of that trial. Only its first table gets records.
type timedLake struct {
	*lake
	busy, idle table
	excused    map[int]bool // the ids whose loss was accepted
}

func checkTimes(base *lake) {
	l := &timedLake{lake: base, busy: base.tables[0], idle: base.tables[1], excused: map[int]bool{}}
	l.startNode()
	stop := l.repeat(func() time.Duration { return 5 * time.Second }, l.verifyStoredTimes)
	for _, step := range []func(){l.runBusy, l.holdTransaction, l.addPartition, l.loseRecords, l.upgradeAfterLoss, l.rollBack, l.rebuildTables} {
		step()
		l.expectAdvance()
	}
	stop()
}

// verifyComplete ends the run unless a table has the records that were sent before a time.
func (l *timedLake) verifyComplete(who string, t table, through time.Time) {
	synctest.Wait()
	found := map[int]bool{}
	for _, r := range must(l.reader.rows(t)) {
		found[r.id] = true
	}
	for id, record := range l.sent {
		if record.topic == t.Topic && !record.arrived.IsZero() && record.arrived.Before(through) && !found[id] && !l.excused[id] {
			l.fail(overclaimed, "%s says that %v is complete through %s, but it lacks the id %d from %s", who, t, stamp(through), id, stamp(record.arrived))
		}
	}
}

func (l *timedLake) verifyStoredTimes() {
	for _, t := range l.tables {
		synctest.Wait()
		l.verifyComplete("the table", t, l.reader.storedTime(t))
	}
}

// statusOf returns the time of a table in the status, after checking it.
func (l *timedLake) statusOf(t table) (published publishedTime) {
	for _, published = range l.publishedTimes(l.node)[t.sinkName()] {
		if len(published.Topics) == 1 && published.Topics[0] == t.Topic {
			l.verifyComplete("the status", t, published.Through)
			return published
		}
	}
	return publishedTime{}
}

// wait runs `twgd wait` for the busy table and the present time, and returns what it has printed.
func (l *timedLake) wait(timeout string, want int) string {
	l.sleep(time.Second)
	through := time.Now().Truncate(time.Second)
	c := l.launch(l.node, nil, fmt.Sprintf("wait many/lake --topic %s --through %s --timeout %s", l.busy.Topic, through.UTC().Format(time.RFC3339), timeout))
	c.wait()
	if c.code == exit.Done {
		l.verifyComplete("twgd wait", l.busy, through)
	}
	if c.code != want {
		l.fail(stuck, "twgd wait exits with %d instead of %d", c.code, want)
	}
	return c.output
}

// expectAdvance checks that the command, the status and both tables pass the present time.
func (l *timedLake) expectAdvance() {
	const longest = 4 * time.Minute
	began := time.Now()
	l.wait("2m", exit.Done)
	for _, t := range l.tables {
		passed := func() bool { return l.statusOf(t).Through.After(began) && l.reader.storedTime(t).After(began) }
		if !l.within(longest, passed) {
			l.fail(stuck, "after %v, %v has the time %s, and its status is %+v", longest, t, stamp(l.reader.storedTime(t)), l.statusOf(t))
		}
	}
}

// expectHold checks that the busy table waits for a while, and that the idle one does not.
func (l *timedLake) expectHold(reason string) (printed string) {
	began := time.Now()
	printed = l.wait("3m", exit.Audit)
	if held := l.statusOf(l.busy).HeldBy; !strings.Contains(printed, reason) || !strings.Contains(held, reason) {
		l.fail(stuck, "twgd wait and the status should both say %q; the latter says %q", reason, held)
	}
	if !l.statusOf(l.idle).Through.After(began) {
		l.fail(stuck, "the time of %v waits for another table", l.idle)
	}
	return printed
}

func firstTopicOnly(topic int) int { return 1 - min(topic, 1) }

// runBusy checks that ordinary commits carry the time, and that no heartbeat comes between them.
func (l *timedLake) runBusy() {
	l.note("--- a busy table")
	stop := l.feed(func(topic, _ int) int { return firstTopicOnly(topic) })
	l.sleep(time.Minute)
	empty := l.emptyCommits()
	l.sleep(4 * time.Minute)
	if age := time.Since(l.reader.storedTime(l.busy)); age > 2*time.Minute {
		l.fail(stuck, "the time of a busy table is %v old", age)
	}
	if n := l.emptyCommits() - empty; n != 0 {
		l.fail(wasteful, "a busy table has had %d heartbeats", n)
	}
	l.wait("1m", exit.Done)
	stop()
}

// emptyCommits counts the appends to the busy table that have added no file.
func (l *timedLake) emptyCommits() (n int) {
	for version := 0; l.store.commit(l.busy.Folder(), version) != nil; version++ {
		entry := l.store.commit(l.busy.Folder(), version)
		if bytes.Contains(entry, []byte("STREAMING UPDATE")) && !bytes.Contains(entry, []byte(`"add":`)) {
			n++
		}
	}
	if l.Format == delta {
		return n
	}
	var loaded struct {
		Metadata struct {
			Snapshots []struct{ Summary map[string]string }
		}
	}
	check(json.Unmarshal(l.askCatalog(http.MethodGet, ""), &loaded))
	for _, s := range loaded.Metadata.Snapshots {
		if s.Summary["operation"] == "append" && number(s.Summary["added-data-files"]) <= 0 {
			n++
		}
	}
	return n
}

func (l *timedLake) askCatalog(method, body string) []byte {
	reply := httptest.NewRecorder()
	l.catalog.tables.ServeHTTP(reply, httptest.NewRequest(method, "/v1/namespaces/many%1Flake/tables/"+l.busy.Topic, strings.NewReader(body)))
	if reply.Code != http.StatusOK {
		l.fail(crashed, "the catalog answers with %d", reply.Code)
	}
	return reply.Body.Bytes()
}

// newProducer returns one that writes to the partitions that its records name.
func (l *timedLake) newProducer(options ...kgo.Opt) *kgo.Client {
	host := l.network.Host(senderHost)
	dial := func(ctx context.Context, _, address string) (net.Conn, error) { return host.Dial(ctx, address) }
	return must(kgo.NewClient(append(options, kgo.SeedBrokers(brokerHost+":9092"), kgo.Dialer(dial), kgo.DisableClientMetrics(), kgo.RecordPartitioner(kgo.ManualPartitioner()))...))
}

// sendTo sends one record to a partition of the busy table, and returns its id and its offset. The caller sets when it has arrived.
func (l *timedLake) sendTo(producer *kgo.Client, partition int32) (id int, offset int64) {
	id = len(l.sent)
	l.sent = append(l.sent, sentRecord{topic: l.busy.Topic, at: time.Now()})
	r := &kgo.Record{Topic: l.busy.Topic, Partition: partition, Value: fmt.Appendf(nil, `{"id":%d}`, id)}
	l.outside(func() { check(producer.ProduceSync(context.Background(), r).FirstErr()) })
	return id, r.Offset
}

// sendPlain is sendTo without a transaction.
func (l *timedLake) sendPlain(partition int32) (id int, offset int64) {
	producer := l.newProducer()
	id, offset = l.sendTo(producer, partition)
	l.sent[id].arrived = time.Now()
	l.outside(producer.Close)
	return id, offset
}

// holdTransaction puts a record after an open transaction, which hides it from the node.
func (l *timedLake) holdTransaction() {
	l.note("--- an open transaction")
	producer := l.newProducer(kgo.TransactionalID("slow"), kgo.TransactionTimeout(10*time.Minute))
	l.outside(func() { check(producer.BeginTransaction()) })
	id, _ := l.sendTo(producer, 0)
	l.sendPlain(0)
	l.expectHold("lacks")
	l.outside(func() { check(producer.EndTransaction(context.Background(), kgo.TryCommit)) })
	l.sent[id].arrived = time.Now()
	l.outside(producer.Close)
}

// addPartition gives the topic a partition with a record while no node runs.
func (l *timedLake) addPartition() {
	l.note("--- a new partition")
	l.stop(l.node)
	l.outside(func() {
		check(must(kadm.NewClient(l.sources.producer).CreatePartitions(context.Background(), 1, l.busy.Topic)).Error())
	})
	l.sendPlain(partitionsPerTable)
	l.wait("20s", exit.Audit)
	l.start(l.node)
}

// deleteUnread lets the broker delete a record before the node can read it.
func (l *timedLake) deleteUnread() (lostID int) {
	l.stop(l.node)
	lostID, offset := l.sendPlain(1)
	l.sendPlain(1)
	var before kadm.Offsets
	before.Add(kadm.Offset{Topic: l.busy.Topic, Partition: 1, At: offset + 1})
	l.outside(func() {
		check(must(kadm.NewClient(l.sources.producer).DeleteRecords(context.Background(), before)).Error())
	})
	return lostID
}

var printedCommand = regexp.MustCompile("`twgd ([^`]+)`")

// acceptLoss runs the command that twgd wait prints.
func (l *timedLake) acceptLoss(id int) {
	remedy := printedCommand.FindStringSubmatch(l.expectHold("are lost"))
	l.excused[id] = true
	if remedy == nil || l.twgd(l.node, remedy[1]) != exit.Done {
		l.fail(stuck, "the remedy %q does not work", remedy)
	}
}

func (l *timedLake) loseRecords() {
	l.note("--- a gap")
	id := l.deleteUnread()
	l.start(l.node)
	l.acceptLoss(id)
}

// upgradeAfterLoss leaves a gap without its marker, as an earlier release does.
func (l *timedLake) upgradeAfterLoss() {
	l.note("--- a gap of an earlier release")
	id := l.deleteUnread()
	l.runOnce(l.node)
	l.store.destroy("raw/many/_gaps/open/")
	l.store.destroy("raw/many/_gaps/surveyed")
	l.start(l.node)
	l.sleep(time.Minute)
	l.acceptLoss(id)
}

// rollBack takes the busy table back by some records.
func (l *timedLake) rollBack() {
	l.note("--- a rollback")
	restore := l.rememberVersion()
	l.send(firstTopicOnly)
	l.expectAdvance()
	l.stop(l.node)
	synctest.Wait()
	restore()
	l.verifyStoredTimes()
	l.wait("20s", exit.Audit)
	l.start(l.node)
}

// rememberVersion returns a function that restores the current version of the busy table, as another engine would.
func (l *timedLake) rememberVersion() (restore func()) {
	synctest.Wait()
	if l.Format == iceberg {
		id := l.catalog.tables.Current(l.busy.String()).ID
		return func() {
			l.askCatalog(http.MethodPost, fmt.Sprintf(`{"updates":[{"action":"set-snapshot-ref","ref-name":"main","type":"branch","snapshot-id":%d}]}`, id))
		}
	}
	must(l.reader.rows(l.busy))
	next := l.reader.logs[l.busy].version
	return func() {
		entry := fmt.Appendf(nil, `{"commitInfo":{"operation":"RESTORE","operationParameters":{"version":"%d"}}}`+"\n", next-1)
		version := next
		for ; l.store.commit(l.busy.Folder(), version) != nil; version++ {
			for line := range bytes.Lines(l.store.commit(l.busy.Folder(), version)) {
				var action struct{ Add *deltaFile }
				check(json.Unmarshal(line, &action))
				if action.Add != nil {
					entry = fmt.Appendf(entry, `{"remove":{"path":%q,"dataChange":true}}`+"\n", action.Add.Path)
				}
			}
		}
		check(l.store.create(deltaCommitKey(l.busy.Folder(), version), entry))
	}
}

// rebuildTables rewrites the tables while records keep arriving.
func (l *timedLake) rebuildTables() {
	l.note("--- a rebuild")
	stop := l.feed(func(topic, _ int) int { return firstTopicOnly(topic) })
	l.sleep(2 * time.Minute)
	if code := l.twgd(l.node, "sink rebuild many/lake"); code != exit.Done {
		l.fail(stuck, "the rebuild exits with %d", code)
	}
	stop()
}
