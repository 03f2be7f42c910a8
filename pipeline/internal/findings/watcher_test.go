package findings

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/change/standing"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/internal/process/notice"
)

// unreadableBucket is the bucket of a node that has lost its access.
type unreadableBucket struct{ objstore.Bucket }

func (unreadableBucket) Read(context.Context, string) ([]byte, error) { return nil, storetest.ErrFault }

func TestANodeThatCannotReadTheLogDoesNotPollForOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		var boards [2]*notice.Board
		for i := range boards {
			boards[i] = notice.NewBoard(func(topic string) {
				boards[1-i].Receive(notice.Delivery{Foreign: []string{topic}, Complete: true})
			})
		}
		running.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(time.Second) {
				for _, board := range boards {
					board.Receive(notice.Delivery{Complete: true})
				}
			}
		})
		log := standing.Store{Bucket: storetest.NewFaultBucket(), Stream: "s"}
		var nodes [2]*Watcher
		for i := range nodes {
			nodes[i] = NewWatcher(WatcherOptions{Store: log, Notices: boards[i], Log: slog.New(slog.DiscardHandler), Changed: func() {}})
			if err := nodes[i].Sync(ctx); err != nil {
				t.Fatal(err)
			}
		}
		failing, sound := nodes[0], nodes[1]
		failing.opt.Store.Bucket = unreadableBucket{log.Bucket}
		time.Sleep(time.Second)
		running.Go(func() { sound.Run(ctx) })
		time.Sleep(time.Second) // the node that has announced last polls for both
		running.Go(func() { failing.Run(ctx) })
		time.Sleep(2 * time.Minute)

		if _, err := log.Record(ctx, standing.Check{Found: []change.Finding{{Kind: change.Lost, Sink: "lake"}}}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(pollEvery + 5*time.Second)
		if known := sound.Standing().open; len(known) != 1 {
			t.Errorf("the node that can read the log knows the findings %v, want one", known)
		}
	})
}
