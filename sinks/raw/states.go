package raw

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/format/avrofile"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/objstore/asof"
	"github.com/stream-arrow/twgd/internal/record"
)

// Edit makes the next state of a sink from the present one, which is empty at first. It returns false
// if the state stays as it is.
type Edit = func(state string) (next string, changed bool)

// SinkState returns what a sink has of p, in its own words: a line of text that lies beside the chain
// and changes with it from one process to the next. What this process has not stored yet is missing,
// and the state of a chain that another one writes may be some seconds old, but not older than asof.Now.
func (s *Store) SinkState(ctx context.Context, p record.Partition, sink string) (string, error) {
	all, err := s.medium.states(ctx, s.id(p), asof.AgeOrLimit(ctx, noteEvery))
	if err != nil {
		return "", fmt.Errorf("reading the state of sink %s for %v: %w", sink, p, err)
	}
	return all.of(sink), nil
}

// SetSinkState changes the state of a sink, and returns when the new one is stored. It returns false if
// p belongs to another process: then nothing has changed that counts. The change waits for the next
// commit of any partition, which stores it too, but not longer than within.
func (s *Store) SetSinkState(ctx context.Context, p record.Partition, sink string, within time.Duration, edit Edit) (ours bool, err error) {
	if ours, err = s.medium.setState(ctx, s.id(p), sink, within, edit); err != nil {
		return false, fmt.Errorf("saving the state of sink %s for %v: %w", sink, p, err)
	}
	return ours, nil
}

// NoteSinkState changes the state of a sink without waiting until it is stored, which is up to the next
// commit, or to Run within seconds. If the process ends before, the change is lost.
func (s *Store) NoteSinkState(p record.Partition, sink string, edit Edit) (ours bool) {
	return s.medium.noteState(s.id(p), sink, edit)
}

// NoteCoverage notes what a table has of p, so that others need not ask the database. It lags, and it is
// for the owner of p; a note of another process has no effect.
func (s *Store) NoteCoverage(p record.Partition, sink string, set record.SpanSet) {
	var text []byte
	for i, span := range set.Spans() {
		if i > 0 {
			text = append(text, ' ')
		}
		text = span.AppendText(text)
	}
	s.medium.noteLast(s.id(p), sink, string(text))
}

// NotedCoverage returns what was noted last, which is nothing at first.
func (s *Store) NotedCoverage(ctx context.Context, p record.Partition, sink string) (set record.SpanSet, err error) {
	text, err := s.SinkState(ctx, p, sink)
	for word := range strings.FieldsSeq(text) {
		span, err := record.ParseSpan(word)
		if err != nil {
			return set, fmt.Errorf("%w: state of sink %s for %v: %v", avrofile.ErrDamaged, sink, p, err)
		}
		set.Add(span)
	}
	return set, err
}

// Pulse returns a text that changes whenever the process that owns p stores anything. While it stays the
// same, that process may be gone.
func (s *Store) Pulse(ctx context.Context, p record.Partition) (string, error) {
	m, ok := s.medium.(*logs)
	if !ok {
		return "", nil
	}
	e, err := m.extent(ctx, s.id(p), noteEvery)
	owner, _ := e.owned.owner()
	return fmt.Sprintf("%s %d %d", owner.Log, owner.Term, e.newest), err
}

// sinkStates has the states of all sinks for one partition: a line for each sink, with its name, a
// space and the state.
type sinkStates string

func (s sinkStates) all() map[string]string {
	out := map[string]string{}
	for line := range strings.Lines(string(s)) {
		sink, state, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		out[sink] = state
	}
	return out
}

func (s sinkStates) of(sink string) string { return s.all()[sink] }

// edited returns the states after a change of one.
func (s sinkStates) edited(sink string, edit Edit) (sinkStates, bool) {
	all := s.all()
	next, changed := edit(all[sink])
	if !changed || next == all[sink] {
		return s, false
	}
	all[sink] = next
	return joinStates(all), true
}

func joinStates(all map[string]string) sinkStates {
	var out strings.Builder
	for _, name := range slices.Sorted(maps.Keys(all)) {
		fmt.Fprintf(&out, "%s %s\n", name, all[name])
	}
	return sinkStates(out.String())
}

// edits returns the change of a state as one of the log.
func (e sinkEdit) edits(end *logEnd) (changed bool) {
	end.sinks, changed = end.sinks.edited(e.sink, e.edit)
	return changed
}

type sinkEdit struct {
	sink string
	edit Edit
}

// states implements medium.
func (m *logs) states(ctx context.Context, c chainID, age time.Duration) (sinkStates, error) {
	e, err := m.extent(ctx, c, age)
	return e.end.sinks, err
}

// setState implements medium.
func (m *logs) setState(ctx context.Context, c chainID, sink string, within time.Duration, edit Edit) (bool, error) {
	return m.log.edit(ctx, c.partition, within, sinkEdit{sink, edit}.edits)
}

// noteState implements medium.
func (m *logs) noteState(c chainID, sink string, edit Edit) bool {
	h, lost := m.log.find(c.partition)
	if h == nil || lost {
		return false
	}
	l := m.log
	l.mu.Lock()
	defer l.mu.Unlock()
	l.noted = append(l.noted, &member{held: h, edit: sinkEdit{sink, edit}.edits})
	return true
}

