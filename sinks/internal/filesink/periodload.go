package filesink

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
	"github.com/stream-arrow/twgd/sinks/internal/rowspill"
)

// uploadsAtOnce is how many files of one range are being published at a time.
const uploadsAtOnce = 8

// periodLoad writes a range as one file per period. Most ranges have one period, so the rows of the
// first are encoded at once, by the embedded load. All others wait in a spill and are encoded one period
// at a time by Commit, so that memory does not grow with the number of periods.
type periodLoad struct {
	*load
	first Period
	spill *rowspill.Spill // nil before the first row

	// replaces has the number of erased rows of each file that Commit overwrites. It is nil unless the
	// range is being rebuilt.
	replaces map[Period]int64

	mu     sync.Mutex
	stored map[Period]int64 // sizes of the files that earlier attempts have published
}

// Add implements sinks.Writer.
func (l *periodLoad) Add(b *sinks.Batch) error {
	if l.replaces != nil {
		if err := l.assume(b); err != nil {
			return err
		}
	}
	if err := l.admit(b); err != nil || len(b.Records) == 0 {
		return err
	}
	by := l.sink.by
	if l.spill == nil {
		l.first, l.spill = by.of(&b.Records[0]), rowspill.New(l.sink.options.SpoolDir, l.sink.options.SpillMemory, l.layout.Shape())
	}
	healthy := l.spill.Err() == nil
	for from, to := range l.accepted(b) {
		for i := from; i < to; i++ {
			if at := by.of(&b.Records[i]); at != l.first {
				l.addFirst(b, from, i)
				l.spill.Add(at, b, i)
				from = i + 1
			}
		}
		l.addFirst(b, from, to)
	}
	if err := l.spill.Err(); err != nil && healthy {
		l.sink.options.Log.Warn("cannot write a temporary file; keeping rows in memory", "error", err)
	}
	return nil
}

func (l *periodLoad) addFirst(b *sinks.Batch, from, to int) {
	if from < to {
		l.writer.Add(b, from, to)
	}
}

// Size implements sinks.Writer.
func (l *periodLoad) Size() sinks.Size {
	size := l.load.Size()
	if l.spill != nil {
		more := l.spill.Size()
		size.Rows, size.Held, size.Out = size.Rows+more.Rows, size.Held+more.Held, size.Out+more.Out
	}
	return size
}

// periods returns the periods that have rows, in ascending order.
func (l *periodLoad) periods() (out []Period) {
	if l.spill != nil {
		out = l.spill.Keys()
	}
	if l.rows() > 0 {
		out = append(out, l.first)
	}
	slices.Sort(out)
	return out
}

// Commit implements sinks.Writer.
func (l *periodLoad) Commit(ctx context.Context, report sinks.Report) (sinks.Receipt, error) {
	return l.commit(ctx, report, l.Size().Rows, l.publishAll)
}

// publishAll stores the manifest and its files, and returns the size of the files.
func (l *periodLoad) publishAll(ctx context.Context) (bytes int64, err error) {
	if l.rows() > 0 {
		l.erased = l.replaces[l.first]
	}
	if err := l.finish(); err != nil {
		return 0, encodingFault(err)
	}
	periods := l.periods()
	if len(periods) == 0 && l.replaces == nil {
		return 0, nil
	}
	l.finished = true
	if err := l.layout.Announce(ctx, l.partition, periods); err != nil {
		return 0, err
	}
	if l.replaces == nil {
		periods, err = l.claim(ctx, periods)
	} else {
		periods, err = l.extend(ctx, periods)
	}
	if err == nil {
		err = l.storeFiles(ctx, periods)
	}
	for _, size := range l.stored {
		bytes += size
	}
	return bytes, err
}

// claim creates the manifest and returns its periods. The first manifest of a range wins.
func (l *periodLoad) claim(ctx context.Context, periods []Period) ([]Period, error) {
	s := l.sink
	key := s.manifestKey(l.partition, l.span)
	err := s.options.Bucket.Create(ctx, key, s.by.encodeManifest(periods))
	if err == nil {
		return periods, nil
	}
	if !errors.Is(err, objstore.ErrExists) {
		return nil, Classify("create "+key, err)
	}
	listed, err := s.readManifest(ctx, l.partition, l.span)
	if len(listed) == 0 {
		return nil, cmp.Or[error](err, Classify("read "+key, errors.New("it was deleted meanwhile")))
	}
	for _, at := range periods {
		if _, found := slices.BinarySearch(listed, at); !found {
			return nil, Blocked(fmt.Sprintf("%s does not list %s, so its writer rejected rows that are accepted now: delete it and the files of its offsets", key, s.by.Folder(at)))
		}
	}
	return listed, nil
}

