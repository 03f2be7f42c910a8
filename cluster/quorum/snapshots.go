package quorum

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"

	"github.com/stream-arrow/twgd/fsm"
)

const (
	snapshotAgain = 5 * time.Second        // after one that failed
	lookAgain     = 200 * time.Millisecond // while a server catches up
	patience      = 4                      // times Limits.Snapshot: more log is not kept for one that catches up, unless the tables are larger
	roomAgain     = 2 * time.Second        // between two tries whether a full disk has room
)

// takeSnapshots takes a snapshot each time the log has grown enough; see logStore. While another
// server catches up it waits: a new snapshot would delete the entries that this server asks for
// next, and it would have to start over.
func (q *Quorum) takeSnapshots() {
	for {
		select {
		case <-q.logs.due:
		case <-q.ctx.Done():
			return
		}
		for q.ctx.Err() == nil && q.postponed() {
			q.sleep(lookAgain)
		}
		if !q.logs.isDue() { // what came in while the last one was made has asked for one more
			continue
		}
		if err := q.compact(q.ctx); err != nil && q.ctx.Err() == nil {
			q.log.Error("failed to take snapshot", "error", err)
			q.sleep(snapshotAgain)
		}
	}
}

func (q *Quorum) postponed() bool {
	return q.health.hangs() || q.logs.patient() && q.transport.catching()
}

func (q *Quorum) sleep(d time.Duration) {
	select {
	case <-time.After(d):
	case <-q.ctx.Done():
	}
}

// compact takes a snapshot and deletes the log behind it, up to Limits.Trailing. If it fails or
// covers too little, it is due again.
func (q *Quorum) compact(ctx context.Context) error {
	bytes, trailing := q.logs.pending()
	if q.raft.AppliedIndex() <= q.logs.boundary().index {
		q.logs.settled(bytes) // all of it is not committed
		return nil
	}
	if _, err := q.snapshot(ctx, trailing); err != nil {
		q.logs.settled(0)
		return err
	}
	q.logs.settled(bytes)
	return nil
}

// snapshot makes Raft take a snapshot. Raft refuses that after a change of the configuration until
// the change is committed and applied. A leader waits for that with a barrier, other servers try
// again later.
func (q *Quorum) snapshot(ctx context.Context, trailing uint64) (raft.SnapshotFuture, error) {
	rc := q.raft.ReloadableConfig()
	rc.TrailingLogs = trailing
	if err := q.raft.ReloadConfig(rc); err != nil {
		return nil, err
	}
	var f raft.SnapshotFuture
	err := q.answer(ctx, func() error {
		f = q.raft.Snapshot()
		err := f.Error()
		if err == nil || errors.Is(err, raft.ErrNothingNewToSnapshot) || q.raft.Barrier(0).Error() != nil {
			return err
		}
		f = q.raft.Snapshot()
		return f.Error()
	})
	if err != nil {
		return nil, err // f may be written yet
	}
	return f, nil
}

// Snapshot gives the tables as they are now, or later, in the form that fsm.Verify and Restore
// read. Every server can. The caller closes the reader before Close.
func (q *Quorum) Snapshot(ctx context.Context) (io.ReadCloser, Meta, error) {
	if err := q.gate.enter(ctx); err != nil {
		return nil, Meta{}, err
	}
	defer q.gate.leave()
	bytes, trailing := q.logs.pending()
	f, err := q.snapshot(ctx, trailing)
	if err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return nil, Meta{}, fmt.Errorf("taking a snapshot: %w", err)
	}
	open := q.latest
	if err == nil {
		q.logs.settled(bytes)
		open = f.Open
	}
	m, r, err := open()
	if err != nil {
		return nil, Meta{}, fmt.Errorf("opening a snapshot: %w", err)
	}
	return r, Meta{Index: m.Index, Term: m.Term, Size: m.Size}, nil
}

