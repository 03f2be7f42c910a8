package postgres

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/driver"
)

// Every selected table is a log, and so is a departed one until it is drained. A stopped table belongs to no session, and
// opening its log fails with the reason, which the status and `run --once` then report.

// recallWithin bounds the wait of a listing for raw, once it has an earlier mark to work with.
const recallWithin = 5 * time.Second

func (o *origin) Logs(ctx context.Context) (logs []driver.Log, err error) {
	p, err := o.list(ctx)
	o.mu.Lock()
	defer o.mu.Unlock()
	if code(err) == cannotConnectNow && o.end != nil { // a smart shutdown waits until all connections are closed
		o.end(err)
	}
	if err != nil {
		return nil, classify(err)
	}
	o.warn(&p, o.listedBy)
	names, stopped := slices.Sorted(maps.Keys(p.departed)), p.stoppedLogs()
	for _, t := range p.tables {
		switch {
		case p.departed.has(t.Name):
		case t.Member == "" && isUnpublished(o.stopped[t.Name]):
			stopped[t.Name] = o.stopped[t.Name]
		default:
			names = append(names, t.Name)
		}
	}
	for _, name := range o.listed {
		// A single pass keeps its logs, so that it waits until the sinks have their records.
		if o.deps.Once && stopped[name] == nil && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	o.stopped = stopped
	o.relist(names)
	for _, name := range slices.Concat(names, slices.Sorted(maps.Keys(stopped))) {
		logs = append(logs, driver.Log{Topic: name})
	}
	return logs, nil
}

// Relist implements tablecopy.Relister.
func (o *origin) Relist() <-chan struct{} { return o.relisting }

// listAgain asks for a listing, and lets the next session wait for the logs of some tables.
func (o *origin) listAgain(awaited ...string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, name := range awaited {
		delete(o.stopped, name)
		if !slices.Contains(o.listed, name) {
			o.listed = append(o.listed, name)
		}
	}
	select {
	case o.relisting <- struct{}{}:
	default:
	}
}

// recall reads the mark and the definitions for a listing. While raw is unavailable, the earlier ones will do, because a
// session checks that it has the logs that it needs.
func (o *origin) recall(ctx context.Context) error {
	if o.listedBy != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, recallWithin)
		defer cancel()
	}
	m, err := readMark(ctx, o.deps.Store)
	if err == nil {
		o.listedBy = m
		err = o.definitions.Load(ctx)
	}
	if o.listedBy != nil {
		return nil
	}
	return err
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
	if err := o.recall(ctx); err != nil {
		return p, err
	}
	var excluded exclusions
	if o.listedBy != nil {
		excluded = o.listedBy.Excluded
	}
	if p, err = o.config.readPublication(ctx, db, excluded); err != nil {
		return p, err
	}
	p.findDepartures(o.listedBy)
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
