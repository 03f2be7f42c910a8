// Package fileranges implements sinks.FileRanges. What a file sink has of a partition is a short text,
// which the partition's owner keeps in raw: in the same objects as the records, so that a reservation
// costs no request of its own, and the next owner reads it with the end of the chain. Coverage
// never comes from a listing of files. So files may be merged, moved or deleted by others.
//
// Other nodes write files of gaps too. They leave a mark for each, which the owner takes into its state.
package fileranges

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/format/avrofile"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// Raw is the part of the raw store that keeps what sinks have.
type Raw interface {
	Head(ctx context.Context, p record.Partition) (sinks.Head, error)
	SinkState(ctx context.Context, p record.Partition, sink string) (string, error)
	SetSinkState(ctx context.Context, p record.Partition, sink string, within time.Duration, edit func(string) (string, bool)) (ours bool, err error)
	NoteSinkState(p record.Partition, sink string, edit func(string) (string, bool)) (ours bool)
}

// Options configure the file ranges of one sink.
type Options struct {
	Raw    Raw
	Bucket objstore.Bucket // raw's, for marks
	Stream string
	Sink   string
	Cell   int64 // offsets per file, for gaps that are reserved from now on
}

// Ranges has the file ranges of one sink. It is safe for concurrent use.
type Ranges struct {
	opt Options

	mu    sync.Mutex
	marks map[record.Partition]marks // of partitions with gaps
}

var _ sinks.FileRanges = (*Ranges)(nil)

// New does no I/O.
func New(opt Options) *Ranges {
	if opt.Cell <= 0 {
		panic(fmt.Sprintf("fileranges: invalid cell size %d", opt.Cell))
	}
	return &Ranges{opt: opt, marks: map[record.Partition]marks{}}
}

// load returns the state as raw has it.
func (r *Ranges) load(ctx context.Context, p record.Partition) (s state, begun bool, err error) {
	text, err := r.opt.Raw.SinkState(ctx, p, r.opt.Sink)
	if err == nil {
		s, err = parse(text, 0)
	}
	if err != nil {
		return s, false, fmt.Errorf("state of sink %s for %v: %w", r.opt.Sink, p, err)
	}
	return s, text != "", nil
}

// State implements sinks.FileRanges.
func (r *Ranges) State(ctx context.Context, p record.Partition) (out sinks.FileState, err error) {
	s, begun, err := r.load(ctx, p)
	if err != nil || !begun {
		return out, err
	}
	if _, shared := s.missing(); len(shared) > 0 || r.marked(p) {
		found, err := r.findMarks(ctx, p)
		if err != nil {
			return out, err
		}
		s = r.takeMarks(ctx, p, s, found)
	}
	out = sinks.FileState{Reserved: s.reserved, Covered: s.covered(), Begun: s.begun()}
	out.Missing, out.Shared = s.missing()
	return out, nil
}

// Reserve implements sinks.FileRanges.
func (r *Ranges) Reserve(ctx context.Context, p record.Partition, s record.Span, within time.Duration) (bool, error) {
	if s.Empty() {
		return false, fmt.Errorf("reserving %v of %v: the range is empty", s, p)
	}
	reserved := false
	ours, err := r.change(ctx, p, within, func(was state) (next state) {
		next, reserved = was.reserve(s, r.opt.Cell)
		return next
	})
	return ours && reserved, err
}

// HandOver implements sinks.FileRanges.
func (r *Ranges) HandOver(ctx context.Context, p record.Partition, to int64) error {
	_, err := r.change(ctx, p, 0, func(was state) state { return was.handOver(to, r.opt.Cell) })
	return err
}

// Adopt records that some offsets have files, although they were reserved differently or not at all, as after raw was
// restored from a backup. It returns false if another process owns p.
func (r *Ranges) Adopt(ctx context.Context, p record.Partition, there record.SpanSet) (ours bool, err error) {
	return r.change(ctx, p, 0, func(was state) state { return was.adopt(there, r.opt.Cell) })
}

// GiveUp implements sinks.FileRanges.
func (r *Ranges) GiveUp(ctx context.Context, p record.Partition, below int64) error {
	_, err := r.change(ctx, p, 0, func(was state) state { return was.giveUp(below) })
	return err
}

// Expire implements sinks.FileRanges.
func (r *Ranges) Expire(ctx context.Context, p record.Partition, below int64) (first int64, err error) {
	if _, begun, err := r.load(ctx, p); err != nil || !begun {
		return 0, err // files that are there are of another sink
	}
	ours, err := r.change(ctx, p, 0, func(was state) state {
		next := was.expire(below)
		first = min(next.reserved.From, below)
		return next
	})
	if err != nil || !ours {
		return 0, err
	}
	return first, nil
}