// extend replaces the manifest of a range that is being rebuilt, and returns all of its periods.
// A new period first gets an empty file, so that a crash leaves the range whole and no row unlisted.
func (l *periodLoad) extend(ctx context.Context, periods []Period) ([]Period, error) {
	all := slices.Collect(maps.Keys(l.replaces))
	for _, at := range periods {
		if _, listed := l.replaces[at]; !listed {
			if err := l.storeEmpty(ctx, at); err != nil {
				return nil, err
			}
			all = append(all, at)
		}
	}
	key := l.sink.manifestKey(l.partition, l.span)
	if slices.Sort(all); len(all) == 0 {
		return nil, deleteAll(ctx, l.sink.options.Bucket, []string{key})
	}
	if err := l.sink.options.Bucket.Replace(ctx, key, l.sink.by.encodeManifest(all)); err != nil {
		return nil, Classify("replace "+key, err)
	}
	for _, at := range all { // a retry must not empty the new files again
		if _, listed := l.replaces[at]; !listed {
			l.replaces[at] = 0
		}
	}
	return all, nil
}

func (l *periodLoad) storeEmpty(ctx context.Context, at Period) error {
	f, err := l.encode(at, false)
	if err == nil {
		defer f.spool.Discard()
		_, err = l.store(ctx, at, f)
	}
	return err
}

// storeFiles encodes the files one after another, and publishes several at a time.
func (l *periodLoad) storeFiles(ctx context.Context, periods []Period) (failed error) {
	if l.stored == nil {
		l.stored = map[Period]int64{}
	}
	var uploads sync.WaitGroup
	slots := make(chan struct{}, uploadsAtOnce)
	ended := func(at Period, size int64, err error) {
		l.mu.Lock()
		defer l.mu.Unlock()
		if failed = cmp.Or(failed, err); err == nil {
			l.stored[at] = size
		}
		<-slots
	}
	for _, at := range slices.DeleteFunc(slices.Clone(periods), func(at Period) bool { _, done := l.stored[at]; return done }) {
		slots <- struct{}{}
		l.mu.Lock()
		stop := failed != nil
		l.mu.Unlock()
		if stop {
			break
		}
		if at == l.first && l.rows() > 0 {
			uploads.Go(func() {
				size, err := l.store(ctx, at, encoded{l.spool, l.footer()})
				ended(at, size, err)
			})
		} else if f, err := l.encode(at, true); err != nil {
			ended(at, 0, err)
		} else {
			uploads.Go(func() {
				defer f.spool.Discard()
				size, err := l.store(ctx, at, f)
				ended(at, size, err)
			})
		}
	}
	uploads.Wait()
	return failed
}

// encode returns a file with the spilled rows of a period, or without rows. The caller discards its spool.
func (l *periodLoad) encode(at Period, withRows bool) (f encoded, err error) {
	s := l.sink
	f = encoded{parquetfile.NewSpool(s.options.Bucket), l.footer()}
	w := l.layout.NewEncoder(f.spool)
	defer w.Discard()
	if withRows && l.spill != nil {
		err = l.spill.Read(at, func(b *sinks.Batch) {
			b.Partition = l.partition
			w.Add(b, 0, len(b.Records))
		})
	}
	if f.footer.Rows, f.footer.Erased = w.Rows(), l.replaces[at]; err == nil {
		err = w.Finish(f.footer)
	}
	if err != nil {
		return f, errors.Join(encodingFault(err), f.spool.Discard())
	}
	return f, nil
}

// store publishes a file, or replaces it in a range that is being rebuilt. It returns the file's size.
func (l *periodLoad) store(ctx context.Context, at Period, f encoded) (int64, error) {
	key := l.sink.periodKey(l.partition, l.span, at)
	if l.replaces != nil {
		return replaceFile(ctx, key, f.spool)
	}
	return l.sink.publishFile(ctx, key, f)
}

// Discard implements sinks.Writer.
func (l *periodLoad) Discard() {
	if l.spill != nil {
		l.spill.Close()
	}
	l.load.Discard()
}
