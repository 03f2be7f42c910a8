package cli

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/migrate"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/migrate/move"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// mover is a stopped single node with a history, and a configuration with other locations.
type mover struct {
	*lab
	old, new string
}

const movedChain = "orders/orders~01000000/0"

var movedPartition = record.Partition{Cluster: "kafka", Topic: "orders", TopicID: [16]byte{1}}

// newMover stores a history without a node: records 0 to 5, of which retention has deleted two and forget
// one, a gap, a duplicate, the state of a sink, and other objects. raw and lake are the new settings.
func newMover(t *testing.T, rawTo, lakeTo string) *mover {
	dir, err := os.MkdirTemp("", "twgd") // a socket needs a short path
	m := &mover{lab: &lab{T: t, dir: dir}}
	m.must(err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	m.old = m.settings("old", `to: "file://DIR/raw", compression: "null"`, `to: "file://DIR/lake"`)
	m.new = m.settings("new", rawTo, lakeTo)
	ctx := t.Context()
	bucket, err := objstore.Open(ctx, "file://"+m.dir+"/raw", objstore.Options{})
	m.must(err)
	s, err := raw.Open(ctx, raw.Options{Bucket: bucket, Stream: "orders", Codec: "null", Roll: 1})
	m.must(err)
	defer s.Close()
	p := movedPartition
	_, err = s.Found(ctx, p.Cluster, map[record.Partition]int64{p: 0})
	m.must(err)
	_, err = s.Begin(ctx, p, func(context.Context) (int64, error) { return 0, nil })
	m.must(err)
	for i := range int64(6) {
		r := record.Record{Offset: i, Value: fmt.Appendf(nil, "%s %d", personal, i)}
		_, err = s.Append(ctx, p, []*record.Batch{{Partition: p, First: i, Next: i + 1, Records: []record.Record{r}}})
		m.must(err)
	}
	_, err = s.Skip(ctx, p, 9, "retention")
	m.must(err)
	_, err = s.Drop(ctx, p, 2)
	m.must(err)
	_, err = s.Erase(ctx, p, record.NewSpanSet(record.Span{From: 3, To: 4}))
	m.must(err)
	m.must(s.Duplicates().Append(ctx, raw.Duplicates{p: {{Offset: 5, ID: record.ID{5}}}}))
	_, err = s.SetSinkState(ctx, p, "lake", 0, func(string) (string, bool) { return "0-9 6-9", true })
	m.must(err)
	for _, name := range []string{"raw/orders/_schemas/1.json", "raw/orders/_forget/open/1.json", "raw/" + movedChain + "/_topic_id",
		"lake/" + movedChain + "/merged.parquet", "old/quarantine/orders/lake/1.avro"} {
		m.write(name, name)
	}
	m.write("lake/orders/_types.portable", "")
	return m
}

func (m *mover) settings(name, raw, lake string) string {
	text := fmt.Sprintf(`
node: {id: one, data_dir: DIR/%s, http: "127.0.0.1:0"}
streams:
  - name: orders
    source: {kafka: {brokers: ["127.0.0.1:1"], partitions: {orders: [0]}}}
    raw: {%s}
    sinks: [{name: lake, parquet: {%s}}]
`, name, raw, lake)
	return m.write(name+".yaml", strings.ReplaceAll(text, "DIR", m.dir))
}

func (m *mover) write(name, content string) string {
	path := filepath.Join(m.dir, name)
	m.must(os.MkdirAll(filepath.Dir(path), 0o755))
	m.must(os.WriteFile(path, []byte(content), 0o644))
	return path
}

// tree returns the files below a directory with their content.
func (m *mover) tree(dir string) map[string]string {
	files, root := map[string]string{}, os.DirFS(filepath.Join(m.dir, dir))
	m.must(fs.WalkDir(root, ".", func(name string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			var body []byte
			body, err = fs.ReadFile(root, name)
			files[name] = string(body)
		}
		return err
	}))
	return files
}

func (m *mover) hasOnly(dir string, want ...string) {
	m.Helper()
	if got := slices.Sorted(maps.Keys(m.tree(dir))); !slices.Equal(got, want) {
		m.Errorf("%s has %q, want %q", dir, got, want)
	}
}

