package files

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/files/internal/csv"
	"github.com/stream-arrow/twgd/sources/sourcetest"
)

// settled is long enough for everything except a last line without a newline.
const settled = 20 * time.Second

// fixture is a directory with a source. Raw and the catalog outlive the source.
type fixture struct {
	*testing.T
	dir      string
	config   Config
	once     bool
	services sourcetest.Services
	gate     *sourcetest.Gate
	reader   *sourcetest.Reader
	seen     map[sources.Partition]int
	stored   map[sources.Partition][]sources.Record // by earlier sources
	writes   int64
	log      bytes.Buffer // warnings; read it after stop
}

func inBubble(t *testing.T, test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{T: t, dir: t.TempDir(), gate: sourcetest.NewGate(), stored: map[sources.Partition][]sources.Record{}}
		f.config = Config{From: config.Directory(f.dir), Shards: 1, Settle: config.Duration(5 * time.Second), LastLine: config.Duration(time.Minute),
			OnError: "stop", MaxLine: 1 << 20, CSV: csv.Options{Quotes: true}}
		defer f.stop()
		test(f)
	})
}

func (f *fixture) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f *fixture) source() sources.Source {
	deps, c, earlier := f.services.Deps(), f.config, maps.Clone(f.stored)
	deps.Once, deps.Log = f.once, slog.New(slog.NewTextHandler(&f.log, &slog.HandlerOptions{Level: slog.LevelWarn}))
	deps.Recent = func(_ context.Context, p sources.Partition, _ int64, each func(*sources.Record)) error {
		for i := range earlier[p] {
			each(&earlier[p][i])
		}
		return nil
	}
	s, err := c.New(deps)
	f.must(err)
	return s
}

func (f *fixture) start() {
	f.stop()
	f.reader, f.seen = sourcetest.Read(f.T, f.source(), f.gate), map[sources.Partition]int{}
}

func (f *fixture) stop() {
	if f.reader != nil {
		f.reader.Close()
		for p, records := range f.reader.Records {
			f.stored[p] = slices.Concat(f.stored[p], records)
		}
		f.reader = nil
	}
}

func (f *fixture) path(name string) string { return filepath.Join(f.dir, name) }

// put sets the modification time from the bubble's clock, and differently for each write.
func (f *fixture) put(name, content string, flag int) {
	f.Helper()
	f.must(os.MkdirAll(filepath.Dir(f.path(name)), 0o755))
	file, err := os.OpenFile(f.path(name), os.O_CREATE|os.O_WRONLY|flag, 0o644)
	f.must(err)
	_, err = file.WriteString(content)
	f.must(err)
	f.must(file.Close())
	f.writes++
	now := time.Now().Add(time.Duration(f.writes) * time.Microsecond)
	f.must(os.Chtimes(f.path(name), now, now))
}

func (f *fixture) write(name, content string)  { f.put(name, content, os.O_TRUNC) }
func (f *fixture) append(name, content string) { f.put(name, content, os.O_APPEND) }
func (f *fixture) rename(from, to string)      { f.must(os.Rename(f.path(from), f.path(to))) }
func (f *fixture) remove(name string)          { f.must(os.Remove(f.path(name))) }

// take waits, and returns the new records as "origin value", with "!" before an invalid value.
func (f *fixture) take(d time.Duration) (got []string) {
	f.reader.For(d)
	synctest.Wait() // so that no scan runs while the test changes files
	for _, p := range slices.SortedFunc(maps.Keys(f.reader.Records), sources.Partition.Compare) {
		for _, r := range f.reader.Records[p][f.seen[p]:] {
			mark := ""
			if r.Header(sources.HeaderInvalid) != nil {
				mark = "!"
			}
			got = append(got, fmt.Sprintf("%s %s%s", r.Header(sources.HeaderOrigin), mark, r.Value))
		}
		f.seen[p] = len(f.reader.Records[p])
	}
	return got
}

// expect checks the next records, and that nothing is lost or held.
func (f *fixture) expect(d time.Duration, want ...string) {
	f.Helper()
	if got := f.take(d); !slices.Equal(got, want) || len(f.reader.Gaps)+len(f.reader.Held) > 0 {
		f.Fatalf("read %.200q, want %.200q; gaps %q, held %q", got, want, f.reader.Gaps, f.reader.Held)
	}
}

// expectTrouble checks the next records, and the texts of the gaps and of the held partitions.
func (f *fixture) expectTrouble(gap, held string, want ...string) {
	f.Helper()
	got := f.take(2 * settled)
	gaps, reasons := strings.Join(f.reader.Gaps, "\n"), strings.Join(slices.Collect(maps.Values(f.reader.Held)), "\n")
	has := func(text, part string) bool { return strings.Contains(text, part) && (part != "" || text == "") }
	if !slices.Equal(got, want) || !has(gaps, gap) || !has(reasons, held) {
		f.Fatalf("read %.200q, want %.200q; gaps %q, want %q; held %q, want %q", got, want, gaps, gap, reasons, held)
	}
	f.reader.Gaps = nil
}

func gzipped(text string) string {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	w.Write([]byte(text))
	w.Close()
	return b.String()
}

// numbered returns the lines from one number to another, and the records that they become.
func numbered(name string, from, to int) (text string, records []string) {
	var b strings.Builder
	for i := from; i <= to; i++ {
		fmt.Fprintf(&b, "{\"n\":%d,\"x\":\"%x\"}\n", i, uint64(i)*0x9e3779b97f4a7c15)
		records = append(records, fmt.Sprintf("%s:%d {\"n\":%[2]d,\"x\":\"%x\"}", name, i, uint64(i)*0x9e3779b97f4a7c15))
	}
	return b.String(), records
}