// latest opens the newest existing snapshot.
func (q *Quorum) latest() (*raft.SnapshotMeta, io.ReadCloser, error) {
	metas, err := q.disk.snaps.List()
	if err != nil {
		return nil, nil, err
	}
	if len(metas) == 0 {
		return nil, nil, errors.New("no entries applied yet")
	}
	return q.disk.snaps.Open(metas[0].ID)
}

// Restore replaces the tables of all servers by a snapshot of size bytes; the configuration stays.
// Only the leader can, and proposals wait meanwhile. The snapshot is read and verified completely
// first, because Raft panics if the tables refuse it.
func (q *Quorum) Restore(ctx context.Context, r io.Reader, size int64) error {
	if err := q.restore(ctx, r, size); err != nil {
		return fmt.Errorf("restoring the tables: %w", err)
	}
	return nil
}

func (q *Quorum) restore(ctx context.Context, r io.Reader, size int64) error {
	if err := q.begin(ctx); err != nil {
		return err
	}
	defer q.end()
	spool, head, err := q.spool(r, size)
	if err != nil {
		return err
	}
	defer func() { spool.Close(); os.Remove(spool.Name()) }()
	if err := q.gate.close(ctx); err != nil {
		return err
	}
	defer q.gate.reopen()
	o := q.readyTerm()
	if o == nil {
		return q.notLeader()
	}
	meta := &raft.SnapshotMeta{Version: raft.SnapshotVersionMax, Index: head.Index, Term: o.term, Size: size}
	err = q.wait(context.Background(), func() error { // who reads the spool holds the gate
		if err := q.raft.Barrier(0).Error(); err != nil {
			return err
		}
		return q.raft.Restore(meta, spool, 0)
	})
	if err != nil {
		return q.outcome(err)
	}
	q.rebase(o)
	return nil
}

// spool keeps the snapshot in a file, verified and ready to be read.
func (q *Quorum) spool(r io.Reader, size int64) (*os.File, fsm.Header, error) {
	f, err := os.Create(filepath.Join(q.disk.dir, spoolName))
	if err != nil {
		return nil, fsm.Header{}, naming(err)
	}
	head, err := fill(f, r, size)
	if err != nil {
		return nil, head, errors.Join(err, f.Close(), os.Remove(f.Name()))
	}
	return f, head, nil
}

func fill(f *os.File, r io.Reader, size int64) (fsm.Header, error) {
	n, err := io.Copy(f, r)
	if err != nil {
		return fsm.Header{}, naming(err)
	}
	if n != size {
		return fsm.Header{}, fmt.Errorf("the snapshot has %d bytes instead of %d", n, size)
	}
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return fsm.Header{}, err
	}
	head, err := fsm.Verify(f)
	if err != nil {
		return head, err
	}
	_, err = f.Seek(0, io.SeekStart)
	return head, err
}

// watchRoom waits until a full disk has room again. Before that it transfers leadership to a server
// that holds as much as this one: Raft steps down when it cannot store an entry, and the others
// would only notice after a heartbeat timeout.
func (q *Quorum) watchRoom() {
	for q.ctx.Err() == nil {
		rung := q.bell.wait()
		if full, _ := q.health.look(); full {
			q.log.Error("the raft disk is full", "dir", q.disk.dir)
			q.pass()
			q.awaitRoom()
			continue
		}
		select {
		case <-rung:
		case <-q.ctx.Done():
			return
		}
	}
}

// pass asks the server that holds all of the log to start an election. That server does so only if
// it takes this one for its leader.
func (q *Quorum) pass() {
	last := q.logs.lastEntry().index
	for _, s := range q.servers() {
		f := q.Follower(s.ID)
		if !s.Voter || f.LastIndex < last || time.Since(f.Contact) > heartbeat {
			continue
		}
		id := raft.ServerID(s.ID)
		req := &raft.TimeoutNowRequest{RPCHeader: q.transport.header()}
		if q.transport.TimeoutNow(id, raft.ServerAddress(id), req, &raft.TimeoutNowResponse{}) == nil {
			return
		}
	}
}

