package cli

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/change/standing"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/pipeline/forget"
)

var (
	lakes    = []string{"iceberg", "delta"}
	allSinks = []string{"iceberg", "delta", "parquet", "postgres"}
)

// accidents has at least one for each kind of finding. Those that do not depend on the sink happen to only one kind.
var accidents = []accident{
	{name: "an audit misses a data file", sinks: lakes, kind: "unreadable", class: damage, happen: then(deleteFile, audits(""))},
	{name: "an audit misses a file", sinks: []string{"parquet"}, kind: "lost", class: damage, quick: true, happen: then(loadMore, deleteFile, audits(""))},
	{name: "a wait misses a data file", sinks: lakes, kind: "unsound", class: damage, quick: true, happen: then(deleteFile, waits)},
	{name: "a wait misses a file", sinks: []string{"parquet"}, kind: "lost", class: damage, happen: then(loadMore, deleteFile, waits)},
	{name: "a remote wait misses a data file", sinks: []string{"delta"}, kind: "unsound", class: damage, happen: deleteFileBesideANode},
	{name: "compaction misses a data file", sinks: lakes, kind: "unsound", class: damage, prepare: commitsOften, happen: then(deleteFile, writesUntilAFinding)},
	{name: "a file is overwritten", sinks: []string{"parquet"}, kind: "unreadable", class: damage, happen: then(overwriteFile, audits("--values"))},
	{name: "a file cannot be counted", sinks: []string{"parquet"}, kind: "uncounted", class: damage, happen: then(overwriteFile, audits("--rows"))},

	{name: "a value is changed", sinks: []string{"postgres"}, kind: "value", class: damage, happen: then(executes("UPDATE hit SET id = -id"), audits("--values"))},
	{name: "a row is deleted", sinks: []string{"postgres"}, kind: "rows_missing", class: damage, happen: then(executes("DELETE FROM hit WHERE id = 2"), audits("--rows"))},
	{name: "a table is truncated", sinks: []string{"postgres"}, kind: "rows_missing", class: damage, happen: then(executes("TRUNCATE hit"), waits)},
	{name: "a table is dropped", sinks: []string{"postgres"}, kind: "unsound", class: damage, happen: then(executes("DROP TABLE hit"), audits(""))},
	{name: "a wait misses a table", sinks: []string{"postgres"}, kind: "unsound", class: damage, happen: then(executes("DROP TABLE hit"), waits)},
	{name: "a truncated replica gets new rows", sinks: []string{"postgres"}, kind: "rows_missing", class: damage,
		prepare: func(l *damageLab) { l.options = ", keep: latest" }, happen: then(executes("TRUNCATE hit"), nodeAddsARow, plans, waits)},
	{name: "a single load follows a truncate", sinks: []string{"postgres"}, kind: "rows_missing", class: damage, happen: then(executes("TRUNCATE hit"), loadsStrictly)},
	{name: "an erasure misses a data file", sinks: lakes, kind: "unsound", class: damage, happen: then(deleteFile, erasesUntilAFinding)},
	{name: "a row is doubled", sinks: []string{"postgres"}, kind: "rows_extra", class: damage, happen: then(executes(doubleRow), audits("--values")),
		correct: executes("DELETE FROM hit WHERE _twg_record_id = " + twinID)},
	{name: "a backup brings a deleted row back", sinks: []string{"postgres"}, kind: "rows_extra", class: damage, prepare: replica,
		happen: then(executes("CREATE TABLE backup AS SELECT * FROM hit"), deleteFirstKey, executes("INSERT INTO hit SELECT * FROM backup ON CONFLICT DO NOTHING"), audits("--values"))},
	{name: "raw deletes the record of a changed row before an audit", sinks: []string{"postgres"}, kind: "old_rows_wrong", class: damage, accepted: true,
		happen: then(executes("UPDATE hit SET id = -id"), audits("--values"), (*damageLab).expireRaw, audits("--values"))},
	{name: "raw deletes the record of a changed row before a repair", sinks: []string{"postgres"}, kind: "old_rows_wrong", class: damage, accepted: true, prepare: replica,
		happen: then(executes("UPDATE hit SET id = -id"), audits("--values"), (*damageLab).expireRaw, repairsInPart("", "--kind old_rows_wrong"))},
	{name: "raw deletes the records of a lost file before a repair", sinks: []string{"parquet"}, kind: "old_rows_missing", class: damage, accepted: true,
		happen: then(loadMore, deleteFile, audits(""), (*damageLab).expireRaw, repairsInPart("", "--kind old_rows_missing"))},
	{name: "raw deletes the records of a lost file without a count", sinks: []string{"parquet"}, kind: "old_rows_missing", class: damage, accepted: true,
		happen: then(loadMore, deleteFile, audits(""), trimRaw, audits("--values"), repairsInPart("", "--kind old_rows_missing"))},
	{name: "raw deletes the record of a deleted row before a repair", sinks: []string{"postgres"}, kind: "old_rows_missing", class: damage, accepted: true,
		happen: then(executes("DELETE FROM hit WHERE id = 1"), audits("--rows"), (*damageLab).expireRaw, repairsInPart("", "--kind old_rows_missing"))},

	{name: "old rows are lost and restored", sinks: []string{"parquet"}, kind: "old_rows_missing", class: damage,
		happen: then((*damageLab).expireRaw, moveFileAway, audits("--rows")), correct: moveFileBack},
	{name: "an old file is overwritten and restored", sinks: lakes, kind: "old_rows_missing", class: damage, refused: true,
		happen: then((*damageLab).expireRaw, backUpFile, overwriteFile, audits("--rows")), correct: moveFileBack},
	{name: "old rows are lost permanently", sinks: []string{"postgres"}, kind: "old_rows_missing", class: damage, accepted: true,
		happen: then((*damageLab).expireRaw, executes("DELETE FROM hit WHERE id = 1"), audits("--rows"))},
	{name: "the source deletes unread records", sinks: allSinks, kind: "gap", class: loss, accepted: true, happen: loseRecords},
	{name: "compaction removes unread updates", sinks: replicaSinks, kind: "tombstones_missed", class: doubt, prepare: compactedReplica, happen: missUpdate},
	{name: "a tombstone is missed and sent again", sinks: replicaSinks, kind: "tombstones_missed", class: loss, prepare: compactedReplica,
		happen: then(missTombstone, audits("--end-to-end")), correct: resendTombstone},
	{name: "a tombstone is missed permanently", sinks: []string{"delta"}, kind: "tombstones_missed", class: loss, accepted: true, prepare: compactedReplica,
		happen: then(missTombstone, audits("--end-to-end"))},
	{name: "a second snapshot has all rows", sinks: replicaSinks, kind: "snapshot_repeated", class: doubt, prepare: debeziumReplica, happen: sendsSnapshot(1, 2)},
	{name: "a second snapshot lacks a row", sinks: replicaSinks, kind: "snapshot_repeated", class: loss, prepare: debeziumReplica,
		happen: then(sendsSnapshot(1, 100), audits("--values")), correct: followSnapshots},
	{name: "the rows that a second snapshot lacks are kept", sinks: []string{"delta"}, kind: "snapshot_repeated", class: loss, accepted: true, prepare: debeziumReplica,
		happen: then(sendsSnapshot(1, 100), audits("--values"))},
	{name: "a truncate empties another table of its topic", sinks: []string{"delta"}, kind: "tables_emptied", class: loss, accepted: true, prepare: debeziumReplica,
		happen: then(truncateOtherTable, audits("--values"))},

	{name: "a replica is dropped and loaded", sinks: lakes, kind: "old_rows_missing", class: damage, accepted: true, prepare: replica,
		happen: then((*damageLab).expireRaw, dropTable, loadsOnce)},
	{name: "a replica is dropped beside a node", sinks: lakes, kind: "old_rows_missing", class: damage, accepted: true, prepare: replica,
		happen: then((*damageLab).expireRaw, besideANode(dropTable))},
	{name: "a replica is dropped and repaired", sinks: tableSinks, kind: "old_rows_missing", class: damage, accepted: true, prepare: replica,
		happen: then((*damageLab).expireRaw, dropTable, repairsInPart("", "--kind old_rows_missing"))},
	{name: "a replica is emptied and repaired", sinks: []string{"postgres"}, kind: "old_rows_missing", class: damage, accepted: true, prepare: replica,
		happen: then((*damageLab).expireRaw, executes("TRUNCATE hit"), audits("--values"), repairsInPart("", "--kind old_rows_missing"))},
	{name: "a replica is emptied of rows that are all older than raw", sinks: []string{"postgres"}, kind: "old_rows_absent", class: doubt, accepted: true, prepare: replica,
		happen: then((*damageLab).expireRaw, truncateOldRows, warnsInAnAudit)},
	{name: "a replica loses an old file", sinks: lakes, kind: "old_rows_missing", class: damage, accepted: true, prepare: replica,
		happen: then((*damageLab).expireRaw, deleteFile, repairsInPart("--allow-loss", "--kind old_rows_missing"))},
	{name: "a table with old rows is dropped and repaired", sinks: tableSinks, kind: "old_rows_missing", class: damage, accepted: true,
		happen: then((*damageLab).expireRaw, dropTable, repairsInPart("", "--kind old_rows_missing"))},
	{name: "a node fills a late replica", sinks: tableSinks, kind: "started_late", class: doubt, accepted: true, prepare: addLateReplica, happen: then()},
	{name: "an apply fills a late replica", sinks: tableSinks, kind: "started_late", class: doubt, accepted: true, prepare: then(addLateReplica, applies), happen: then()},
	{name: "a rollback undoes a mask", sinks: lakes, kind: "rolled_back", class: damage, happen: undoMask},
	{name: "a rollback undoes the mask of a replica", sinks: lakes, kind: "rolled_back", class: damage, prepare: replica, happen: undoMask},
	{name: "a rollback unmasks old rows", sinks: lakes, kind: "unmasked", class: damage,
		happen: then((*damageLab).expireRaw, undoMask, repairsInPart("", "--allow-loss"))},

	// The audit's own tests provoke the following kinds. Here they are only written to the log.
	{name: "raw lacks a record", sinks: []string{"delta"}, kind: "source_missing", class: damage, happen: logsOfSource("source_missing")},
	{name: "raw has a changed record", sinks: []string{"delta"}, kind: "source_changed", class: damage, accepted: true, happen: logsOfSource("source_changed")},
	{name: "raw has a further record", sinks: []string{"delta"}, kind: "source_extra", class: damage, happen: logsOfSource("source_extra")},
	{name: "a later release finds something", sinks: []string{"delta"}, kind: "novel", class: damage, happen: logs("novel", change.Values)},

	{name: "the log of findings is corrupt", sinks: []string{"delta"}, kind: "findings_corrupt", class: damage, bothTables: true, happen: then(corruptLog, audits(""))},
	{name: "an earlier release fails an audit", sinks: []string{"delta"}, kind: "audit_failed", class: damage, bothTables: true, unplanned: true, happen: storeEarlierVerdict},
}

