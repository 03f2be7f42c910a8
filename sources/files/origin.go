package files

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/driver"
	"github.com/stream-arrow/twgd/sources/files/internal/catalog"
	"github.com/stream-arrow/twgd/sources/files/internal/discover"
	"github.com/stream-arrow/twgd/sources/files/internal/folder"
	"github.com/stream-arrow/twgd/sources/internal/filerows"
)

const (
	// markEvery is the number of parts after which a shard's progress is stored for compaction.
	markEvery = 256
	// listingShare keeps the listing of a large folder to a fraction of the time.
	listingShare = 5
	// settlePoll is the interval between scans while a single pass waits for a file.
	settlePoll = 100 * time.Millisecond
)

// origin implements driver.Origin. One goroutine scans the folder, and the readers follow the catalog.
type origin struct {
	deps      sources.Deps
	topic     string
	opt       discover.Options
	poll      time.Duration
	pieceRows int
	folder    folder.Folder
	catalog   *catalog.Catalog
	finder    *discover.Finder
	options   optionsID
	warnings  warnings
	unfilled  *unfilled
	sharing   sharing
	sampler   *sampler // nil without Config.SampleTypes
	tally     *tally   // nil without Deps.Once

	start   sync.Once
	stop    context.CancelFunc
	running sync.WaitGroup
	rescan  chan struct{}

	// The scanning goroutine owns these.
	marked          map[int]uint64
	warnedOfListing time.Time

	mu       sync.Mutex
	status   scanStatus
	suspects map[uint64]bool // files that a reader found changed
	stored   map[int]uint64  // the first part of each shard that raw may lack
}

// scanStatus is what the scans have found so far.
type scanStatus struct {
	loaded     bool      // the catalog has been read, and the folder listed
	completed  time.Time // start of the last complete scan
	covered    time.Time // the catalog has all files that were finished by then
	err        error     // of the last scan
	unreadable map[string]error
	census     discover.Census
	changed    chan struct{} // closed when this status or the catalog changes
}

func newOrigin(c *Config, f folder.Folder, deps sources.Deps) *origin {
	deps.Log = cmp.Or(deps.Log, slog.New(slog.DiscardHandler))
	o := &origin{deps: deps, topic: cmp.Or(c.Topic, deps.Stream), opt: c.discovery(deps.Once), poll: c.poll(f), pieceRows: filerows.PieceRows(c.RateLimit),
		folder: f, catalog: catalog.New(deps.Store), stop: func() {}, rescan: make(chan struct{}, 1),
		marked: map[int]uint64{}, suspects: map[uint64]bool{}, stored: map[int]uint64{}}
	o.opt.Admit = admission{deps.Store, o.opt.Text, c.declared}.admit
	o.unfilled = newUnfilled(c.declared)
	o.finder, o.status.changed = discover.New(f, o.catalog, o.opt, deps.Log), make(chan struct{})
	o.options, o.warnings.log = idOf(c.Format, o.opt.Text), deps.Log
	if c.SampleTypes {
		o.sampler = newSampler(o, c.declared)
	}
	o.sharing = newSharing(c, f, deps)
	o.catalog.Follow(o.sharing.notices, o.sharing.topic)
	if deps.Once {
		o.tally = newTally()
	}
	return o
}

func (o *origin) current() scanStatus {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.status
}

func (o *origin) update(change func(*scanStatus)) {
	o.mu.Lock()
	defer o.mu.Unlock()
	change(&o.status)
	close(o.status.changed)
	o.status.changed = make(chan struct{})
}

func (s scanStatus) wait(ctx context.Context) error {
	select {
	case <-s.changed:
	case <-ctx.Done():
	}
	return ctx.Err()
}

// Logs implements driver.Origin. It includes shards from before Config.Shards was lowered.
func (o *origin) Logs(ctx context.Context) (logs []driver.Log, err error) {
	o.start.Do(func() {
		var life context.Context
		life, o.stop = context.WithCancel(context.WithoutCancel(ctx))
		guard.Go(life, &o.running, func() { o.scanLoop(life) })
	})
	for s := o.current(); !s.loaded; s = o.current() {
		if s.err != nil {
			return nil, s.err
		}
		if err := s.wait(ctx); err != nil {
			return nil, err
		}
	}
	for n := range max(o.opt.Shards, o.catalog.View(0, 0).Shards) {
		logs = append(logs, driver.Log{Topic: o.topic, Number: int32(n)})
	}
	return logs, nil
}

// scanLoop scans until ctx ends. With Deps.Once it scans again only to resolve a problem, or until
// the files have settled.
func (o *origin) scanLoop(ctx context.Context) {
	var deadline time.Time // after which a single pass no longer waits for writers
	early := false         // the last scan came before its poll
	for ctx.Err() == nil {
		result, complete, err := o.scan(ctx, deadline.IsZero() || time.Now().Before(deadline))
		o.mark(ctx)
		if deadline.IsZero() && err == nil {
			deadline = time.Now().Add(2 * max(o.opt.Settle, o.opt.LastLine))
		}
		pause := o.poll
		if err == nil && !complete {
			pause = min(pause, settlePoll)
		}
		// At most every other scan is early, so that a steady flow of files does not override poll.
		if early = !early && len(result.Settling) > 0 && o.opt.Settle > 0; early {
			pause = min(pause, o.opt.Settle)
		}
		if o.deps.Once && complete && len(result.Unreadable) == 0 {
			select {
			case <-o.rescan:
			case <-ctx.Done():
			}
		}
		o.warnOfSlowListing(result.Listing)
		o.awaitTurn(ctx, max(pause, listingShare*result.Listing), result, err != nil)
	}
}