// history describes all that the raw store of a configuration holds.
func (m *mover) history(file string) string {
	m.Helper()
	cfg, err := standard.loadConfig(file)
	m.must(err)
	ctx := m.Context()
	bucket, err := objstore.Open(ctx, string(cfg.Streams[0].Raw.To), objstore.Options{})
	m.must(err)
	options := cfg.Streams[0].RawOptions(bucket)
	options.ReadOnly = true
	s, err := raw.Open(ctx, options)
	m.must(err)
	defer s.Close()
	var out strings.Builder
	for _, store := range []*raw.Store{s, s.Duplicates().Store()} {
		head, err := store.Head(ctx, movedPartition)
		m.must(err)
		states, err := store.SinkStates(ctx, movedPartition)
		m.must(err)
		fmt.Fprintln(&out, head, states)
		m.must(store.Commits(ctx, movedPartition, 0, func(c raw.Commit) error {
			_, err := fmt.Fprintln(&out, c)
			return err
		}))
	}
	for _, key := range []string{"orders/_stream", "orders/_schemas/1.json", "orders/_forget/open/1.json", movedChain + "/_topic_id"} {
		body, err := bucket.Read(ctx, key)
		m.must(err)
		out.Write(body)
	}
	return out.String()
}

// interrupt runs the first n steps of the move.
func (m *mover) interrupt(n int, from string) {
	m.Helper()
	next, err := standard.loadMigration(m.new, "", new(migrate.Progress))
	m.must(err)
	old := next
	if from != "" {
		old, err = standard.loadMigration(from, "", next.progress)
		m.must(err)
	}
	steps, err := next.plan(m.Context(), old)
	m.must(err)
	_, err = migrate.Run(m.Context(), steps[:n], next.progress)
	m.must(err)
}

const (
	toSharedRaw  = `to: "file://DIR/nfs/raw", shared: true`
	toSharedLake = `to: "file://DIR/nfs/lake", shared: true`
)

// TestMoveResumes_Slow interrupts a move after raw is copied, and after it is removed.
func TestMoveResumes_Slow(t *testing.T) {
	for _, n := range []int{2, 9} {
		m := newMover(t, toSharedRaw, toSharedLake)
		written := time.Now().Add(-100 * time.Hour).Truncate(time.Second)
		m.must(os.Chtimes(filepath.Join(m.dir, "lake", movedChain, "merged.parquet"), written, written))
		history, lake, rejected := m.history(m.old), m.tree("lake"), m.tree("old/quarantine")
		m.interrupt(n, m.old)
		command := "twgd migrate -c " + m.new + " --from " + m.old
		m.wants(exit.Failed, []string{"unfinished", command}, "raw", "ls", "-c", m.new)
		m.wants(exit.Refused, []string{command}, "migrate", "-c", m.new)
		m.wants(exit.Done, []string{"migration complete"}, "migrate", "-c", m.new, "--from", m.old)
		if got := m.history(m.new); got != history {
			t.Fatalf("interrupted after step %d, raw has\n%s\nwant\n%s", n, got, history)
		}
		if !maps.Equal(m.tree("nfs/lake"), lake) || !maps.Equal(m.tree("new/quarantine"), rejected) {
			t.Errorf("interrupted after step %d, the lake or the quarantine differs", n)
		}
		if info, err := os.Stat(filepath.Join(m.dir, "nfs/lake", movedChain, "merged.parquet")); err != nil || !info.ModTime().Equal(written) {
			t.Errorf("a file has lost its age: %v", err)
		}
		m.hasOnly("raw", "orders/_layout", "orders/_migration", "orders/lock")
		m.hasOnly("lake", "orders/_migration")
		m.hasOnly("old/quarantine")
		m.wants(exit.Done, []string{"nothing to do"}, "migrate", "-c", m.new, "--from", m.old)
	}
}

// TestSharingADirectoryResumes interrupts it after the copy, and after the single-node files are removed.
func TestSharingADirectoryResumes(t *testing.T) {
	for _, n := range []int{2, 5} {
		m := newMover(t, `to: "file://DIR/raw", shared: true`, `to: "file://DIR/lake", shared: true`)
		history, lake := m.history(m.old), m.tree("lake")
		m.wants(exit.Refused, []string{"twgd migrate -c"}, "run", "-c", m.new)
		m.interrupt(n, "")
		m.wants(exit.Refused, []string{"unfinished", "twgd migrate -c " + m.new}, "run", "-c", m.new)
		m.wants(exit.Done, []string{"migration complete"}, "migrate", "-c", m.new)
		if got := m.history(m.new); got != history || !maps.Equal(m.tree("lake"), lake) {
			t.Fatalf("interrupted after step %d, raw has\n%s\nwant\n%s", n, got, history)
		}
		if left := m.holding(personal); len(left) > 0 && !strings.Contains(left[0], "/segments/") || len(left) > 1 {
			t.Errorf("records are left in %q", left)
		}
		m.wants(exit.Failed, []string{"marks a shared directory"}, "raw", "ls", "-c", m.old)
		m.wants(exit.Done, []string{"nothing to do"}, "migrate", "-c", m.new)
	}
}

