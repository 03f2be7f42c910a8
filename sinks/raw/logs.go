package raw

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stream-arrow/twgd/internal/format/avrofile"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/objstore/asof"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/process/retry"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// logs is the layout of object storage and of shared directories. Each process stores what it has of
// all its partitions in a log of its own, one object a commit. The table of owners says whose log
// counts for a partition, and from which offset on.
type logs struct {
	owners *owners
	reader *logReader
	log    *nodeLog // of this process

	folds  chan struct{} // capacity 1: held while partitions are folded
	warn   func(text string, args ...any)
	claims sync.Map // term → *seenClaim

	upkeep  guard.LongLock // held by Fold, Maintain and Retire; guards the fields below
	cleaned time.Time      // when objects were last deleted
	// leftCleaning is set if that round was left to another process.
	leftCleaning bool
	runs         *shortRuns // nil until it has been read
}

// newLogs uses a fast codec for logs, whose objects live for a day or two. Segments have the
// configured one.
func newLogs(opt Options, codec avrofile.Codec) *logs {
	if codec.Name() != "null" {
		codec, _ = avrofile.NewCodec("snappy")
	}
	r := newLogReader(opt.Bucket, opt.Stream, opt.SpoolDir)
	o := newOwners(opt.Bucket, opt.Stream, opt.Now)
	nonce := objstore.NewNonce()
	name := fmt.Sprintf("%x", nonce[:8]) + findingsSuffix
	if opt.Node != "" {
		name = opt.Node + "~" + name
	}
	m := &logs{folds: make(chan struct{}, 1), warn: opt.Log.Warn, owners: o, reader: r, log: newNodeLog(opt, name, codec, o, r)}
	m.log.afterLate = m.cleanLate
	if opt.Short {
		m.cleaned = opt.Now()
	}
	return m
}

// open implements medium. It takes the partition over, unless this process still has it.
func (m *logs) open(ctx context.Context, c chainID, genesis func(context.Context) (int64, error)) (writer, sinks.Head, error) {
	w := wanted{partition: c.partition}
	_, err := m.genesis(ctx, c)
	if errors.Is(err, sinks.ErrNoChain) {
		w.genesis, err = firstOffset(ctx, c.partition, genesis)
	}
	if err != nil {
		return nil, sinks.Head{}, err
	}
	h, err := m.log.take(ctx, w)
	if err != nil {
		return nil, sinks.Head{}, err
	}
	return &logWriter{m.log, h}, m.log.extent(h).head(), nil
}

// reopen implements medium.
func (m *logs) reopen(_ context.Context, c chainID) (writer, sinks.Head, error) {
	h, lost := m.log.find(c.partition)
	switch {
	case h == nil:
		return nil, sinks.Head{}, errors.New("the partition is not initialized")
	case lost:
		return nil, sinks.Head{}, errLost
	}
	return &logWriter{m.log, h}, m.log.extent(h).head(), nil
}

// genesis implements medium. It returns the offset with which the chain has begun. What was deleted since
// then only its owner's log says.
func (m *logs) genesis(ctx context.Context, c chainID) (int64, error) { return m.origin(ctx, c) }

// origin implements medium.
func (m *logs) origin(ctx context.Context, c chainID) (int64, error) {
	place, ok := m.owners.find(c.partition)
	if !ok {
		if err := m.owners.refresh(ctx, time.Now().Add(-asof.Age(ctx, noteEvery))); err != nil {
			return 0, err
		}
		if place, ok = m.owners.find(c.partition); !ok {
			return 0, sinks.ErrNoChain
		}
	}
	table, _ := m.owners.known()
	return table.Partitions[place].Genesis, nil
}

// partitions implements medium.
func (m *logs) partitions(ctx context.Context, _ bool) ([]record.Partition, error) {
	if err := m.owners.refresh(ctx, currentAfter(m.notices(ctx), m.owners.Dir, time.Now())); err != nil {
		return nil, fmt.Errorf("listing the partitions in raw: %w", err)
	}
	table, _ := m.owners.known()
	var out []record.Partition
	for i := range table.Partitions {
		if _, owned := table.Partitions[i].owner(); !owned {
			continue
		}
		p, err := table.Partitions[i].identity(table.Cluster)
		if err != nil {
			return nil, err
		}
		out = append(out, p)
	}
	return out, nil
}

// extent is what a reader needs to know of a partition.
type extent struct {
	place  int32
	owned  owned
	end    logEnd
	newest int64 // the newest object of the log that owns the partition
}

