package pipeline

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/pipeline/internal/rejectlog"
	"github.com/stream-arrow/twgd/pipeline/quarantine"
	"github.com/stream-arrow/twgd/sinks"
)

// This file connects a stream to packages rejectlog and quarantine.

// openQuarantine is the quarantine of an open stream, with the stores that it writes to.
type openQuarantine struct {
	*quarantine.Quarantine
	bucket  objstore.Bucket
	forward *quarantine.Forwarder // nil unless rejects also go to a topic
}

func (q *openQuarantine) close() error {
	if q == nil {
		return nil
	}
	return errors.Join(q.bucket.Close(), q.forward.Close())
}

// openRejects sets the quarantine and the reject log of o. It does not connect.
func (s *Stream) openRejects(ctx context.Context, o *openStream) error {
	view, err := objstore.Open(ctx, string(s.cfg.Quarantine.To), objstore.Options{SpoolDir: s.opt.SpoolDir, Later: true})
	if err != nil {
		return errors.Join(errors.New("opening the quarantine"), err)
	}
	forward, err := s.forwarder(ctx)
	if err != nil {
		return errors.Join(err, view.Close())
	}
	abandoned := func(ctx context.Context) (bool, error) { return o.session.Abandoned(ctx) } // the session is set later
	q := quarantine.New(quarantine.Options{Bucket: view, Stream: s.cfg.Name, Node: s.opt.client(), Budget: s.scaled(s.cfg.Quarantine.Budget),
		Forward: forward, Outdated: abandoned})
	o.quarantine = &openQuarantine{Quarantine: q, bucket: view, forward: forward}
	o.rejects = rejectlog.New(rejectlog.Options{
		Stream: s.cfg.Name, Node: s.opt.Node, Instance: s.opt.Instance, Sinks: s.cfg.SinkNames(),
		Bucket: o.bucket, Duplicates: o.raw.Duplicates(), Quarantine: q, Notices: o.notices,
		HideReplayed: s.cfg.hidesReplayed(), Replays: o.laneReplays, Origin: s.cfg.origin(), Log: s.log,
	})
	return nil
}

// openFormer opens the quarantine that this node has used before quarantine.to was set. It returns nil if there is none.
func (q *QuarantineConfig) openFormer(ctx context.Context) (objstore.Bucket, error) {
	if q.former == "" || errors.Is(MustExist(q.former, "quarantine"), fs.ErrNotExist) {
		return nil, nil
	}
	bucket, err := objstore.Open(ctx, string(q.former), objstore.Options{})
	if err != nil {
		return nil, fmt.Errorf("opening the quarantine in node.data_dir: %w", err)
	}
	return bucket, nil
}

// hidesReplayed reports whether the rejects of replays stay out of the quarantine.
func (s *Config) hidesReplayed() bool { return s.Recovery.Quarantine == "skip" }

// forwarder returns nil unless the quarantine forwards to a sink. It does not connect.
func (s *Stream) forwarder(ctx context.Context) (*quarantine.Forwarder, error) {
	q := &s.cfg.Quarantine
	if q.Options == nil {
		return nil, nil
	}
	sink, err := q.Options.New(ctx, sinks.Deps{Stream: s.cfg.Name, Name: "quarantine", Log: s.log})
	if err != nil {
		return nil, fmt.Errorf("quarantine: %w", err)
	}
	return quarantine.NewForwarder(sink, s.cfg.Name, s.scaled(q.Budget), s.log), nil
}

// SyncCounts stores this node's misfit counts, and reads the misfits, rejects and repairs that other
// processes have recorded. A running stream also does this automatically, within notice.Fallback.
func (s *Stream) SyncCounts(ctx context.Context) error {
	o, _ := s.state()
	if o == nil {
		return nil
	}
	o.session.Wake()
	o.notices.Reset() // a command has written to the store
	o.audits.Recheck()
	o.findings.Expect()
	return errors.Join(o.findings.Sync(ctx), s.recordSettings(ctx, o), o.misfits.Sync(ctx), o.rejects.Index().Load(ctx), o.rejects.LoadRepairs(ctx))
}
