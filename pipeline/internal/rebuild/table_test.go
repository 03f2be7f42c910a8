package rebuild

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/delta"
)

// countedCommits is a table that counts the writers of a rebuild.
type countedCommits struct {
	*delta.Sink
	writers int
}

func (c *countedCommits) Rewrite() (sinks.Writer, error) { c.writers++; return c.Sink.Rewrite() }

// sharedTable makes the sink a table with one file, which has these values of each partition from offset 10 on.
func (f *fixture) sharedTable(values ...string) *countedCommits {
	ctx := f.t.Context()
	options := delta.Config{To: config.Location("file://" + f.t.TempDir()), Create: true, Rows: "bytes", Metadata: "all", MetadataPosition: "last", Compression: "none"}
	sink, err := options.New(ctx, sinks.Deps{Stream: "s", Name: "lake", SpoolDir: f.t.TempDir()})
	must(f.t, err)
	f.t.Cleanup(func() { sink.Close() })
	must(f.t, sink.Open(ctx))
	w, err := sink.Begin()
	must(f.t, err)
	defer w.Discard()
	f.Partitions = nil
	for n, words := range values {
		b := batch(10, words)
		if b.Partition.Number = int32(n); n > 0 {
			_, err = f.Raw.Begin(ctx, b.Partition, func(context.Context) (int64, error) { return 10, nil })
			must(f.t, err)
		}
		rows := sinks.FromRecords(b, record.NewHasher(b.Partition).IDs(nil, b.Records))
		rows.Span.From = 0 // a new table continues there
		must(f.t, w.Add(rows))
		_, err = f.Raw.Append(ctx, b.Partition, []*record.Batch{b})
		must(f.t, err)
		f.Partitions = append(f.Partitions, b.Partition)
	}
	_, err = w.Commit(ctx, nil)
	must(f.t, err)
	table := &countedCommits{Sink: sink.(*delta.Sink)}
	f.Sink, f.Ranges = table, nil
	return table
}

func (f *fixture) tableHas(table sinks.RowReader, want string) {
	f.t.Helper()
	var got []string
	for _, p := range f.Partitions {
		for row, err := range table.ReadRows(f.t.Context(), p, record.NewSpanSet(record.Span{To: 100})) {
			must(f.t, err)
			got = append(got, row.Values[slices.IndexFunc(row.Layout.Columns, func(c sinks.StoredColumn) bool { return c.Name == "__kafka_value" })].Text)
		}
	}
	if strings.Join(got, " ") != want {
		f.t.Errorf("the table has %q, want %q", got, want)
	}
}

// slowIndex is a table that takes longer to index than a lease lasts.
type slowIndex struct{ *delta.Sink }

func (s slowIndex) Divide(ctx context.Context, offsets map[record.Partition]record.SpanSet, rows, maxRows int64) ([]map[record.Partition]record.SpanSet, error) {
	time.Sleep(15 * time.Minute)
	return s.Sink.Divide(ctx, offsets, rows, maxRows)
}

func TestLeaseIsKeptWhileFilesAreIndexed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.Sink = slowIndex{f.sharedTable("a b", "c").Sink}
		if r, err := f.try(t.Context()); err != nil || r.Rows != 3 {
			t.Errorf("got %d rows and %v, want 3 rows", r.Rows, err)
		}
	})
}

func TestPartitionsThatShareFilesShareCommits(t *testing.T) {
	f := newFixture(t)
	table := f.sharedTable("a large", "b c", "huge d")
	const all = "a large b c huge d"
	rebuild := func(want, wantResult string) {
		t.Helper()
		table.writers = 0
		r, err := f.try(t.Context())
		must(t, err)
		for i, problem := range r.Problems {
			r.Problems[i], _, _ = strings.Cut(problem, ": oversize")
		}
		if got := fmt.Sprint(r.Rows, r.Rejected, r.Removed, r.Repaired, r.Problems); got != wantResult || table.writers != 1 {
			t.Errorf("got %s in %d commits, want %s in 1", got, table.writers, wantResult)
		}
		f.tableHas(table, want)
	}
	f.MaxRecord = 2
	rebuild(all, "4 0 0 0 [orders/0: 1 existing row would now be rejected (offset 11 orders/2: 1 existing row would now be rejected (offset 10]")
	f.AllowRejects = true
	rebuild("a b c d", "4 2 2 0 []")

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	f.MaxRecord, f.Progress = 0, func(done, total int64) {
		if done == total {
			cancel()
		}
	}
	if _, err := f.try(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("an interrupted rebuild returns %v", err)
	}
	f.tableHas(table, "a b c d")
	f.Progress = func(_, _ int64) {}
	rebuild(all, "6 0 0 2 []")
}
