package simulation

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/objstore/storetest"
)

// store is the one bucket of a run, with latency and faults. It is safe for concurrent use.
type store struct {
	objects *storetest.FaultBucket
	trace   *journal // has all writes and deletes
	latency latency
	counts  *requestCounts

	mu      sync.Mutex
	random  *rand.Rand
	failing float64             // the share of requests that are refused or lose their reply
	broken  map[string]breakage // by the folder of a table

	catalogDown bool // the catalog answers all requests with 503

	commits map[string][]byte // every entry of a Delta log by its key, including those that a checkpoint has replaced

	firstCheckpoints map[string]int // by the folder of a Delta table, the version of its first checkpoint

	logEntries []logEntry // that the world has not read yet
}

// latency is added to the 2 to 21 ms that each request takes.
type latency struct{ Read, List, Write, Catalog time.Duration }

// cloudLatency gives requests about the mean durations of S3, and of a catalog in the same region.
var cloudLatency = latency{Read: 15 * time.Millisecond, List: 30 * time.Millisecond, Write: 50 * time.Millisecond, Catalog: 50 * time.Millisecond}

func (l latency) of(r request) time.Duration {
	switch {
	case r.toCatalog():
		return l.Catalog
	case r.writes():
		return l.Write
	case r.lists():
		return l.List
	}
	return l.Read
}

// breakage is what happens to all requests for a broken table, both in the bucket and in the catalog.
type breakage string

const (
	sound breakage = ""
	fails breakage = "fail"
	hangs breakage = "hang"
)

func newStore(trace *journal, seed uint64, l latency) *store {
	return &store{objects: storetest.NewFaultBucket(), trace: trace, latency: l, counts: newRequestCounts(),
		random: rand.New(rand.NewPCG(seed, 1)), broken: map[string]breakage{}, commits: map[string][]byte{},
		firstCheckpoints: map[string]int{}}
}

func (s *store) setBroken(t table, b breakage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if b == sound {
		delete(s.broken, t.Folder())
	} else {
		s.broken[t.Folder()] = b
	}
}

func (s *store) setCatalogDown(down bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.catalogDown = down
}

func (s *store) setFailing(share float64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failing = share
}

// draw decides what happens to a request.
func (s *store) draw(r request) (delay time.Duration, fault storetest.Fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delay = s.latency.of(r) + time.Duration(2+s.random.IntN(20))*time.Millisecond
	if s.catalogDown && strings.HasPrefix(r.op, catalogOp) {
		return delay, storetest.Refuse
	}
	for folder, b := range s.broken {
		switch {
		case !strings.HasPrefix(r.key, folder):
		case b == hangs:
			return delay, storetest.Hang
		default:
			return delay, storetest.Refuse
		}
	}
	if s.random.Float64() < s.failing {
		fault = []storetest.Fault{storetest.Refuse, storetest.Vanish, storetest.Lost, storetest.Mine}[s.random.IntN(4)]
	}
	return delay, fault
}

// receive counts a request of a process, waits until it has arrived, and returns its fault.
func (s *store) receive(p *process, r request) storetest.Fault {
	p.pass(r)
	s.counts.add(p.name, r)
	delay, fault := s.draw(r)
	if fault != storetest.None {
		p.noteDisturbance(r)
	}
	time.Sleep(delay)
	return fault
}

var deltaCommit = regexp.MustCompile(`/_delta_log/\d{20}\.json$`)

var deltaCheckpoint = regexp.MustCompile(`^(.*/)_delta_log/(\d{20})\.checkpoint\.parquet$`)

func (s *store) create(key string, body []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.objects.Create(context.Background(), key, body)
	if errors.Is(err, objstore.ErrExists) && deltaCommit.MatchString(key) {
		s.counts.addConflict()
	}
	if match := deltaCheckpoint.FindStringSubmatch(key); err == nil && match != nil && s.firstCheckpoints[match[1]] == 0 {
		s.firstCheckpoints[match[1]] = must(strconv.Atoi(match[2]))
	}
	if err == nil && deltaCommit.MatchString(key) {
		s.commits[key] = bytes.Clone(body)
		if bytes.Contains(body, []byte(`"dataChange":true`)) {
			folder, _, _ := strings.Cut(key, "_delta_log/")
			s.counts.addCommit(folder)
		}
	}
	return err
}

// commit returns an entry of a Delta table's log, or nil.
func (s *store) commit(folder string, version int) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.commits[deltaCommitKey(folder, version)]
}

// firstCheckpoint returns 0 if a Delta table has had none.
func (s *store) firstCheckpoint(folder string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.firstCheckpoints[folder]
}

func deltaCommitKey(folder string, version int) string {
	return fmt.Sprintf("%s_delta_log/%020d.json", folder, version)
}

func (s *store) list(prefix string) []objstore.Entry {
	return must(s.objects.List(context.Background(), prefix, "", 0))
}

// destroy deletes all objects with a prefix, as their owner could by mistake.
func (s *store) destroy(prefix string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.list(prefix) {
		check(s.objects.Delete(context.Background(), e.Key))
	}
	delete(s.firstCheckpoints, prefix)
	for key := range s.commits {
		if strings.HasPrefix(key, prefix) {
			delete(s.commits, key)
		}
	}
}

// request is a call of a process to the store or the catalog. For the catalog, key is the folder of the table.
type request struct{ op, key string }

