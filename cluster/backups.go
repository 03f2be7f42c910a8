package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/backup"
	"github.com/stream-arrow/twgd/cluster/membership"
	"github.com/stream-arrow/twgd/fsm/members"
	"github.com/stream-arrow/twgd/internal/process/retry"
)

const backupWithin = 10 * time.Minute

// backups are made by the leader: on schedule and on demand. One runs at a time.
type backups struct {
	one      sync.Mutex // held while a backup runs
	mu       sync.Mutex // guards schedule
	schedule *backup.Schedule
}

// runBackups makes the backups that are due until the leader ends.
func (l *leader) runBackups(ctx context.Context) {
	every := time.Duration(l.options.Backup.Every)
	if every <= 0 {
		return
	}
	l.backups.mu.Lock()
	l.backups.schedule = backup.NewSchedule(every, l.now(), l.newestBackup(ctx))
	l.backups.mu.Unlock()
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		if l.backupDue() && l.open.Load() {
			if _, err := l.makeBackup(ctx); err != nil && ctx.Err() == nil {
				l.log.Warn("backup failed; retrying", "error", err)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

func (l *leader) backupDue() bool {
	index, _ := l.tables.Sum()
	l.backups.mu.Lock()
	defer l.backups.mu.Unlock()
	return l.backups.schedule.Due(l.now(), index)
}

// newestBackup is the index of the newest backup of this incarnation; 0 if there is none.
func (l *leader) newestBackup(ctx context.Context) uint64 {
	all, err := l.options.Backups.List(ctx)
	if err != nil {
		return 0
	}
	for _, info := range slices.Backward(all) {
		if info.Incarnation == l.tables.facts().Incarnation && intact(ctx, l.options.Backups, info) {
			l.store.done(info, nil)
			return info.Index
		}
	}
	return 0
}

// intact reports whether a listed backup is complete. Its name alone may belong to an upload that
// was interrupted or damaged.
func intact(ctx context.Context, p *backup.Place, b backup.Info) bool {
	_, err := p.Check(ctx, b.Name, verifySnapshot)
	return err == nil || errors.Is(err, backup.ErrIdentity)
}

// makeBackup makes one backup now.
func (l *leader) makeBackup(ctx context.Context) (backup.Info, error) {
	l.backups.one.Lock()
	defer l.backups.one.Unlock()
	ctx, cancel := context.WithTimeout(ctx, backupWithin)
	defer cancel()
	info, err := l.storeBackup(ctx)
	if ctx.Err() != nil && err != nil && errors.Is(err, context.Canceled) {
		return info, err // the term ends: the next leader makes it
	}
	l.store.done(info, err)
	l.backups.mu.Lock()
	defer l.backups.mu.Unlock()
	switch {
	case l.backups.schedule == nil:
	case err != nil:
		l.backups.schedule.Failed(l.now(), rand.Float64())
	default:
		l.backups.schedule.Done(l.now(), info.Index)
	}
	return info, err
}

func (l *leader) storeBackup(ctx context.Context) (backup.Info, error) {
	snapshot, m, err := l.q.Snapshot(ctx)
	if err != nil {
		return backup.Info{}, fmt.Errorf("taking a snapshot: %w", err)
	}
	defer snapshot.Close()
	// The wall clock names the backup; no decision depends on it.
	meta := backup.Meta{Incarnation: l.tables.facts().Incarnation, Index: m.Index, Term: m.Term, Time: time.Now()}
	info, err := l.options.Backups.Store(ctx, meta, snapshot, verifySnapshot)
	if err != nil {
		return info, err
	}
	l.log.Info("backup completed", "backup", info.Name, "index", info.Index, "bytes", info.Size)
	return info, nil
}

// errNoBackups says that no place for backups is configured.
var errNoBackups = errors.New("no backups are configured: set cluster.backup.to")

// Backup makes a backup now, on the leader, and returns it when it has been read back and verified.
func (n *Node) Backup(ctx context.Context) (backup.Info, error) {
	return askLeader[backup.Info](ctx, n, methodBackup, struct{}{})
}

func (l *leader) backup(ctx context.Context, _ struct{}) (backup.Info, error) {
	if l.store == nil {
		return backup.Info{}, errNoBackups
	}
	return l.makeBackup(ctx)
}

const (
	storeEvery  = time.Minute     // while this node has a role
	storeSoon   = 2 * time.Second // while its next action depends on the store
	storeWithin = 20 * time.Second
	notePause   = 5 * time.Second
	noteWithin  = 2 * time.Second
	// noteLandsFor is how long a write of the list of voters may still reach the store after it
	// timed out.
	noteLandsFor = time.Minute
)

// backupState caches what the backup store says: the newest incarnation and its owner, the list of
// voters, and the result of the last backup. It reads the store each minute, so that a node learns
// when its incarnation is over. Safe for concurrent use.
type backupState struct {
	n  *Node
	mu struct {
		sync.Mutex
		view      membership.StoreView
		clusterID members.ClusterID // of the newest claim
		last      *backup.Info
		failed    string // why the last backup failed; empty: it did not
		failures  int

		seal         backup.Seal   // the newest one of the newest incarnation; see readSeal
		unusableSeal backup.SealID // a seal whose backup cannot be restored
	}
	looked chan struct{} // closed after the first look
	once   sync.Once
}

func newBackupState(n *Node) *backupState {
	s := &backupState{n: n, looked: make(chan struct{})}
	s.mu.view.Restore = n.o.Backup.automatic()
	return s
}

func (s *backupState) run(ctx context.Context) error {
	for ctx.Err() == nil {
		s.look(ctx)
		s.n.wakeLifecycle()
		every := storeEvery
		if !s.n.hasRole() {
			every = storeSoon
		}
		_ = retry.Sleep(ctx, every)
	}
	return nil
}

// look reads the newest claim, the list of voters and the newest seal.
func (s *backupState) look(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, storeWithin)
	defer cancel()
	place := s.n.o.Backups
	incarnation, claim, ok, err := place.Latest(ctx)
	var note []string
	if err == nil {
		note, err = place.Note(ctx)
	}
	var seal backup.Seal
	if err == nil {
		seal, err = s.readSeal(ctx, incarnation)
	}
	s.once.Do(func() { close(s.looked) })
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil {
		s.mu.view.Error = err.Error()
		return
	}
	s.mu.view.Reached, s.mu.view.Error, s.mu.view.Note = true, "", note
	if ok {
		s.mu.view.Latest, s.mu.view.Claimant, s.mu.clusterID = incarnation, claim.ServerID, claim.ClusterID
		s.mu.seal = seal
	}
}

func (s *backupState) view() *membership.StoreView {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := s.mu.view
	v.Seal = sealState(s.mu.seal, s.mu.unusableSeal)
	return &v
}

// clusterID is that of the newest claim; zero if there is none.
func (s *backupState) clusterID() members.ClusterID {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.clusterID
}

// claimIncarnation claims an incarnation for this server: the next one of the cluster, or the first
// of a new one. What counts is the claim that is stored, which may be that of another server.
func (s *backupState) claimIncarnation(ctx context.Context, incarnation uint64) (stored backup.Claim, won bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, storeWithin)
	defer cancel()
	id := s.clusterID()
	if id == (members.ClusterID{}) {
		id = newClusterID()
	}
	stored, won, err = s.n.o.Backups.Claim(ctx, incarnation, backup.Claim{ServerID: s.n.id(), ClusterID: id})
	s.look(ctx)
	return stored, won, err
}

// claim makes the claim for a founding or a restore. The next look at the store shows whether it
// was won.
func (n *Node) claim(ctx context.Context, m membership.Action) {
	n.log.Info(m.Text, "incarnation", m.Incarnation)
	if _, won, err := n.backupState.claimIncarnation(ctx, m.Incarnation); err != nil {
		n.log.Warn("incarnation claim outcome unknown; retrying", "incarnation", m.Incarnation, "error", err)
		_ = retry.Sleep(ctx, time.Second)
	} else if won {
		n.log.Info("claimed the incarnation in the backup store", "incarnation", m.Incarnation)
	}
}

// done notes the result of a backup.
func (s *backupState) done(info backup.Info, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil {
		s.mu.failed = err.Error()
		s.mu.failures++
		return
	}
	s.mu.failed, s.mu.last = "", &info
}

// newest is the newest backup that this node knows of; nil: none.
func (s *backupState) newest() *backup.Info {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.last
}

// status is nil where no backups are made.
func (s *backupState) status() *BackupStatus {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	b := &BackupStatus{Error: s.mu.failed}
	if s.mu.last != nil {
		b.Name, b.Last = s.mu.last.Name, &s.mu.last.Time
	}
	return b
}
