// Package fsm puts the replicated tables behind one log. It routes commands to the tables, keeps
// the cluster's time, and carries all tables in one snapshot. What a command means is known to its
// table alone.
package fsm

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/stream-arrow/twgd/dedupset"
	"github.com/stream-arrow/twgd/fsm/members"
	"github.com/stream-arrow/twgd/fsm/settings"
	"github.com/stream-arrow/twgd/lease"
)

// Section is what a table is to the log. No method is called beside another of the same table,
// except that what Snapshot returned runs beside anything, and that Query may run beside Query and
// Next.
//
// Replicas must stay equal, byte for byte, also while the nodes of a cluster run different versions
// of the program. So a table takes what it decides from its state, the command and the time that it
// is handed, and a reply holds codes, not texts that a later version might word differently.
type Section interface {
	// Apply carries out a command at the cluster's time now. It is total: a command that is wrong
	// gets a reply that says so.
	Apply(now time.Duration, cmd []byte) (reply []byte)
	// Query answers a question without changing anything.
	Query(q []byte) (reply []byte)
	// Next is the earliest time at which something expires.
	Next() (at time.Duration, ok bool)
	// Expire lets go of what has expired at now. It is called before each Apply, of whichever
	// table, and at ticks.
	Expire(now time.Duration)
	// Snapshot returns at once; what it returns writes the table as it was then, and may run beside
	// later Applies.
	Snapshot() func(w io.Writer) error
	// Restore replaces the table by what Snapshot of that version wrote. It reads to the end of r.
	// If it fails, the table is not used any more.
	Restore(version uint16, r io.Reader) error
	// Version is what Snapshot writes, and the greatest that Restore reads.
	Version() uint16
}

// Tables are the tables behind the log, one line each. The section tag names the table's row in the
// list of reserved names, which gives it its route; the type gives everything else.
type Tables struct {
	Members  *members.Table  `section:"members"`
	Leases   *lease.Table    `section:"leases"`
	Settings *settings.Table `section:"settings"`
	Dedup    *dedupset.Table `section:"dedup"`
}

// FSM is the state machine behind Raft: raft.BatchingFSM. Apply, ApplyBatch, Snapshot and Restore
// are called by Raft from one goroutine; all other methods may be called at any time, from
// anywhere.
type FSM struct {
	mu struct {
		sync.RWMutex
		state
	}
}

// state is what the log has made so far.
type state struct {
	tables   *Tables
	sections []section     // of tables, by route
	now      time.Duration // cluster time: the greatest that an entry carried. Never goes back
	index    uint64        // of the last entry applied
	sum      [32]byte      // over all entries and replies up to index, see chain
	sums     ring
	halted   error // why no more entries are applied; see ErrHalted
}

// New is a state machine that has applied nothing.
func New() *FSM {
	f := &FSM{}
	f.mu.state = fresh()
	return f
}

func fresh() state {
	tables := &Tables{}
	return state{tables: tables, sections: bind(tables)}
}

// Reply is what Apply returns if the entry reached its table.
type Reply struct{ Body []byte }

// Apply carries out one entry. It returns a Reply, or an error if the entry is unknown. The state
// machine then halts: neither that entry nor a later one changes it.
func (f *FSM) Apply(log *raft.Log) any {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mu.apply(log)
}

// ApplyBatch carries out entries in order, under one lock. Entries of Raft's own are answered with
// nil.
func (f *FSM) ApplyBatch(logs []*raft.Log) []any {
	f.mu.Lock()
	defer f.mu.Unlock()
	out := make([]any, len(logs))
	for i, log := range logs {
		out[i] = f.mu.apply(log)
	}
	return out
}

func (s *state) apply(log *raft.Log) any {
	if log.Type != raft.LogCommand {
		return nil
	}
	if s.halted != nil {
		return s.halted
	}
	level := s.level()
	e, err := parse(log.Data)
	if err == nil && e.route != routeTick {
		err = admit(level, e.route, e.cmd)
	}
	if err != nil {
		return s.halt(log.Index, err)
	}
	reply := s.carry(e)
	s.index = log.Index
	s.sum = chain(s.sum, log.Index, log.Data, summed(level, e.route, reply))
	s.sums.note(Mark{Index: log.Index, Sum: s.sum})
	s.checkLevel()
	return Reply{Body: reply}
}

// carry moves the time, lets go of what has expired, and hands the command to its table.
func (s *state) carry(e entry) (reply []byte) {
	s.advance(e.at)
	for i := range s.sections {
		if s.sections[i].route == e.route {
			return s.sections[i].Apply(s.now, e.cmd)
		}
	}
	return nil // a tick
}

func (s *state) advance(at time.Duration) {
	s.now = max(s.now, at)
	for i := range s.sections {
		if next, ok := s.sections[i].Next(); ok && next <= s.now {
			s.sections[i].Expire(s.now)
		}
	}
}

// Read shows the tables, the cluster's time and the index of the last entry, all of one moment.
// Apply waits meanwhile: read returns soon, changes nothing, keeps no pointer into a table, and
// calls no method of the FSM.
func (f *FSM) Read(read func(t *Tables, now time.Duration, index uint64)) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	read(f.mu.tables, f.mu.now, f.mu.index)
}

