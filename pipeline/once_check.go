package pipeline

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/stream-arrow/twgd/internal/plural"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/termtext"
	"github.com/stream-arrow/twgd/pipeline/audit"
	"github.com/stream-arrow/twgd/sinks"
)

// Clean reports whether this process has loaded its input without a gap, a reject or a misfit.
func (p *LoadProgress) Clean() bool {
	return p.Gaps == 0 && (p.Files == nil || p.Files.Skipped == 0) &&
		!slices.ContainsFunc(p.Sinks, func(k SinkProgress) bool { return k.Rejected+k.Misfits > 0 })
}

// CheckLoad returns an error if a finished load has left a stream or a sink with nothing of what was
// there. Coverage cannot show that, because it includes rejects and outlasts deleted rows.
func CheckLoad(ctx context.Context, c *Config, p LoadProgress) error {
	err := p.loadedNothing()
	if err == nil && !p.empty {
		err = checkIdleSinks(ctx, c, p.Sinks)
	}
	if err != nil {
		return fmt.Errorf("stream %s: %w", c.Name, err)
	}
	return nil
}

func (p *LoadProgress) loadedNothing() error {
	switch f := p.Files; {
	case f == nil || p.Records > 0:
	case f.Skipped > 0:
		return fmt.Errorf("nothing was loaded, and %s skipped (%s)", plural.Phrase(f.Skipped, "file was", "files were"), termtext.Line(f.FirstSkipped))
	case p.empty && f.Selected == 0 && f.Ignored > 0:
		return fmt.Errorf("nothing was loaded: the source selects none of the %s there (%s); check from, include, exclude and format",
			plural.Count(f.Ignored, "file"), termtext.Line(f.FirstIgnored))
	}
	for _, k := range p.Sinks {
		if k.Rows == 0 && k.Rejected > 0 && k.Rejected >= p.Records {
			return rejectedAll(k.Name, k.Rejected)
		}
	}
	return nil
}

func rejectedAll(sink string, n int64) error {
	return fmt.Errorf("sink %s has rejected every record (%d); `twgd quarantine cat` shows the reasons", sink, n)
}

// checkIdleSinks examines the readable sinks that the load has written nothing to.
func checkIdleSinks(ctx context.Context, c *Config, progress []SinkProgress) (err error) {
	if !slices.ContainsFunc(progress, func(k SinkProgress) bool { return k.Rows == 0 }) {
		return nil
	}
	r, err := OpenRaw(ctx, c)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	for _, k := range progress {
		if k.Rows > 0 {
			continue
		}
		i := slices.Index(c.SinkNames(), k.Name)
		empty, failed := r.sinkIsEmpty(ctx, i)
		if failed != nil {
			failed = fmt.Errorf("cannot check that sink %s has its rows: %w", k.Name, failed)
		} else if empty {
			failed = r.auditEmptySink(ctx, i)
		}
		err = errors.Join(err, failed)
	}
	return err
}

// sinkIsEmpty returns false for a sink that cannot be read back.
func (s *RawReader) sinkIsEmpty(ctx context.Context, i int) (bool, error) {
	sink, err := s.NewSink(ctx, i)
	if err != nil {
		return false, err
	}
	defer sink.Close()
	if _, readable := sink.(sinks.RowReader); !readable || sink.Traits().WriteOnly {
		return false, nil
	}
	if !sink.Traits().Files {
		if err := sink.Open(ctx); err != nil {
			return errors.Is(err, sinks.ErrNotCreated), ignoreNotCreated(err)
		}
	}
	partitions, err := s.Raw.Partitions(ctx)
	if err != nil {
		return false, err
	}
	for _, p := range partitions {
		head, err := s.Raw.Head(ctx, p)
		if err != nil {
			return false, err
		}
		if found, err := hasRow(ctx, sink, p, head.Next); found || err != nil {
			return false, err
		}
	}
	return true, nil
}

func ignoreNotCreated(err error) error {
	if errors.Is(err, sinks.ErrNotCreated) {
		return nil
	}
	return err
}

// hasRow looks near the end of raw first, so that a database does not have to sort a large table.
func hasRow(ctx context.Context, sink sinks.Sink, p record.Partition, end int64) (bool, error) {
	if files, ok := sink.(sinks.Spot); ok {
		first, err := files.First(ctx, p)
		return !first.Empty(), err
	}
	const near = 1000
	for _, span := range []record.Span{{From: max(end-near, 0), To: math.MaxInt64}, {To: end - near}} {
		if span.Empty() {
			continue
		}
		for _, err := range sink.(sinks.RowReader).ReadRows(ctx, p, record.NewSpanSet(span)) {
			return err == nil, ignoreNotCreated(err)
		}
	}
	return false, nil
}

// auditEmptySink decides whether a sink should have rows. Filters, deletes, erasure and retention can
// leave it empty for good reasons.
func (s *RawReader) auditEmptySink(ctx context.Context, i int) error {
	c := &s.Config.Sinks[i]
	r, err := s.Audit(ctx, audit.Options{Rows: true, Values: sinks.KeepsLatest(c.Options), SkipSource: !s.Config.Sole(),
		SkipSinks: slices.Delete(s.Config.SinkNames(), i, i+1)})
	if err != nil {
		return fmt.Errorf("sink %s is empty, and cannot be compared with raw: %w", c.Name, err)
	}
	var records, rejected int64
	for _, p := range r.Partitions {
		if rejected += p.Sinks[0].Rejected(); p.Raw != nil {
			records += p.Raw.Records
		}
	}
	if rejected > 0 && rejected >= records {
		return rejectedAll(c.Name, rejected)
	}
	if slices.ContainsFunc(r.Findings, func(f audit.Finding) bool { return f.Kind == "lost" || f.Kind == "rows_missing" }) {
		return fmt.Errorf("sink %s has none of the rows that were written to it: they were deleted or moved, or its location has changed. "+
			"Restore them, or rename the sink to load it again; `twgd audit --rows` shows what is missing", c.Name)
	}
	return nil
}
