package postgres

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/driver"
)

// Every selected table is a log. A stopped table belongs to no session, and opening its log fails with the reason, which
// the status and `run --once` then report.

func (o *origin) Logs(ctx context.Context) (logs []driver.Log, err error) {
	p, err := o.list(ctx)
	if err != nil {
		return nil, classify(err)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	var names []string
	for _, t := range p.tables {
		if t.Member == "" && isUnpublished(o.stopped[t.Name]) {
			p.stopped[t.Name] = o.stopped[t.Name]
		} else {
			names = append(names, t.Name)
		}
	}
	for _, name := range o.listed {
		if p.stopped[name] == nil && !slices.Contains(names, name) {
			o.deps.Log.Warn("a table was dropped, renamed or unpublished, and is no longer read; its rows stay in the sinks", "table", name)
		}
	}
	o.stopped = p.stopped
	o.relist(names)
	for _, name := range slices.Concat(names, slices.Sorted(maps.Keys(p.stopped))) {
		logs = append(logs, driver.Log{Topic: name})
	}
	return logs, nil
}

// list reads the selected tables. It also measures the slot, which must continue while no session can start.
func (o *origin) list(ctx context.Context) (p publication, err error) {
	ctx, cancel := context.WithTimeout(ctx, catalogWithin)
	defer cancel()
	db, err := o.server.sql(ctx)
	if err != nil {
		return p, err
	}
	defer hangUp(db.Conn)
	slot, err := db.Slot(ctx, o.config.Slot)
	if err != nil {
		return p, err
	}
	var retained int64
	if slot != nil {
		retained = slot.Retained
	}
	o.deps.Measure(sources.GaugeRetainedBytes, float64(retained))
	o.hasSlot.Store(slot != nil)
	var excluded exclusions
	if len(o.config.ExcludeColumns) > 0 {
		m, err := readMark(ctx, o.deps.Store)
		if err != nil {
			return p, err
		}
		if m != nil {
			excluded = m.Excluded
		}
	}
	if p, err = o.config.readPublication(ctx, db, excluded); err != nil {
		return p, err
	}
	return p, p.empty()
}

// relist sets the tables of the next session, and ends the current one if any has left. The lock is held.
func (o *origin) relist(names []string) (left bool) {
	left = slices.ContainsFunc(o.listed, func(name string) bool { return !slices.Contains(names, name) })
	if left && o.end != nil {
		o.end(driver.ErrReopen)
	}
	o.listed = names
	for _, r := range o.waiting {
		o.admit(r)
	}
	o.startIfReady()
	return left
}

// admit fails a waiting reader if its table is stopped, and otherwise ends the session that lacks it. The lock is held.
func (o *origin) admit(r *reader) {
	if err := o.stopped[r.table]; err != nil {
		if len(o.listed) == 0 && o.hasSlot.Load() {
			err = fmt.Errorf("every table is stopped, so replication slot %s does not advance and the server retains WAL: %w", o.config.Slot, err)
		}
		r.err = err
		close(r.over)
		delete(o.waiting, r.table)
	} else if o.end != nil && slices.Contains(o.listed, r.table) {
		o.end(driver.ErrReopen)
	}
}

// stopTables stops tables until the next listing, and reports whether any of them was being read.
func (o *origin) stopTables(reasons map[string]error) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	maps.Copy(o.stopped, reasons)
	return o.relist(slices.DeleteFunc(slices.Clone(o.listed), func(name string) bool { return reasons[name] != nil }))
}

// enlist makes a reader wait for the next session, or fail if its table is stopped.
func (o *origin) enlist(ctx context.Context, r *reader) error {
	o.mu.Lock()
	retry := isUnpublished(o.stopped[r.table])
	o.mu.Unlock()
	if retry {
		if err := o.publishAgain(ctx, r.table); err != nil {
			return err
		}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if retry && isUnpublished(o.stopped[r.table]) {
		delete(o.stopped, r.table)
		o.listed = append(o.listed, r.table)
	}
	o.waiting[r.table] = r
	o.admit(r)
	o.startIfReady()
	return nil
}
