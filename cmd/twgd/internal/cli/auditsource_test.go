package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/pipeline/audit"
)

// sourceFindings runs an end-to-end audit, and returns its counts and what it names.
func (l *lab) sourceFindings(code int, file string) string {
	l.Helper()
	r := decode[[]audit.Report](l, code, "audit", "--end-to-end", "-c", file)[0]
	text := fmt.Sprintf("%d compared, %d differ, %d erased", r.Source.Records, r.Source.Differences, r.Source.Erased)
	for _, f := range r.Findings {
		text += "; " + f.Kind + " " + f.Place
	}
	return text
}

func (l *lab) wantsSource(code int, file, want string) {
	l.Helper()
	if got := l.sourceFindings(code, file); got != want {
		l.Errorf("got %q, want %q", got, want)
	}
}

func TestEndToEndAuditComparesFilesWithRaw_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	const rows = "id,state\n1,open\n2,open\n3,open\n"
	csv, file := l.csvStream(rows)
	l.wants(exit.Done, []string{"loaded 3 new records"}, "run", "--once", "-c", file)
	l.wants(exit.Done, []string{"source: 3 records read again and compared with raw, 0 differences", "values: 3 rows"}, "audit", "--end-to-end", "-c", file)
	l.wants(exit.Usage, []string{"--skip-source"}, "audit", "--end-to-end", "--skip-source", "-c", file)

	renamed, late := filepath.Join(filepath.Dir(csv), "renamed.csv"), filepath.Join(filepath.Dir(csv), "late.csv")
	l.must(os.Rename(csv, renamed))
	l.wantsSource(exit.Done, file, "3 compared, 0 differ, 0 erased")
	l.must(os.WriteFile(csv, []byte("id,state\n8,open\n"), 0o644))
	l.wantsSource(exit.Done, file, "3 compared, 0 differ, 0 erased") // rotated by renaming
	l.must(os.WriteFile(csv+".1", []byte(rows), 0o644))
	l.must(os.Remove(renamed))
	l.wantsSource(exit.Done, file, "3 compared, 0 differ, 0 erased") // and by copying
	l.must(os.Remove(csv + ".1"))

	l.must(os.WriteFile(csv, []byte(rows+"4,open\n"), 0o644))
	l.must(os.WriteFile(late, []byte("id,state\n9,open\n"), 0o644))
	l.wants(exit.Done, []string{"3 records read again", "2 files have rows that are not loaded yet"}, "audit", "--end-to-end", "-c", file)

	l.must(os.WriteFile(csv, []byte(strings.Replace(rows, "2,open", "2,paid", 1)), 0o644))
	l.must(os.Chtimes(late, time.Time{}, time.Now().Add(-time.Hour)))
	l.wantsSource(exit.Audit, file, "4 compared, 2 differ, 0 erased; source_missing late.csv:2; source_changed people.csv:3")
	if out := l.wants(exit.Audit, []string{"RAW DIFFERS from the source"}, "audit", "--end-to-end", "-c", file); strings.Contains(out, "paid") {
		t.Errorf("the report quotes a value of the source:\n%s", out)
	}

	l.must(os.Remove(csv))
	l.must(os.Remove(late))
	l.wants(exit.Audit, []string{"no record was compared", "unrepaired: raw"}, "audit", "--end-to-end", "-c", file)
	for _, kind := range []string{"source_missing", "source_changed"} {
		l.wants(exit.Done, []string{"accepted: sink lake is damaged"}, "raw", "accept-gaps", "--kind", kind, "-c", file)
	}
	l.wants(exit.Incomplete, []string{"no record was compared"}, "audit", "--end-to-end", "-c", file)
}

func TestEndToEndAuditIsIncompleteWhileTheLoadRefusesAFile(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	csv, file := l.csvStream("id,state\n1,open\n")
	l.wants(exit.Done, []string{"loaded 1 new record"}, "run", "--once", "-c", file)
	l.must(os.WriteFile(filepath.Join(filepath.Dir(csv), "broken.parquet"), []byte("PAR1 and no footer"), 0o644))
	l.wants(exit.Incomplete, []string{"not completely compared", "broken.parquet"}, "audit", "--end-to-end", "-c", file)
}

func TestSampledEndToEndAuditComparesAShareOfTheFiles_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	rows := "id,state\n"
	for id := range 1000 {
		rows += fmt.Sprintf("%d,open\n", id)
	}
	csv, file := l.csvStream(rows)
	l.wants(exit.Done, []string{"loaded 1000 new records"}, "run", "--once", "-c", file)
	l.must(os.WriteFile(csv, []byte(strings.ReplaceAll(rows, "open", "paid")), 0o644))
	s := decode[[]audit.Report](l, exit.Audit, "audit", "--end-to-end", "--sample", "50%", "-c", file)[0].Source
	if !s.Sampled || s.Records < 300 || s.Records > 700 || s.Differences != s.Records {
		t.Errorf("got %+v, want about half of the records, all of them different", s)
	}
}

func TestEndToEndAuditAccountsForErasedRecords_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.config("a", "", "")
	l.produce("a", "b", "c")
	l.start(file)
	l.covered(3)
	l.wantsSource(exit.Done, file, "3 compared, 0 differ, 0 erased")
	l.wants(exit.Done, nil, "forget", "--key", "k0", "--key", "k1", "--yes", "-c", file)
	l.wantsSource(exit.Done, file, "3 compared, 0 differ, 2 erased")

	var first kadm.Offsets
	first.AddOffset("orders", 0, 1, -1)
	_, err := kadm.NewClient(l.client).DeleteRecords(t.Context(), first)
	l.must(err)
	l.wantsSource(exit.Done, file, "2 compared, 0 differ, 1 erased")

	l.must(os.RemoveAll(filepath.Join(l.dir, "raw/orders/_forget/erased"))) // as after a request of release 0.2.0
	l.must(os.RemoveAll(filepath.Join(l.dir, "raw/orders/_forget/index")))
	l.wants(exit.Incomplete, []string{"raw lacks 1 record of orders/0", "cannot be told from the 2"}, "audit", "--end-to-end", "-c", file)
}

func TestEndToEndAuditIsIncompleteForASourceThatCannotBeReread(t *testing.T) {
	l := newLab(t)
	_, file := l.csvStream("")
	l.edited(file, fmt.Sprintf(`files: {from: "file://%s/in", key: id}`, l.dir), `http: {listen: "127.0.0.1:0"}`)
	stop := l.start(file)
	l.until("the stream is open", func() bool { return l.status().State == "running" })
	stop()
	l.wants(exit.Done, nil, "audit", "--values", "-c", file)
	l.wants(exit.Incomplete, []string{"a source of type http cannot be read again"}, "audit", "--end-to-end", "-c", file)
}
