package pipeline_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/forget"
	"github.com/stream-arrow/twgd/pipeline/pipetest"
	"github.com/stream-arrow/twgd/sinks"
)

// finiteOptions is a source whose partition orders ends at an offset.
type finiteOptions struct {
	scriptOptions
	end int64
}

func (o finiteOptions) Ranges(context.Context) (map[record.Partition]record.Span, error) {
	return map[record.Partition]record.Span{orders: {To: o.end}}, nil
}

// maintained is a sink that implements sinks.Maintainer with a function.
type maintained struct {
	erasable
	maintain func(context.Context) error
}

func (m maintained) Maintain(ctx context.Context) error { return m.maintain(ctx) }

type maintainedOptions struct {
	tableOptions
	maintain func(context.Context) error
}

func (o maintainedOptions) New(context.Context, sinks.Deps) (sinks.Sink, error) {
	return maintained{erasable{o.table}, o.maintain}, nil
}

// shortRun is one process that loads orders up to end.
type shortRun struct {
	end      int64
	sent     int64 // the source delivers only up to here, if it is not 0
	within   time.Duration
	maintain func(context.Context) error
	sink     sinks.Config // replaces the site's table, if set
}

func (s *site) load(r shortRun) (pipeline.LoadProgress, error) {
	s.Helper()
	script := pipetest.NewScript()
	cfg := &pipeline.Config{Name: "s", Raw: s.raw, Budget: 1 << 20, Recovery: pipeline.RecoveryConfig{Window: 1000},
		Quarantine: pipeline.QuarantineConfig{To: s.raw.To + "/quarantine", Budget: 1 << 20},
		Sinks:      []pipeline.SinkConfig{{Name: "t", Deadline: config.Duration(time.Minute), Queue: 1 << 20}}}
	cfg.Source.Options, cfg.Sinks[0].Options = finiteOptions{scriptOptions{script: script}, r.end}, tableOptions{table: s.table}
	if r.maintain != nil {
		cfg.Sinks[0].Options = maintainedOptions{tableOptions{table: s.table}, r.maintain}
	}
	if r.sink != nil {
		cfg.Sinks[0].Options = r.sink
	}
	opt := pipeline.Options{Node: "job", Instance: "1", Grace: 10 * time.Second, Ingest: true, Recover: true, Once: true,
		Metrics: pipeline.NewMetrics(prometheus.NewRegistry()), Log: slog.New(slog.NewTextHandler(s.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))}
	if r.within > 0 {
		opt.Until = time.Now().Add(r.within)
	}
	stream := pipeline.New(cfg, opt)
	ctx, stop := context.WithCancel(s.Context())
	ended := make(chan error)
	go func() { ended <- stream.Run(ctx) }()
	defer func() { stop(); s.must(<-ended) }()
	s.must(stream.AwaitStart(ctx))
	synctest.Wait() // the source is opened
	epoch, next, err := script.Assign(ctx, orders, 0)
	s.must(err)
	if r.sent == 0 {
		r.sent = r.end
	}
	if next < r.sent {
		time.AfterFunc(50*time.Millisecond, func() {
			const batch = 500
			for from := next; from < r.sent; from += batch {
				script.Poll(orders, epoch, from, min(from+batch, r.sent))
			}
		})
	}
	return stream.AwaitLoad(ctx, func(pipeline.LoadProgress) {})
}

func (s *site) loads(end int64) pipeline.LoadProgress {
	s.Helper()
	p, err := s.load(shortRun{end: end})
	if err != nil || !p.Done || p.MaintenanceError != "" {
		s.Fatalf("loading up to %d: %+v, %v", end, p, err)
	}
	return p
}

// objects counts the stream's objects by their first folder.
func (s *site) objects() map[string]int {
	entries, err := s.bucket.List(s.Context(), "s/", "", 0)
	s.must(err)
	counts := map[string]int{}
	for _, e := range entries {
		counts[strings.Split(e.Key, "/")[1]]++
	}
	return counts
}

func TestShortRunsLeaveABoundedNumberOfObjects(t *testing.T) {
	runs := int64(1000)
	if testing.Short() {
		runs = 60
	}
	onSites(t, "bucket", func(s *site) {
		s.raw.Retain = config.Duration(3 * period)
		most := map[string]int{}
		for i := range runs {
			next := time.After(time.Minute)
			s.loads(10 * (i + 1))
			for folder, n := range s.objects() {
				most[folder] = max(most[folder], n)
			}
			<-next
		}
		s.Logf("most objects after any of %d runs: %v", runs, most)
		limits := map[string]int{"logs": 70, "owners": 22, "orders~00000000": 7, "_changes": 2, "_runs": 1}
		for folder := range most {
			if most[folder] > limits[folder] {
				s.Errorf("%s had %d objects, want at most %d", folder, most[folder], limits[folder])
			}
		}
		rows := s.table.Rows(orders)
		for offset := range 10 * runs {
			if (rows[offset] == 1) != pipetest.Present(offset) {
				s.Fatalf("offset %d has %d rows", offset, rows[offset])
			}
		}
	})
}