func (e extent) head() sinks.Head {
	return sinks.Head{Genesis: e.genesis(), Last: e.end.last, Next: e.end.next, LeaderEpoch: e.end.epoch}
}

// genesis returns the first offset that is still there.
func (e extent) genesis() int64 { return max(e.owned.Genesis, e.end.first) }

// A claim becomes ownership within claimTime, or never. If readers have seen one for longer than
// abandoned, its process has ended in between.
const (
	claimPoll = 100 * time.Millisecond
	claimSlow = 3 * time.Second // from then on the log says why a reader waits
	abandoned = 3 * claimTime
)

// extent finds where a partition ends; the answer may be as old as age. It first reads the end of the
// log, and then checks that its owner is the same and that no other process claims the partition:
// that process may have read a lower end.
func (m *logs) extent(ctx context.Context, c chainID, age time.Duration) (extent, error) {
	if h, lost := m.log.find(c.partition); h != nil && !lost {
		return m.log.extent(h), nil
	}
	if _, err := m.genesis(ctx, c); err != nil {
		return extent{}, err
	}
	asked, notices := time.Now(), m.notices(ctx)
	if age == 0 {
		notices = nil
	}
	for ; ; notices = nil { // a takeover is followed in the store
		place, _ := m.owners.find(c.partition)
		table, _ := m.owners.known()
		owner, _ := table.Partitions[place].owner()
		e, read, damage := m.endIn(ctx, place, owner, currentAfter(notices, logSeries(nil, m.log.stream, owner.Log).Dir, asked.Add(-age)))
		if damage != nil && !errors.Is(damage, avrofile.ErrDamaged) {
			return extent{}, damage
		}
		if after := currentAfter(notices, m.owners.Dir, asked.Add(-age)); after.After(read) {
			read = after
		}
		if err := m.owners.refresh(ctx, read); err != nil {
			return extent{}, err
		}
		table, _ = m.owners.known()
		e.owned = table.Partitions[place]
		now, owned := e.owned.owner()
		switch {
		case now != owner:
			asked = time.Now()
			continue
		case damage != nil:
			return extent{}, fmt.Errorf("finding the end offset of %v: %w", c.partition, damage)
		case !owned:
			e.end.last, e.end.next, e.end.folded = e.owned.Genesis, e.owned.Genesis, e.owned.Genesis
		}
		if e.owned.Claim == nil || m.abandoned(table, *e.owned.Claim) {
			return e, nil
		}
		if err := retry.Sleep(ctx, claimPoll); err != nil {
			return extent{}, fmt.Errorf("%s is taking over %v: %w", e.owned.Claim.Log, c.partition, err)
		}
		asked = time.Now()
	}
}

// endIn finds where a partition ends in the log that owns it, as found after the given time, and when
// that was. If the log lost the partition meanwhile, it may be gone, which looks like damage.
func (m *logs) endIn(ctx context.Context, place int32, owner share, after time.Time) (e extent, at time.Time, err error) {
	e = extent{place: place, end: logEnd{place: place, epoch: -1}}
	if owner == (share{}) {
		return e, after, nil
	}
	newest, at, err := m.newest(ctx, place, owner, owner.From, after)
	if err != nil {
		return e, time.Now(), ownerGone(err)
	}
	end, ok := newest.end(place)
	if !ok {
		return e, at, fmt.Errorf("%w: log %s owns the partition, but its latest object does not list it", avrofile.ErrDamaged, owner.Log)
	}
	e.end, e.newest = end, newest.number
	return e, at, nil
}

// seenClaim is a claim that a reader has met.
type seenClaim struct {
	at   time.Time
	told atomic.Bool
}

// abandoned reports whether readers have seen a claim for so long that its process must have ended.
// The time runs for all claims of the table at once.
func (m *logs) abandoned(table *ownerTable, claim share) bool {
	for i := range table.Partitions {
		if c := table.Partitions[i].Claim; c != nil {
			if _, known := m.claims.Load(c.Term); !known {
				m.claims.LoadOrStore(c.Term, &seenClaim{at: time.Now()})
			}
		}
	}
	seen, _ := m.claims.Load(claim.Term)
	waited := time.Since(seen.(*seenClaim).at)
	if waited > claimSlow && !seen.(*seenClaim).told.Swap(true) {
		m.warn("a partition takeover is slow, or its process has exited; waiting up to a minute to confirm the end offsets", "log", claim.Log)
	}
	return waited > abandoned
}

// head implements medium.
func (m *logs) head(ctx context.Context, c chainID, age time.Duration) (sinks.Head, error) {
	e, err := m.extent(ctx, c, age)
	return e.head(), err
}

