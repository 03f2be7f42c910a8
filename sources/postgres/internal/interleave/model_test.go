package interleave

import (
	"flag"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stream-arrow/twgd/sources/postgres/internal/pgoutput"
)

// A tuple has a key, a small value, and a large one that updates may omit.
type tuple [3]string

func (t tuple) row() (r Row) {
	for _, text := range t {
		r = append(r, pgoutput.Value{Kind: pgoutput.Text, Text: []byte(text)})
	}
	return r
}

func tupleOf(r Row) (t tuple) {
	for i, v := range r {
		t[i] = string(v.Text)
	}
	return t
}

type version struct {
	tuple
	part             int
	tid              TID
	creator, deleter *transaction
}

// A transaction is logged, and may be streamed, before it becomes visible.
type transaction struct {
	xid             uint32
	changes         []Change
	logged, visible bool
}

// database is a table with row versions at random addresses, and its log. The commit with index i is at position i.
type database struct {
	*rand.Rand
	keyed    bool
	parts    []Part
	versions []*version
	open     []*transaction
	log      []*transaction
	nextXID  uint32
	values   int
}

func (d *database) begin() *transaction {
	d.nextXID++
	d.open = append(d.open, &transaction{xid: d.nextXID - 1})
	return d.open[len(d.open)-1]
}

func (d *database) advance(x *transaction) {
	if x.visible = x.logged; x.visible {
		d.open = slices.DeleteFunc(d.open, func(y *transaction) bool { return y == x })
	} else {
		x.logged, d.log = true, append(d.log, x)
	}
}

func (d *database) quiesce() {
	for len(d.open) > 0 {
		d.advance(d.open[0])
	}
}

func (d *database) address(part int) TID {
	if d.IntN(30) == 0 {
		d.parts[part].Pages += 5
	}
	return TID(d.Int64N(d.parts[part].Pages * PageRows))
}

func (d *database) value() string {
	if d.values++; d.keyed {
		return fmt.Sprint(d.values)
	}
	return fmt.Sprint(d.values % 2)
}

// lock returns a row with a key, or nil. It fails if another transaction has changed one.
func (d *database) lock(x *transaction, key string) (live *version, ok bool) {
	for _, v := range d.versions {
		switch {
		case v.tuple[0] != key:
		case v.creator != x && !v.creator.visible, v.deleter != nil && v.deleter != x && !v.deleter.visible:
			return nil, false
		case v.deleter == nil:
			live = v
		}
	}
	return live, true
}

func (d *database) write(x *transaction) {
	next := tuple{fmt.Sprint(d.IntN(16)), d.value(), d.value()}
	old, ok := d.lock(x, next[0])
	c, part := Change{Kind: pgoutput.Insert, XID: x.xid, New: next.row()}, d.IntN(len(d.parts))
	switch {
	case !ok || x.logged:
		return
	case old == nil || !d.keyed && d.IntN(4) == 0:
	case d.IntN(4) == 0:
		old.deleter, x.changes = x, append(x.changes, Change{Kind: pgoutput.Delete, XID: x.xid, Old: old.row()})
		return
	default:
		key := fmt.Sprint(d.IntN(16))
		if other, free := d.lock(x, key); free && other == nil {
			next[0] = key
		}
		old.deleter, part, c.Kind, c.Old, c.New = x, old.part, pgoutput.Update, old.row(), next.row()
		if d.keyed && d.IntN(5) > 0 {
			next[2], c.New[2] = old.tuple[2], pgoutput.Value{Kind: pgoutput.Unchanged}
		}
	}
	d.versions, x.changes = append(d.versions, &version{next, part, d.address(part), x, nil}), append(x.changes, c)
}

// rewrite moves all rows, or removes them.
func (d *database) rewrite(truncate bool) {
	if d.quiesce(); truncate {
		x := d.begin()
		x.changes, d.versions = []Change{{Kind: pgoutput.Truncate, XID: x.xid}}, nil
		d.quiesce()
	}
	for i := range d.parts {
		d.parts[i].File++
	}
	for _, v := range d.versions {
		v.tid = d.address(v.part)
	}
}

func (d *database) snapshot() (s Snapshot, writers []uint32) {
	for _, x := range d.open {
		if s.Running = append(s.Running, x.xid); x.changes != nil {
			writers = append(writers, x.xid)
		}
	}
	s.Next = d.nextXID
	return s, writers
}

func (d *database) read(r *Read) (rows []tuple, result Result) {
	for _, v := range d.versions {
		switch {
		case !v.creator.visible || v.deleter != nil && v.deleter.visible:
		case r.Range != nil && (v.part != r.Range.Part || v.tid < r.Range.From || v.tid >= r.Range.To):
		case r.Keys == nil || slices.ContainsFunc(r.Keys, func(key Row) bool { return string(key[0].Text) == v.tuple[0] }):
			rows = append(rows, v.tuple)
		}
	}
	result = Result{Position: pgoutput.LSN(len(d.log)), Size: 1 + len(rows)}
	if result.Snapshot, _ = d.snapshot(); r.Range != nil {
		result.Pages = d.parts[r.Range.Part].Pages
	}
	return rows, result
}

// at returns the rows after the commits before a position.
func (d *database) at(position pgoutput.LSN) map[tuple]int {
	rows := map[tuple]int{}
	for _, x := range d.log[:position] {
		for _, c := range x.changes {
			if c.Kind == pgoutput.Truncate {
				clear(rows)
			}
			if c.Old != nil {
				rows[tupleOf(c.Old)]--
			}
			if c.New != nil {
				rows[tupleOf(filled(c.New, c.Old))]++
			}
		}
	}
	maps.DeleteFunc(rows, func(_ tuple, n int) bool { return n == 0 })
	return rows
}

