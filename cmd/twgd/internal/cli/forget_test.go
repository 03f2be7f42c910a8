package cli

import (
	"bytes"
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/forget"
	"github.com/stream-arrow/twgd/pipeline/quarantine"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/parquet"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// A person's records are removed from raw, logs, files of the lake and the quarantine, and nothing else is.
// The test searches the bytes of all files, which are not compressed.
func TestForget_Slow(t *testing.T) {
	t.Parallel()
	t.Run("files", func(t *testing.T) { forgets(t, `compression: "null"`) })
	t.Run("logs", func(t *testing.T) { forgets(t, `compression: "null", shared: true, fold: 1s`) })
}

const personal = "personal-data-4711"

// holding lists the files below the lab's directory that have the bytes.
func (l *lab) holding(what string) (out []string) {
	l.Helper()
	l.must(filepath.WalkDir(l.dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return nil // it was deleted meanwhile, or is a socket
		}
		if body, err := os.ReadFile(path); err == nil && bytes.Contains(body, []byte(what)) {
			out = append(out, strings.TrimPrefix(path, l.dir))
		}
		return nil
	}))
	return out
}

func forgets(t *testing.T, raw string) {
	t.Parallel()
	l := newLab(t)
	file, _ := l.retaining(raw, "")
	l.edited(file, "parquet: {", "parquet: {compression: none, ")
	l.produce(personal, "stays", "stays too")
	stop := l.start(file)
	l.covered(3)
	l.produce(personal+"-again", "later")
	l.covered(5)
	if found := l.holding(personal); len(found) < 3 {
		t.Fatalf("only %q have the data, so the test proves nothing", found)
	}
	l.wants(exit.Done, []string{"orders/0: 2 records", "nothing was changed. Add --yes"}, "forget", "-c", file, "--key", "k0")
	l.wants(exit.Usage, []string{"--yes requires a selection"}, "forget", "-c", file, "--yes")
	l.wants(exit.Usage, []string{`--from "yesterday"`, "2026-01-31"}, "forget", "-c", file, "--from", "yesterday")
	l.wants(exit.Usage, []string{"--from must be before --to"}, "forget", "-c", file, "--from", "2026-02-01", "--to", "2026-01-01")
	keys := filepath.Join(l.dir, "keys")
	l.must(os.WriteFile(keys, append(bytes.Repeat([]byte("x"), 100_000), "\r\nk0\r\n"...), 0o600))
	l.wants(exit.Audit, []string{"orders/0: 2 records", "no match for 1 of 2 keys"}, "forget", "-c", file, "--keys", keys)
	l.must(os.WriteFile(keys, []byte("\ufeffk0\nk1 \n"), 0o600))
	l.wants(exit.Audit, []string{"orders/0: 2 records", `no match for 1 of 2 keys: ["k1 "]`}, "forget", "-c", file, "--keys", keys, "--keys-verbatim")
	l.wants(exit.Done, []string{"orders/0: 4 records"}, "forget", "-c", file, "--keys", keys)
	l.wants(exit.Done, []string{"orders/0: 5 records", "records of all keys"}, "forget", "-c", file, "--from", "2000-01-01")
	l.wants(exit.Done, []string{"2 records were removed from raw, and their rows from the sinks: lake 2"}, "forget", "-c", file, "--key", "k0", "--reason", "request 1", "--yes")
	l.until("no file has the data", func() bool { return len(l.holding(personal)) == 0 })
	l.wants(exit.Done, []string{"request 1", "lake 2", "removed everywhere on "}, "forget", "-c", file)
	if found := l.holding("azA="); len(found) > 0 { // k0 in base64
		t.Errorf("%q still have the key", found)
	}
	l.produce("new") // with the same key
	l.covered(6)
	stop()
	l.wants(exit.Done, []string{"4 of 4", "1 forget request has ended: 2 records removed from raw\n"}, "audit", "-c", file, "--rows")
	l.wants(exit.Done, []string{"1 partition is intact"}, "raw", "verify", "-c", file)
	if found := l.holding("stays too"); len(found) == 0 {
		t.Error("other records are gone too")
	}
}

