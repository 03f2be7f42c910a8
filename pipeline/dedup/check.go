package dedup

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/minio/highwayhash"

	"github.com/stream-arrow/twgd/dedupset"
	"github.com/stream-arrow/twgd/internal/record"
)

// What counts as a record's content.
const (
	OnValue  = "value"
	OnFields = "fields"
	OnKey    = "key"
)

// Options configures a Checker.
type Options struct {
	Stream    string
	On        string   // OnValue, OnFields or OnKey
	Fields    []string // with OnFields: dotted paths into the value; in any order
	KeyFields []string // with OnFields: dotted paths into the key
	KeyField  string   // the field of the value from which the source takes the key, if there is one
	Claims    Claims   // nil: there is no cluster, and every check fails

	// Log, if not nil, gets a warning if the first records have nothing to compare.
	Log *slog.Logger

	// Unfit returns why a record must not be an original, or an empty text. That is so if a sink of
	// the stream rejects the record for a reason other than its content: if a duplicate were
	// dropped because of it, that sink would never get the content. nil: every record may be one.
	Unfit func(r *record.Record) (reason string)

	// Raw returns the identity of the raw store with the records, to tell it from others that a
	// stream of this name has had. It is called until it has succeeded once; nil: there is only
	// one. A duplicate may only be dropped if the same raw store has the original.
	Raw func(ctx context.Context) ([32]byte, error)
}

// Checker finds duplicates. It is safe for concurrent use.
//
// In doubt a record is no duplicate: records without a hash never are, and answers that name the
// record itself, or a row that was not in the request, are ignored.
type Checker struct {
	opt      Options
	paths    []string // sorted
	keyPaths []string // sorted
	idle     sync.Pool
	decoding *decoding                // nil unless Decode was called
	raw      atomic.Pointer[[32]byte] // the result of Options.Raw
	hashed   atomic.Pointer[derived]
	quiet    atomic.Bool // a record had content, or the warning was logged
}

// derived is a cluster's dedup key, and the stream's key that was derived from it.
type derived struct{ key, sub [32]byte }

// New checks the options. It does no I/O.
func New(opt Options) (*Checker, error) {
	s := &Checker{opt: opt}
	switch {
	case opt.On != OnValue && opt.On != OnFields && opt.On != OnKey:
		return nil, fmt.Errorf("the content to compare must be %q, %q or %q, not %q", OnValue, OnFields, OnKey, opt.On)
	case opt.On != OnFields && len(opt.Fields)+len(opt.KeyFields) > 0:
		return nil, fmt.Errorf("fields are declared, but the whole %s is compared", opt.On)
	case opt.On == OnFields && len(opt.Fields)+len(opt.KeyFields) == 0:
		return nil, fmt.Errorf("no field is declared")
	}
	s.paths, s.keyPaths = slices.Sorted(slices.Values(opt.Fields)), slices.Sorted(slices.Values(opt.KeyFields))
	root, nodes, err := newTree(s.paths)
	if err != nil {
		return nil, err
	}
	keyRoot, keyNodes, err := newTree(s.keyPaths)
	if err != nil {
		return nil, err
	}
	s.idle.New = func() any {
		w := &work{on: opt.On, unkeyed: map[string]int64{}}
		if len(s.paths) > 0 {
			w.scan = newScanner(root, len(s.paths), nodes)
		}
		if len(s.keyPaths) > 0 || opt.On == OnKey {
			w.scanKey = newScanner(keyRoot, len(s.keyPaths), keyNodes)
		}
		return w
	}
	return s, nil
}

// work is the reused memory of a call.
type work struct {
	on       string
	scan     *scanner  // nil without fields of the value
	scanKey  *scanner  // nil if the key does not count
	decoders *decoders // nil if nothing is decoded
	joined   []byte
	rows     []Row
	places   []place // of rows
	key      [32]byte
	unkeyed  map[string]int64
}

// place is where a row's record is.
type place struct{ batch, record int }

var errAlone = &dedupset.Unavailable{Reason: "size_0", Err: errors.New("cluster.size is 0")}

// Check claims the content of all records in batches, and returns those whose content another
// record has. After an error nothing is known of any record; Reason returns its short name.
func (s *Checker) Check(ctx context.Context, batches []Batch) (Verdict, error) {
	w := s.idle.Get().(*work)
	defer s.idle.Put(w)
	var err error
	if s.opt.Claims == nil {
		return Verdict{}, errAlone
	}
	if w.key, err = s.opt.Claims.Key(ctx); err != nil {
		return Verdict{}, err
	}
	raw, err := s.within(ctx)
	if err != nil {
		return Verdict{}, &dedupset.Unavailable{Reason: "raw", Err: err}
	}
	v := s.count(ctx, w, batches, s.derive(&w.key, raw))
	s.warnOnce(v)
	if len(w.rows) == 0 {
		return v, nil
	}
	held, err := s.opt.Claims.Claim(ctx, &w.key, w.rows)
	if err != nil {
		return Verdict{}, err
	}
	v.Duplicates = w.duplicates(held)
	return v, nil
}

// Inspect counts the records that have content to compare, and those that have none. It makes no claims.
func (s *Checker) Inspect(ctx context.Context, records []record.Record) Verdict {
	w := s.idle.Get().(*work)
	defer s.idle.Put(w)
	return s.count(ctx, w, []Batch{{Records: records, IDs: make([]record.ID, len(records))}}, new([32]byte))
}

// count fills in the rows of w, and returns a verdict without duplicates.
func (s *Checker) count(ctx context.Context, w *work, batches []Batch, sub *[32]byte) Verdict {
	w.decoders = s.decoding.begin(ctx)
	w.hash(batches, sub, s.opt.Unfit)
	s.decoding.end(w.decoders)
	v := Verdict{Checked: int64(len(w.rows))}
	if len(w.unkeyed) > 0 {
		v.Unkeyed = maps.Clone(w.unkeyed)
	}
	return v
}

