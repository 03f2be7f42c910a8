// Package pushtest stands in for the pipeline and raw in tests of listening sources.
package pushtest

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/ipc"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/sourcetest"
)

// Raw stores the batches of successive sources. The zero value is ready.
type Raw struct {
	sourcetest.Services

	mu      sync.Mutex
	source  sources.Source
	address string
	held    string
	stalled bool
	waiting []*sources.Batch // received, but not stored
	records []sources.Record
	start   sources.Start
	scanned int

	counting sync.Mutex // a source also counts during Commit, which holds mu
	counts   map[string]int
}

// Run starts a source, and returns a function that closes it.
func (r *Raw) Run(t *testing.T, newSource func(sources.Deps) (sources.Source, error)) (stop func()) {
	t.Helper()
	deps := r.Deps()
	deps.Slot, deps.Recent, deps.Log = 3, r.recent, slog.New(slog.NewTextHandler((*addressLog)(r), nil))
	deps.Counters = r.count
	source, err := newSource(deps)
	if err != nil {
		t.Fatal(err)
	}
	r.locked(func() { r.source, r.address, r.waiting = source, "", nil })
	if err := source.Open(t.Context(), r.gate); err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() { r.consume(source) })
	stop = sync.OnceFunc(func() {
		if err := source.Close(context.Background()); err != nil {
			t.Error(err)
		}
		running.Wait()
	})
	t.Cleanup(stop)
	return stop
}

func (r *Raw) locked(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f()
}

func (r *Raw) count(c sources.Counter, label string, n int) {
	if c == sources.CountRepeats {
		label = "repeats"
	}
	r.counting.Lock()
	defer r.counting.Unlock()
	if r.counts == nil {
		r.counts = map[string]int{}
	}
	r.counts[label] += n
}

// AwaitCounts waits until the refusals by status, and the repeats, are exactly these.
func (r *Raw) AwaitCounts(t *testing.T, want map[string]int) {
	t.Helper()
	r.await(t, fmt.Sprint("the counts ", want), func() bool {
		r.counting.Lock()
		defer r.counting.Unlock()
		return maps.Equal(r.counts, want)
	})
}

func (r *Raw) gate(context.Context, sources.Partition, func(context.Context) (int64, error)) (s sources.Start, _ error) {
	r.locked(func() { s = r.start })
	return s, nil
}

func (r *Raw) recent(_ context.Context, _ sources.Partition, n int64, f func(*sources.Record)) error {
	records := r.Records()
	for _, record := range records[max(0, len(records)-int(n)):] {
		f(&record)
		r.locked(func() { r.scanned++ })
	}
	return nil
}

func (r *Raw) consume(source sources.Source) {
	for {
		event, err := source.Next(context.Background())
		if err != nil {
			return
		}
		r.locked(func() {
			switch e := event.(type) {
			case sources.Polled:
				if r.waiting = append(r.waiting, e.Batches...); !r.stalled {
					r.store(true)
				}
			case sources.Held:
				if r.held = e.Reason; e.Reason != "" && !e.Passing {
					r.held = "blocked: " + e.Reason
				}
			case sources.Revoked:
				e.Done()
			}
		})
	}
}

func (r *Raw) store(confirm bool) {
	for _, b := range r.waiting {
		r.records, r.start = append(r.records, b.Records...), sources.Start{Next: b.Next, Cursor: b.Cursor, Stored: true}
		if confirm {
			_ = r.source.Commit(context.Background(), []sources.Position{{Partition: b.Partition, Next: b.Next}}) // the driver's cannot fail
		}
	}
	r.waiting = nil
}

// Stall keeps batches waiting until Resume or Fail.
func (r *Raw) Stall() { r.locked(func() { r.stalled = true }) }

// Resume stores and confirms the waiting batches, and all later ones.
func (r *Raw) Resume() { r.locked(func() { r.stalled = false; r.store(true) }) }

// Fail ends a stall without confirming the waiting batches, which are either stored or lost. At
// least one must be waiting.
func (r *Raw) Fail(stored bool) {
	r.locked(func() {
		p := r.waiting[0].Partition
		if stored {
			r.store(false)
		}
		r.stalled, r.waiting = false, nil
		r.source.Seek(p, r.start.Next)
	})
}

// Records returns what is stored.
func (r *Raw) Records() (all []sources.Record) {
	r.locked(func() { all = slices.Clone(r.records) })
	return all
}

// Keys returns the keys of the stored records, separated by spaces.
func (r *Raw) Keys() string {
	var keys []string
	for _, record := range r.Records() {
		keys = append(keys, string(record.Key))
	}
	return strings.Join(keys, " ")
}

// Scanned returns how many records the sources have read back.
func (r *Raw) Scanned() (n int) {
	r.locked(func() { n = r.scanned })
	return n
}

// AwaitWaiting waits until n batches are stalled.
func (r *Raw) AwaitWaiting(t *testing.T, n int) {
	t.Helper()
	r.await(t, "stalled batches", func() bool { return len(r.waiting) >= n })
}

// AwaitRecords waits until n records are stored.
func (r *Raw) AwaitRecords(t *testing.T, n int) {
	t.Helper()
	r.await(t, "stored records", func() bool { return len(r.records) >= n })
}

// AwaitHeld waits until the reason for not reading has all the words. It begins with "blocked" if an
// operator must act.
func (r *Raw) AwaitHeld(t *testing.T, words ...string) {
	t.Helper()
	r.await(t, strings.Join(words, ", "), func() bool {
		return !slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(r.held, w) })
	})
}

// Address waits until the source listens, and returns where.
func (r *Raw) Address(t *testing.T) (address string) {
	t.Helper()
	r.await(t, "the listener", func() bool { address = r.address; return address != "" })
	return address
}

func (r *Raw) await(t *testing.T, what string, done func() bool) {
	t.Helper()
	var ok bool
	var held string
	for deadline := time.Now().Add(2 * time.Minute); time.Now().Before(deadline); time.Sleep(2 * time.Millisecond) {
		if r.locked(func() { ok, held = done(), r.held }); ok {
			return
		}
	}
	t.Fatalf("timed out waiting for %s; held: %q", what, held)
}

// addressLog takes the bound address from the source's log.
type addressLog Raw

func (l *addressLog) Write(line []byte) (int, error) {
	if _, rest, ok := strings.Cut(string(line), " address="); ok {
		(*Raw)(l).locked(func() { l.address = strings.Fields(rest)[0] })
	}
	return len(line), nil
}

// Batch returns rows with the columns id and name.
func Batch(name string, ids ...int64) arrow.RecordBatch {
	b := array.NewRecordBuilder(memory.DefaultAllocator, arrow.NewSchema([]arrow.Field{
		{Name: "id", Type: arrow.PrimitiveTypes.Int64}, {Name: "name", Type: arrow.BinaryTypes.String}}, nil))
	for _, id := range ids {
		b.Field(0).(*array.Int64Builder).Append(id)
		b.Field(1).(*array.StringBuilder).Append(name)
	}
	return b.NewRecordBatch()
}

// Stream returns batches in the IPC streaming format.
func Stream(options []ipc.Option, batches ...arrow.RecordBatch) []byte {
	var out bytes.Buffer
	w := ipc.NewWriter(&out, append(options, ipc.WithSchema(batches[0].Schema()))...)
	for _, b := range batches {
		if err := w.Write(b); err != nil {
			panic(err)
		}
	}
	if err := w.Close(); err != nil {
		panic(err)
	}
	return out.Bytes()
}
