// Package latesttest compares a sink with keep: latest against a model. Each scenario generates change events
// from a seed, delivers them in its own way, and expects the rows that result from applying them one by one.
//
// The topic is "orders". The key has the integer id, and the value has the text fields n, region, Body, doc, loose
// and tags. region has two values, and tags is always null.
package latesttest

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// Fixture is an empty destination for one scenario. Only Sink is required.
type Fixture struct {
	// Sink returns a new open sink, as another node would have. The fixture closes it.
	Sink func() sinks.Sink
	// Rows returns each row as "id|n|region|Body|doc|loose", with "<nil>" for null. By default, the rows come
	// from the snapshot of a new sink.
	Rows func() []string

	// Unfit has values of n that the table rejects.
	Unfit []string
	// NotNull means that the table rejects a row until the record with its Body has arrived.
	NotNull bool
	// KeepsTruncatedValues means that a late truncate does not clear the values that newer rows have taken from older
	// ones. They stay until the insert after the truncate arrives, so the history gives each partition that insert.
	KeepsTruncatedValues bool

	// AfterCommit waits for the background work of a sink.
	AfterCommit func(sinks.Sink)
	// Compact is called between some loads.
	Compact func(sinks.Sink)
	// BeforeRebuild may damage the rows.
	BeforeRebuild func()
}

// Size selects a history, and how it is delivered.
type Size struct {
	Seed  uint64
	Keys  int64
	Steps int // statements in the source table
	Load  int // the most events in a commit
}

// run is one scenario on one fixture.
type run struct {
	Fixture
	Size
	history
	t      *testing.T
	random *rand.Rand
}

func start(t *testing.T, f Fixture, size Size) *run {
	t.Logf("%+v", size)
	return &run{Fixture: f, Size: size, t: t, random: rand.New(rand.NewPCG(size.Seed, 0))}
}

func (r *run) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// rereading returns a new sink whose raw store is the history.
func (r *run) rereading() sinks.Sink {
	sink := r.Sink()
	if rereader := ability.Of(sink).Rereader; rereader != nil {
		rereader.RereadWith(func(_ context.Context, p record.Partition, offsets record.SpanSet, add func(*sinks.Batch) error) (record.SpanSet, error) {
			return record.SpanSet{}, addBatches(r.where(func(e event) bool {
				return e.partition == p.Number && offsets.Overlaps(record.Span{From: e.offset, To: e.offset + 1})
			}), add)
		})
	}
	return sink
}

// loads cuts events into loads of up to most events.
func (r *run) loads(events []event, most int) (loads [][]event) {
	for len(events) > 0 {
		n := min(len(events), 1+r.random.IntN(most))
		loads, events = append(loads, events[:n]), events[n:]
	}
	return loads
}

// writer returns a Writer with the events, which is discarded when the test ends.
func (r *run) writer(begin func() (sinks.Writer, error), events []event) sinks.Writer {
	w, err := begin()
	r.must(err)
	r.t.Cleanup(w.Discard)
	r.must(addBatches(events, w.Add))
	return w
}

// report fails the test if a valid record is rejected.
func (r *run) report(_ context.Context, rejects []sinks.Reject) error {
	for _, reject := range rejects {
		expected := slices.ContainsFunc(r.events, func(e event) bool {
			return e.partition == reject.Partition.Number && e.offset == reject.Offset &&
				(e.op == rejected || r.NotNull && slices.Contains(e.unchanged, "Body"))
		})
		if !expected {
			r.t.Errorf("offset %d of %v was rejected: %s", reject.Offset, reject.Partition, reject.Cause())
		}
	}
	return nil
}

func (r *run) commit(ctx context.Context, sink sinks.Sink, w sinks.Writer) {
	_, err := w.Commit(ctx, r.report)
	r.must(err)
	if r.AfterCommit != nil {
		r.AfterCommit(sink)
	}
}

func (r *run) write(sink sinks.Sink, events []event) {
	r.commit(r.t.Context(), sink, r.writer(sink.Begin, events))
}

func (r *run) replay(sink sinks.Sink, events []event) {
	r.commit(sinks.WithReplay(r.t.Context()), sink, r.writer(sink.Begin, events))
}

func (r *run) rewrite(sink sinks.Sink, events []event) {
	r.commit(r.t.Context(), sink, r.writer(ability.Of(sink).TableRewriter.Rewrite, events))
}

// expect compares the table with the model's result for the events.
func (r *run) expect(when string, events []event) {
	r.t.Helper()
	read := r.Rows
	if read == nil {
		read = r.snapshotRows
	}
	got, want := slices.Sorted(slices.Values(read())), apply(events)
	if !slices.Equal(got, want) {
		r.t.Fatalf("%s, the table has %d rows and the model %d\nonly in the table:\n%s\nonly in the model:\n%s",
			when, len(got), len(want), without(got, want), without(want, got))
	}
}

func without(rows, others []string) string {
	return strings.Join(slices.DeleteFunc(slices.Clone(rows), func(row string) bool { return slices.Contains(others, row) }), "\n")
}

func (r *run) snapshotRows() (rows []string) {
	ctx := r.t.Context()
	table, err := sinks.ForTopic(ctx, r.Sink(), topic)
	r.must(err)
	r.must(ability.Of(table).Snapshotter.Snapshot(ctx, func(s sinks.Snapshot) error {
		for p := range int32(partitions) {
			for row, err := range s.ReadRows(ctx, partition(p), sinks.Prefix(math.MaxInt64)) {
				if err != nil {
					return fmt.Errorf("read partition %d: %w", p, err)
				}
				values := map[string]string{}
				for i, c := range row.Layout.Columns {
					values[c.Name] = row.Values[i].Text
				}
				rows = append(rows, formatRow(values["id"], values))
			}
		}
		return nil
	}))
	return rows
}
