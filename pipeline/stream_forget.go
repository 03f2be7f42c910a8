package pipeline

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change/control"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/forget"
	"github.com/stream-arrow/twgd/pipeline/internal/erasable"
	"github.com/stream-arrow/twgd/pipeline/internal/relay"
	"github.com/stream-arrow/twgd/pipeline/internal/replaced"
	"github.com/stream-arrow/twgd/pipeline/quarantine"
	"github.com/stream-arrow/twgd/pipeline/schema"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// forgetter returns what carries out requests to forget records, for the partitions that this node owns.
func (s *Stream) forgetter(o *openStream) *forget.Worker {
	opt := s.cfg.forgetOptions(o.bucket, o.quarantine.bucket, o.raw, o.sinks, o.tables)
	opt.Owned, opt.Notices, opt.Log = o.stillOwned, o.notices, s.log
	if !o.exclusive() {
		opt.Owns = o.raw.Owns
		opt.Logs = &forget.Logs{Raw: o.raw, Node: s.opt.Node, Committing: o.session.Committing, Forgotten: s.opt.Peers.Forgotten}
	}
	if o.relay != nil {
		opt.Raw = relay.Empty{State: o.raw, End: o.relay.Head}
		opt.Logs = nil
	}
	opt.Quarantine = func(ctx context.Context, gone func(*quarantine.Row) bool) error {
		_, err := quarantine.Erase(ctx, o.quarantine.bucket, s.cfg.Name, gone)
		o.rejects.Announce()           // the request may have closed rejects
		_ = o.rejects.LoadRepairs(ctx) // the log's Run tries again, and logs the error
		return errors.Join(err, s.cfg.eraseFormerQuarantine(ctx, gone))
	}
	opt.Oldest = func(created time.Time) { s.opt.Metrics.oldestRequest(s.cfg.Name, created) }
	if _, local := o.bucket.Local(); local { // looking costs no request
		opt.Every = time.Second
	}
	for i, l := range o.lanes {
		opt.Sinks[i].Problem = func() string { return l.Status().Reason }
		if o.session.Waits(l.Name()) {
			opt.Sinks[i].Problem = control.ErrReplaced.Error
		}
		opt.Sinks[i].Asking = func(p record.Partition) bool {
			_, known := l.Coverage(p)
			return !known && opt.Sinks[i].Problem() == ""
		}
		opt.Sinks[i].Covers = func(p record.Partition, offsets record.SpanSet) bool {
			has, ours := o.owned(context.Background())[p]
			set, known := l.Coverage(p)
			for _, one := range offsets.Within(has).Spans() {
				known = known && set.Covers(one)
			}
			return ours && known && !slices.ContainsFunc(l.Holding(p), offsets.Overlaps)
		}
	}
	opt.Idle = o.pauses.Idle
	return forget.NewWorker(opt)
}

// eraseFormerQuarantine removes rows that this node quarantined before quarantine.to was set.
func (c *Config) eraseFormerQuarantine(ctx context.Context, gone func(*quarantine.Row) bool) error {
	bucket, err := c.Quarantine.openFormer(ctx)
	if bucket == nil || err != nil {
		return err
	}
	_, err = quarantine.Erase(ctx, bucket, c.Name, gone)
	return errors.Join(err, bucket.Close())
}

// FindErasures makes the stream look for new erasure requests now.
func (s *Stream) FindErasures() {
	if o, _ := s.state(); o != nil { // otherwise it looks when it has opened
		forget.Announce(o.notices, s.cfg.Name)
	}
}

// forgetOptions returns what the worker and a dry run have in common. all has the configured sinks
// in their order; quarantined may be nil.
func (c *Config) forgetOptions(bucket, quarantined objstore.Bucket, store *raw.Store, all []sinks.Sink, derived *derivation) forget.Options {
	opt := forget.Options{Stream: c.Name, Bucket: bucket, Raw: store, SinkNames: store.SinkNames, Unerasable: c.Quarantine.forwardNames()}
	opt.Definitions = c.definitions(bucket)
	opt.Changes = c.Decode.Value.Unwrap == "debezium"
	opt.RowKeys = func() []replaced.Key { return c.rowKeys(bucket, derived) }
	opt.ReportedLists = replaced.ListsFor(sinks.Keying{}, false)
	opt.FormerPlaces = func(ctx context.Context) (map[string][]string, error) { return c.formerPlaces(ctx, bucket) }
	opt.Versioned = func(ctx context.Context) []string { return c.versioned(ctx, bucket, quarantined, all) }
	if c.Decode.Value.Given() {
		opt.Decode = c.unmaskedDecoder(bucket)
	}
	if c.Decode.Key.Given() {
		opt.DecodeKey = c.unmaskedKeyDecoder(bucket)
	}
	for i, sink := range all {
		name := c.Sinks[i].Name
		k := erasable.Sink{Stream: c.Name, Name: name, Sink: sink, Bucket: bucket, Raw: store,
			Ranges: c.ranges(bucket, store, sink, name), Tap: derived.Tap(name), Replaced: c.replacedLists(&c.Sinks[i])}
		opt.Sinks = append(opt.Sinks, k.Describe())
	}
	return opt
}