// then returns the steps as one.
func then(steps ...func(*damageLab)) func(*damageLab) {
	return func(l *damageLab) {
		for _, step := range steps {
			step(l)
		}
	}
}

func audits(flags string) func(*damageLab) {
	return func(l *damageLab) {
		l.run(exit.Audit, "audit "+flags)
		l.damaged = true
	}
}

func loadsStrictly(l *damageLab) { l.run(exit.Audit, "run --once --strict", "is damaged") }

// erasesUntilAFinding lets a node begin an erasure that needs the first file.
func erasesUntilAFinding(l *damageLab) {
	bucket, err := objstore.Open(l.Context(), "file://"+l.dir+"/raw", objstore.Options{})
	l.must(err)
	defer bucket.Close()
	_, err = forget.Add(l.Context(), bucket, "s", "", forget.Selection{Keys: [][]byte{[]byte("1")}})
	l.must(err)
	defer l.start(l.file)()
	l.until("the headline reports damage", func() bool { return len(l.status().Sinks[0].Findings) > 0 })
	l.until("the node has withdrawn the time", func() bool { return l.storedTime(hit).IsZero() })
}

// truncateOldRows leaves the table as a TRUNCATE does after which raw has deleted all earlier records.
func truncateOldRows(l *damageLab) {
	genesis := decode[[]chainInfo](l.lab, exit.Done, "raw", "ls", "--topic", hit, "-c", l.file)[0].Genesis
	l.exec(fmt.Sprintf("CREATE TEMPORARY TABLE later AS SELECT * FROM hit WHERE __kafka_offset >= %d; TRUNCATE hit; INSERT INTO hit SELECT * FROM later", genesis))
}

