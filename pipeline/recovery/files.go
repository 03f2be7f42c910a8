package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	rawstore "github.com/stream-arrow/twgd/sinks/raw"
)

// ranges is what an agent knows of the files of a partition.
type ranges struct {
	state sinks.FileState
	again time.Time // when to read it again if raw has more than is reserved

	pulse string    // of the process that owns the partition
	still time.Time // since when it is the same
}

// look reads which files are reserved and written, unless all of them are there. While a lane has its
// next file open, now and then is enough.
func (r *ranges) look(ctx context.Context, of sinks.FileRanges, p record.Partition, raw record.Span) (err error) {
	if len(r.state.Missing) == 0 && (r.state.Reserved.To >= raw.To && !raw.Empty() || time.Now().Before(r.again)) {
		return nil
	}
	r.again = time.Now().Add(roundTime)
	r.state, err = of.State(rawstore.Polling(ctx), p)
	return err
}

// missingFiles lists the files of one partition that its owner has left to all nodes. What else is missing
// is only counted: it is for the lane of the owner.
func (a *Agent) missingFiles(ctx context.Context, p record.Partition, raw record.Span, v *view) (m missing, err error) {
	if err := v.files.look(ctx, a.opt.Lane.Ranges(), p, raw); err != nil {
		return missing{unknown: true}, err
	}
	state := &v.files.state
	have, _ := a.opt.Lane.Coverage(p) // it may know more
	for _, s := range a.opt.Lane.Holding(p) {
		have.Add(s)
	}
	have.Add(record.Span{To: raw.From}) // no agent can write what raw has deleted
	m.due = slices.DeleteFunc(slices.Clone(state.Shared), have.Covers)
	for _, s := range state.Shared {
		have.Add(s)
	}
	have.Union(state.Covered)
	rest := have.Missing(raw)
	if len(rest) == 0 {
		return m, nil
	}
	old, err := a.oldUpTo(p, raw, v, rest[0])
	if err != nil || rest[0].From >= old {
		return m, err
	}
	m.supposed = Windows(within(rest, record.Span{To: old}), a.opt.Window)
	if _, filled := a.opt.Lane.Filled(p); !filled {
		err = a.handOverFor(ctx, p, old, v)
	}
	return m, err
}

// handOverFor leaves what is missing of a partition to all nodes, in the place of an owner that has stored
// nothing for so long that it must be gone, or that the cluster counts as gone. It takes the partition over for
// that. The takeover fences the owner, so the wait only keeps a running one from being disturbed.
func (a *Agent) handOverFor(ctx context.Context, p record.Partition, to int64, v *view) error {
	if a.opt.Orphans == nil {
		return nil
	}
	if v.files.state.Reserved == (record.Span{}) {
		if err := a.opt.Lane.Ask(ctx, p); err != nil { // there are files that the sink has not written
			return err
		}
	}
	pulse, err := a.opt.Orphans.Pulse(ctx, p)
	if err != nil {
		return err
	}
	if r := &v.files; pulse != r.pulse || r.still.IsZero() {
		r.pulse, r.still = pulse, time.Now()
	}
	if time.Since(v.files.still) < a.margin() && !a.opt.Abandoned(p) {
		return nil
	}
	claim, ok, err := a.opt.Leases.Try(ctx, fmt.Sprintf("orphan/%s/%s", a.opt.Stream, p.Path()), windowLease)
	if err != nil || !ok {
		return err
	}
	defer func() {
		giving, stop := context.WithTimeout(context.WithoutCancel(ctx), leaseTimeout)
		defer stop()
		_ = claim.Release(giving) // if this fails, the lease expires
	}()
	if _, err := a.opt.Orphans.Begin(ctx, p, func(context.Context) (int64, error) { return 0, sinks.ErrNoChain }); err != nil {
		return err
	}
	defer a.opt.Orphans.End(p)
	a.opt.Log.Info("partition has no reader; recovery writes its remaining files", "partition", p.String(), "to", to)
	v.files.again = time.Time{}
	return a.opt.Lane.Ranges().HandOver(ctx, p, to)
}

// lostFiles returns what the sink has written and whose files are gone, as far as that overlaps s, and from
// the genesis of raw on. Each span becomes a new file.
func (a *Agent) lostFiles(ctx context.Context, p record.Partition, s record.Span, genesis int64) (lost []record.Span, err error) {
	state, err := a.opt.Lane.Ranges().State(ctx, p)
	there, cerr := a.opt.Sink.Coverage(ctx, p)
	if err = errors.Join(err, cerr); err != nil {
		return nil, err
	}
	written, _ := a.opt.Lane.Coverage(p) // it may know more
	written.Union(state.Covered)
	written.Remove(record.Span{To: max(genesis, state.Reserved.From)}) // the sink has deleted what was older than it keeps
	for _, w := range written.Spans() {
		for _, m := range there.Missing(w) {
			for ; !m.Empty(); m.From += a.opt.Window {
				if f := m.Intersect(record.Span{From: m.From, To: m.From + a.opt.Window}); f.Overlaps(s) {
					lost = append(lost, f)
				}
			}
		}
	}
	return lost, nil
}