// Query puts a question to a table. The error is ErrRoute, wrapped.
func (f *FSM) Query(route byte, q []byte) ([]byte, error) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	for i := range f.mu.sections {
		if f.mu.sections[i].route == route {
			return f.mu.sections[i].Query(q), nil
		}
	}
	return nil, fmt.Errorf("query: %w %d", ErrRoute, route)
}

// Next is the earliest time at which something in any table expires. While there is one, a leader
// that has proposed nothing for a second proposes a Tick: not only at that time, since the time
// that a leader has not written into the log is lost with it, and its successor's clock goes on
// from the last entry.
func (f *FSM) Next() (at time.Duration, ok bool) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	for i := range f.mu.sections {
		if next, has := f.mu.sections[i].Next(); has && (!ok || next < at) {
			at, ok = next, true
		}
	}
	return at, ok
}

// Clock is the cluster time of one leader: the time of its tables when it was elected, plus what
// its own monotonic clock has advanced since. It never goes back and is never faster than real
// time; without a leader it stands still. It is safe for concurrent use.
//
// A leader makes one each time it is elected, once it has applied its whole log: base is the time
// of its tables then.
type Clock struct {
	base  time.Duration
	now   func() time.Duration
	start time.Duration
	last  atomic.Int64
}

// NewClock starts a clock at base. now is a monotonic clock, wherever it began.
func NewClock(base time.Duration, now func() time.Duration) *Clock {
	c := &Clock{base: base, now: now, start: now()}
	c.last.Store(int64(base))
	return c
}

// Now is the cluster's time. Two calls, one after the other, never see it go back.
func (c *Clock) Now() time.Duration {
	t := int64(c.base + c.now() - c.start)
	for {
		last := c.last.Load()
		if t <= last {
			return time.Duration(last)
		}
		if c.last.CompareAndSwap(last, t) {
			return time.Duration(t)
		}
	}
}

// Routes of commands. A number is never used twice.
const (
	routeTick     byte = 0 // no table: only the time moves
	RouteMembers  byte = 1
	RouteLease    byte = 2
	RouteSettings byte = 3
	RouteDedup    byte = 4
)

// reserved are the names of sections in a snapshot, and their tables' routes. A name is never used
// twice.
var reserved = []struct {
	name  string
	route byte
}{
	{"members", RouteMembers},
	{"leases", RouteLease},
	{"settings", RouteSettings},
	{"dedup", RouteDedup},
}

// formerNames maps the section names in snapshots of format 1 to the current ones. The contents
// are the same.
var formerNames = map[string]string{"roster": "members", "tuning": "settings"}

// section is a table with its place in the list of reserved names.
type section struct {
	Section
	name  string
	route byte
}

// bind makes an empty table for each field of t, in the order of their routes. A field whose tag is
// not reserved, or whose type is no Section, is a fault of the program and panics in every test.
func bind(t *Tables) (out []section) {
	v := reflect.ValueOf(t).Elem()
	for _, row := range reserved {
		for i := range v.NumField() {
			if v.Type().Field(i).Tag.Get("section") == row.name {
				v.Field(i).Set(reflect.New(v.Type().Field(i).Type.Elem()))
				out = append(out, section{v.Field(i).Interface().(Section), row.name, row.route})
			}
		}
	}
	if len(out) != v.NumField() {
		panic(fmt.Sprintf("fsm: %d of %d tables have a reserved name", len(out), v.NumField()))
	}
	return out
}

// MaxEntry is how long an entry may be, in bytes. Raft sends entries whole, and a long one holds up
// heartbeats behind it.
const MaxEntry = 256 << 10

// headSize is what an entry has in front of its command: format, route, time.
const headSize = 1 + 1 + 8

// format is the first byte of every entry.
const format = 1

// maxTime bounds the time that an entry may carry, so that times to come can be added without
// overflow: 146 years.
const maxTime = time.Duration(1) << 62

var (
	// ErrTooLarge says that an entry would be longer than MaxEntry.
	ErrTooLarge = errors.New("the command is too large for the log")
	// ErrRoute says that no table has the route.
	ErrRoute = errors.New("unknown table route")
	// ErrEntry says that an entry of the log is none of this program's.
	ErrEntry = errors.New("unknown log entry format")
)

// Entry is a log entry that carries a command to the table of a route at a cluster time.
// docs/internals/formats/log-entry.md draws it.
func Entry(route byte, at time.Duration, cmd []byte) ([]byte, error) {
	if len(cmd) > MaxEntry-headSize {
		return nil, fmt.Errorf("%w: %d bytes, at most %d", ErrTooLarge, len(cmd), MaxEntry-headSize)
	}
	return append(head(route, at, len(cmd)), cmd...), nil
}

// Tick is a log entry that moves the time and nothing else.
func Tick(at time.Duration) []byte { return head(routeTick, at, 0) }

func head(route byte, at time.Duration, more int) []byte {
	out := make([]byte, 0, headSize+more)
	out = append(out, format, route)
	return binary.BigEndian.AppendUint64(out, uint64(at))
}

type entry struct {
	route byte
	at    time.Duration
	cmd   []byte
}

func parse(data []byte) (entry, error) {
	if len(data) < headSize || len(data) > MaxEntry || data[0] != format {
		return entry{}, ErrEntry
	}
	at := binary.BigEndian.Uint64(data[2:])
	if at > uint64(maxTime) || (data[1] == routeTick && len(data) > headSize) {
		return entry{}, ErrEntry
	}
	return entry{route: data[1], at: time.Duration(at), cmd: data[headSize:]}, nil
}
