package delta

import (
	"context"
	"testing"

	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/delta/internal/txlog"
	"github.com/stream-arrow/twgd/sinks/internal/fleettest"
)

func (l *lake) fleetFixture() fleettest.Fixture {
	return fleettest.Fixture{Sink: func() sinks.Sink { return l.sink() }, Batch: rows, Partition: partition}
}

func TestNodesShareTheirCommits_Slow(t *testing.T) {
	fleettest.Run(t, func(t *testing.T) fleettest.Fixture { return newLake(t).fleetFixture() })
}

func TestOfferedFilesAreNotCommittedAfterTheTableHasChanged(t *testing.T) {
	changes := map[string]func(*lake){
		"a fence":    func(l *lake) { l.commit(txlog.Action{Txn: &txlog.Txn{App: fenceApp, Version: 99}}) },
		"a property": func(l *lake) { l.setProperty("owner", "sales") },
	}
	for name, change := range changes {
		t.Run(name, func(t *testing.T) {
			l := newLake(t)
			f := fleettest.New(t, l.fleetFixture(), 2)
			f.Round(0, 1)
			f.Calls.Store(0)
			f.Network = func(ctx context.Context, deliver func(context.Context) ([]byte, error)) ([]byte, error) {
				if f.Calls.Load() == 1 {
					change(l)
				}
				return deliver(ctx)
			}
			for node := range f.Sinks {
				must(0, f.Write(node, rows(partition(int32(node)), 1, 2)))
			}
			if err := f.Check(2); err != nil || f.Calls.Load() != 2 {
				t.Errorf("%d offers: %v", f.Calls.Load(), err)
			}
			if stored, live := l.stored(".parquet"), l.view().state.Files; len(stored) != len(live) {
				t.Errorf("the table has %d of the files %v", len(live), stored)
			}
		})
	}
}