func warnsInAnAudit(l *damageLab) {
	l.run(exit.Done, "audit --values", "has no row that is older than raw")
}

// nodeAddsARow is loadMore without the inspection that ends a single load.
func nodeAddsARow(l *damageLab) { l.startAndAddARow()() }

// startAndAddARow starts a node, and waits until it has committed a new row to the table that is hit.
func (l *damageLab) startAndAddARow() (stop func()) {
	l.send(hit)
	stop = l.start(l.file)
	l.until("the node listens", func() bool { return l.node.Address() != "" })
	l.until("the table has the row", func() bool {
		_, metrics := l.get("/metrics")
		return regexp.MustCompile(`(?m)^twg_sink_records_total\{.*\} 1$`).MatchString(metrics)
	})
	return stop
}

func plans(l *damageLab) { l.run(exit.Audit, "plan --check", "TRUNCATE") }

// doubleRow copies a row, as another program might.
const (
	twinID    = "'00000000-0000-4000-8000-000000000001'"
	doubleRow = "CREATE TEMPORARY TABLE twin AS SELECT * FROM hit LIMIT 1; UPDATE twin SET _twg_record_id = " + twinID + "; INSERT INTO hit SELECT * FROM twin"
)

func deleteFirstKey(l *damageLab) {
	l.must(l.client.ProduceSync(l.Context(), &kgo.Record{Topic: hit, Key: []byte("1")}).FirstErr())
	l.load()
}