// read implements medium. Before it reads the own log, it asks if the partition still belongs to it:
// the next owner may have erased records there.
func (m *logs) read(ctx context.Context, c chainID, span *record.Span, f func(commit) error) error {
	if h, lost := m.log.find(c.partition); h != nil && !lost && span.To > m.log.extent(h).end.folded {
		if err := m.log.recheck(ctx); err != nil {
			return err
		}
	}
	e, err := m.extent(ctx, c, asof.Age(ctx, noteEvery))
	span.From = max(span.From, e.genesis())
	s := record.Span{From: span.From, To: min(span.To, e.end.next)}
	for err == nil && s.From < s.To {
		s.From, err = m.readSome(ctx, c, e, s, f)
	}
	if errors.Is(err, avrofile.ErrDamaged) {
		if now, nerr := m.extent(ctx, c, 0); nerr == nil && now.genesis() > s.From {
			return errDropped(c, s.From)
		}
	}
	return err
}

// readSome reads the beginning of s: from segments as far as they go, or from one log. It returns
// where it stopped.
func (m *logs) readSome(ctx context.Context, c chainID, e extent, s record.Span, f func(commit) error) (at int64, err error) {
	missing := error(objstore.ErrNotFound)
	if s.From >= e.end.folded {
		var refused error
		at, err = m.readLog(ctx, c, e, s, func(c commit) error {
			refused = f(c)
			return refused
		})
		if refused == nil && errors.Is(err, avrofile.ErrDamaged) && m.refilled(ctx, c, at) {
			s.From = at
		} else if !errors.Is(err, objstore.ErrNotFound) {
			return at, err
		}
		missing = err // the objects may have been folded and deleted since
	}
	at, err = newHistory(m.reader.bucket, m.reader.stream, c).read(ctx, s, f)
	if errors.Is(err, objstore.ErrArchived) {
		return at, m.locateArchived(ctx, c, record.Span{From: at, To: e.end.folded}, err)
	}
	if at > s.From && errors.Is(err, objstore.ErrNotFound) {
		err = nil
	}
	if at == s.From && (err == nil || errors.Is(err, objstore.ErrNotFound)) {
		err = fmt.Errorf("%w: offset %d of %v not found in any segment or log: %w", avrofile.ErrDamaged, at, c.partition, missing)
	}
	return at, err
}

// refilled reports whether a segment has an offset that is not folded yet, as after Refill.
func (m *logs) refilled(ctx context.Context, c chainID, offset int64) bool {
	end, _, err := newHistory(m.reader.bucket, m.reader.stream, c).end(ctx)
	return err == nil && end > offset
}

// newest returns the newest object of the log of a share, as found after the given time, and when that
// was. It looks again if the share did not reach up to next then: the log may have got the partition
// since.
func (m *logs) newest(ctx context.Context, place int32, sh share, next int64, after time.Time) (*logObject, time.Time, error) {
	o, at, err := m.reader.newest(ctx, sh.Log, after)
	if err != nil {
		return nil, at, err
	}
	if r, ok := o.reached(place); ok && r.holds(sh.Term, next-1) {
		return o, at, nil
	}
	return m.reader.newest(ctx, sh.Log, time.Now())
}

// last returns the number of an object behind which a share has nothing more.
func (m *logs) last(ctx context.Context, e extent, sh share, end int64) (int64, error) {
	if end == OpenEnd {
		return e.newest, nil
	}
	o, _, err := m.newest(ctx, e.place, sh, end, time.Time{})
	if err != nil {
		return 0, err
	}
	return o.number, nil
}

// readLog reads from the log that has the beginning of s, as far as that log counts. If the log lacks
// it, the error is ErrNotFound.
func (m *logs) readLog(ctx context.Context, c chainID, e extent, s record.Span, f func(commit) error) (at int64, err error) {
	sh, end, ok := e.owned.holding(s.From)
	if !ok {
		return s.From, fmt.Errorf("%w: a log containing offset %d", objstore.ErrNotFound, s.From)
	}
	newest, err := m.last(ctx, e, sh, end)
	if err != nil {
		return s.From, err
	}
	at, err = m.reader.share(ctx, sh, e.place, c.of, record.Span{From: s.From, To: min(s.To, end)}, newest, f)
	switch {
	case at > s.From && errors.Is(err, objstore.ErrNotFound):
		err = nil
	case at == s.From && err == nil:
		err = fmt.Errorf("%w: offset %d in log %s", objstore.ErrNotFound, at, sh.Log)
	}
	return at, err
}