// scan examines the folder. A single pass must repeat a scan that is not complete; while it is
// patient, that includes one that found files that are still changing.
func (o *origin) scan(ctx context.Context, patient bool) (result discover.Result, complete bool, err error) {
	start := time.Now()
	o.mu.Lock()
	suspects := o.suspects
	o.suspects = map[uint64]bool{}
	o.mu.Unlock()
	result, err = o.finder.Scan(ctx, suspects, func() {
		o.update(func(s *scanStatus) { s.loaded = true })
	})
	complete = err == nil && !(o.deps.Once && (result.Raced || patient && len(result.Settling) > 0))
	if complete && o.deps.Once && len(result.Settling) > 0 {
		o.deps.Log.Warn("files are still being written; the next run reads the rest", "files", len(result.Settling), "example", result.Settling[0])
	}
	o.update(func(s *scanStatus) {
		if s.err = o.classify(err); complete {
			s.covered = covered(s.completed, start, result)
			s.completed, s.unreadable, s.census = start, result.Unreadable, result.Census
		}
	})
	if complete && len(result.Unreadable) == 0 {
		o.announceIfTimely(o.current().covered)
	}
	return result, complete, err
}

// suspect asks for a scan that checks a file's content.
func (o *origin) suspect(file uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.suspects[file] = true
	o.requestScan()
}

func (o *origin) requestScan() {
	select {
	case o.rescan <- struct{}{}:
	default:
	}
}

func (o *origin) noteStored(shard int, part uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.stored[shard] = part
}

func (o *origin) mark(ctx context.Context) {
	o.mu.Lock()
	stored := maps.Clone(o.stored)
	o.mu.Unlock()
	for shard, part := range stored {
		if part >= o.marked[shard]+markEvery && o.catalog.Mark(ctx, shard, part) == nil { // a failure only delays compaction
			o.marked[shard] = part
		}
	}
}

// problem returns why a shard that has read all its parts is not up to date.
func (o *origin) problem(s scanStatus, shard int) error {
	if s.err != nil {
		return s.err
	}
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(s.unreadable)), func(name string) bool {
		return discover.ShardOf(name, o.opt.Shards) != shard
	})
	if len(names) == 0 {
		return nil
	}
	others := ""
	if len(names) > 1 {
		others = fmt.Sprintf(" (and %d more)", len(names)-1)
	}
	remedy := "Other files are still read; this one is retried until it is fixed, removed or listed in exclude"
	if o.opt.Snapshots {
		remedy = "The stream continues with the next complete version of the file"
	} else if o.deps.Once {
		remedy = "Other files are still read; fix or remove this one, or list it in exclude"
	}
	cause := s.unreadable[names[0]]
	err := fmt.Errorf("cannot read %s%s: %w. %s", names[0], others, cause, remedy)
	if errors.As(cause, new(*fs.PathError)) && !folder.NeedsOperator(cause) { // an I/O error may pass
		return driver.Blocked(err)
	}
	return driver.Permanent(err)
}

// Open implements driver.Origin.
func (o *origin) Open(ctx context.Context, log driver.Log, start driver.Start) (driver.Reader, error) {
	at, err := parseCursor(start.Cursor)
	if err != nil {
		return nil, driver.Blocked(err)
	}
	if err := o.awaitCatalog(ctx, at); err != nil {
		return nil, err
	}
	o.noteStored(int(log.Number), at.part)
	r := &reader{origin: o, life: ctx, shard: int(log.Number), ahead: newReadAhead(o), cursor: at, tried: at.tried, schemas: filerows.Schemas{}}
	if err := r.findUnparsed(ctx, start); err != nil {
		return nil, err
	}
	return r, nil
}

// awaitScan waits until a scan has been completed.
func (o *origin) awaitScan(ctx context.Context) error {
	for s := o.current(); s.completed.IsZero(); s = o.current() {
		if s.err != nil {
			return s.err
		}
		if err := s.wait(ctx); err != nil {
			return err
		}
	}
	return nil
}

// awaitCatalog waits until this node knows the parts that another one has read.
func (o *origin) awaitCatalog(ctx context.Context, at cursor) error {
	for start, asked := time.Now(), false; at.catalog != 0; asked = true {
		s, synced, v := o.current(), o.catalog.Synced(), o.catalog.View(0, 0)
		switch {
		case v.Catalog == at.catalog && (at.part < v.Next || at.part == v.Next && at.at.Offset == 0):
			return nil
		case synced.After(start):
			return driver.Blocked(fmt.Errorf("raw has records of files that are not listed: %w", catalog.ErrCorrupt))
		case s.err != nil:
			return s.err
		case !asked:
			o.sharing.notices.Post(o.sharing.topic) // the next Sync must read the store
		}
		o.requestScan()
		if err := s.wait(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Close implements driver.Origin.
func (o *origin) Close() error {
	o.stop()
	o.running.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	o.mark(ctx)
	return o.folder.Close()
}

// classify marks the errors that need an operator.
func (o *origin) classify(err error) error {
	if errors.Is(err, catalog.ErrCorrupt) || folder.NeedsOperator(err) {
		return o.needsOperator(err)
	}
	return err
}

// needsOperator marks an error of access. In a bucket, it may end when credentials are renewed.
func (o *origin) needsOperator(err error) error {
	if o.folder.Local() {
		return driver.Permanent(err)
	}
	return driver.Blocked(err)
}
