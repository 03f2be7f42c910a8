package pipeline

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/text/plural"
	"github.com/stream-arrow/twgd/pipeline/audit"
	"github.com/stream-arrow/twgd/pipeline/internal/apply"
	"github.com/stream-arrow/twgd/pipeline/internal/verdicts"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// processStart lets an audit worker tell a restart of its stream from a restart of the process.
var processStart = time.Now()

// showsVerdicts reports whether the status and the metrics of this process have the results of audits.
func (s *Stream) showsVerdicts() bool { return !s.opt.Once && s.opt.Leases != nil }

// auditWorker returns a worker that only follows the verdicts of others if this process runs no audits.
func (s *Stream) auditWorker(o *openStream) *verdicts.Worker {
	schedule, on := s.cfg.auditSchedule()
	options := verdicts.Options{Schedule: schedule, Sinks: s.cfg.SinkNames(), Bucket: o.bucket, Leases: s.opt.Leases, Notices: s.opt.Notices,
		Node: s.opt.client(), Preferred: !s.opt.Ingest, Log: s.log, ProcessStart: processStart, Input: o.rawDigest, Entry: o.findings.Entry}
	if !on || !s.showsVerdicts() {
		return verdicts.New(options)
	}
	options.Audit = func(ctx context.Context, sinks []string) (audit.Report, error) {
		o.owners.AwaitExamined(ctx)
		a := audit.Options{Incremental: true, Budget: schedule.Budget(), HideValues: true, SkipSource: !s.cfg.Audit.EndToEnd, EndToEnd: s.cfg.Audit.EndToEnd}
		if age := time.Duration(s.cfg.Audit.MaxAge); age > 0 {
			a.Since = time.Now().Add(-age)
		}
		for _, l := range o.lanes {
			if paused, _ := l.Paused(); paused || !slices.Contains(sinks, l.Name()) {
				a.SkipSinks = append(a.SkipSinks, l.Name())
			}
		}
		if s.cfg.Sole() && len(a.SkipSinks) > 0 {
			return audit.Report{}, nil
		}
		v, err := confined(ctx, s, auditOverrun+2*a.Budget, func(ctx context.Context, r *RawReader) (verification, error) { return r.verify(ctx, a) })
		if err == nil {
			_ = o.findings.Report(ctx, v.unstored...) // the watcher retries, and logs the error
		}
		return v.Report, err
	}
	if s.cfg.Audit.Repair {
		options.Repair = func(all []verdicts.Repair) {
			s.unattended(func(ctx context.Context, apply applyFunc) {
				for i := range all {
					s.repairSink(ctx, &all[i], apply)
				}
				o.audits.Recheck() // for the reasons of failures; a restarted stream does that too
			})
		}
	}
	return verdicts.New(options)
}

// lagging reports whether a sink is behind, or takes no rows.
func (o *openStream) lagging(sink string) bool {
	return slices.ContainsFunc(o.lanes, func(l *lane.Lane) bool { return l.Name() == sink && l.Status().State != "live" })
}

// rawDigest returns a text that changes when raw gets a record.
func (o *openStream) rawDigest(ctx context.Context) (string, error) {
	extents, err := (&apply.Reader{Raw: o.raw}).Extents(raw.Polling(ctx))
	ends := map[string]int64{}
	for p, span := range extents {
		ends[p.Path()] = span.To
	}
	return fmt.Sprintf("%.12x", sha256.Sum256(fmt.Append(nil, ends))), err // fmt sorts the keys
}

const (
	auditOverrun = 30 * time.Minute // beyond its budget, after which an audit is stopped
	auditGrace   = time.Second      // for which a stopped audit is waited for
)

var errAuditMemory = errors.New("the audit was stopped because memory use is near the limit")

// confined runs an audit or an inspection, with a reader of its own, so that it cannot stop the stream, delay its end or keep
// its memory.
func confined[T any](ctx context.Context, s *Stream, limit time.Duration, run func(context.Context, *RawReader) (T, error)) (T, error) {
	return isolated(ctx, s, limit, func(ctx context.Context) (none T, _ error) {
		r, err := OpenRaw(ctx, s.cfg)
		if err != nil {
			return none, err
		}
		defer r.Close()
		return run(ctx, r)
	})
}

// isolated is confined without the reader.
func isolated[T any](ctx context.Context, s *Stream, limit time.Duration, run func(context.Context) (T, error)) (none T, _ error) {
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("the audit was stopped after %s", plural.Span(limit.Seconds())))
	defer cancel()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	ctx = guard.With(ctx, func(p *guard.Panic) {
		s.log.Error("an audit stopped because of a bug in twgd; please report it", "panic", p.Value, "stack", string(p.Stack))
		stop(p)
	})
	var result T
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer guard.Catch(ctx)
		result, err = run(ctx)
	}()
	for ctx.Err() == nil {
		if f := s.opt.Flow; f != nil && f.Memory() >= f.Settings.MemoryDegraded {
			stop(errAuditMemory)
		}
		select {
		case <-done:
			if ctx.Err() == nil {
				return result, err
			}
		case <-time.After(flowInterval):
		case <-ctx.Done():
		}
	}
	select {
	case <-done:
	case <-time.After(auditGrace): // it shares nothing with the stream
	}
	return none, context.Cause(ctx)
}

func (s *Stream) repairSink(ctx context.Context, r *verdicts.Repair, apply applyFunc) {
	var outcome string
	bucket, err := objstore.Open(ctx, string(s.cfg.Raw.To), objstore.Options{})
	if err == nil {
		defer bucket.Close()
		outcome, err = r.Run(ctx, bucket, apply)
	}
	switch {
	case ctx.Err() != nil:
	case err != nil:
		s.log.Warn("the repair of the sink has not finished", "sink", r.Sink, "error", err)
	case outcome != "":
		s.log.Info("repaired the sink from raw", "sink", r.Sink, "outcome", outcome, "event", true)
	}
}