// stream copies a database into a replica, which has only the rows that the end of the copy keeps.
type stream struct {
	*database
	whole    bool
	uncopied bool // it only looks rows up
	limits   Limits
	replica  map[string]tuple
	// These outlast a restart.
	mark, cursor pgoutput.LSN
	place        Place

	copy                *Copy
	complete, inspected pgoutput.LSN
	file                uint32
	started             []*Read
	rows                map[*Read][]tuple
}

func (s *stream) key() []int {
	if s.keyed {
		return []int{0}
	}
	return nil
}

func (s *stream) restart() {
	if s.copy = AtOnce(s.key(), s.limits); !s.whole {
		s.copy = InRanges(s.key(), s.parts, s.place, s.limits)
	}
	if s.uncopied {
		s.copy = Lookups(s.key(), s.limits)
	}
	s.complete, s.inspected, s.file, s.started, s.rows = s.mark, pgoutput.LSN(len(s.log)), s.parts[0].File, nil, map[*Read][]tuple{}
}

func (s *stream) receive() {
	for _, c := range s.log[s.complete].changes {
		c.Commit = s.complete
		if s.copy.Observe(c, s.key()); s.whole {
			continue
		}
		if s.place = s.copy.Place(); s.complete < s.cursor {
			continue
		}
		old := s.replica[tupleOf(c.Old)[0]]
		if delete(s.replica, old[0]); c.Kind == pgoutput.Truncate {
			clear(s.replica)
		} else if c.New != nil {
			s.replica[string(c.New[0].Text)] = tupleOf(filled(c.New, old.row()))
		}
	}
	s.complete++
	s.cursor = max(s.cursor, s.complete)
}

func (s *stream) fetch() {
	i := s.IntN(len(s.started))
	r := s.started[i]
	switch s.started = slices.Delete(s.started, i, i+1); {
	case s.file != s.parts[0].File:
		s.restart()
	case s.IntN(15) == 0:
		s.copy.Fail(r, s.IntN(2) == 0)
	default:
		rows, result := s.read(r)
		s.rows[r] = rows
		s.copy.Finish(r, result)
	}
}

// store checks that each copied row is current, so that no deleted or erased row returns, and that a finished copy has all.
func (s *stream) store() (done bool, err error) {
	got := map[tuple]int{}
	r, overlay := s.copy.Take(s.complete)
	for _, t := range s.rows[r] {
		if row, exists := overlay.Update(t.row()); exists {
			t = tupleOf(row)
			if got[t]++; s.at(s.complete)[t] == 0 {
				return true, fmt.Errorf("row %v is out of date", t)
			}
			s.replica[t[0]] = t
		}
	}
	if s.uncopied {
		return false, nil
	}
	if done = r != nil; !s.whole {
		s.place, done, got = s.copy.Place(), s.copy.Done(), map[tuple]int{}
		for _, t := range s.replica {
			got[t]++
		}
	} else if done {
		for _, row := range overlay.Inserted() {
			got[tupleOf(row)]++
		}
	}
	if done && !maps.Equal(got, s.at(s.complete)) {
		err = fmt.Errorf("the copy has\n%v, and the table\n%v", got, s.at(s.complete))
	}
	return done, err
}

func (s *stream) disturb() {
	switch n := s.IntN(400); {
	case n < 2:
		s.rewrite(n == 0)
	case n < 8: // a kill, or a failover to a standby, which has the same addresses
		s.restart()
	case len(s.open) == 0 || n < 80 && len(s.open) < 4:
		s.begin()
	case n < 250:
		s.write(s.open[s.IntN(len(s.open))])
	default:
		s.advance(s.open[s.IntN(len(s.open))])
	}
}

func (s *stream) step() (done bool, err error) {
	switch n := s.IntN(7); {
	case n < 2 && int(s.complete) < len(s.log):
		s.receive()
	case n == 2:
		s.mark = max(s.mark, s.copy.Hold(s.complete))
	case s.complete < s.inspected:
	case n == 3:
		s.copy.Survey(s.snapshot())
	case n == 4 && len(s.started) < 4:
		if r := s.copy.Next(); r != nil {
			s.started = append(s.started, r)
		}
	case n == 5 && len(s.started) > 0:
		s.fetch()
	case n == 6:
		return s.store()
	}
	return false, nil
}

func simulate(seed uint64) error {
	d := &database{Rand: rand.New(rand.NewPCG(seed, 1)), keyed: seed%8 != 0, parts: []Part{{1, 1, 30}, {2, 1, 10}}}
	d.nextXID = math.MaxUint32 - d.Uint32N(20) // ids wrap around
	s := &stream{database: d, whole: seed%8 < 2, replica: map[string]tuple{}, limits: Limits{3, 1000 << d.IntN(6), 400 << d.IntN(6), 500}}
	for x := d.begin(); len(x.changes) < 20; {
		d.write(x)
	}
	for range 20 {
		s.disturb()
	}
	s.mark = pgoutput.LSN(len(d.log))
	s.restart()
	busy := d.IntN(1500) // the server is idle afterwards
	for step := range 20_000 {
		if step >= busy {
			d.quiesce()
		} else if s.whole || d.IntN(2) == 0 {
			s.disturb()
		}
		if done, err := s.step(); done {
			return err
		}
	}
	return fmt.Errorf("the copy does not end")
}

var seeds = flag.Uint64("seeds", 400, "number of simulated copies")

func TestACopyEqualsItsTableInAnyOrderOfEvents(t *testing.T) {
	for seed := range *seeds {
		if err := simulate(seed); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}
