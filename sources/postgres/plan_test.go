package postgres

import (
	"errors"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/sources/driver"
	"github.com/stream-arrow/twgd/sources/postgres/internal/catalog"
	"github.com/stream-arrow/twgd/sources/postgres/internal/pgoutput"
	"github.com/stream-arrow/twgd/sources/postgres/internal/shape"
	"github.com/stream-arrow/twgd/sources/postgres/internal/wal"
	"github.com/stream-arrow/twgd/sources/sourcetest"
)

func TestResumeOnlyWhereTheServerContinuesRaw(t *testing.T) {
	promoted := func(f *found, at pgoutput.LSN) { f.system.Timeline, f.switches = 2, map[int]pgoutput.LSN{1: at} }
	for name, c := range map[string]struct {
		change func(*found, *cursor)
		from   pgoutput.LSN
		lost   string
	}{
		"unchanged":                       {func(*found, *cursor) {}, 100, ""},
		"the slot went back in a crash":   {func(f *found, _ *cursor) { f.slot.Confirmed = 10 }, 100, ""},
		"the slot was advanced":           {func(f *found, _ *cursor) { f.slot.Confirmed = 101 }, 0, "after raw's position"},
		"no slot":                         {func(f *found, _ *cursor) { f.slot = nil }, 0, "no longer exists"},
		"invalid slot":                    {func(f *found, _ *cursor) { f.slot.Invalid = true }, 0, "invalidated"},
		"another server":                  {func(f *found, _ *cursor) { f.system.ID = "b" }, 0, "not the database"},
		"another database":                {func(f *found, _ *cursor) { f.database = 9 }, 0, "not the database"},
		"another publication":             {func(f *found, _ *cursor) { f.publication = 9 }, 0, "publication"},
		"a shorter log":                   {func(f *found, _ *cursor) { f.system.Flushed = 99 }, 0, "restore"},
		"an unrelated timeline":           {func(f *found, _ *cursor) { f.system.Timeline = 2 }, 0, "timeline 2"},
		"promoted after everything":       {func(f *found, _ *cursor) { promoted(f, 150) }, 100, ""},
		"promoted while tables were idle": {func(f *found, _ *cursor) { promoted(f, 90); f.slot.Confirmed = 90 }, 90, ""},
		"promoted at a stored commit":     {func(f *found, _ *cursor) { promoted(f, 80) }, 0, "promoted at 0/50"},
		"promoted at a copy's point":      {func(f *found, c *cursor) { promoted(f, 80); c.Changes, f.slot.Confirmed = 0, 80 }, 80, ""},
		"promoted during a copy":          {func(f *found, c *cursor) { promoted(f, 70); c.Copying, f.slot.Confirmed = true, 70 }, 70, ""},
	} {
		m := mark{System: "a", Timeline: 1, LSN: 100, Tables: map[string]tableState{"t": {Copy: "x"}}}
		f, at := found{system: wal.System{ID: "a", Timeline: 1, Flushed: 200}, slot: &catalog.Slot{Confirmed: 100}}, cursor{Copy: "x", LSN: 80, Changes: 1}
		c.change(&f, &at)
		if from, lost := m.resume(f, map[string]cursor{"t": at}); from != c.from || !strings.Contains(lost, c.lost) || (lost == "") != (c.lost == "") {
			t.Errorf("%s: %d, %q; want %d, %q", name, from, lost, c.from, c.lost)
		}
	}
}

func TestASilentChangeMakesATableStaleUntilItIsCopied(t *testing.T) {
	table := func(column, key string) []catalog.Table {
		return []catalog.Table{{OID: 1, Name: "t", Key: []string{key}, Width: 1, Columns: []catalog.Column{{Number: 1, Name: column, Published: true}}}}
	}
	for name, c := range map[string]struct {
		recopy, uncopied bool
		key              string
		automatic        bool
	}{
		"by default":           {true, false, "id", true},
		"without recopy":       {false, false, "id", false},
		"of an uncopied table": {true, true, "id", false},
		"with another key":     {true, false, "other", true},
	} {
		states := map[string]tableState{"t": {OID: 1, Copy: "x", Uncopied: c.uncopied, Gap: "recorded", Shape: shape.Of(&table("a", "id")[0], nil)}}
		plan := func(at cursor, token string, requested ...string) *tableState {
			p := planner{cursors: map[string]cursor{"t": at}, requested: requested, token: token, from: 5, recopy: c.recopy, witness: new(catalog.Witness)}
			states = p.plan(states, table("b", c.key))
			state := states["t"]
			return &state
		}
		at := cursor{Copy: "x"}
		for _, token := range []string{"y", "unused"} {
			if s := plan(at, token); s.Stale == "" || s.needsCopy(at) != c.automatic || !s.followed(at) || s.pendingGap(at) != "" || s.Copy == "unused" {
				t.Errorf("%s: the state is %+v", name, s)
			}
		}
		if !c.automatic {
			if s := plan(at, "y", "t"); !s.needsCopy(at) || !s.followed(at) {
				t.Errorf("%s: after a request, the state is %+v", name, s)
			}
		}
		if s := plan(cursor{Copy: "y", Copying: true}, "unused"); (s.Stale != "") != c.automatic {
			t.Errorf("%s: during the copy, the state is %+v", name, s)
		}
		if s := plan(cursor{Copy: "y"}, "unused"); s.Stale != "" || s.Copy != "y" {
			t.Errorf("%s: after the copy, the state is %+v", name, s)
		}
	}
}

func TestAGapOutlastsFurtherRequestsUntilItIsRecorded(t *testing.T) {
	before := map[string]tableState{"t": {OID: 1, Copy: "new", Gap: "lost"}}
	for copied, want := range map[string]string{"old": "lost", "new": ""} {
		at := cursor{Copy: copied}
		p := planner{cursors: map[string]cursor{"t": at}, requested: []string{allTables}, token: "newer"}
		if s := p.plan(before, []catalog.Table{{OID: 1, Name: "t"}})["t"]; s.pendingGap(at) != want {
			t.Errorf("after the %s copy, the state is %+v", copied, s)
		}
	}
}

func TestOnlyOneWriterContinuesAMark(t *testing.T) {
	store, ours := new(sourcetest.Services), &mark{LSN: 1}
	if err := ours.store(t.Context(), store); err != nil {
		t.Fatal(err)
	}
	theirs, err := readMark(t.Context(), store)
	if err != nil {
		t.Fatal(err)
	}
	ours.LSN, theirs.LSN = 2, 3
	if first, second := ours.store(t.Context(), store), theirs.store(t.Context(), store); first != nil || !errors.Is(second, driver.ErrReopen) {
		t.Fatalf("the writers get %v and %v", first, second)
	}
	names, _ := store.List(t.Context(), markFolder)
	if m, err := readMark(t.Context(), store); err != nil || m.LSN != 2 || len(names) != 1 {
		t.Errorf("the mark is %+v among %v: %v", m, names, err)
	}
}
