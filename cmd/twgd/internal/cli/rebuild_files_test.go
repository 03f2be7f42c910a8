package cli

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

const sixIDs = "0 1 10 11 12 2"

// newRepairLab has loaded sixIDs, as two files of each sink.
func newRepairLab(t *testing.T) *restoreLab {
	l := newRestoreLab(t, false)
	l.load("a", 0, 3)
	l.load("b", 10, 13)
	return l
}

// rangeFiles returns the data files or the manifests of a sink.
func (l *restoreLab) rangeFiles(sink string, manifests bool) (paths []string) {
	l.must(filepath.WalkDir(filepath.Join(l.dir, sink), func(path string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() && strings.Contains(path, "~") && strings.HasSuffix(path, ".json") == manifests {
			paths = append(paths, path)
		}
		return err
	}))
	return paths
}

func (l *restoreLab) alterFile(path string, edit func([]byte) []byte) {
	content, err := os.ReadFile(path)
	l.must(err)
	l.must(os.WriteFile(path, edit(content), 0o644))
}

func (l *restoreLab) rebuilds(code int, want, sink string, flags ...string) {
	l.Helper()
	l.wants(code, []string{want}, append([]string{"sink", "rebuild", "-c", l.file, "orders/" + sink}, flags...)...)
}

// fileAccidents damage the folder of a sink, given its first file.
var fileAccidents = map[string]func(l *restoreLab, sink, file string){
	"deleted folder": func(l *restoreLab, sink, _ string) { l.must(os.RemoveAll(filepath.Join(l.dir, sink))) },
	"deleted file":   func(l *restoreLab, _, file string) { l.must(os.Remove(file)) },
	"cut file": func(l *restoreLab, _, file string) {
		l.alterFile(file, func(b []byte) []byte { return b[:len(b)/2] })
	},
	"flipped byte": func(l *restoreLab, _, file string) {
		l.alterFile(file, func(b []byte) []byte { b[4] ^= 0x51; return b })
	},
}

func TestRebuildRepairsManifests_Slow(t *testing.T) {
	l := newRepairLab(t)
	manifests := l.rangeFiles("days", true)
	l.must(os.WriteFile(manifests[0], []byte("{"), 0o644))
	l.must(os.Remove(manifests[1]))
	l.rebuilds(exit.Done, "6 rows rebuilt", "days", "--topic", "orders", "--from", "0", "--to", "6")
	l.has(sixIDs, "days")
	for _, path := range manifests {
		if content, err := os.ReadFile(path); !strings.Contains(string(content), "periods") {
			t.Errorf("%s has %q, %v", path, content, err)
		}
	}
}

func TestAuditNamesOneCommandThatRepairsAllSinks_Slow(t *testing.T) {
	t.Parallel()
	for name, accident := range fileAccidents {
		t.Run(name, func(t *testing.T) {
			l, damaged := newRepairLab(t), []string{"lake", "days", "lines"}
			for _, sink := range damaged {
				accident(l, sink, l.rangeFiles(sink, false)[0])
			}
			out := l.wants(exit.Audit, nil, "audit", "-c", l.file, "--values")
			commands := regexp.MustCompile(` (apply|recover|sink rebuild) -c .*`).FindAllString(out, -1)
			if len(commands) != 1 {
				t.Fatalf("want one command:\n%s", out)
			}
			l.wants(exit.Done, nil, append(strings.Fields(commands[0]), "--yes")...)
			l.has(sixIDs, damaged...)
			l.ok("audit", "--values", "--strict")
			l.ok("plan", "--check")
		})
	}
}