// The lake has two files that are older than raw, one of them without keys. The command reports
// that one, in the dry run and after the end.
func TestForgetRowsOlderThanRaw(t *testing.T) {
	l := newLab(t)
	file := l.config("one", "", "")
	node := func(forgets bool) {
		synctest.Test(t, func(t *testing.T) { (&lab{T: t, dir: l.dir}).olderThanRaw(forgets) })
	}
	const unsearched = "sink lake cannot be searched in orders/0 at offsets [0, 2)"
	node(false)
	l.wants(exit.Audit, []string{"older than raw (lake 1;", unsearched}, "forget", "-c", file, "--key", personal)
	if found := l.holding(personal); len(found) != 1 {
		t.Fatalf("%q have the key, want one file", found)
	}
	node(true)
	out := l.wants(exit.Done, []string{"lake 1", "rows may be left", unsearched}, "forget", "-c", file)
	if found := l.holding(personal); len(found) > 0 || strings.Contains(out, "everywhere") {
		t.Errorf("%q have the key, and the command says: %s", found, out)
	}
	id := decode[[]forgotten](l, exit.Done, "forget", "-c", file)[0].ID
	if ended := decode[forgotten](l, exit.Audit, "forget", "-c", file, "--request", id); ended.NoMatch || ended.Keys != 1 {
		t.Errorf("the key matched a row that is older than raw, but the result is %+v", ended)
	}
	l.wants(exit.Done, []string{"rows may be left in sinks"}, "audit", "-c", file, "--skip-source")
	l.must(os.WriteFile(l.dir+l.holding("stays")[0], []byte("damaged"), 0o644))
	l.wants(exit.Failed, []string{"sink lake: rows that are older than raw were not counted"}, "forget", "-c", file, "--key", "k")
}

// olderThanRaw writes the offsets below 4 into the lake, and begins raw at 4. If forgets is set,
// it then carries a request out.
func (l *lab) olderThanRaw(forgets bool) {
	ctx, p := l.Context(), record.Partition{Cluster: "c", Topic: "orders"}
	open := func(name string) objstore.Bucket {
		b, err := objstore.Open(ctx, "file://"+l.dir+"/"+name, objstore.Options{})
		l.must(err)
		return b
	}
	bucket := open("raw")
	defer bucket.Close()
	store, err := raw.Open(ctx, raw.Options{Bucket: bucket, Stream: "orders", Codec: "null"})
	l.must(err)
	defer store.Close()
	_, err = store.Begin(ctx, p, func(context.Context) (int64, error) { return 4, nil })
	l.must(err)
	var lake *parquet.Sink
	for _, o := range []int64{0, 2} {
		lake, err = parquet.New(parquet.Options{Bucket: open("lake"), Stream: "orders", Compression: "none", Typed: true, KeyOnly: o == 0})
		l.must(err)
		defer lake.Close()
		b := &sinks.Batch{Partition: p, Span: record.Span{From: o, To: o + 2}, Values: column.NewBatch(&column.Shape{}),
			Records: []record.Record{{Offset: o, Key: []byte(personal)}, {Offset: o + 1, Key: []byte("stays")}}}
		b.IDs = record.NewHasher(p).IDs(nil, b.Records)
		for range b.Records {
			l.must(b.Values.EndRow())
		}
		w, err := lake.Begin()
		l.must(err)
		defer w.Discard()
		l.must(w.Add(b))
		_, err = w.Commit(ctx, nil)
		l.must(err)
	}
	if !forgets {
		return
	}
	_, err = forget.Add(ctx, bucket, "orders", "", forget.Selection{Keys: [][]byte{[]byte(personal)}})
	l.must(err)
	w := forget.NewWorker(forget.Options{Stream: "orders", Bucket: bucket, Raw: store,
		Sinks:      []forget.Sink{{Name: "lake", Eraser: lake, Covers: func(record.Partition, record.SpanSet) bool { return true }}},
		Owned:      func(context.Context) map[record.Partition]record.Span { return map[record.Partition]record.Span{p: {}} },
		Quarantine: func(context.Context, func(*quarantine.Row) bool) error { return nil }})
	l.must(w.Work(ctx))
	time.Sleep(time.Minute)
	l.must(w.Work(ctx))
}
