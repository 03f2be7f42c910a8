package cli

import (
	"os"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/pipeline"
)

// typedLake writes a configuration with a typed Parquet sink and these declared JSON columns.
func (l *lab) typedLake(name, columns string) string {
	l.Helper()
	file := l.decoding(name, "{format: json, others: infer, columns: {"+columns+"}}", "")
	text, err := os.ReadFile(file)
	l.must(err)
	l.must(os.WriteFile(file, []byte(strings.NewReplacer("parquet: {", "parquet: {rows: typed, ", "roll: {", "roll: {rows: 1, ").Replace(string(text))), 0o644))
	return file
}

func TestRetypeRefusesMistakes(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.typedLake("one", "id: bigint")
	l.produce(`{"id": 1, "n": 2, "a\u001b[2Jb": 3}`)
	stop := l.start(file)
	l.covered(1)
	for want, args := range map[string][]string{
		"--column is required":         {},
		"give its type with --type":    {"--column", "n"},
		`--type "nope"`:                {"--column", "n", "--type", "nope"},
		`no top-level column "m"`:      {"--column", "m", "--type", "text"},
		"to add one, declare it":       {"--column", "m", "--type", "date"},
		"change the declaration first": {"--column", "id", "--type", "text"},
		"_extra is fixed":              {"--column", "_extra", "--type", "text"},
		`has no topic "x"`:             {"--column", "id", "--topic", "x"},
	} {
		l.wants(exit.Usage, []string{want}, append([]string{"columns", "retype", "-c", file}, args...)...)
	}
	l.wants(exit.Usage, []string{`has no sink "db"`}, "sink", "rebuild", "-c", file, "orders/db")
	l.wants(exit.Done, []string{`"a\x1b[2Jb"`}, "columns", "show", "-c", file)

	retype := []string{"columns", "retype", "-c", l.typedLake("two", "id: bigint"), "--column", "n", "--type", "text"}
	l.wants(exit.Refused, []string{"another data_dir"}, retype...)
	stop()
	l.wants(exit.Done, []string{"column n is now text (was decimal(38,18))", "1 row rebuilt"}, retype...)
}

func TestRetypeRefusesATypeThatEmptiesTheColumn(t *testing.T) {
	l := newLab(t)
	file := l.typedLake("one", "id: bigint")
	l.produce(`{"t": "2026-01-05"}`, `{"t": "2026-01-06 10:00:00"}`)
	stop := l.start(file)
	l.covered(2)
	stop()
	retype := []string{"columns", "retype", "-c", file, "--column", "t", "--type"}
	l.wants(exit.Refused, []string{"nothing was changed: 2 of 2", "use timestamp_ntz"}, append(retype, "timestamp")...)
	l.wants(exit.Done, []string{"is now timestamp_ntz (was text)", "2 rows rebuilt"}, append(retype, "timestamp_ntz")...)
	l.wants(exit.Done, []string{"is now bool"}, append(retype, "boolean", "--allow-misfits")...)
}

func TestRetypeInAClusterLeavesOutDuplicates(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.clustered(l.deduped(l.typedLake("one", "id: bigint"), "    contract: {unique: true}\n    dedup: {mode: drop}\n"))
	l.start(file)
	l.leads()
	l.produce(`{"n": 1}`, `{"n": 2}`, `{"n": 1}`)
	l.covered(3)
	r := decode[pipeline.RebuildResult](l, exit.Done, "columns", "retype", "-c", file, "--column", "n", "--type", "text")
	if len(r.Sinks) != 1 || r.Sinks[0].Rows != 2 {
		t.Errorf("got %+v, want 2 rows", r)
	}
	l.wants(exit.Done, []string{"2 of 2"}, "audit", "-c", file, "--rows")
}

func TestRebuildSuggestsNextSteps(t *testing.T) {
	f := func(s pipeline.RebuiltSink, want string) {
		t.Helper()
		var out strings.Builder
		err := writeRebuild(&out, pipeline.RebuildResult{Sinks: []pipeline.RebuiltSink{s}})
		if _, note, found := strings.Cut(out.String(), "note: "); err != nil || found != (want != "") || !strings.Contains(note, want) {
			t.Errorf("got %q, %v; want the note %q", out.String(), err, want)
		}
	}
	f(pipeline.RebuiltSink{Rows: 1}, "")
	f(pipeline.RebuiltSink{Misfits: 1}, "column_options")
	f(pipeline.RebuiltSink{Problems: []string{"offset 0: sink: 23505 unique_violation, constraint orders_pkey"}}, "drop the constraint")
}
