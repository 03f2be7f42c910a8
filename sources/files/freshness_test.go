package files

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/internal/process/notice"
	"github.com/stream-arrow/twgd/internal/process/retry"
	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/driver"
	"github.com/stream-arrow/twgd/sources/files/internal/folder"
	"github.com/stream-arrow/twgd/sources/sourcetest"
)

// slowFolder returns listings that are outdated by listing, and opens files after opening.
type slowFolder struct {
	folder.Folder
	listing, opening time.Duration
}

func (f slowFolder) List(ctx context.Context) (folder.Listing, error) {
	listing, err := f.Folder.List(ctx)
	if err != nil {
		return listing, err
	}
	return listing, retry.Sleep(ctx, f.listing)
}

func (f slowFolder) Open(ctx context.Context, name string, listed folder.Stat) (folder.File, error) {
	if err := retry.Sleep(ctx, f.opening); err != nil {
		return nil, err
	}
	return f.Folder.Open(ctx, name, listed)
}

// lagTrial uploads a file every few seconds, and compares the lag that the source reports with the files that it has read.
type lagTrial struct {
	poll, listing, opening time.Duration
	follower               bool // another node lists the bucket
}

const (
	lagSamples  = 1200
	sampleEvery = time.Second / 2
)

// run fails if a lag of zero hides a file for longer than the manual allows. It returns how many samples had an unknown lag.
func (trial lagTrial) run(f *fixture) (unknown int) {
	bucket := storetest.NewFaultBucket()
	slow := slowFolder{folder.InBucket(bucket, "in"), trial.listing, trial.opening}
	f.config.From, f.config.Poll, f.config.Settle = "mem://slow/in", config.Duration(trial.poll), 0
	deps := f.services.Deps()
	deps.Log = slog.New(slog.NewTextHandler(&f.log, &slog.HandlerOptions{Level: slog.LevelWarn}))
	if trial.follower {
		defer f.startLister(slow, &deps)()
	}
	f.reader = sourcetest.Read(f.T, driver.New(newOrigin(&f.config, slow, deps), driver.Options{Traits: traits, ID: originID, Leased: true}, deps), f.gate)
	defer f.stop()
	f.reader.Until("the first listing", func() bool { return len(f.reader.Ends) > 0 })

	allowed := 3*(trial.poll+time.Second) + sampleEvery
	var uploads []time.Time
	for i := range lagSamples {
		if i%47 == 0 {
			bucket.Put(fmt.Sprintf("in/%04d.ndjson", i), fmt.Appendf(nil, "{\"n\":%d}\n", i))
			uploads = append(uploads, time.Now())
		}
		f.reader.For(sampleEvery)
		for p, end := range f.reader.Ends {
			read := len(f.reader.Records[p])
			if end < 0 {
				unknown++
			} else if end == f.reader.Next[p] && read < len(uploads) && time.Since(uploads[read]) > allowed {
				f.Fatalf("the lag is zero, although a file has been waiting for %v", time.Since(uploads[read]))
			}
		}
	}
	if f.reader.Total() < len(uploads)/2 {
		f.Fatalf("read %d of %d files", f.reader.Total(), len(uploads))
	}
	return unknown
}

// startLister starts another node, which scans the folder and reads no shard. It connects deps to that node's notices.
func (f *fixture) startLister(in folder.Folder, deps *sources.Deps) (stop func()) {
	var lister, follower *notice.Board
	lister = notice.NewBoard(func(topic string) { follower.Receive(notice.Delivery{Foreign: []string{topic}, Complete: true}) })
	follower = notice.NewBoard(func(string) {}) // so the lister never yields its turn
	ctx, cancel := context.WithCancel(f.Context())
	var delivering sync.WaitGroup
	delivering.Go(func() {
		for ctx.Err() == nil {
			follower.Receive(notice.Delivery{Complete: true})
			_ = retry.Sleep(ctx, time.Second)
		}
	})
	deps.Notices = lister
	other := newOrigin(&f.config, in, *deps)
	_, err := other.Logs(ctx)
	f.must(err)
	deps.Notices = follower
	return func() {
		f.must(other.Close())
		cancel()
		delivering.Wait()
	}
}

func TestZeroLagRestsOnARecentListing(t *testing.T) {
	for name, c := range map[string]struct {
		lagTrial
		known, warned bool
	}{
		"a quick listing":               {lagTrial{poll: 10 * time.Second, listing: time.Second}, true, false},
		"a slow listing":                {lagTrial{poll: 10 * time.Second, listing: 40 * time.Second}, false, true},
		"the poll that the log advises": {lagTrial{poll: 200 * time.Second, listing: 40 * time.Second}, true, false},
	} {
		for _, c.follower = range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, by another node: %v", name, c.follower), func(t *testing.T) {
				inBubble(t, func(f *fixture) {
					if unknown := c.run(f); (unknown == 0) != c.known {
						f.Errorf("the lag was unknown in %d of %d samples", unknown, lagSamples)
					}
					if warned := strings.Contains(f.log.String(), "interval=3m20s"); warned != c.warned {
						f.Errorf("the log has %q", f.log.String())
					}
				})
			})
		}
	}
}

func TestLagShowsAFileWhileItIsFetched(t *testing.T) {
	inBubble(t, func(f *fixture) { lagTrial{poll: time.Second, opening: 10 * time.Second, follower: true}.run(f) })
}
