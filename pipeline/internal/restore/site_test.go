package restore_test

import (
	"context"
	"errors"
	"iter"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/audit"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/driver"
)

// list is a source of the numbers from 0 on. Unless it is replayable, it forgets those that were acknowledged.
type list struct {
	driver.Defaults
	replayable bool

	mu          sync.Mutex
	sent, acked int
}

func (l *list) New(d sources.Deps) (sources.Source, error) {
	return driver.New(l, driver.Options{Traits: sources.Traits{Kind: "list", Replayable: l.replayable, Prompt: true}, ID: "test"}, d), nil
}
func (*list) Probe(context.Context) error                { return nil }
func (*list) Logs(context.Context) ([]driver.Log, error) { return []driver.Log{{Topic: "t"}}, nil }
func (*list) Close() error                               { return nil }

func (l *list) Open(_ context.Context, _ driver.Log, start driver.Start) (driver.Reader, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	next, _ := strconv.Atoi(start.Cursor)
	if !l.replayable {
		next = max(next, l.acked)
	}
	return &listReader{l, next}, nil
}

type listReader struct {
	*list
	next int
}

func (r *listReader) Read(ctx context.Context) (piece driver.Piece, err error) {
	select {
	case <-time.After(time.Second):
	case <-ctx.Done():
		return piece, ctx.Err()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for ; r.next < r.sent && len(piece.Records) < 4; r.next++ {
		piece.Records, piece.Cursor = append(piece.Records, sources.Record{Value: []byte(strconv.Itoa(r.next))}), strconv.Itoa(r.next+1)
	}
	next := r.next
	piece.End, piece.Done = next == r.sent, func(stored bool) {
		r.mu.Lock()
		defer r.mu.Unlock()
		if stored {
			r.acked = max(r.acked, next)
		}
	}
	return piece, nil
}

// destination is a sink, and its options. It drops the records whose offsets it covers.
type destination struct {
	sinks.Defaults
	traits sinks.Traits

	mu          sync.Mutex
	down, hangs bool
	denies      error // of reading rows
	covered     sinks.SpanSet
	rows        map[int64]sinks.StoredRow
	numbers     []int // in the order of their arrival
}

func (d *destination) Target(string) string                                { return "" }
func (d *destination) New(context.Context, sinks.Deps) (sinks.Sink, error) { return d, nil }
func (d *destination) Traits() sinks.Traits                                { return d.traits }
func (d *destination) Open(ctx context.Context) error                      { return d.do(ctx, func() {}) }
func (d *destination) Close() error                                        { return nil }

func (d *destination) do(ctx context.Context, f func()) error {
	d.mu.Lock()
	down, hangs := d.down, d.hangs
	if !down {
		f()
	}
	d.mu.Unlock()
	if !down {
		return nil
	}
	if hangs {
		<-ctx.Done()
	}
	return errors.New("unreachable")
}

func (d *destination) set(down, hangs bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.down, d.hangs = down, hangs
}

func (d *destination) Begin() (sinks.Writer, error) {
	return sinks.NewBufferedWriter(func(ctx context.Context, batches []*sinks.Batch) error {
		return d.do(ctx, func() {
			for _, b := range batches {
				for i, r := range b.Records {
					if !d.covered.Overlaps(sinks.Span{From: r.Offset, To: r.Offset + 1}) {
						n, _ := strconv.Atoi(string(r.Value))
						d.numbers, d.rows[r.Offset] = append(d.numbers, n), sinks.RecordRow(b.Partition, b.IDs[i], &r)
					}
				}
				d.covered.Add(b.Span)
			}
		})
	}), nil
}

func (d *destination) Coverage(ctx context.Context, _ sinks.Partition) (set sinks.SpanSet, err error) {
	err = d.do(ctx, func() { set = d.covered.Clone() })
	return set, err
}

func (d *destination) Count(ctx context.Context, p sinks.Partition, spans []sinks.Span) ([]int64, error) {
	counts := make([]int64, len(spans))
	for i, s := range spans {
		for range d.ReadRows(ctx, p, sinks.NewSpanSet(s)) {
			counts[i]++
		}
	}
	return counts, nil
}

func (d *destination) ReadRows(ctx context.Context, _ sinks.Partition, offsets sinks.SpanSet) iter.Seq2[sinks.StoredRow, error] {
	return func(yield func(sinks.StoredRow, error) bool) {
		var rows map[int64]sinks.StoredRow
		if err := errors.Join(d.denies, d.do(ctx, func() { rows = maps.Clone(d.rows) })); err != nil {
			yield(sinks.StoredRow{}, err)
			return
		}
		for _, o := range slices.Sorted(maps.Keys(rows)) {
			if offsets.Overlaps(sinks.Span{From: o, To: o + 1}) && !yield(rows[o], nil) {
				return
			}
		}
	}
}

// site is a stream from a list into a table and an ordered topic that cannot be read back.
type site struct {
	*testing.T
	dir          string
	config       *pipeline.Config
	stream       *pipeline.Stream // of the latest run
	list         *list
	table, topic *destination
	destinations []*destination // those two, and any that a test has added
}

// onSites runs a test in fake time for both layouts of raw.
func onSites(t *testing.T, test func(*site)) {
	for name, shared := range map[string]bool{"files": false, "logs": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &site{T: t, dir: t.TempDir(), list: new(list), table: &destination{traits: sinks.Traits{Kind: "table"}},
					topic: &destination{traits: sinks.Traits{Kind: "topic", Ordered: true, Unreadable: true}}}
				s.config = &pipeline.Config{Name: "s", Budget: 1 << 20, Recovery: pipeline.RecoveryConfig{Window: 1000},
					Raw:        pipeline.RawConfig{To: config.Location("file://" + s.dir + "/raw"), Shared: shared, Compression: "null"},
					Quarantine: pipeline.QuarantineConfig{To: config.Location("file://" + s.dir + "/quarantine"), Budget: 1 << 20}}
				s.config.Source.Options = s.list
				s.addSink(s.table)
				s.addSink(s.topic)
				test(s)
			})
		})
	}
}

