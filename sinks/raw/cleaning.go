package raw

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
)

// cleaning deletes objects of logs that segments have had for a period: those were folded at the end
// of the period in which they were written, or before. One process does it for all logs.
//
// The newest object of a log stays as long as the log owns or claims a partition: it alone knows where
// that ends. Names in logs are never used again, so a process that slept through it can do no harm.
// Objects are judged only by an owner table that is newer than they are, so a wrong clock can do none either.
type cleaning struct {
	m      *logs
	before time.Time // objects that were written later stay
	table  *ownerTable
	entry  int64           // the number of the table
	folded []int64         // by place: how far segments go
	owns   map[string]bool // logs that own or claim partitions
}

// logLister returns at least those logs that have an object from before a time.
type logLister func(ctx context.Context, before time.Time) ([]string, error)

func (m *logs) allLogs(ctx context.Context, _ time.Time) ([]string, error) {
	return m.reader.bucket.Dirs(ctx, m.reader.stream+"/logs/")
}

// clean deletes what is not needed any more, and returns how many objects there were. It does
// nothing if another process has to.
func (m *logs) clean(ctx context.Context, now time.Time, period time.Duration, list logLister) (deleted int, err error) {
	c, err := m.newCleaning(ctx, now.Add(-2*period))
	if err != nil {
		return 0, err
	}
	m.leftCleaning = !m.cleans(c.table)
	if m.leftCleaning {
		return 0, nil
	}
	if err := c.look(ctx); err != nil {
		return 0, err
	}
	names, err := list(ctx, c.before)
	if err != nil {
		return 0, fmt.Errorf("listing the logs: %w", err)
	}
	for _, name := range names {
		n, err := c.log(ctx, name)
		if deleted += n; err != nil {
			return deleted, err
		}
	}
	return deleted, nil
}

func (m *logs) newCleaning(ctx context.Context, before time.Time) (*cleaning, error) {
	if err := m.owners.refresh(ctx, time.Now()); err != nil {
		return nil, err
	}
	table, entry := m.owners.known()
	return &cleaning{m: m, before: before, table: table, entry: entry, folded: make([]int64, len(table.Partitions)), owns: map[string]bool{}}, nil
}

// lateCleaningTime limits cleanLate, which continues while the process stops.
const lateCleaningTime = 5 * time.Second

// cleanLate deletes the unneeded objects of this process's log, however young they are. Object late has arrived
// so late that an erasure of its records may have stopped waiting for this process.
func (m *logs) cleanLate(ctx context.Context, late int64) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lateCleaningTime)
	defer cancel()
	c, err := m.newCleaning(ctx, time.Now())
	if err == nil {
		err = c.look(ctx)
	}
	if err == nil {
		c.before = time.UnixMilli(math.MaxInt64) // the store's clock may be ahead
		_, err = c.log(ctx, m.log.name)
	}
	var left []objstore.Item
	if err == nil {
		left, err = m.log.Between(ctx, late, late+1)
	}
	if len(left) > 0 || err != nil {
		m.warn("an outdated commit may have records that were erased meanwhile; it expires after two to three raw.fold periods", "log", m.log.name, "error", err)
	}
}

// cleans reports whether this process was the last one that has taken a partition over. If it ends,
// a reader or an Adopter takes that partition over, and is the last one then.
func (m *logs) cleans(table *ownerTable) bool {
	var last share
	for i := range table.Partitions {
		if owner, ok := table.Partitions[i].owner(); ok && owner.Term >= last.Term {
			last = owner
		}
	}
	return last.Log == m.log.name
}

// look finds how far each partition is folded, from the newest objects of the logs that own them.
func (c *cleaning) look(ctx context.Context) error {
	for place := range c.table.Partitions {
		c.owns[c.table.Partitions[place].holder().Log] = true
		owner, ok := c.table.Partitions[place].owner()
		if !ok {
			continue
		}
		c.owns[owner.Log] = true
		newest, _, err := c.m.reader.newest(ctx, owner.Log, c.before)
		if err != nil {
			return err
		}
		if end, ok := newest.end(int32(place)); ok {
			c.folded[place] = end.folded
		}
	}
	return nil
}

// needed reports whether an object, or one before it in its log, has something that counts and that
// no segment has.
func (c *cleaning) needed(log string, index *logIndex) bool {
	for _, e := range index.reaches {
		if int(e.place) >= len(c.table.Partitions) {
			return true // the partition is new
		}
		logs := c.table.Partitions[e.place].Logs
		for i, sh := range logs {
			end := e.next
			if i+1 < len(logs) {
				end = min(end, logs[i+1].From)
			}
			if sh.Log == log && sh.Term <= e.term && end > max(sh.From, c.folded[e.place]) {
				return true
			}
		}
	}
	return false
}

// log deletes the objects of one log, the oldest ones first, so that a reader that misses one knows
// that those before it are gone too.
func (c *cleaning) log(ctx context.Context, name string) (deleted int, err error) {
	series := logSeries(c.m.reader.bucket, c.m.reader.stream, name)
	newest, found, err := series.Newest(ctx)
	if err != nil || !found {
		return 0, err
	}
	low, high := int64(-1), newest.Number+1 // low is not needed, high is or does not exist
	if c.owns[name] {
		high = newest.Number
	}
	for low+1 < high {
		middle := low + (high-low)/2
		index, err := c.m.reader.index(ctx, name, middle)
		switch {
		case errors.Is(err, objstore.ErrNotFound):
			low = middle
		case err != nil:
			return 0, err
		case c.needed(name, index):
			high = middle
		default:
			low = middle
		}
	}
	if low < 0 {
		return 0, nil
	}
	items, err := series.Between(ctx, 0, low+1)
	if err != nil {
		return 0, err
	}
	for i, item := range items {
		if !item.Time.Before(c.before) {
			items = items[:i]
			break
		}
	}
	if len(items) == 0 {
		return 0, nil
	}
	if err := c.m.owners.refresh(ctx, time.Now()); err != nil {
		return 0, err
	}
	if _, entry := c.m.owners.known(); entry != c.entry { // the objects may belong to a takeover; the next round decides
		return 0, nil
	}
	err = objstore.Ahead(ctx, parallelReads, parallelReads, items, func(objstore.Item) int64 { return 1 },
		func(ctx context.Context, i objstore.Item) (struct{}, error) {
			return struct{}{}, c.m.reader.bucket.Delete(ctx, i.Key)
		}, func(struct{}) error { deleted++; return nil })
	if err != nil {
		err = fmt.Errorf("deleting compacted log objects: %w", err)
	}
	return deleted, err
}
