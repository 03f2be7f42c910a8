// Package rollout carries a change out together with the running nodes, for a command or for a node that finishes one.
//
// The nodes of a shared raw store are reached through its control log. The socket of the local node only wakes them
// sooner, and reaches the node of a private raw store and those of older releases.
package rollout

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/change/control"
	"github.com/stream-arrow/twgd/internal/change/permit"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// Local reaches the node on this machine, and its cluster. Its functions do nothing if there is none.
type Local struct {
	ID      string
	Running []string // the ids of the nodes that answer, and that run the stream or will after a reload
	Older   bool     // one of them does not follow the control log

	// Reach contacts or restarts the nodes. It fails if another one may be running the stream.
	Reach func(ctx context.Context, restart bool) error
	// Silences returns for how long the cluster has not heard from some processes, by the ids of their presences. It omits
	// those that are in contact, and those of which it knows nothing.
	Silences func(ctx context.Context, ids []string) map[string]time.Duration
	// These are as in change.Nodes.
	Agree      func(context.Context) error
	Reload     func(context.Context) error
	SyncCounts func(context.Context)
	Blocked    func(ctx context.Context, sinks []string) string
}

// Stream is a stream with its nodes. The caller sets the first fields, and calls Open.
type Stream struct {
	Config        *pipeline.Config
	Files         control.Files
	Local         Local
	OthersStopped bool // the user has confirmed that no node of an older release is running out of reach
	Progress      func(string)

	Plan      *change.Plan // set by MakePlan
	Unreached error        // set by Open if a node of an older release may be out of reach
	Notes     []string     // about nodes that took no part

	raw     *pipeline.RawReader // nil if nothing is stored yet
	store   control.Store
	state   control.State // before the plan
	older   []raw.Holder
	present []control.Presence // those that count as running
	absent  map[string]int64   // by presence: the entry that it has not answered; it is not fenced yet
	hold    *permit.Hold
}

// Open reads the control log, and what the nodes have published. It changes nothing. Close must follow, also after an error.
func (s *Stream) Open(ctx context.Context) (err error) {
	s.absent = map[string]int64{}
	s.raw, err = pipeline.OpenRaw(ctx, s.Config)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	s.store = control.Store{Bucket: s.raw.Bucket, Stream: s.Config.Name}
	s.state, err = s.store.Load(ctx)
	if err != nil || !s.shared() {
		return err
	}
	unknown := s.raw.Raw.CheckOwned(ctx) != nil // the plan reports a corrupt table of owners
	holders, _ := s.raw.Raw.Holders()
	s.older = slices.DeleteFunc(holders, func(h raw.Holder) bool { return !h.Older })
	s.Local.Older = s.Local.Older || unknown
	if !s.Followed() {
		s.Unreached = s.Local.Reach(ctx, false)
	}
	if !s.OthersStopped {
		s.present, err = s.store.Presences(ctx)
	}
	return err
}

// Close closes the plan and raw, which were only read.
func (s *Stream) Close() {
	if s.Plan != nil {
		_ = s.Plan.Close()
	}
	if s.raw != nil {
		_ = s.raw.Close()
	}
}

func (s *Stream) shared() bool { return s.raw != nil && s.raw.Shared() }

// Followed reports whether all nodes that may run the stream follow the control log, so that none has to answer.
func (s *Stream) Followed() bool { return s.shared() && len(s.older) == 0 && !s.Local.Older }

// Unfinished reports whether an earlier apply is still stored.
func (s *Stream) Unfinished() bool { return s.state.Request != nil }

// Stale returns the nodes beyond Local that have last loaded other files.
func (s *Stream) Stale() (nodes []string) {
	for _, p := range s.present {
		if p.Loaded.Digest() != s.Files.Digest() && !slices.Contains(s.Local.Running, p.Node) {
			nodes = append(nodes, p.Node)
		}
	}
	return nodes
}

func (s *Stream) running() bool { return len(s.Local.Running)+len(s.present) > 0 || s.Unreached != nil }

// tell shows progress here, and in the status of the nodes.
func (s *Stream) tell(text string) {
	s.Progress(text)
	if s.hold != nil {
		s.hold.Tell(text)
	}
}

// MakePlan sets Plan, or replaces its contents.
func (s *Stream) MakePlan(ctx context.Context, o change.Options) error {
	o.Progress = s.tell
	o.Nodes = change.Nodes{Local: s.Local.ID, Running: s.running(), Agree: s.agree, Reopen: s.Restart,
		SyncCounts: s.Local.SyncCounts, Blocked: s.Local.Blocked,
		Reload: func(ctx context.Context) error {
			if err := s.Local.Reload(ctx); err != nil {
				return err
			}
			return s.reload(ctx)
		}}
	p, err := s.Config.Plan(ctx, o)
	if err != nil {
		return err
	}
	if s.Plan == nil {
		s.Plan = p
		return nil
	}
	earlier := *s.Plan
	*s.Plan = *p
	return earlier.Close()
}

// take waits for the stream's hold. It refuses if other files were confirmed since Open, and sets s.hold even then.
func (s *Stream) take(ctx context.Context, what string) (_ context.Context, err error) {
	if s.raw == nil {
		return ctx, pipeline.MustExist(s.Config.Raw.To, "raw")
	}
	ctx, s.hold, err = permit.Await(ctx, s.store, what, s.Progress)
	if err != nil {
		return ctx, err
	}
	if confirmed := s.hold.State.Confirmed; confirmed != s.state.Confirmed && confirmed != s.Files.Digest() {
		return ctx, change.Refuse("another configuration was applied since this command started; nothing was changed; run it again if your files are the newer ones")
	}
	return ctx, nil
}

// Holding calls work with the stream's hold, for a command that stores no request.
func (s *Stream) Holding(ctx context.Context, what string, work func(context.Context) error) error {
	ctx, err := s.take(ctx, what)
	if s.hold == nil {
		return err
	}
	if err == nil {
		err = work(ctx)
	}
	return errors.Join(permit.Explain(ctx, err), s.hold.Release(ctx, "", nil))
}

// Remote returns the running nodes that this process reaches only through raw. It cannot compare their secrets.
func (s *Stream) Remote() (nodes []string) {
	for _, p := range s.present {
		if !slices.Contains(s.Local.Running, p.Node) {
			nodes = append(nodes, p.Node)
		}
	}
	return nodes
}
