package pipeline

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/stream-arrow/twgd/dedupset"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/dedup"
	"github.com/stream-arrow/twgd/pipeline/internal/dedupspans"
	"github.com/stream-arrow/twgd/pipeline/internal/rejectlog"
	"github.com/stream-arrow/twgd/pipeline/schema"
)

// deduplication finds the duplicates of a stream. It may be nil.
type deduplication struct {
	mode     string
	window   time.Duration
	patience time.Duration
	starting func() bool
	checker  *dedup.Checker
	spans    *dedupspans.Ledger
	filter   *dedupset.Filter // nil without a cluster
}

// openDedup prepares the duplicate check against the cluster's dedup set. It returns nil if dedup
// is off, or if the node reads no source.
func (s *Stream) openDedup(o *openStream) (*deduplication, error) {
	c := &s.cfg.Dedup
	if !c.Active() || !s.opt.Ingest {
		return nil, nil
	}
	d := &deduplication{mode: c.Mode, window: time.Duration(c.Window), patience: time.Duration(c.Timeout), spans: dedupspans.NewLedger(o.bucket, s.cfg.Name)}
	var claims dedup.Claims
	if s.opt.Dedup != nil {
		d.filter = dedupset.NewFilter(dedupset.FilterOptions{Proposer: s.opt.Dedup.Proposer, Key: s.opt.Dedup.Key, Stream: s.cfg.Name,
			Leader: s.opt.Dedup.Leader, Window: d.window, Entries: int64(c.MaxEntries), Log: s.log})
		claims, d.starting = d.filter, s.opt.Dedup.Starting
	} else {
		s.log.Warn("duplicates are not detected, because cluster.size is 0; set it to 1 for a single node")
	}
	var err error
	if d.checker, err = s.cfg.checker(claims, o.raw.Identity, s.log); err != nil {
		return nil, fmt.Errorf("dedup: %w", err)
	}
	d.checker.Decode(s.cfg.Decode.Values(o.bucket, s.cfg.Name))
	return d, nil
}

// Checker returns what compares the contents of the stream's records. raw is nil if nothing keeps
// them. Its method Decode enables formats other than JSON.
func (s *Config) Checker(claims dedup.Claims, raw func(context.Context) ([32]byte, error)) (*dedup.Checker, error) {
	return s.checker(claims, raw, nil)
}

func (s *Config) checker(claims dedup.Claims, raw func(context.Context) ([32]byte, error), log *slog.Logger) (*dedup.Checker, error) {
	o := dedup.Options{Stream: s.Name, On: s.Dedup.On, Fields: s.Dedup.Fields, KeyFields: s.Dedup.KeyFields, Claims: claims, Raw: raw, Unfit: unfit(s.Sinks), Log: log}
	if source, ok := s.Source.Options.(interface{ KeyField() string }); ok {
		o.KeyField = source.KeyField()
	}
	return dedup.New(o)
}

// Values returns how the trial decodes records, including those from Sample.
func (t *Trial) Values() *schema.Values { return t.cfg.Decode.Values(t.bucket, t.cfg.Name) }

// unfit returns why a sink would reject a record whatever its value is, or an empty text: the
// record is too large, or has a header name that no file can hold. Such records make no claims.
// Otherwise a later record with the same content would be dropped as a duplicate of a rejected one,
// and the sink would never get the content.
func unfit(sinks []SinkConfig) func(*record.Record) string {
	largest := int64(math.MaxInt64)
	for i := range sinks {
		if most := int64(sinks[i].MaxRecord); most > 0 {
			largest = min(largest, most)
		}
	}
	return func(r *record.Record) string {
		if r.Payload() > largest {
			return dedup.Oversize
		}
		if slices.ContainsFunc(r.Headers, func(h record.Header) bool { return !utf8.ValidString(h.Key) }) {
			return dedup.HeaderName
		}
		return ""
	}
}

// check returns the intake's part of it, or nil without dedup.
func (d *deduplication) check(r *rejectlog.Log) *DuplicateCheck {
	if d == nil {
		return nil
	}
	c := &DuplicateCheck{Checker: d.checker, Drop: d.mode == "drop", Patience: d.patience, Starting: d.starting, Log: r.LogDuplicates, Passed: d.spans.Add}
	if d.filter != nil {
		c.Answering = d.filter.Answering
	}
	return c
}

// flush stores which offsets were checked.
func (d *deduplication) flush(ctx context.Context) error {
	if d == nil {
		return nil
	}
	return d.spans.Flush(ctx)
}

// status completes the counts of the intake; st is nil without dedup.
func (d *deduplication) status(set *DedupSet, stream string, st *DedupStatus) {
	if d == nil || st == nil {
		return
	}
	st.Mode, st.Window, st.Entries = d.mode, d.window.Seconds(), Unknown
	st.Circuit, st.Reason = "open", "cluster.size is 0; set it to 1 for a single node"
	if d.filter != nil {
		filter := d.filter.Status()
		st.Circuit, st.Reason = filter.Circuit, filter.Reason
	}
	if set == nil {
		return
	}
	for _, stats := range set.Stats() {
		if stats.Stream == stream {
			held := stats.Held.Seconds()
			st.Entries, st.Held = Count(stats.Entries), &held
		}
	}
}
