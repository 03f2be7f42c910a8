package shape

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/sources/postgres/internal/catalog"
	"github.com/stream-arrow/twgd/sources/postgres/internal/pgoutput"
)

// witness has the same answer for all partitions.
type witness struct{ empty, kept bool }

func (w witness) Empty(parts []uint32) []uint32 {
	return slices.DeleteFunc(parts, func(oid uint32) bool { return !w.empty || oid == used })
}
func (w witness) KeptRows(*catalog.Table, uint32) bool { return w.kept }
func (witness) Position() pgoutput.LSN                 { return 100 }

const root, used, unused, added = 1, 2, 3, 4

func plain() *catalog.Table {
	return &catalog.Table{OID: root, Operations: catalog.AllOperations, Width: 1, Parts: []catalog.Part{{OID: root, File: root}},
		Columns: []catalog.Column{{Number: 1, Name: "a", Published: true, Labels: []string{"7=sad"}}}}
}

// unnamed returns a table of a publication FOR ALL TABLES.
func unnamed(toast uint32) *catalog.Table {
	t := plain()
	t.Implicit, t.Parts[0].Toast = true, toast
	return t
}

func partitioned() *catalog.Table {
	t := plain()
	t.Parts = []catalog.Part{{OID: root}, {OID: used, Parent: root, Link: "1", File: used}, {OID: unused, Parent: root, Link: "1", File: unused}}
	return t
}

func TestAStoredShapeStaysTheSameWithItsTable(t *testing.T) {
	for _, table := range []*catalog.Table{plain(), partitioned()} {
		var stored Shape
		text, err := json.Marshal(Of(table, []uint32{unused}))
		if err == nil {
			err = json.Unmarshal(text, &stored)
		}
		if next, change := stored.Next(table, witness{empty: true}, Sighting{}); err != nil || change != "" || !reflect.DeepEqual(next, stored) {
			t.Errorf("%s becomes %+v: %q, %v", text, next, change, err)
		}
	}
}

func TestOnlyUnloggedChangesAreReported(t *testing.T) {
	addColumn := func(t *catalog.Table) {
		t.Columns = append(t.Columns, catalog.Column{Number: 2, Name: "b", Published: true})
	}
	alter := func(t *catalog.Table) { t.Columns[0].Version, t.Parts[0].File = "2", 9 }
	rewrite := func(i int) func(*catalog.Table) { return func(t *catalog.Table) { t.Parts[i].File = 9 } }
	addPart := func(born bool) func(*catalog.Table) {
		return func(t *catalog.Table) {
			t.Parts = append(t.Parts, catalog.Part{OID: added, Parent: root, Link: "2", File: added, Born: born})
		}
	}
	drop := func(i int) func(*catalog.Table) {
		return func(t *catalog.Table) { t.Parts = slices.Delete(t.Parts, i, i+1) }
	}
	for name, c := range map[string]struct {
		table   *catalog.Table
		alter   func(*catalog.Table)
		witness witness
		seen    Sighting
		want    string
	}{
		"nullable column":    {table: plain(), alter: addColumn, seen: Sighting{Column: "b"}},
		"default":            {table: plain(), alter: func(t *catalog.Table) { addColumn(t); t.Filled = []string{"b"} }, want: "with a default"},
		"volatile default":   {table: plain(), alter: func(t *catalog.Table) { addColumn(t); t.Parts[0].File = 9 }, want: "added, and the table rewritten"},
		"vanished column":    {table: plain(), alter: addColumn, seen: Sighting{Column: "c"}, want: "renamed or dropped"},
		"replaced column":    {table: plain(), alter: func(t *catalog.Table) { t.Columns[0].Number = 2 }, want: "added again"},
		"renamed column":     {table: plain(), alter: func(t *catalog.Table) { t.Columns[0].Name = "b" }, want: "renamed to b"},
		"renamed label":      {table: plain(), alter: func(t *catalog.Table) { t.Columns[0].Labels = []string{"7=blue"} }, want: "was renamed"},
		"new type":           {table: plain(), alter: alter, want: "altered"},
		"vacuumed":           {table: plain(), alter: alter, witness: witness{kept: true}},
		"truncated":          {table: plain(), alter: rewrite(0)},
		"unnamed, truncated": {table: unnamed(5), alter: rewrite(0)},
		"unnamed, logged":    {table: unnamed(5), alter: func(t *catalog.Table) { t.Parts[0].File, t.Parts[0].Toast = 9, 10 }, want: "rewritten"},
		"unnamed, no toast":  {table: unnamed(0), alter: rewrite(0), want: "rewritten"},
		"unnamed, vacuumed":  {table: unnamed(0), alter: rewrite(0), witness: witness{kept: true}},
		"filled unlogged":    {table: partitioned(), alter: rewrite(2), want: "rewritten"},
		"new key":            {table: plain(), alter: func(t *catalog.Table) { t.Key = []string{"a"} }, want: "key"},
		"fewer operations":   {table: plain(), alter: func(t *catalog.Table) { t.Operations = "insert" }, want: "to 'insert'"},
		"restored options":   {table: plain(), alter: func(t *catalog.Table) { t.OptionsVersion = "2" }, want: "restored"},
		"new owner":          {table: plain(), alter: func(t *catalog.Table) { t.OptionsVersion, t.Options = "2", "2" }},
		"partition emptied":  {table: partitioned(), alter: rewrite(1), want: "truncated"},
		"partition vacuumed": {table: partitioned(), alter: rewrite(1), witness: witness{kept: true}},
		"emptied after use":  {table: partitioned(), alter: rewrite(2), witness: witness{empty: true}, seen: Sighting{Commit: 99, Part: unused}, want: "truncated"},
		"emptied before use": {table: partitioned(), alter: rewrite(2), witness: witness{empty: true}, seen: Sighting{Commit: 100, Part: unused}},
		"created":            {table: partitioned(), alter: addPart(true), seen: Sighting{Commit: 1, Part: added}},
		"created, crashed":   {table: partitioned(), alter: func(t *catalog.Table) { addPart(true)(t); t.Recovery = "2" }, want: "attached"},
		"only crashed":       {table: partitioned(), alter: func(t *catalog.Table) { t.Recovery = "2" }},
		"attached":           {table: partitioned(), alter: addPart(false), want: "attached"},
		"attached empty":     {table: partitioned(), alter: addPart(false), witness: witness{empty: true}},
		"attached again":     {table: partitioned(), alter: func(t *catalog.Table) { t.Parts[1].Link = "2" }, want: "detached"},
		"dropped":            {table: partitioned(), alter: drop(1), want: "dropped"},
		"dropped unused":     {table: partitioned(), alter: drop(2)},
		"dropped after use":  {table: partitioned(), alter: drop(2), seen: Sighting{Part: unused}, want: "dropped"},
	} {
		before := Of(c.table, []uint32{unused})
		c.alter(c.table)
		next, change := before.Next(c.table, c.witness, c.seen)
		if !strings.Contains(change, c.want) || (change == "") != (c.want == "") {
			t.Errorf("%s: the change is %q, want %q", name, change, c.want)
		}
		if part, known := next.Parts[c.seen.Part]; change == "" && c.seen.Part != 0 && (!known || part.Unused) {
			t.Errorf("%s: the next change would be a sighting again", name)
		}
	}
}