// addSink adds a sink that is named after its kind.
func (s *site) addSink(d *destination) {
	c := pipeline.SinkConfig{Name: d.traits.Kind, Deadline: config.Duration(10 * time.Second), Queue: 1 << 20}
	c.Options, d.rows = d, map[int64]sinks.StoredRow{}
	s.config.Sinks, s.destinations = append(s.config.Sinks, c), append(s.destinations, d)
}

// addTable adds a second sink that can be read back.
func (s *site) addTable() *destination {
	d := &destination{traits: sinks.Traits{Kind: "archive"}}
	s.addSink(d)
	return d
}

func (s *site) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// run runs a node while it calls f.
func (s *site) run(f func()) {
	s.stream = pipeline.New(s.config, pipeline.Options{Node: "n", Instance: "1", Grace: 10 * time.Second, Ingest: true, Recover: true,
		Metrics: pipeline.NewMetrics(prometheus.NewRegistry()), Log: slog.New(slog.NewTextHandler(s.Output(), nil))})
	ctx, stop := context.WithCancel(s.Context())
	ended := make(chan error)
	go func() { ended <- s.stream.Run(ctx) }()
	defer func() { stop(); s.must(<-ended) }()
	f()
}

// send sends the next n numbers, and expects them to be acknowledged whatever the sinks do.
func (s *site) send(n int) {
	s.Helper()
	s.list.mu.Lock()
	s.list.sent += n
	s.list.mu.Unlock()
	time.Sleep(time.Minute)
	s.list.mu.Lock()
	defer s.list.mu.Unlock()
	if s.list.acked != s.list.sent {
		s.Fatalf("%d of %d records are acknowledged", s.list.acked, s.list.sent)
	}
}

// load runs a node for n records, while some sinks are down.
func (s *site) load(n int, down ...*destination) {
	for _, d := range s.destinations {
		d.set(slices.Contains(down, d), false)
	}
	s.run(func() { s.send(n) })
}

func (s *site) copy(from, to string) {
	s.must(os.RemoveAll(filepath.Join(s.dir, to)))
	s.must(os.CopyFS(filepath.Join(s.dir, to), os.DirFS(filepath.Join(s.dir, from))))
}

func (s *site) backup()  { s.copy("raw", "backup") }
func (s *site) restore() { s.copy("backup", "raw") }

// findings returns the kinds of findings of a full audit of the tables.
func (s *site) findings(acceptGaps bool) (kinds []string) {
	s.Helper()
	r, err := pipeline.OpenRaw(s.Context(), s.config)
	s.must(err)
	defer r.Close()
	report, err := r.Audit(s.Context(), audit.Options{Rows: true, Values: true, SkipSource: true, SkipSinks: []string{"topic"}, Rules: audit.Rules{AcceptGaps: acceptGaps}})
	s.must(err)
	for _, f := range slices.Concat(report.Findings, report.Unchecked) {
		s.Log(f.Text)
		kinds = append(kinds, f.Kind)
	}
	return slices.Compact(kinds)
}
