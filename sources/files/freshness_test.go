package files

import (
	"context"
	"fmt"
	"log/slog"
	"regexp"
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

// place says where the files of a trial are, and which node lists them.
type place string

const (
	directory    place = "a directory"
	ownBucket    place = "a bucket"
	sharedBucket place = "a bucket that another node lists"
)

// lagTrial uploads a file every few seconds, and compares the lag that the source reports with the files that it has read.
type lagTrial struct {
	poll, settle, listing, opening time.Duration
	place                          place
}

const (
	lagSamples  = 1200
	sampleEvery = time.Second / 2
)

// emptyFolder returns the folder of the trial, and a function that adds a file to it.
func (trial lagTrial) emptyFolder(f *fixture) (in folder.Folder, put func(name, content string)) {
	if trial.place == directory {
		dir, err := folder.Open(f.Context(), string(f.config.From), false)
		f.must(err)
		return dir, f.write
	}
	bucket := storetest.NewFaultBucket()
	f.config.From = "mem://slow/in"
	return folder.InBucket(bucket, "in"), func(name, content string) { bucket.Put("in/"+name, []byte(content)) }
}

// run fails if a lag of zero hides a file for longer than the manual allows. It returns how many samples had an unknown lag.
func (trial lagTrial) run(f *fixture) (unknown int) {
	in, put := trial.emptyFolder(f)
	slow := slowFolder{in, trial.listing, trial.opening}
	f.config.Poll, f.config.Settle = config.Duration(trial.poll), config.Duration(trial.settle)
	deps := f.services.Deps()
	deps.Log = slog.New(slog.NewTextHandler(&f.log, &slog.HandlerOptions{Level: slog.LevelWarn}))
	if trial.place == sharedBucket {
		defer f.startLister(slow, &deps)()
	}
	f.reader = sourcetest.Read(f.T, driver.New(newOrigin(&f.config, slow, deps), driver.Options{Traits: traits, ID: originID, Leased: true}, deps), f.gate)
	defer f.stop()
	f.reader.Until("the first listing", func() bool { return len(f.reader.Ends) > 0 })

	allowed := 3*(trial.poll+time.Second) + trial.settle + sampleEvery
	var uploads []time.Time
	for i := range lagSamples {
		if i%47 == 0 {
			put(fmt.Sprintf("%04d.csv", i), fmt.Sprintf("id,n\n1,%d\n", i)) // a small CSV file waits for settle in a directory too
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
	follower := notice.NewBoard(func(string) {}) // so the lister never yields its turn
	// A board orders notices and reads by their times. The delays differ so that, as with a real clock, a notice
	// never arrives in the same nanosecond in which an unrelated read has begun.
	var delay time.Duration
	lister := notice.NewBoard(func(topic string) {
		delay += time.Microsecond
		time.AfterFunc(delay, func() { follower.Receive(notice.Delivery{Foreign: []string{topic}, Complete: true}) })
	})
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

var suggestedPoll = regexp.MustCompile(`suggested_poll=(\S+)`)

// observe runs the trial. It returns how many samples had an unknown lag, and the poll that the log suggests, or zero.
func (trial lagTrial) observe(t *testing.T) (unknown int, suggested time.Duration) {
	inBubble(t, func(f *fixture) {
		unknown = trial.run(f)
		if match := suggestedPoll.FindStringSubmatch(f.log.String()); match != nil {
			var err error
			suggested, err = time.ParseDuration(match[1])
			f.must(err)
		}
	})
	return unknown, suggested
}

// forEachLagTrial runs a subtest for each place, with and without settling files.
func forEachLagTrial(t *testing.T, trial lagTrial, test func(*testing.T, lagTrial)) {
	for _, trial.settle = range []time.Duration{0, 5 * time.Second, 30 * time.Second} {
		for _, trial.place = range []place{directory, ownBucket, sharedBucket} {
			name := fmt.Sprintf("%s, listing %v, settle %v", trial.place, trial.listing, trial.settle)
			t.Run(name, func(t *testing.T) { test(t, trial) })
		}
	}
}

func TestQuickListingsKeepTheLagKnown(t *testing.T) {
	for _, listing := range []time.Duration{time.Second / 10, 2300 * time.Millisecond} {
		forEachLagTrial(t, lagTrial{poll: 10 * time.Second, listing: listing}, func(t *testing.T, trial lagTrial) {
			if unknown, suggested := trial.observe(t); unknown > 0 || suggested > 0 {
				t.Errorf("the lag was unknown in %d of %d samples, and the log suggests a poll of %v", unknown, lagSamples, suggested)
			}
		})
	}
}

func TestSlowListingsWarnOfAPollThatKeepsTheLagKnown(t *testing.T) {
	for _, listing := range []time.Duration{2500 * time.Millisecond, 4 * time.Second, 15 * time.Second} {
		forEachLagTrial(t, lagTrial{poll: 10 * time.Second, listing: listing}, func(t *testing.T, trial lagTrial) {
			unknown, suggested := trial.observe(t)
			if suggested == 0 {
				t.Fatalf("the lag was unknown in %d of %d samples, but the log has no warning", unknown, lagSamples)
			}
			if unknown == 0 && listing > trial.poll {
				t.Error("the lag was always known")
			}
			trial.poll, trial.listing = suggested, listing*5/4 // listings vary
			tolerated := 0
			if trial.place == sharedBucket && trial.settle > 0 {
				tolerated = lagSamples / 100 // a node that is listing cannot fetch the files that the other has just announced
			}
			if unknown, again := trial.observe(t); unknown > tolerated || again > 0 {
				t.Errorf("with a poll of %v, the lag was unknown in %d of %d samples, and the log suggests %v", suggested, unknown, lagSamples, again)
			}
		})
	}
}

func TestVerySlowListingsNeedALongPoll(t *testing.T) {
	for _, where := range []place{directory, ownBucket, sharedBucket} {
		trial := lagTrial{poll: 10 * time.Second, listing: 40 * time.Second, place: where}
		if unknown, suggested := trial.observe(t); unknown == 0 || suggested != 280*time.Second {
			t.Errorf("in %s, the lag was unknown in %d samples, and the log suggests %v; want some, and 4m40s", where, unknown, suggested)
		}
		trial.poll = 200 * time.Second
		if unknown, suggested := trial.observe(t); unknown > 0 || suggested > 0 {
			t.Errorf("in %s with a long poll, the lag was unknown in %d samples, and the log suggests %v", where, unknown, suggested)
		}
	}
}

func TestWarningOfSlowListingsReturnsEachHour(t *testing.T) {
	inBubble(t, func(f *fixture) {
		deps := f.services.Deps()
		deps.Log = slog.New(slog.NewTextHandler(&f.log, nil))
		o := newOrigin(&f.config, slowFolder{Folder: folder.InBucket(storetest.NewFaultBucket(), "in"), listing: time.Minute}, deps)
		_, err := o.Logs(f.Context())
		f.must(err)
		time.Sleep(150 * time.Minute)
		f.must(o.Close())
		if warnings := len(suggestedPoll.FindAllString(f.log.String(), -1)); warnings != 3 {
			f.Errorf("%d warnings in two and a half hours; want 3", warnings)
		}
	})
}

func TestLagShowsAFileWhileItIsFetched(t *testing.T) {
	inBubble(t, func(f *fixture) { lagTrial{poll: time.Second, opening: 10 * time.Second, place: sharedBucket}.run(f) })
}