func TestShortRunsCompactTheRejectLog(t *testing.T) {
	onSites(t, "bucket", func(s *site) {
		s.table.Reject = func(r *record.Record) bool { return r.Offset%7 == 0 }
		const runs = 30
		for i := range int64(runs) {
			s.loads(7 * (i + 1))
			time.Sleep(6 * time.Hour)
		}
		unfolded, err := s.bucket.List(s.Context(), "s/_trail/new/", "", 0)
		if p := s.loads(7 * runs); err != nil || len(unfolded) > 5 || p.Rejected != runs {
			s.Errorf("%d rejects in %d objects, of which %d are not compacted: %v", p.Rejected, s.objects()["_trail"], len(unfolded), err)
		}
		s.Log(s.objects())
	})
}

func TestLoadDoesNotWaitForTheFlushAge(t *testing.T) {
	onSites(t, "directory bucket", func(s *site) {
		s.raw.Flush.Age = config.Duration(time.Minute)
		began := time.Now()
		if p := s.loads(10); p.Records != 9 || time.Since(began) > time.Second {
			s.Errorf("%d records took %v", p.Records, time.Since(began))
		}
	})
}

func TestShortRunsFinishAnErasure(t *testing.T) {
	onSites(t, "directory bucket", func(s *site) {
		s.loads(10)
		r, err := forget.Add(s.Context(), s.bucket, "s", "", forget.Selection{})
		s.must(err)
		logs, err := s.bucket.List(s.Context(), "s/logs/", "", 0)
		s.must(err)
		p := s.loads(10)
		for _, object := range logs {
			if _, err := s.bucket.Read(s.Context(), object.Key); !errors.Is(err, objstore.ErrNotFound) {
				s.Errorf("%s may still have the records: %v", object.Key, err)
			}
		}
		if is, err := forget.ProgressOf(s.Context(), s.bucket, "s", r.ID, orders); err != nil || p.ErasureOpen || is.Step != forget.Done || is.Records != 9 {
			s.Errorf("open: %v, progress: %+v, %v", p.ErasureOpen, is, err)
		}
	})
}

func TestFailedMaintenanceFailsTheLoad(t *testing.T) {
	onSites(t, "bucket", func(s *site) {
		p, err := s.load(shortRun{end: 10, maintain: func(context.Context) error { return errors.New("access denied") }})
		s.must(err)
		if err := pipeline.CheckLoad(s.Context(), &pipeline.Config{Name: "s"}, p); !p.Done || !strings.Contains(fmt.Sprint(err), "maintenance failed, and the next run retries it: sink t: access denied") {
			s.Errorf("%+v: %v", p, err)
		}
	})
}

func TestLoadEndsAtItsDeadline(t *testing.T) {
	onSites(t, "bucket", func(s *site) {
		maintained := false
		for _, r := range []shortRun{
			{end: 20, sent: 10, maintain: func(context.Context) error { maintained = true; return nil }},
			{end: 20, maintain: func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }},
		} {
			began := time.Now()
			r.within = 5 * time.Second
			if p, err := s.load(r); err != nil || p.Done || p.Records == 0 || p.MaintenanceError != "" || !maintained || time.Since(began) > r.within+time.Second {
				s.Errorf("after %v: %+v, %v; maintained: %v", time.Since(began), p, err, maintained)
			}
		}
		for i, fault := range []*sinks.Error{{Kind: sinks.Blocked, Reason: "no such table"}, {Kind: sinks.Retry, Reason: "unreachable"}} {
			s.table.Fault(func(context.Context, string) error { return fault })
			if _, err := s.load(shortRun{end: int64(30 + 10*i), within: 5 * time.Second}); !strings.Contains(fmt.Sprint(err), fault.Reason) {
				s.Errorf("with the sink's error %q: %v", fault, err)
			}
		}
	})
}

// pacedTable is a sink with a long roll age that takes 10,000 rows a second. It counts its loads.
type pacedTable struct {
	sinks.Sink
	loads *int
}

type pacedTableOptions struct {
	tableOptions
	loads *int
}

func (pacedTableOptions) CommitAt() sinks.Roll { return sinks.Roll{Age: time.Hour} }

func (o pacedTableOptions) New(context.Context, sinks.Deps) (sinks.Sink, error) {
	return pacedTable{o.table, o.loads}, nil
}

func (s pacedTable) Begin() (sinks.Writer, error) {
	*s.loads++
	w, err := s.Sink.Begin()
	return pacedTableWriter{w}, err
}

type pacedTableWriter struct{ sinks.Writer }

func (pacedTableWriter) Size() sinks.Size { return sinks.Size{} }

func (w pacedTableWriter) Add(b *sinks.Batch) error {
	time.Sleep(time.Duration(len(b.Records)) * 100 * time.Microsecond)
	return w.Writer.Add(b)
}

func TestShortRunMakesFewCommitsWhileItsSinkCatchesUp(t *testing.T) {
	onSites(t, "bucket", func(s *site) {
		var loads int
		began := time.Now()
		p, err := s.load(shortRun{end: 80_000, sink: pacedTableOptions{tableOptions{table: pipetest.NewTable(false)}, &loads}})
		if took := time.Since(began); err != nil || !p.Done || loads > 4 || took > 11*time.Second {
			t.Errorf("8 seconds of rows took %d commits and %v: %+v, %v", loads, took, p, err)
		}
	})
}
