package postgres

import (
	"errors"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/sources/driver"
	"github.com/stream-arrow/twgd/sources/postgres/internal/catalog"
	"github.com/stream-arrow/twgd/sources/postgres/internal/pgoutput"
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

func TestSilentChangesMakeATableStaleUntilItIsCopied(t *testing.T) {
	for want, change := range map[string]func(*catalog.Table){
		"added with a default": func(t *catalog.Table) {
			t.Columns = append(t.Columns, catalog.Column{Number: 2, Name: "b", Filled: true, Published: true})
		},
		"added again": func(t *catalog.Table) { t.Columns[0].Number = 2 },
		"renamed":     func(t *catalog.Table) { t.Columns[0].Name = "b" },
		"rewritten":   func(t *catalog.Table) { t.Columns[0].Version, t.Files = "2", "2" },
		"key":         func(t *catalog.Table) { t.Key = nil },
		"partition":   func(t *catalog.Table) { t.Leaves = nil },
		"": func(t *catalog.Table) {
			t.Columns, t.Leaves, t.Files = append(t.Columns, catalog.Column{Number: 2, Name: "b", Published: true}), []uint32{5, 6}, "2"
		},
	} {
		table := func() []catalog.Table {
			return []catalog.Table{{OID: 1, Name: "t", Key: []string{"a"}, Leaves: []uint32{5}, Columns: []catalog.Column{{Number: 1, Name: "a", Published: true}}}}
		}
		copied, changed := map[string]cursor{"t": {Copy: "x"}}, table()
		change(&changed[0])
		states := planTables(nil, table(), map[string]cursor{"t": {}}, nil, "x")
		for range 2 {
			states = planTables(states, changed, copied, nil, "y")
			if s := states["t"]; !strings.Contains(s.Stale, want) || (s.Stale == "") != (want == "") || s.Copy != "x" {
				t.Errorf("%q: the state is %+v", want, s)
			}
		}
		if s := planTables(states, changed, copied, []string{"t"}, "z")["t"]; s.Stale != "" || !s.needsCopy(copied["t"]) {
			t.Errorf("%q: after a request, the state is %+v", want, s)
		}
	}
}

func TestAGapOutlastsFurtherRequestsUntilItIsRecorded(t *testing.T) {
	before := map[string]tableState{"t": {OID: 1, Copy: "new", Gap: "lost"}}
	for copied, want := range map[string]string{"old": "lost", "new": ""} {
		at := cursor{Copy: copied}
		if s := planTables(before, []catalog.Table{{OID: 1, Name: "t"}}, map[string]cursor{"t": at}, []string{allTables}, "newer")["t"]; s.pendingGap(at) != want {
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