// change changes the state of a partition that this process owns.
func (r *Ranges) change(ctx context.Context, p record.Partition, within time.Duration, f func(state) state) (ours bool, err error) {
	head, err := r.opt.Raw.Head(ctx, p)
	if err != nil {
		return false, fmt.Errorf("finding the first file of %v: %w", p, err)
	}
	var damage error
	ours, err = r.opt.Raw.SetSinkState(ctx, p, r.opt.Sink, within, func(text string) (string, bool) {
		was, err := parse(text, head.Genesis)
		if err != nil {
			damage = fmt.Errorf("state of sink %s for %v: %w", r.opt.Sink, p, err)
			return text, false
		}
		if was.covered().ContiguousFrom(0) < head.Genesis { // the sink was away while raw deleted what it lacks
			was = was.giveUp(head.Genesis)
		}
		return f(was).String(), true
	})
	if err == nil {
		err = damage
	}
	return ours && err == nil, err
}

// Written implements sinks.FileRanges. The owner notes it for the next commit. If that is lost, the
// next owner finds the file.
func (r *Ranges) Written(ctx context.Context, p record.Partition, s record.Span) error {
	there := record.NewSpanSet(s)
	if r.note(p, there) {
		return nil
	}
	return r.mark(ctx, p, s)
}

// note takes written files into the state, unless another process owns the partition.
func (r *Ranges) note(p record.Partition, there record.SpanSet) (ours bool) {
	return r.opt.Raw.NoteSinkState(p, r.opt.Sink, func(text string) (string, bool) {
		was, err := parse(text, 0)
		if err != nil || text == "" {
			return text, false
		}
		return was.written(there).String(), true
	})
}

// marks are the files of a partition that other nodes have written, and the owner has not noted yet.
type marks struct {
	there record.SpanSet
	files []record.Span
	asked time.Time
}

// marksEvery is how often marks are listed.
const marksEvery = 5 * time.Second

func (r *Ranges) folder(p record.Partition) string {
	return r.opt.Stream + "/" + p.Path() + "/filled/" + r.opt.Sink + "/"
}

func (r *Ranges) key(p record.Partition, s record.Span) string {
	return r.folder(p) + objstore.NumberName(s.From) + "-" + objstore.NumberName(s.To)
}

// marked reports whether there were marks of a partition at the last look.
func (r *Ranges) marked(p record.Partition) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.marks[p].files) > 0
}

// mark stores that a file of a partition that another process owns is there.
func (r *Ranges) mark(ctx context.Context, p record.Partition, s record.Span) error {
	if _, _, err := objstore.Once(ctx, r.opt.Bucket, r.key(p, s), []byte("{}\n")); err != nil {
		return fmt.Errorf("marking %v of %v as written: %w", s, p, err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	m := r.marks[p]
	m.there = m.there.Clone()
	m.there.Add(s)
	r.marks[p] = m
	return nil
}

// findMarks lists the marks of a partition, or returns those that were found a moment ago.
func (r *Ranges) findMarks(ctx context.Context, p record.Partition) (marks, error) {
	r.mu.Lock()
	m := r.marks[p]
	r.mu.Unlock()
	if time.Since(m.asked) < marksEvery {
		return m, nil
	}
	m = marks{asked: time.Now()}
	dir := r.folder(p)
	found, err := r.opt.Bucket.List(ctx, dir, "", 0)
	if err != nil {
		return m, fmt.Errorf("listing the files of %v written by other nodes: %w", p, err)
	}
	for _, e := range found {
		s, err := parseMark(strings.TrimPrefix(e.Key, dir))
		if err != nil {
			return m, fmt.Errorf("%w: invalid file marker name %s: %v", avrofile.ErrDamaged, e.Key, err)
		}
		m.there.Add(s)
		m.files = append(m.files, s)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.marks[p] = m
	return m, nil
}

func parseMark(name string) (s record.Span, err error) {
	first, next, _ := strings.Cut(name, "-")
	if s.From, err = objstore.ParseNumber(first); err == nil {
		s.To, err = objstore.ParseNumber(next)
	}
	return s, err
}

// takeMarks returns the state with the marks. The owner notes them, and deletes those that its stored
// state has already.
func (r *Ranges) takeMarks(ctx context.Context, p record.Partition, s state, m marks) state {
	if len(m.files) == 0 {
		return s.written(m.there)
	}
	covered := s.covered()
	if r.note(p, m.there) {
		for _, f := range m.files {
			if covered.Covers(f) {
				_ = r.opt.Bucket.Delete(ctx, r.key(p, f)) // a mark that stays says what is true
			}
		}
	}
	return s.written(m.there)
}
