package cli

import (
	"bytes"
	"os"
	"regexp"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

// This file tests corrupt data files whose rows are older than raw.

// acceptKind is the command that accepts a finding, up to its kind.
const acceptKind = "raw accept-gaps --stream s --topic hit --sink db --kind "

// overwriteFirstPage leaves the footer of the oldest file intact, so that only a reader of its rows notices the damage.
func overwriteFirstPage(l *damageLab) {
	data, err := os.ReadFile(l.oldestFile())
	l.must(err)
	copy(data[len("PAR1"):], bytes.Repeat([]byte{0xff}, 32))
	l.must(os.WriteFile(l.oldestFile(), data, 0o644))
}

// backUpFile keeps a copy of the oldest file for moveFileBack.
func backUpFile(l *damageLab) {
	data, err := os.ReadFile(l.oldestFile())
	l.must(err)
	l.must(os.WriteFile(l.dir+"/backup", data, 0o644))
	l.must(os.WriteFile(l.dir+"/backup.path", []byte(l.oldestFile()), 0o644))
}

// newCountedLab returns a stream with Parquet files, whose rows retention will count.
func newCountedLab(t *testing.T) *damageLab {
	l := newDamageLab(t, "parquet", parquetFolders)
	l.raw, l.stream = ", retain: 30d", "audit: {every: 1d}" // as expireRaw leaves them
	then(loadMore, loadMore, backUpFile)(l)
	return l
}

func TestAnAuditReportsACorruptFileThatIsOlderThanRaw_Slow(t *testing.T) {
	t.Parallel()
	l := newCountedLab(t)
	l.expireRaw()
	overwriteFile(l)
	l.run(exit.Audit, "audit --rows", "old_rows_missing: sink db cannot read up to", "is corrupt")
	l.run(exit.Audit, waitLine(hit, l.through), "older than raw")
	l.run(exit.Audit, "plan --check", "older than raw")

	moveFileBack(l)
	l.run(exit.Done, "audit --values --strict")
	l.run(exit.Done, waitLine(hit, l.through))
}

func TestApplyReportsACorruptFileWhoseRecordsHaveExpired_Slow(t *testing.T) {
	t.Parallel()
	expireRaw := (*damageLab).expireRaw
	withoutCounts := func(l *damageLab) { l.stream = "audit: {every: never}" }
	for name, c := range map[string]struct {
		happen func(*damageLab)
		kind   string
	}{
		"a count has failed":       {then(overwriteFile, audits("--rows"), expireRaw), "old_rows_missing"},
		"the footer is intact":     {then(overwriteFirstPage, audits("--values"), expireRaw, audits("--values")), "old_rows_wrong"},
		"there are no counts":      {then(withoutCounts, overwriteFile, audits("--values"), trimRaw, audits("--values")), "old_rows_wrong"},
		"the file is then deleted": {then(overwriteFile, audits("--values"), expireRaw, deleteFile), "old_rows_missing"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newCountedLab(t)
			c.happen(l)
			l.run(exit.Audit, "apply --yes", "--kind "+c.kind)
			l.run(exit.Audit, waitLine(hit, l.through), "is damaged")
			l.run(exit.Done, acceptKind+c.kind)
			l.run(exit.Done, "plan --check")
			l.run(exit.Done, "audit --values")
		})
	}
}

func TestAcceptingACorruptFileExcusesNoLaterLoss_Slow(t *testing.T) {
	t.Parallel()
	l := newCountedLab(t)
	then(overwriteFirstPage, audits("--values"), (*damageLab).expireRaw)(l)
	l.run(exit.Audit, "apply --yes", "--kind old_rows_wrong")
	moveFileBack(l)
	l.run(exit.Done, acceptKind+"old_rows_wrong")
	deleteFile(l)
	l.run(exit.Audit, "audit --values", "old_rows_missing: sink db is missing")
}

func TestAReplicaKeepsTheFindingAboutACorruptFileWhoseRecordsExpire_Slow(t *testing.T) {
	t.Parallel()
	l := newDamageLab(t, "delta", destinations["delta"])
	then(replica, loadMore, backUpFile, overwriteFile, audits("--values"), (*damageLab).expireRaw)(l)
	l.run(exit.Audit, "audit --values", "rows are unreadable")
	l.run(exit.Audit, waitLine(hit, l.through), "is damaged")

	moveFileBack(l)
	l.run(exit.Done, "apply --yes --partial")
	l.run(exit.Done, "audit --values")
}

func TestApplyFindsNoLossIfACorruptOldFileWasRestored_Slow(t *testing.T) {
	t.Parallel()
	l := newCountedLab(t)
	then(overwriteFile, audits("--values"), (*damageLab).expireRaw, moveFileBack)(l)
	l.run(exit.Done, "apply --yes")
	l.run(exit.Done, "audit --values --strict")
}

func TestRetentionWarnsIfACorruptFilePreventsTheCountOfAFilteredTable_Slow(t *testing.T) {
	t.Parallel()
	l := newDamageLab(t, "from: some, parquet", parquetFolders)
	l.stream = "audit: {every: 1d}\n    tables: [{name: some, sql: \"select id from s where id > 0\"}]"
	then(loadMore, loadMore, overwriteFile)(l)

	l.raw = ", fold: 1s, retain: 1ms"
	l.configure()
	stop := l.start(l.file)
	l.until("raw has deleted the file's records", func() bool {
		l.send(hit) // raw keeps the newest segment
		return decode[[]chainInfo](l.lab, exit.Done, "raw", "ls", "--topic", hit, "-c", l.file)[0].Genesis > 0
	})
	stop()
	warning := regexp.MustCompile(`level=WARN .*audits will not miss them.* sink=db .*is corrupt`)
	if !warning.Match(l.lines.Bytes()) {
		t.Error("retention has logged no warning about the corrupt file")
	}
}