func (q *Quorum) awaitRoom() {
	for q.ctx.Err() == nil {
		if q.disk.room() == nil {
			q.health.roomAgain()
			return
		}
		q.sleep(roomAgain)
	}
}

// snapshotStore is Raft's store of snapshots. It reports what happens to logStore and diskHealth.
type snapshotStore struct {
	raft.SnapshotStore
	dir    string
	logs   *logStore
	health *diskHealth
}

// Create begins a snapshot: one of this server, or one that a leader sends.
func (s *snapshotStore) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, configIndex uint64, t raft.Transport) (raft.SnapshotSink, error) {
	if s.health.isHalted() {
		return nil, ErrClosed
	}
	sink, err := s.SnapshotStore.Create(v, index, term, c, configIndex, t)
	if err != nil {
		s.health.noteRoom(err)
		return nil, errors.Join(naming(err), sweep(s.dir, fmt.Sprintf("%d-%d-*", term, index)))
	}
	return &snapshotWriter{SnapshotSink: sink, store: s, snap: entryMark{index, term}, config: configIndex}, nil
}

// snapshotWriter writes one snapshot. Raft's own writer leaves its files behind when the disk is
// full, which is when they must be removed, and it must not be used after the server has closed.
type snapshotWriter struct {
	raft.SnapshotSink
	store  *snapshotStore
	snap   entryMark
	config uint64
	bytes  int64
}

func (b *snapshotWriter) Write(p []byte) (int, error) {
	if b.store.health.isHalted() {
		return 0, ErrClosed
	}
	n, err := b.SnapshotSink.Write(p)
	b.bytes += int64(n)
	b.store.health.noteRoom(err)
	return n, err
}

func (b *snapshotWriter) Close() error {
	if err := b.SnapshotSink.Close(); err != nil {
		b.store.health.noteRoom(err)
		return errors.Join(naming(err), b.sweep())
	}
	return b.store.logs.snapshotted(b.snap, b.config, b.bytes)
}

func (b *snapshotWriter) Cancel() error {
	err := b.SnapshotSink.Cancel()
	b.store.health.noteRoom(err)
	return errors.Join(err, b.sweep())
}

func (b *snapshotWriter) sweep() error { return sweep(b.store.dir, b.ID()) }

// stateMachine hands committed entries to the tables. It signals each change, since the next expiry
// may have changed, or a configuration may have been committed.
type stateMachine struct {
	*fsm.FSM
	ring  func()
	moved chan struct{} // holds a token when something was applied
}

var _ raft.BatchingFSM = (*stateMachine)(nil)

func (m *stateMachine) Apply(e *raft.Log) any { return m.ApplyBatch([]*raft.Log{e})[0] }

func (m *stateMachine) ApplyBatch(logs []*raft.Log) []any {
	var out []any
	for rest := logs; len(rest) > 0; {
		n := fitting(rest, applyMost)
		out = append(out, m.FSM.ApplyBatch(rest[:n])...)
		rest = rest[n:]
	}
	for _, e := range logs {
		if e.Type == raft.LogConfiguration {
			m.ring()
		}
	}
	m.wake()
	return out
}

// applyMost bounds the bytes of entries that the tables apply at once, which takes a few
// milliseconds. Readers of the tables wait meanwhile.
const applyMost = 1 << 20

// fitting is how many of the first entries have at most so many bytes together; at least one.
func fitting(logs []*raft.Log, most int64) (n int) {
	for sum := int64(0); n < len(logs); n++ {
		if sum += size(logs[n]); sum > most && n > 0 {
			break
		}
	}
	return n
}

func (m *stateMachine) Restore(r io.ReadCloser) error {
	defer m.wake()
	return m.FSM.Restore(r)
}

func (m *stateMachine) wake() {
	select {
	case m.moved <- struct{}{}:
	default:
	}
}
