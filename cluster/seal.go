package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/stream-arrow/twgd/backup"
	"github.com/stream-arrow/twgd/cluster/membership"
	"github.com/stream-arrow/twgd/fsm"
	"github.com/stream-arrow/twgd/fsm/settings"
	"github.com/stream-arrow/twgd/internal/process/retry"
)

// With cluster.backup.restore: sealed, a cluster that shuts down as a whole proves that it will not
// continue on its own. Its last leader commits a seal to the log, and stores the seal after the final
// backup. Every later leader finds the seal in its log, and must claim it in the store before it
// serves. A node without state must make the same claim before it restores, so only one side continues.

// restoreSealed is the value of cluster.backup.restore that turns this on.
const restoreSealed = "sealed"

func (o *Options) seals() bool { return o.Backups != nil && o.Backup.Restore == restoreSealed }

// logSeal is a seal as the log has it.
type logSeal struct {
	backup.SealID
	nonce uint64 // of the leader's process, which alone knows everything that it acknowledged afterwards
}

const logSealFormat = "%d %d %d"

// seal returns the seal in the tables. ok is false if they have none.
func (t tables) seal() (s logSeal, ok bool) {
	_, err := fmt.Sscanf(t.settings()[settings.Seal], logSealFormat, &s.Incarnation, &s.Term, &s.nonce)
	return s, err == nil
}

// owesSeal reports whether this leader must commit a seal before the whole cluster stops.
func (l *leader) owesSeal() bool {
	if !l.options.seals() || l.tables.level() < fsm.LevelSeals {
		return false
	}
	_, sealed := l.tables.seal()
	return !sealed
}

func (l *leader) commitSeal(ctx context.Context) error {
	return l.set(ctx, settings.Seal, fmt.Sprintf(logSealFormat, l.tables.facts().Incarnation, l.term, l.self().Nonce))
}

// unseal lets a new leader continue a sealed log, or returns why it must not. A seal of an earlier
// incarnation came with a restored backup, and is only removed.
func (l *leader) unseal(ctx context.Context) error {
	s, sealed := l.tables.seal()
	if !sealed {
		return nil
	}
	if s.Incarnation == l.tables.facts().Incarnation {
		if err := l.claimSeal(ctx, s.SealID); err != nil {
			return fmt.Errorf("the cluster was sealed when it shut down: %w", err)
		}
		l.log.Info("the cluster continues from its disks, so its seal no longer permits a restore", "incarnation", s.Incarnation, "term", s.Term)
	}
	return l.set(ctx, settings.Seal, "")
}

func (l *leader) claimSeal(ctx context.Context, id backup.SealID) error {
	place := l.options.Backups
	if place == nil {
		return errors.New("it can only continue with its backup store; set cluster.backup.to again")
	}
	use, err := place.ClaimSeal(ctx, id, l.self().ID, backup.SealResumed)
	if err != nil {
		return err
	}
	// An operator's restore claims only the next incarnation.
	latest, _, _, err := place.Latest(ctx)
	if err != nil {
		return err
	}
	if use != backup.SealResumed || latest > id.Incarnation {
		return errors.New("other nodes are restoring it from its final backup")
	}
	return nil
}

// storeSeal stores the seal that this process has committed, if there is one. Raft must be closed,
// and final must cover the kept tables.
func (n *Node) storeSeal(ctx context.Context, final backup.Info) error {
	if !n.o.seals() || final.Name == "" {
		return nil
	}
	s, sealed := tables{n.final.tables}.seal()
	if !sealed || s.nonce != n.nonce {
		n.log.Warn("stopping without a seal: if the voters do not return, new nodes will need twgd restore")
		return nil
	}
	if err := n.o.Backups.WriteSeal(ctx, s.SealID, n.id(), final.Name); err != nil {
		return err
	}
	n.log.Info("sealed the final backup: new nodes may restore it", "backup", final.Name)
	return nil
}

// readSeal returns the newest seal of an incarnation if this node could act on it, and otherwise a zero one.
func (s *backupState) readSeal(ctx context.Context, incarnation uint64) (backup.Seal, error) {
	if !s.n.o.seals() || incarnation == 0 || s.n.hasRole() {
		return backup.Seal{}, nil
	}
	newest, _, err := s.n.o.Backups.NewestSeal(ctx, incarnation)
	if errors.Is(err, backup.ErrDamaged) {
		s.n.alarms.raise("seal", "the seal cannot be used, so a restore needs twgd restore: "+err.Error())
		return backup.Seal{}, nil
	}
	return newest, err
}

// sealState says what a seal permits. unusable is a seal whose backup cannot be restored.
func sealState(s backup.Seal, unusable backup.SealID) membership.SealState {
	switch {
	case s.Use == backup.SealRestored:
		return membership.SealTaken
	case s.Use == "" && s.Backup != "" && s.SealID != unusable:
		return membership.SealOpen
	}
	return membership.NoSeal
}

// takeSeal claims the newest seal for a restore. The next look at the store shows whether it was won.
func (n *Node) takeSeal(ctx context.Context, m membership.Action) {
	n.log.Info(m.Text)
	err := n.backupState.takeSeal(ctx)
	switch {
	case errors.Is(err, backup.ErrNone):
		n.alarms.raise("seal", "the final backup of the last shutdown cannot be restored, so twgd restore would use an earlier one: "+err.Error())
	case err != nil:
		n.log.Warn("claiming the seal failed; retrying", "error", err)
		_ = retry.Sleep(ctx, time.Second)
	}
}

// takeSeal verifies the backup before it claims the seal, because the claim makes the former voters
// discard their state.
func (s *backupState) takeSeal(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, storeWithin)
	defer cancel()
	defer s.look(ctx)
	s.mu.Lock()
	open := s.mu.seal
	s.mu.Unlock()
	if open.Backup == "" { // it was claimed meanwhile
		return nil
	}
	err := s.n.o.Backups.CheckSeal(ctx, open, verifySnapshot)
	if errors.Is(err, backup.ErrNone) {
		s.mu.Lock()
		s.mu.unusableSeal = open.SealID
		s.mu.Unlock()
	}
	if err != nil {
		return err
	}
	_, err = s.n.o.Backups.ClaimSeal(ctx, open.SealID, s.n.id(), backup.SealRestored)
	return err
}

// warnOfSealing raises an alarm while the cluster's feature level keeps the setting from working. A
// leader's answer also ends any alarm about an earlier seal.
func (n *Node) warnOfSealing(active int) {
	if !n.o.seals() || active >= fsm.LevelSeals {
		n.alarms.clear("seal")
		return
	}
	n.alarms.raise("seal", fmt.Sprintf("cluster.backup.restore is sealed, but a cluster at feature level %d leaves no seal: upgrade all nodes, and run twgd tune %s=%d",
		active, settings.FeatureLevel, fsm.LevelSeals))
}
