package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/internal/change/standing"
	"github.com/stream-arrow/twgd/internal/objstore"
)

var replicaSinks = []string{"iceberg", "delta", "postgres"}

// compactedReplica makes the sink a replica, and lets the topic that is hit lose its tombstones at once.
func compactedReplica(l *damageLab) {
	l.options = ", keep: latest"
	settings := []kadm.AlterConfig{{Name: "cleanup.policy", Value: new("compact")}, {Name: "delete.retention.ms", Value: new("0")}}
	_, err := kadm.NewClient(l.client).AlterTopicConfigs(l.Context(), settings, hit)
	l.must(err)
}

// put sends a record for each key to the topic that is hit, and remove a tombstone.
func (l *damageLab) put(keys ...string)    { l.sendKeys([]byte(`{"id":0}`), keys) }
func (l *damageLab) remove(keys ...string) { l.sendKeys(nil, keys) }

func (l *damageLab) sendKeys(value []byte, keys []string) {
	for _, key := range keys {
		l.must(l.client.ProduceSync(l.Context(), &kgo.Record{Topic: hit, Key: []byte(key), Value: value}).FirstErr())
	}
}

// compact first sends a further record, because the broker leaves its last batch alone.
func (l *damageLab) compact() {
	l.send(hit)
	l.broker.Compact()
}

func loadAfterCompaction(l *damageLab) {
	l.compact()
	l.run(exit.Done, "run --once", "deletes may have been missed")
}

// The first load has the keys 1 and 2. The broker would move the start of its log if the first record were removed.
func missUpdate(l *damageLab) {
	l.put("2", "2")
	loadAfterCompaction(l)
}

func missTombstone(l *damageLab) {
	l.remove("2")
	loadAfterCompaction(l)
}

func resendTombstone(l *damageLab) { l.remove("2") }

// newReplicaLab returns a lab whose replica also has some keys.
func newReplicaLab(t *testing.T, keys ...string) *damageLab {
	t.Parallel()
	l := newDamageLab(t, "delta", deltaTables)
	compactedReplica(l)
	l.send(hit)
	l.put(keys...)
	l.load()
	return l
}

// wantsOpen compares the open findings in the log with a text.
func (l *damageLab) wantsOpen(want string) {
	l.Helper()
	bucket, err := objstore.Open(l.Context(), "file://"+l.dir+"/raw", objstore.Options{})
	l.must(err)
	defer bucket.Close()
	state, err := standing.Store{Bucket: bucket, Stream: "s"}.Load(l.Context())
	l.must(err)
	var got []string
	for _, f := range state.Open() {
		got = append(got, fmt.Sprintf("%s %s of %s at %v: %d", f.Detector, f.Class(), f.Sink, f.Span, f.Count))
	}
	if strings.Join(got, "; ") != want {
		l.Errorf("the open findings are %q, want %q", got, want)
	}
}

// loadRaw runs a node until raw has the topic that is hit up to an offset, even if the sink is paused.
func (l *damageLab) loadRaw(next int64) {
	defer l.start(l.file)()
	l.until("raw has all records", func() bool {
		return decode[[]chainInfo](l.lab, exit.Done, "raw", "ls", "--topic", hit, "-c", l.file)[0].Next == next
	})
}

// edit replaces a text in the configuration file.
func (l *damageLab) edit(old, replacement string) {
	text, err := os.ReadFile(l.file)
	l.must(err)
	l.must(os.WriteFile(l.file, []byte(strings.Replace(string(text), old, replacement, 1)), 0o644))
}

func TestAnAuditNamesTheKeysOfMissedTombstonesAndStoresOnlyTheirNumber_Slow(t *testing.T) {
	l := newReplicaLab(t, "alice", "bobby", "carol")
	l.remove("alice", "carol")
	loadAfterCompaction(l)
	const doubted = "source doubt of db at [6, 8): 0"
	l.wantsOpen(doubted)
	for _, partial := range []string{"--values", "--end-to-end --sample 50%", "--end-to-end --since last", "--end-to-end --since 1h"} {
		l.run(exit.Done, "audit "+partial, "could not disprove")
		l.wantsOpen(doubted)
	}

	l.run(exit.Audit, "audit --end-to-end", "keeps 2 rows", ":\n  alice\n  carol\n")
	l.wantsOpen("audit loss of db at [1, 8): 2")
	l.run(exit.Done, "audit --end-to-end --accept-gaps", "keeps 2 rows")
	l.wantsOpen("audit loss of db at [1, 8): 2")
	stored, _ := filepath.Glob(l.dir + "/raw/s/_*/*.json")
	for _, path := range stored {
		if text, _ := os.ReadFile(path); strings.Contains(string(text), "alice") {
			t.Errorf("%s has a key: %s", path, text)
		}
	}

	l.remove("alice")
	l.run(exit.Done, "run --once")
	report := l.run(exit.Audit, "audit --end-to-end", "keeps 1 row")
	l.wantsOpen("audit loss of db at [1, 8): 1")
	_, command, _ := strings.Cut(report, "run `")
	command, _, _ = strings.Cut(command, "`")
	l.wants(exit.Done, nil, strings.Fields(command)[1:]...)
	l.run(exit.Done, "audit --end-to-end --strict")

	t.Log("a later doubt does not reopen the accepted row, but finds a further one")
	l.put("dave", "dave")
	loadAfterCompaction(l)
	l.run(exit.Done, "audit --end-to-end --strict")
	l.wantsOpen("")
	l.remove("bobby")
	loadAfterCompaction(l)
	l.run(exit.Audit, "audit --end-to-end", ":\n  bobby\n  carol\n")
}

