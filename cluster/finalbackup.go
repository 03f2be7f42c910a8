package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/backup"
	"github.com/stream-arrow/twgd/cluster/membership"
	"github.com/stream-arrow/twgd/fsm"
	"github.com/stream-arrow/twgd/fsm/members"
	"github.com/stream-arrow/twgd/internal/process/retry"
)

const (
	finalAttempts = 3
	finalPause    = 500 * time.Millisecond
	// finalMargin is the part of the grace period that is left for the process to exit. It is also
	// the least time that the final backup gets.
	finalMargin = time.Second
)

// finalBackup is the backup of a node that stops while no other node leads. It is taken from the
// tables in memory, so it needs neither a quorum nor a writable Raft directory. It belongs to
// runLifecycle.
type finalBackup struct {
	tables *fsm.FSM // of a replica that was closed; nil if there is none
	term   uint64
	early  bool  // a backup was attempted while the node waited for a leader
	err    error // returned by Run
}

// keep remembers the tables of a replica that is about to be closed. A replica that was reopened
// after a disk failure may have applied less than the one before it.
func (b *finalBackup) keep(r *replica) {
	if r == nil {
		return
	}
	if b.tables != nil {
		kept, _ := b.tables.Sum()
		if index, _ := r.tables.Sum(); index < kept {
			return
		}
	}
	b.tables, b.term = r.tables.FSM, r.q.State().LastTerm
}

// backUpEarly uses the time in which a stopping node waits for a leader. If none appears, only the
// last seconds of the grace period remain, which may be too few for a large dedup set.
func (n *Node) backUpEarly(ctx context.Context, v membership.StartView) {
	if n.backupState == nil || n.final.early || !v.OwesBackup() || v.NoLeader == 0 {
		return
	}
	n.final.early = true
	n.final.keep(n.current())
	if err := n.storeFinal(ctx, v.Departure.Left-membership.LastGrace, false); err != nil {
		n.log.Warn("backup before shutdown failed; retrying", "error", err)
	}
}

// backUpLast closes Raft, so that nothing more is committed, and then backs up and seals the tables.
func (n *Node) backUpLast(ctx context.Context, v membership.StartView) {
	if n.backupState == nil || !v.OwesBackup() {
		return
	}
	deadline := time.Now().Add(v.Departure.Left - finalMargin)
	n.final.keep(n.current())
	n.closeReplica()
	if err := n.storeFinal(ctx, time.Until(deadline), true); err != nil {
		n.log.Error("final backup failed", "error", err)
		n.final.err = fmt.Errorf("the final backup failed: %w; keep %s, which may have the only copy of the latest cluster state, "+
			"and check cluster.backup.to and node.shutdown_grace", err, n.raftDir())
	}
}

// storeFinal backs up the kept tables, with a few attempts. If Raft is closed, it also stores their seal.
func (n *Node) storeFinal(ctx context.Context, within time.Duration, closed bool) error {
	ctx, cancel := context.WithTimeout(ctx, max(within, finalMargin))
	defer cancel()
	for attempt := 1; ; attempt++ {
		final, err := n.storeKept(ctx)
		if err == nil && closed {
			err = n.storeSeal(ctx, final)
		}
		if err == nil || attempt == finalAttempts {
			return err
		}
		if retry.Sleep(ctx, finalPause) != nil {
			return err
		}
	}
}

// storeKept backs up the kept tables, unless the store already has them or something newer. It
// returns the backup that covers them, which has no name if there was nothing to back up.
func (n *Node) storeKept(ctx context.Context) (backup.Info, error) {
	if n.final.tables == nil {
		return backup.Info{}, nil
	}
	facts := tables{n.final.tables}.facts()
	if facts.ClusterID == (members.ClusterID{}) {
		return backup.Info{}, nil // nothing was applied
	}
	index, write := n.final.tables.Export()
	covers := func(b backup.Info) bool {
		return b.Incarnation > facts.Incarnation || b.Incarnation == facts.Incarnation && b.Index >= index
	}
	if last := n.backupState.newest(); last != nil && covers(*last) {
		return *last, nil
	}
	stored, err := n.o.Backups.List(ctx)
	if err != nil {
		return backup.Info{}, err
	}
	if i := slices.IndexFunc(stored, func(b backup.Info) bool { return covers(b) && intact(ctx, n.o.Backups, b) }); i >= 0 {
		return stored[i], nil
	}
	info, err := n.upload(ctx, backup.Meta{Incarnation: facts.Incarnation, Index: index, Term: n.final.term, Time: time.Now()}, write)
	n.backupState.done(info, err)
	if err == nil {
		n.log.Info("final backup completed", "backup", info.Name, "index", info.Index, "bytes", info.Size)
	}
	return info, err
}

func (n *Node) upload(ctx context.Context, meta backup.Meta, write func(io.Writer) error) (backup.Info, error) {
	r, w := io.Pipe()
	written := make(chan struct{})
	go func() {
		defer close(written)
		w.CloseWithError(write(w))
	}()
	info, err := n.o.Backups.Store(ctx, meta, r, verifySnapshot)
	r.CloseWithError(errors.New("the upload has ended"))
	<-written
	return info, err
}