// unmaskedDecoder ignores decode.value.mask: the fields that identify a person are often masked.
func (c *Config) unmaskedDecoder(bucket objstore.Bucket) func(context.Context, string, *record.Record) ([]byte, error) {
	value := c.Decode.Value
	value.Mask = nil
	var decoder *schema.Decoder
	return func(ctx context.Context, topic string, r *record.Record) (_ []byte, err error) {
		if decoder == nil {
			if decoder, err = value.Decoder(bucket, c.Name, 10*time.Second); err != nil {
				return nil, fmt.Errorf("decode.value: %v", err) // not wrapped: it is no refusal of this record
			}
		}
		out, err := decoder.JSONIn(ctx, schema.ValueSubject(topic), r)
		return decoder.Searchable(out), err
	}
}

func (c *Config) unmaskedKeyDecoder(bucket objstore.Bucket) func(context.Context, string, *record.Record) ([]byte, error) {
	decode := c.Decode
	decode.Key.Mask, decode.Value.Mask = nil, nil
	var decoder *schema.KeyDecoder
	return func(ctx context.Context, topic string, r *record.Record) (_ []byte, err error) {
		if decoder == nil {
			if decoder, err = decode.KeyDecoder(bucket, c.Name, 10*time.Second); err != nil {
				return nil, err
			}
		}
		return decoder.JSON(ctx, topic, r)
	}
}

// PreviewForget reports what an erasure request would do; see forget.DryRun.
func (s *RawReader) PreviewForget(ctx context.Context, selection *forget.Selection, passedOver func(*record.Record)) (forget.Preview, error) {
	var all []sinks.Sink
	for i := range s.Config.Sinks {
		sink, err := s.NewSink(ctx, i)
		if err != nil {
			return forget.Preview{}, fmt.Errorf("sink %s: %w", s.Config.Sinks[i].Name, err)
		}
		defer sink.Close()
		all = append(all, sink)
	}
	var quarantined objstore.Bucket
	if to := s.Config.Quarantine.To; to.IsBucket() {
		var err error
		if quarantined, err = objstore.Open(ctx, string(to), objstore.Options{}); err != nil {
			return forget.Preview{}, fmt.Errorf("opening the quarantine: %w", err)
		}
		defer quarantined.Close()
	}
	derived, err := s.Config.openTables(s.Bucket, s.Raw, true)
	if err != nil {
		return forget.Preview{}, err
	}
	defer derived.Close()
	opt := s.Config.forgetOptions(s.Bucket, quarantined, s.Raw, all, derived)
	for i, sink := range all {
		open := sync.OnceValue(func() error { return sink.Open(ctx) })
		erasable.OpenLazily(&opt.Sinks[i], sink, open)
		if name := opt.Sinks[i].Name; s.Config.Sole() {
			opt.Raw = relay.Empty{State: s.Raw, End: relay.SinkEnd(s.Raw, name, sink, open, s.Config.ranges(s.Bucket, s.Raw, sink, name))}
		}
	}
	return forget.DryRun(ctx, opt, selection, passedOver)
}

// versioned names the stores that keep old versions of objects.
func (c *Config) versioned(ctx context.Context, raw, quarantine objstore.Bucket, all []sinks.Sink) (out []string) {
	if objstore.Versioned(ctx, raw) {
		out = append(out, "raw")
	}
	if objstore.Versioned(ctx, quarantine) {
		out = append(out, "quarantine")
	}
	for i, sink := range all {
		if sinkVersioned(ctx, sink) {
			out = append(out, "sink "+c.Sinks[i].Name)
		}
	}
	return out
}

func sinkVersioned(ctx context.Context, sink sinks.Sink) bool {
	s := ability.Of(sink).VersionReporter
	return s != nil && s.Versioned(ctx)
}