func TestMoveDryRunChangesNothing(t *testing.T) {
	m := newMover(t, toSharedRaw, toSharedLake)
	before := m.tree(".")
	m.wants(exit.Done, []string{"copy raw from file://" + m.dir + "/raw/orders to file://" + m.dir + "/nfs/raw/orders", "copy sink lake", "nothing was changed"},
		"migrate", "-c", m.new, "--from", m.old, "--dry-run")
	m.wants(exit.Done, []string{"raw has no data", "--from OLD.yaml"}, "migrate", "-c", m.new)
	if _, err := os.Stat(m.dir + "/nfs"); !maps.Equal(m.tree("."), before) || err == nil {
		t.Error("files have changed")
	}
}

func TestMoveRemovesNothingIfACopyDiffers(t *testing.T) {
	m := newMover(t, toSharedRaw, toSharedLake)
	m.interrupt(4, m.old)
	before := m.tree("raw")
	m.write("nfs/lake/"+movedChain+"/merged.parquet", "damaged")
	m.wants(exit.Failed, []string{"merged.parquet differs", "unfinished"}, "migrate", "-c", m.new, "--from", m.old)
	after := m.tree("raw")
	delete(before, "orders/lock") // it names the last holder
	delete(after, "orders/lock")
	if !maps.Equal(before, after) {
		t.Error("raw has changed")
	}
}

func TestMoveStopsAtCorruptRaw(t *testing.T) {
	m := newMover(t, toSharedRaw, toSharedLake)
	name := "raw/" + movedChain + "/00000000000000000004.avro"
	m.write(name, strings.Replace(m.tree(".")[name], personal, strings.ToUpper(personal), 1))
	m.wants(exit.Damaged, []string{"00000000000000000004.avro"}, "migrate", "-c", m.new, "--from", m.old)
	if len(m.holding(personal+" 5")) == 0 {
		t.Error("the originals were removed")
	}
}

func TestMoveRefuses(t *testing.T) {
	for want, prepare := range map[string]func(*mover){
		"is not empty":  func(m *mover) { m.write("nfs/raw/orders/_stream", "another") },
		"overlaps":      func(m *mover) { m.settings("new", toSharedRaw, `to: "file://DIR/raw/orders/lake"`) },
		"being rebuilt": func(m *mover) { m.write("raw/orders/_rebuild/lease.json", `{"until": "2999-01-01T00:00:00Z"}`) },
		"does not match its data": func(m *mover) {
			m.settings("old", `to: "file://DIR/raw", shared: true`, `to: "file://DIR/lake"`)
		},
		"moved this data": func(m *mover) {
			m.interrupt(1, m.old)
			m.settings("new", `to: "file://DIR/third", shared: true`, toSharedLake)
		},
		"other locations": func(m *mover) {
			m.interrupt(1, m.old)
			m.settings("new", toSharedRaw, `to: "file://DIR/third"`)
		},
		"stop the node": func(m *mover) {
			lock, err := objstore.Lock(m.dir + "/raw/orders/lock")
			m.must(err)
			m.Cleanup(func() { lock.Unlock() })
		},
	} {
		t.Run(want, func(t *testing.T) {
			m := newMover(t, toSharedRaw, toSharedLake)
			prepare(m)
			m.wants(exit.Refused, []string{want}, "migrate", "-c", m.new, "--from", m.old)
			if len(m.holding(personal)) != 3 {
				t.Error("the originals were changed")
			}
		})
	}
}