func TestARowThatAwaitsALaterRecordHasNotMissedItsTombstone_Slow(t *testing.T) {
	l := newReplicaLab(t, "updated", "deleted", "unread")
	l.put("other", "other")
	loadAfterCompaction(l)
	l.run(exit.Done, "sink pause s/db")
	l.put("updated")
	l.remove("deleted")
	l.loadRaw(11)
	l.put("unread")
	l.compact()
	l.run(exit.Done, "audit --end-to-end")
	l.wantsOpen("")
}

func TestADoubtAboutTombstonesStaysWhileTheReplicaLacksEarlierRecords_Slow(t *testing.T) {
	l := newReplicaLab(t)
	l.run(exit.Done, "sink pause s/db")
	l.put("alice")
	l.loadRaw(4)
	l.remove("alice")
	l.compact()
	l.loadRaw(6)
	if _, report, _ := l.twgd("audit", "--end-to-end", "-c", l.file); !strings.Contains(report, "the sink is behind") {
		t.Errorf("the report does not say what it has left out:\n%s", report)
	}
	l.wantsOpen("source doubt of db at [4, 5): 0")
	l.run(exit.Done, "sink resume s/db")
	l.run(exit.Done, "run --once")
	l.run(exit.Audit, "audit --end-to-end", "alice")
}

func TestRowsBeforeTheStartOfTheLogKeepADoubtAboutTombstones_Slow(t *testing.T) {
	l := newReplicaLab(t, "alice")
	l.remove("alice")
	loadAfterCompaction(l)
	var before kadm.Offsets
	before.AddOffset(hit, 0, 2, -1)
	_, err := kadm.NewClient(l.client).DeleteRecords(l.Context(), before)
	l.must(err)
	l.run(exit.Done, "audit --end-to-end", "has 2 rows from before the start of the log")
	l.wantsOpen("source doubt of db at [4, 5): 0")
}

func TestAnErasedKeyHasNotMissedItsTombstone_Slow(t *testing.T) {
	l := newReplicaLab(t, "alice", "bobby")
	l.remove("alice")
	loadAfterCompaction(l)
	l.run(exit.Audit, "audit --end-to-end", "alice")
	l.run(exit.Done, "forget --stream s --key alice --key bobby --yes --no-wait")
	stop := l.start(l.file)
	l.until("the audit has ended the finding", func() bool {
		time.Sleep(200 * time.Millisecond)
		code, _, _ := l.twgd("audit", "--end-to-end", "-c", l.file)
		return code == exit.Done
	})
	stop()
	l.wantsOpen("")
}

func TestMissedTombstonesOfDecodedKeysAreNamedUnlessValuesAreMasked_Slow(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ old, edited, keys string }{
		"a decoded key":   {keys: "\n  id=2\n"},
		"a derived table": {"sinks: [{name: db,", "tables: [{name: few, sql: 'select id from s where id < 9'}]\n    sinks: [{name: db, from: few,", "\n  id=2\n"},
		"a mask":          {"{id: bigint}}}", "{id: bigint, email: text}, mask: [email]}}", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newDamageLab(t, "delta", deltaTables)
			compactedReplica(l)
			l.configure()
			l.edit("decode: {", "decode: {key: {format: json, columns: {id: bigint}}, ")
			l.edit(c.old, c.edited)
			put := func(ids ...int) {
				for _, id := range ids {
					fields := fmt.Sprintf(`{"id":%d}`, id)
					l.sendKeys([]byte(fields), []string{fields})
				}
			}
			put(1, 2, 3)
			l.run(exit.Done, "run --once")
			l.remove(`{"id":2}`)
			put(4)
			l.broker.Compact()
			l.run(exit.Done, "run --once")
			put(3, 5) // which no node reads
			l.broker.Compact()
			report := l.run(exit.Audit, "audit --end-to-end", "keeps 1 row", c.keys)
			if c.keys == "" && strings.Contains(report, "id=") {
				t.Errorf("the report has a key:\n%s", report)
			}
		})
	}
}

func TestOnlyReplicasThatApplyTombstonesAreDoubted_Slow(t *testing.T) {
	t.Parallel()
	l := newDamageLab(t, "delta", deltaTables)
	compactedReplica(l)
	l.configure()
	l.edit("sinks: [", fmt.Sprintf(`sinks: [{name: history, delta: {to: "file://%[1]s/history/{topic}"}},
      {name: keeper, delta: {to: "file://%[1]s/keeper/{topic}", keep: latest, deletes: ignore}}, `, l.dir))
	l.send(hit, hit)
	l.run(exit.Done, "run --once")
	missTombstone(l)
	l.wantsOpen("source doubt of db at [2, 3): 0")
}