func (r request) toCatalog() bool { return strings.HasPrefix(r.op, catalogOp) }

func (r request) lists() bool { return r.op == "list" || r.op == "dirs" }

func (r request) writes() bool { return r.op == "create" || r.op == "replace" || r.op == "delete" }

func (r request) publishesRows() bool { return r.writes() && strings.HasSuffix(r.key, ".parquet") }

// readsFindings reports whether a request is among those with which a node follows the findings.
func (r request) readsFindings() bool {
	return strings.Contains(r.key, "/_standing/") || strings.HasSuffix(r.key, "/findings.json") || strings.Contains(r.key, "/_gaps/")
}

// handle is one process's view of a folder in the store.
type handle struct {
	store   *store
	process *process
	prefix  string
}

// do runs a request. Once it is sent, it takes effect even if its context ends, as on a real network.
func (h *handle) do(ctx context.Context, op, key string, effect func(ctx context.Context, key string) error) error {
	r := request{op, h.prefix + key}
	failure := func(kind, cause error) error {
		if !r.writes() {
			kind = nil
		}
		return &objstore.Error{Op: op, Key: key, Kind: kind, Err: cause}
	}
	if ctx.Err() != nil {
		return failure(nil, ctx.Err())
	}
	fault := h.store.receive(h.process, r)
	switch {
	case h.process.killed.Load():
		return failure(nil, errKilled)
	case fault == storetest.Hang: // until the timeout of a real driver
		ctx, cancel := context.WithTimeout(ctx, objstore.DefaultTimeout)
		defer cancel()
		<-ctx.Done()
		return failure(objstore.ErrUnknown, ctx.Err())
	case fault == storetest.Refuse:
		return failure(nil, storetest.ErrFault)
	case fault == storetest.Vanish:
		return failure(objstore.ErrUnknown, storetest.ErrFault)
	}
	err := effect(context.Background(), r.key)
	if r.writes() && err == nil {
		fmt.Fprintln(h.store.trace, h.process.name, op, r.key)
	}
	switch {
	case ctx.Err() != nil:
		return failure(objstore.ErrUnknown, ctx.Err())
	case fault == storetest.Mine && op == "create":
		return failure(objstore.ErrExists, nil)
	case fault == storetest.Lost:
		return failure(objstore.ErrUnknown, storetest.ErrFault)
	}
	if e, ok := errors.AsType[*objstore.Error](err); ok {
		e.Key = key
	}
	return err
}

func (h *handle) Create(ctx context.Context, key string, body []byte) error {
	return h.do(ctx, "create", key, func(_ context.Context, key string) error {
		err := h.store.create(key, body)
		if err == nil {
			h.store.noteCreation(h.process, key, body)
		}
		return err
	})
}

func (h *handle) Replace(ctx context.Context, key string, body []byte) error {
	return h.do(ctx, "replace", key, func(ctx context.Context, key string) error { return h.store.objects.Replace(ctx, key, body) })
}

func (h *handle) Delete(ctx context.Context, key string) error {
	return h.do(ctx, "delete", key, h.store.objects.Delete)
}

// fetch is do for a request with a result.
func fetch[T any](ctx context.Context, h *handle, op, key string, get func(ctx context.Context, key string) ([]T, error)) ([]T, error) {
	var got []T
	err := h.do(ctx, op, key, func(ctx context.Context, key string) (err error) {
		got, err = get(ctx, key)
		return err
	})
	if err != nil {
		return nil, err
	}
	return got, nil
}

func (h *handle) Read(ctx context.Context, key string) ([]byte, error) {
	return fetch(ctx, h, "read", key, h.store.objects.Read)
}

func (h *handle) ReadRange(ctx context.Context, key string, off, n int64) ([]byte, error) {
	return fetch(ctx, h, "read", key, func(ctx context.Context, key string) ([]byte, error) {
		return h.store.objects.ReadRange(ctx, key, off, n)
	})
}

func (h *handle) List(ctx context.Context, prefix, after string, limit int) ([]objstore.Entry, error) {
	entries, err := fetch(ctx, h, "list", prefix, func(ctx context.Context, prefix string) ([]objstore.Entry, error) {
		return h.store.objects.List(ctx, prefix, h.prefix+after, limit)
	})
	for i := range entries {
		entries[i].Key = strings.TrimPrefix(entries[i].Key, h.prefix)
	}
	return entries, err
}

func (h *handle) Dirs(ctx context.Context, prefix string) ([]string, error) {
	return fetch(ctx, h, "dirs", prefix, h.store.objects.Dirs)
}

func (h *handle) Probe(ctx context.Context) error {
	return h.do(ctx, "probe", "", func(context.Context, string) error { return nil })
}

func (h *handle) Stage(context.Context) (objstore.Stage, error) { return &stage{handle: h}, nil }
func (h *handle) Local() (string, bool)                         { return "", false }
func (h *handle) Close() error                                  { return nil }

type stage struct {
	handle *handle
	body   bytes.Buffer
}

func (s *stage) Write(p []byte) (int, error) { return s.body.Write(p) }
func (s *stage) Discard() error              { return nil }

func (s *stage) Publish(ctx context.Context, key string) error {
	return s.handle.Create(ctx, key, s.body.Bytes())
}

func (s *stage) Replace(ctx context.Context, key string) error {
	return s.handle.Replace(ctx, key, s.body.Bytes())
}