func TestRebuildConvertsFiles_Slow(t *testing.T) {
	l := newRepairLab(t)
	for _, c := range []struct{ sink, old, new, path string }{
		{"days", "partition_by: day", "partition_by: hour", "/hour="},
		{"days", "partition_by: hour", "types: native", "/0/"},
		{"lines", "format: ndjson", "format: avro, partition_by: day", ".avro"},
		{"lines", "format: avro", "format: ndjson, compression: gzip", ".ndjson.gz"},
	} {
		l.edited(l.file, c.old, c.new)
		l.rebuilds(exit.Done, "6 rows rebuilt", c.sink)
		l.has(sixIDs, c.sink)
		for _, path := range l.rangeFiles(c.sink, false) {
			if !strings.Contains(path, c.path) {
				t.Errorf("%s leaves %s", c.new, path)
			}
		}
	}
	l.load("c", 20, 21)
	l.ok("audit", "--values", "--strict")
}

func TestRebuildDiscardsForeignRowsOnlyIfAllowed_Slow(t *testing.T) {
	l := newRepairLab(t)
	l.alterFile(l.rangeFiles("lines", false)[0], func(b []byte) []byte { return append(b, `{"id":99}`+"\n"...) })
	l.rebuilds(exit.Audit, "rows that twgd did not write", "lines")
	l.edited(l.file, "format: ndjson", "format: arrow")
	l.rebuilds(exit.Audit, "stays blocked until", "lines")
	l.wants(exit.Audit, []string{"has not finished"}, "plan", "--check", "-c", l.file)
	l.rebuilds(exit.Done, "discarded: ", "lines", "--allow-loss")

	first := l.rangeFiles("lake", false)[0]
	l.must(os.Rename(first, filepath.Join(filepath.Dir(first), "merged.parquet")))
	l.rebuilds(exit.Audit, "may have been merged", "lake", "--partial")
	l.has(sixIDs, "lake")
	l.edited(l.file, `lake", rows: typed`, `lake", partition_by: day, rows: typed`)
	l.rebuilds(exit.Refused, "1 file was written by another program", "lake")
	l.rebuilds(exit.Done, "6 rows rebuilt", "lake", "--allow-loss")
	l.has(sixIDs, "lake", "lines")
}

func TestRebuildKeepsRowsThatItCannotIdentify_Slow(t *testing.T) {
	l := newRepairLab(t)
	l.alterFile(l.rangeFiles("lines", false)[0], func(b []byte) []byte { return append(b, `{"id":99,"__kafka_offset":2}`+"\n"...) })
	l.rebuilds(exit.Audit, "rows that twgd did not write", "lines")
	l.edited(l.file, "name: lines, files:", "name: lines, parquet:")
	l.edited(l.file, "format: ndjson", "rows: typed")
	l.rebuilds(exit.Refused, "2 files of another kind of sink", "lines")
	l.rebuilds(exit.Done, "6 rows rebuilt", "lines", "--allow-loss")
	l.has(sixIDs, "lines")
}

func TestRepairDoesNotExceedItsTopic_Slow(t *testing.T) {
	l := newRepairLab(t)
	l.edited(l.file, "key: k}", "key: k, topic: returns}")
	l.load("c", 20, 21)
	l.must(os.RemoveAll(filepath.Join(l.dir, "lake")))
	l.rebuilds(exit.Refused, "`twgd sink rebuild orders/lake`", "lake", "--topic", "orders")
	l.rebuilds(exit.Done, "rows rebuilt", "lake")
}

func TestApplyCompletesAnInterruptedRebuildBesideRowsOlderThanRaw_Slow(t *testing.T) {
	l := newMaskLab(t, "", "")
	others := l.expire(2, 10)
	progress := filepath.Join(l.dir, "raw/orders/_rebuild/sinks/people.json")
	l.must(os.MkdirAll(filepath.Dir(progress), 0o755))
	l.must(os.WriteFile(progress, []byte(`{"version":1,"wanted":{},"done":{}}`), 0o644))
	l.says(exit.Audit, "no longer in raw", "plan", "--check")
	l.says(exit.Done, "a rewrite has not finished", "apply", "--yes")
	l.ok("plan", "--check")
	l.has("1 2"+others, "people")
}