func TestMigrateRefusesAPlainCopyInABucket(t *testing.T) {
	m := newMover(t, toSharedRaw, toSharedLake)
	bucket, err := objstore.Open(t.Context(), "mem://plain-copy", objstore.Options{})
	m.must(err)
	defer bucket.Close()
	for key, body := range m.tree("raw") {
		m.must(bucket.Replace(t.Context(), key, []byte(body)))
	}
	err = move.CheckLayout(t.Context(), &pipeline.Config{Name: "orders", Raw: pipeline.RawConfig{To: "mem://plain-copy", Compression: "null"}})
	if !errors.Is(err, migrate.ErrRefused) || !strings.Contains(err.Error(), "--from") {
		t.Errorf("got %v, want a refusal that names --from", err)
	}
}

// A backup program may skip lock files.
func TestMoveOfADirectoryWithoutItsLock(t *testing.T) {
	for _, to := range []string{toSharedRaw, `to: "file://DIR/raw", shared: true`} {
		m := newMover(t, to, toSharedLake)
		history := m.history(m.old)
		m.must(os.Remove(m.dir + "/raw/orders/lock"))
		m.wants(exit.Done, nil, "migrate", "-c", m.new, "--from", m.old)
		if got := m.history(m.new); got != history {
			t.Errorf("raw has\n%s\nwant\n%s", got, history)
		}
	}
}

func TestMoveNamesWhatStays(t *testing.T) {
	m := newMover(t, toSharedRaw, toSharedLake)
	m.edited(m.new, "name: lake", "name: other")
	m.write("raw/"+movedChain+"/00000000000000000009-1-00000000.torn", personal)
	m.wants(exit.Done, []string{"its files stay in file://" + m.dir + "/lake/orders", "1 file is left", ".torn"}, "migrate", "-c", m.new, "--from", m.old)
}

func TestMoveNamesADeltaTableThatStays(t *testing.T) {
	m := newMover(t, toSharedRaw, `to: "file://DIR/nfs/lake"`)
	for _, file := range []string{m.old, m.new} {
		m.edited(file, "parquet: {", "delta: {rows: bytes, ")
	}
	m.wants(exit.Done, []string{"Delta table of sink lake is not moved; copy file://" + m.dir + "/lake to"}, "migrate", "-c", m.new, "--from", m.old)
}

// A move renumbers the owner entries, so the old list of spent ones would name entries that fence running nodes.
func TestMoveDropsTheListOfShortRuns(t *testing.T) {
	m := newMover(t, toSharedRaw, toSharedLake)
	m.wants(exit.Done, []string{"migration complete"}, "migrate", "-c", m.new, "--from", m.old)
	m.write("nfs/raw/orders/_runs", "{}")
	m.write("nfs/raw/orders/_duplicates/_runs", "{}")
	last := m.settings("last", `to: "file://DIR/other/raw", shared: true`, toSharedLake)
	m.wants(exit.Done, []string{"migration complete"}, "migrate", "-c", last, "--from", m.new)
	for _, dir := range []string{"nfs/raw", "other/raw"} {
		for name := range m.tree(dir) {
			if strings.HasSuffix(name, "/_runs") {
				t.Errorf("%s has %s", dir, name)
			}
		}
	}
}

func TestMoveOfAFilesSink(t *testing.T) {
	m := newMover(t, toSharedRaw, toSharedLake)
	m.must(os.RemoveAll(filepath.Join(m.dir, "lake")))
	for _, file := range []string{m.old, m.new} {
		m.edited(file, "parquet: {", "files: {format: avro, ")
	}
	m.wants(exit.Refused, []string{"sink lake", "has written files"}, "migrate", "-c", m.new, "--from", m.old)
	m.write("lake/orders/_format-avro", "")
	m.write("lake/"+movedChain+"/00000000000000000000-00000000000000000009.avro", "rows")
	lake := m.tree("lake")
	m.wants(exit.Done, []string{"migration complete"}, "migrate", "-c", m.new, "--from", m.old)
	if got := m.tree("nfs/lake"); !maps.Equal(got, lake) {
		t.Errorf("the new location has %q, want %q", got, lake)
	}
	m.hasOnly("lake", "orders/_migration")
}