// written implements medium.
func (m *logs) written(ctx context.Context, c chainID, offset int64) (at time.Time, ok bool, err error) {
	e, err := m.extent(ctx, c, asof.Age(ctx, noteEvery))
	if err != nil || offset >= e.end.next {
		return at, false, err
	}
	if offset >= e.end.folded {
		if at, ok, err = m.writtenInLog(ctx, e, offset); err == nil || !m.refilled(ctx, c, offset) {
			return at, ok, err
		}
	}
	return newHistory(m.reader.bucket, m.reader.stream, c).written(ctx, offset)
}

func (m *logs) writtenInLog(ctx context.Context, e extent, offset int64) (at time.Time, ok bool, err error) {
	sh, end, ok := e.owned.holding(offset)
	if !ok {
		return at, false, nil
	}
	last, err := m.last(ctx, e, sh, end)
	if err != nil {
		return at, false, err
	}
	number, err := m.reader.seek(ctx, sh, e.place, offset, last)
	if err != nil {
		return at, false, err
	}
	_, entry, err := m.reader.locate(ctx, sh.Log, number, e.place)
	if err != nil {
		return at, false, err
	}
	return time.UnixMilli(entry.block.written).UTC(), entry.hasBlock, nil
}

// weigh implements medium. Each offset counts as the mean of all that the chain has ever had.
func (m *logs) weigh(ctx context.Context, c chainID, s record.Span, head sinks.Head) (int64, error) {
	e, err := m.extent(ctx, c, time.Second)
	return int64(float64(e.end.bytes) * float64(s.Len()) / float64(max(1, head.Next-e.owned.Genesis))), err
}

// segments implements medium.
func (m *logs) segments(ctx context.Context, c chainID) (out []Segment, err error) {
	all, err := newHistory(m.reader.bucket, m.reader.stream, c).segments(ctx, record.Span{From: 0, To: math.MaxInt64})
	for _, s := range all {
		out = append(out, s.Segment)
	}
	return out, err
}

// verify implements medium.
func (m *logs) verify(v *verifier) error {
	e, err := m.extent(v.ctx, v.id, 0)
	if errors.Is(err, avrofile.ErrDamaged) {
		v.found(Damaged, pathOf(err, m.owners.Dir), -1, OpenEnd, err.Error())
		return nil
	}
	if err != nil {
		return err
	}
	v.id.genesis, v.folded = e.genesis(), e.end.folded
	v.at = max(v.at, v.id.genesis)
	if err := newHistory(m.reader.bucket, m.reader.stream, v.id).verify(v); err != nil {
		return err
	}
	for v.at < e.end.next {
		sh, _, _ := e.owned.holding(v.at)
		series := logSeries(m.reader.bucket, m.reader.stream, sh.Log)
		at, err := m.readSome(v.ctx, v.id, e, record.Span{From: v.at, To: e.end.next}, func(c commit) error {
			v.covers(c, series.Dir, -1)
			c.release()
			return nil
		})
		if v.at = max(v.at, at); err == nil {
			continue
		}
		if !errors.Is(err, avrofile.ErrDamaged) && !errors.Is(err, objstore.ErrNotFound) {
			return err
		}
		next, nerr := m.next(v.ctx, sh, e, v.at)
		if nerr != nil {
			return nerr
		}
		v.found(Damaged, pathOf(err, series.Dir), -1, next, err.Error())
		v.at = next
	}
	return nil
}

// pathOf returns the key of the object that an error is about.
func pathOf(err error, otherwise string) string {
	if of := (*objectError)(nil); errors.As(err, &of) {
		return of.key
	}
	return otherwise
}

// next finds the first offset behind at that a share may still have: that of the next block that can
// be read, or of the next share.
func (m *logs) next(ctx context.Context, sh share, e extent, at int64) (int64, error) {
	_, end, _ := e.owned.holding(at)
	series := logSeries(m.reader.bucket, m.reader.stream, sh.Log)
	items, err := series.Between(ctx, 0, math.MaxInt64)
	if err != nil {
		return 0, err
	}
	for _, i := range items {
		_, entry, err := m.reader.locate(ctx, sh.Log, i.Number, e.place)
		if err != nil && !errors.Is(err, avrofile.ErrDamaged) && !errors.Is(err, objstore.ErrNotFound) {
			return 0, err
		}
		if err != nil {
			continue
		}
		if b := entry.block; entry.hasBlock && b.term == sh.Term && b.first > at && b.first < end {
			return b.first, nil
		}
	}
	return min(end, e.end.next), nil
}
