package simulation

import (
	"maps"
	"testing"
	"time"
)

func TestModelReportsEachKindOfWrongTable(t *testing.T) {
	history, replica := table{Stream: orders}, table{Stream: orders, Replica: true}
	first := row{id: 0, person: "p", email: "old@example.com", qty: "5", qtyType: "bigint"}
	second := row{id: 1, points: 1, person: "p", email: "new@example.com", qty: "6", qtyType: "bigint"}
	changed, retyped, masked := second, second, second
	changed.qty, retyped.qtyType, masked.email = "7", "text", "***@example.com"

	deployMask := func(m *model) { m.revisions = append(m.revisions, settings{Masked: true, Factor: 1, Type: "bigint"}) }
	applyMask := func(m *model) {
		deployMask(m)
		m.confirm(1, time.Now())
	}
	eraseSecond := func(m *model) { m.ledger[1].erasure = &erasure{complete: true} }
	for name, c := range map[string]struct {
		after func(*model)
		table table
		rows  []row
		want  kind
	}{
		"all rows":                    {nil, history, []row{first, second}, ""},
		"a missing row":               {nil, history, []row{second}, lost},
		"a row twice":                 {nil, history, []row{first, second, second}, doubled},
		"another value":               {nil, history, []row{first, changed}, wrongRow},
		"another type":                {nil, history, []row{first, retyped}, wrongRow},
		"a mask that is pending":      {deployMask, history, []row{first, masked}, ""},
		"a mask that is applied":      {applyMask, history, []row{first, masked}, unmasked},
		"an erased row":               {eraseSecond, history, []row{first, second}, resurrected},
		"a row of another topic":      {nil, table{Stream: orders, Topic: "north"}, []row{first}, wrongRow},
		"the latest row":              {nil, replica, []row{second}, ""},
		"an earlier row":              {nil, replica, []row{first}, lost},
		"a key twice":                 {nil, replica, []row{second, first}, doubled},
		"an erased key's earlier row": {eraseSecond, replica, []row{first}, resurrected},
	} {
		m := newModel(1, delta)
		m.ledger = []*entry{
			{event: event{0, "p", first.email, 5}, stream: orders, copies: 1},
			{event: event{1, "p", second.email, 6}, stream: orders, copies: 1},
		}
		if c.after != nil {
			c.after(&m)
		}
		var got kind
		if v := m.compare(c.table, c.rows, func(*entry) bool { return true }); v != nil {
			got = v.Kind
		}
		if got != c.want {
			t.Errorf("%s: the model reports %q, want %q", name, got, c.want)
		}
	}
}

func TestAcceptanceExcusesOnlyRowsThatWereBeyondRepair(t *testing.T) {
	damaged, other := table{Stream: orders, Sink: "archive"}, table{Stream: orders, Sink: "lake"}
	const expired, retained, intact = 0, 1, 2
	now := time.Now()
	m := newModel(1, delta)
	m.revisions[0].Retain = time.Hour
	m.ledger = []*entry{
		{event: event{ID: expired}, sent: now.Add(-2 * time.Hour)},
		{event: event{ID: retained}, sent: now},
		{event: event{ID: intact}, sent: now.Add(-2 * time.Hour)},
	}
	expectAccepted := func(when string, want map[sighting]bool) {
		t.Helper()
		if !maps.Equal(m.accepted, want) {
			t.Errorf("%s, the model excuses %v, want %v", when, m.accepted, want)
		}
	}

	m.noteDestroyed(damaged, []row{{id: expired}, {id: retained}})
	m.noteDestroyed(other, []row{{id: expired}})
	expectAccepted("before the acceptance", nil)
	m.noteAccepted(damaged)
	expectAccepted("after the acceptance", map[sighting]bool{{damaged, expired}: true})
	m.noteDestroyed(damaged, []row{{id: intact}})
	expectAccepted("after a second accident", map[sighting]bool{{damaged, expired}: true})
	m.noteDestroyed(damaged, []row{{id: expired}})
	expectAccepted("after a restored row was destroyed again", nil)
}