// TestOldConfigurationAfterAMove_Slow moves a real node's lake, and then its raw.
func TestOldConfigurationAfterAMove_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.produce("1", "2")
	first := l.config("one", "", "")
	stop := l.start(first)
	l.covered(2)
	stop()
	second, third := l.config("two", "", ""), l.config("three", "", "")
	l.edited(second, "/lake", "/lake2")
	l.edited(third, "/lake", "/lake2")
	l.edited(third, `/raw"`, `/raw2", shared: true`)
	l.wants(exit.Done, nil, "migrate", "-c", second, "--from", first)
	stop = l.start(first)
	l.until("the old lake is blocked", func() bool {
		return strings.Contains(l.status().Sinks[0].LastError, "moved this data to file://"+l.dir+"/lake2")
	})
	stop()

	l.wants(exit.Done, nil, "migrate", "-c", third, "--from", second)
	l.wants(exit.Refused, []string{"moved this data to file://" + l.dir + "/raw2"}, "run", "-c", second)
	l.produce("3")
	stop = l.start(third)
	l.covered(3)
	stop()
	l.wants(exit.Done, nil, "audit", "-c", third, "--values")
}

// TestMoveRefusesAnUnmountedOrigin_Slow hides an old location before the move, and after an interruption.
func TestMoveRefusesAnUnmountedOrigin_Slow(t *testing.T) {
	t.Parallel()
	for dir, advice := range map[string]string{"raw": "--stream NAME", "lake": "has written files"} {
		for _, steps := range []int{0, 2} {
			m := newMover(t, toSharedRaw, toSharedLake)
			history, lake, path := m.history(m.old), m.tree("lake"), filepath.Join(m.dir, dir)
			m.interrupt(steps, m.old)
			m.must(os.Rename(path, path+".disk"))
			before := m.tree(".")
			for range 2 { // missing, then empty
				m.wants(exit.Refused, []string{"file://" + path + "/orders", "mounted", advice}, "migrate", "-c", m.new, "--from", m.old)
				m.must(os.MkdirAll(path, 0o755))
			}
			if !maps.Equal(m.tree("."), before) {
				t.Errorf("without %s after %d steps, files have changed", dir, steps)
			}
			m.must(os.Remove(path))
			m.must(os.Rename(path+".disk", path))
			m.wants(exit.Done, []string{"migration complete"}, "migrate", "-c", m.new, "--from", m.old)
			if m.history(m.new) != history || !maps.Equal(m.tree("nfs/lake"), lake) {
				t.Errorf("with %s mounted again after %d steps, the copy differs", dir, steps)
			}
			m.must(os.RemoveAll(path)) // the advice must not be to delete the only copy
			m.wants(exit.Refused, []string{"mounted"}, "migrate", "-c", m.new, "--from", m.old)
		}
	}
}

func TestMoveOfASinkWithoutFiles(t *testing.T) {
	for name, prepare := range map[string]func(*mover){
		"never written": func(m *mover) {
			m.edited(m.old, "name: lake", "name: fresh")
			m.edited(m.new, "name: lake", "name: fresh")
		},
		"deleted on purpose": func(m *mover) { m.edited(m.old, m.dir+"/lake", m.dir+"/nfs/lake") },
	} {
		t.Run(name, func(t *testing.T) {
			m := newMover(t, toSharedRaw, toSharedLake)
			m.must(os.RemoveAll(m.dir + "/lake"))
			prepare(m)
			m.wants(exit.Done, []string{"migration complete"}, "migrate", "-c", m.new, "--from", m.old)
			m.wants(exit.Done, []string{"data is current"}, "migrate", "-c", m.new, "--from", m.old)
		})
	}
}

func TestMoveBesideAStreamWithoutData(t *testing.T) {
	m := newMover(t, toSharedRaw, toSharedLake)
	for file, to := range map[string]string{m.old: "raw", m.new: "nfs/raw"} {
		text, err := os.ReadFile(file)
		m.must(err)
		m.must(os.WriteFile(file, fmt.Appendf(text, `  - name: idle
    source: {kafka: {brokers: ["127.0.0.1:1"], partitions: {idle: [0]}}}
    raw: {to: "file://%[1]s/%[2]s-idle"}
    sinks: [{name: lake, parquet: {to: "file://%[1]s/%[2]s-idle-lake"}}]
`, m.dir, to), 0o644))
	}
	before := m.tree(".")
	m.wants(exit.Refused, []string{"stream idle has no data", "--stream"}, "migrate", "-c", m.new, "--from", m.old)
	if !maps.Equal(m.tree("."), before) {
		t.Error("files have changed")
	}
	m.wants(exit.Done, []string{"migration complete"}, "migrate", "-c", m.new, "--from", m.old, "--stream", "orders")
}