const identityTimeout = 10 * time.Second

// within returns the identity of the raw store that has the records.
func (s *Checker) within(ctx context.Context) (*[32]byte, error) {
	if raw := s.raw.Load(); raw != nil || s.opt.Raw == nil {
		return raw, nil
	}
	ctx, cancel := context.WithTimeout(ctx, identityTimeout)
	defer cancel()
	raw, err := s.opt.Raw(ctx)
	if err != nil {
		return nil, err
	}
	s.raw.Store(&raw)
	return &raw, nil
}

// derive returns the stream's hash key. It changes only with the cluster's dedup key.
func (s *Checker) derive(key, raw *[32]byte) *[32]byte {
	d := s.hashed.Load()
	if d == nil || d.key != *key {
		d = &derived{*key, subkey(key, s.opt.Stream, raw, s.paths)}
		if s.opt.On == OnKey || len(s.keyPaths) > 0 {
			d.sub = keySubkey(d.sub, s.keyPaths)
		}
		s.hashed.Store(d)
	}
	return &d.sub
}

// hash fills in the rows.
func (w *work) hash(batches []Batch, sub *[32]byte, unfit func(*record.Record) string) {
	w.rows, w.places = w.rows[:0], w.places[:0]
	clear(w.unkeyed)
	for b := range batches {
		records, ids := batches[b].Records, batches[b].IDs
		for i := range records {
			content, reason := w.content(batches[b].Topic, &records[i])
			if reason == "" && unfit != nil {
				reason = unfit(&records[i])
			}
			if reason != "" {
				w.unkeyed[reason]++
				continue
			}
			var row Row
			sum := highwayhash.Sum128(content, sub[:])
			copy(row[:16], sum[:])
			copy(row[16:], ids[i][8:])
			w.rows, w.places = append(w.rows, row), append(w.places, place{b, i})
		}
	}
}

// duplicates converts an answer into duplicates, in order and each once.
func (w *work) duplicates(held []dedupset.Held) (out []Duplicate) {
	if !slices.IsSortedFunc(held, byRow) {
		held = slices.SortedFunc(slices.Values(held), byRow)
	}
	last := -1
	for _, h := range held {
		if h.Row <= last || h.Row >= len(w.rows) || [8]byte(w.rows[h.Row][16:]) == h.By {
			continue
		}
		last = h.Row
		p := w.places[h.Row]
		out = append(out, Duplicate{Batch: p.batch, Record: p.record, Of: h.By})
	}
	return out
}

func byRow(a, b dedupset.Held) int { return a.Row - b.Row }

// Row is a claim: the content hash (16 bytes), then the tail of the record's id (8 bytes).
type Row = [24]byte

// Claims records which record has claimed a content first: a *dedupset.Filter. Both methods are
// safe for concurrent use, and limit their own time. After an error nothing is known; a
// *dedupset.Unavailable has the reason.
type Claims interface {
	// Key returns the cluster's dedup key.
	Key(ctx context.Context) ([32]byte, error)
	// Claim claims every row, and returns those whose content another record has. key is the one
	// that the rows were hashed with. Claim keeps neither after it has returned.
	Claim(ctx context.Context, key *[32]byte, rows [][24]byte) ([]dedupset.Held, error)
}

// Reason returns a short name of err for counters.
func Reason(err error) string {
	var u *dedupset.Unavailable
	switch {
	case errors.As(err, &u) && u.Reason != "":
		return u.Reason
	case errors.Is(err, context.DeadlineExceeded):
		return "timeout"
	case errors.Is(err, context.Canceled):
		return "stopped"
	}
	return "failed"
}

// Batch is records with their ids: IDs[i] belongs to Records[i].
type Batch struct {
	Records []record.Record
	IDs     []record.ID
	Topic   string // its subjects have the schemas, in a registry whose ids are not global
}

// Duplicate is a record whose content another record has claimed: the index of its batch, its index
// in the batch, and the tail of the original's id.
type Duplicate struct {
	Batch, Record int
	Of            [8]byte
}

// Verdict is the result of a check.
type Verdict struct {
	Checked    int64            // records that have a content hash and were claimed
	Unkeyed    map[string]int64 // records without one, by reason; nil if there are none
	Duplicates []Duplicate      // ascending by batch and record
}

// subkey derives the key for the content hashes of one stream in one raw store. So streams do not
// share hashes, nor does a new raw store with an older one, and the cluster's key itself is never
// used for a hash. The declared fields are part of the key, so that a whole value never matches
// fields, nor some fields others. See docs/internals/formats/content-hash.md.
func subkey(key *[32]byte, stream string, raw *[32]byte, paths []string) (sub [32]byte) {
	h := hmac.New(sha256.New, key[:])
	h.Write([]byte("twgd content hash v1\x00" + stream))
	h.Sum(sub[:0])
	if raw != nil {
		h = hmac.New(sha256.New, sub[:])
		h.Write(raw[:])
		h.Sum(sub[:0])
	}
	if len(paths) == 0 {
		return sub
	}
	return withPaths(sub, "", paths)
}

// keySubkey derives the key for contents that include the record's key: these paths of it, or without any, all of it.
func keySubkey(sub [32]byte, paths []string) [32]byte { return withPaths(sub, "key\x00", paths) }

func withPaths(key [32]byte, label string, paths []string) (sub [32]byte) {
	h := hmac.New(sha256.New, key[:])
	h.Write([]byte(label))
	for _, p := range paths {
		h.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(p))), p...))
	}
	h.Sum(sub[:0])
	return sub
}