func waits(l *damageLab) {
	l.run(exit.Audit, waitLine(hit, l.through), "is damaged", "twgd apply -c "+l.file)
}

func executes(statement string) func(*damageLab) { return func(l *damageLab) { l.exec(statement) } }

func loadMore(l *damageLab) { l.load() }

func deleteFile(l *damageLab) { l.must(os.Remove(l.oldestFile())) }

// overwriteFile keeps the size of a file, so that no listing shows the damage.
func overwriteFile(l *damageLab) {
	text, err := os.ReadFile(l.oldestFile())
	l.must(err)
	l.must(os.WriteFile(l.oldestFile(), bytes.Repeat([]byte("x"), len(text)), 0o644))
}

func moveFileAway(l *damageLab) {
	l.must(os.WriteFile(l.dir+"/backup.path", []byte(l.oldestFile()), 0o644))
	l.must(os.Rename(l.oldestFile(), l.dir+"/backup"))
}

func moveFileBack(l *damageLab) {
	path, err := os.ReadFile(l.dir + "/backup.path")
	l.must(err)
	l.must(os.Rename(l.dir+"/backup", string(path)))
}

func deleteFileBesideANode(l *damageLab) {
	defer l.start(l.file)()
	l.until("the node listens", func() bool { return l.node.Address() != "" })
	deleteFile(l)
	l.until("the node knows a time", func() bool { return !l.status().Sinks[0].Through.IsZero() })
	l.wants(exit.Audit, []string{"is damaged"}, "wait", "s/db", "--timeout", "0s", "--through", l.through.Format(time.RFC3339), "--url", "http://"+l.node.Address())
	l.until("the node has withdrawn the time", func() bool { return l.storedTime(hit).IsZero() })
}

func commitsOften(l *damageLab) { l.options = ", roll: {age: 1s}" }

// writesUntilAFinding lets a node commit until its compaction reads the old files.
func writesUntilAFinding(l *damageLab) {
	defer l.start(l.file)()
	l.until("the headline reports damage", func() bool {
		l.send(hit)
		time.Sleep(250 * time.Millisecond)
		return l.status().Verdict.Level == "bad"
	})
	l.until("the node has withdrawn the time", func() bool { return l.storedTime(hit).IsZero() })
}

func loseRecords(l *damageLab) {
	l.send(hit, hit, hit)
	var before kadm.Offsets
	before.AddOffset(hit, 0, 4, -1)
	_, err := kadm.NewClient(l.client).DeleteRecords(l.Context(), before)
	l.must(err)
	l.run(exit.Done, "run --once", "records are lost")
}

func (l *damageLab) writeBesideRaw(name, text string) {
	path := filepath.Join(l.dir, "raw/s", name)
	l.must(os.MkdirAll(filepath.Dir(path), 0o755))
	l.must(os.WriteFile(path, []byte(text), 0o644))
}

func corruptLog(l *damageLab) {
	l.writeBesideRaw("_standing/9223372036854775806.json", `{"version":1,"find`)
}

// storeEarlierVerdict stores a failure as release 0.6.0 does.
func storeEarlierVerdict(l *damageLab) {
	l.writeBesideRaw("_audit/verdicts.json", fmt.Sprintf(`{"version":1,"sinks":{"db":{"state":"failed","at":%q,"findings":1,"repairable":true,"input":"command 2 1"}}}`,
		time.Now().Add(-time.Minute).UTC().Format(time.RFC3339)))
}

// logs stores a finding, which a plain audit then repeats.
func logs(kind string, depth change.Depth) func(*damageLab) {
	return then(func(l *damageLab) { l.logFinding(change.Finding{Kind: kind, Sink: "db", Depth: depth}) }, audits(""))
}

func logsOfSource(kind string) func(*damageLab) {
	return then(func(l *damageLab) { l.logFinding(change.Finding{Kind: kind, Reach: change.SourceRecords}) }, audits(""))
}

func (l *damageLab) logFinding(f change.Finding) {
	bucket, err := objstore.Open(l.Context(), "file://"+l.dir+"/raw", objstore.Options{})
	l.must(err)
	defer bucket.Close()
	f.Topic, f.At = hit, time.Now()
	_, err = standing.Store{Bucket: bucket, Stream: "s", Sinks: []string{"db"}}.Record(l.Context(), standing.Check{Found: []change.Finding{f}})
	l.must(err)
}

func TestEveryKindOfFindingHasAnAccident(t *testing.T) {
	for kind := range change.Kinds {
		if !slices.ContainsFunc(accidents, func(a accident) bool { return a.kind == kind }) {
			t.Errorf("no accident provokes the kind %s", kind)
		}
	}
}