// noteLast implements medium. Of several notes only the last one is stored.
func (m *logs) noteLast(c chainID, sink, state string) {
	h, lost := m.log.find(c.partition)
	if h == nil || lost {
		return
	}
	l := m.log
	l.mu.Lock()
	defer l.mu.Unlock()
	l.last[lastNote{h, sink}] = &member{held: h, edit: sinkEdit{sink, func(string) (string, bool) { return state, true }}.edits}
}

// lastNote is whose note it is.
type lastNote struct {
	held *held
	sink string
}

// flush implements medium.
func (m *logs) flush(ctx context.Context) error {
	return m.log.settled(ctx, func() error { return m.log.writeObject(ctx, false) })
}

// chainStates has what a directory that one process owns says of its chains beside their files: one
// small object for each partition.
type chainStates struct {
	mu    sync.Mutex
	parts map[string]*chainState // by folder
}

type chainState struct {
	sync.Mutex // held while the object is read or written
	first      int64
	sinks      sinkStates
	known      bool
	noted      bool // sinks has changes that the object lacks
}

// stateName is the object of one partition, beside the files of its chain.
const stateName = "_state"

// storedState is its content.
type storedState struct {
	Version int               `json:"version"`
	First   int64             `json:"first"` // what is below was deleted; 0 if nothing was
	Sinks   map[string]string `json:"sinks"`
	CRC     string            `json:"crc32c"`
}

func (s *storedState) crc() *string { return &s.CRC }

func (f *chainStates) of(c chainID) *chainState {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.parts == nil {
		f.parts = map[string]*chainState{}
	}
	p := f.parts[c.dir]
	if p == nil {
		p = new(chainState)
		f.parts[c.dir] = p
	}
	return p
}

// readState returns what is stored.
func (m *files) readState(ctx context.Context, dir string) (got storedState, err error) {
	key := dir + "/" + stateName
	body, err := m.bucket.Read(ctx, key)
	if errors.Is(err, objstore.ErrNotFound) {
		return got, nil
	}
	if err != nil {
		return got, err
	}
	if err := unmarshalSealed(body, &got); err != nil {
		return got, fmt.Errorf("%w: %s: %v", avrofile.ErrDamaged, key, err)
	}
	return got, nil
}

func (m *files) writeState(ctx context.Context, dir string, p *chainState) error {
	body, err := marshalSealed(&storedState{Version: 1, First: p.first, Sinks: p.sinks.all()})
	if err != nil {
		return err
	}
	err = m.bucket.Replace(ctx, dir+"/"+stateName, body)
	p.noted = err != nil // then the next write has it too
	return err
}

// load reads the object once. The mutex is held.
func (p *chainState) load(ctx context.Context, m *files, dir string) error {
	if p.known {
		return nil
	}
	got, err := m.readState(ctx, dir)
	if err == nil {
		p.first, p.sinks, p.known, p.noted = got.First, joinStates(got.Sinks), true, false
	}
	return err
}

// stateOf returns what is said of a chain. A process that only looks does not own the directory, and reads
// it each time.
func (m *files) stateOf(ctx context.Context, c chainID) (first int64, sinks sinkStates, err error) {
	if m.readOnly {
		got, err := m.readState(ctx, c.dir)
		return got.First, joinStates(got.Sinks), err
	}
	p := m.state.of(c)
	p.Lock()
	defer p.Unlock()
	err = p.load(ctx, m, c.dir)
	return p.first, p.sinks, err
}

// states implements medium.
func (m *files) states(ctx context.Context, c chainID, _ time.Duration) (sinkStates, error) {
	_, sinks, err := m.stateOf(ctx, c)
	return sinks, err
}

// setState implements medium.
func (m *files) setState(ctx context.Context, c chainID, sink string, _ time.Duration, edit Edit) (bool, error) {
	if m.readOnly {
		return false, nil
	}
	p := m.state.of(c)
	p.Lock()
	defer p.Unlock()
	if err := p.load(ctx, m, c.dir); err != nil {
		return false, err
	}
	next, changed := p.sinks.edited(sink, edit)
	if !changed {
		return true, nil
	}
	p.sinks = next
	if err := m.writeState(ctx, c.dir, p); err != nil {
		return false, err
	}
	return true, nil
}

// noteState implements medium.
func (m *files) noteState(c chainID, sink string, edit Edit) bool {
	if m.readOnly {
		return false
	}
	p := m.state.of(c)
	p.Lock()
	defer p.Unlock()
	_ = p.load(context.Background(), m, c.dir) // a note may be lost, and the next reader reports the error
	if next, changed := p.sinks.edited(sink, edit); p.known && changed {
		p.sinks, p.noted = next, true
	}
	return true
}

// noteLast implements medium.
func (m *files) noteLast(c chainID, sink, state string) {
	m.noteState(c, sink, func(string) (string, bool) { return state, true })
}

// flush implements medium.
func (m *files) flush(ctx context.Context) error {
	m.state.mu.Lock()
	parts := maps.Clone(m.state.parts)
	m.state.mu.Unlock()
	var all error
	for dir, p := range parts {
		p.Lock()
		if p.known && p.noted {
			all = errors.Join(all, m.writeState(ctx, dir, p))
		}
		p.Unlock()
	}
	return all
}
