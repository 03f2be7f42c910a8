//go:build e2e

package postgres

import (
	"context"
	"fmt"
	"testing"
)

// family opens replicas of the tables parent and child, whose column a refers to parent.
func family(t *testing.T, action string) (d *database, parent, child *Sink) {
	d = newDatabase(t, server)
	d.exec("CREATE TABLE parent (id bigint PRIMARY KEY, a text); CREATE TABLE child (id bigint PRIMARY KEY CHECK (id < 99), a bigint CONSTRAINT fk REFERENCES parent " + action + ")")
	open := func(name string) *Sink {
		return d.opened(func(o *Options) { latestSink(o); o.Table, o.Sink = name, name })
	}
	return d, open("parent"), open("child")
}

// leaves commits events, and expects some offsets to wait.
func leaves(t *testing.T, s *Sink, want string, events ...event) {
	t.Helper()
	r := commits(t, changeLoad(t, s, changeShape("a"), events...))
	waits := r.Waiting[orders0].Offsets
	if got := formatSpans(waits); got != want {
		t.Errorf("offsets %s wait, want %s", got, want)
	}
	covered, err := s.Coverage(t.Context(), orders0)
	noted, notedErr := s.Waited(t.Context(), orders0)
	if err != nil || notedErr != nil || covered.Intersection(waits).Len()+r.Spans[orders0].Intersection(waits).Len()+waits.Difference(noted).Len() > 0 ||
		r.Spans[orders0].Len()+waits.Len() != int64(len(events)) || r.Rows != r.Spans[orders0].Len() {
		t.Errorf("receipt %+v with coverage %v (%v) and noted waits %v (%v)", r, covered, err, noted, notedErr)
	}
}

func TestRecordsWaitForForeignKeys(t *testing.T) {
	t.Parallel()
	for _, action := range []string{"", "ON DELETE RESTRICT", "DEFERRABLE INITIALLY DEFERRED", "ON DELETE CASCADE", "ON DELETE SET NULL"} {
		d, parent, child := family(t, action)
		leaves(t, parent, "{}", put(0, 1))
		leaves(t, child, `{"[11,12)"}`, put(10, 1, "a", "1"), put(11, 2, "a", "2"), put(12, 3))
		leaves(t, parent, `{"[2,3)"}`, put(1, 2), remove(2, 1))
		leaves(t, child, "{}", put(11, 2, "a", "2"))
		leaves(t, parent, `{"[2,4)"}`, remove(2, 1), truncateAt(3), put(4, 1))
		leaves(t, parent, `{"[3,4)"}`, remove(2, 1), truncateAt(3), put(5, 2), put(6, 3))
		leaves(t, parent, "{}", truncateAt(3))
		d.ask("SELECT id, a FROM child ORDER BY id", "1|1", "2|2", "3|<nil>")
		d.ask("SELECT id FROM parent ORDER BY id", "1", "2", "3")
	}
}

func TestDeleteCascadesToEarlierRows(t *testing.T) {
	t.Parallel()
	d, parent, child := family(t, "ON DELETE CASCADE")
	leaves(t, parent, "{}", put(0, 1))
	leaves(t, child, "{}", put(1, 1, "a", "1"))
	leaves(t, parent, "{}", remove(2, 1))
	d.ask("SELECT count(*) FROM child", "0")
}

func TestRowsSwapTheValuesOfAUniqueIndex(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, server)
	d.exec("CREATE TABLE orders (id bigint PRIMARY KEY, a text UNIQUE)")
	s := d.opened(latestSink)
	leaves(t, s, "{}", put(0, 1, "a", "x"), put(1, 2, "a", "y"))
	leaves(t, s, "{}", put(2, 1, "a", "spare"), put(3, 2, "a", "x"), put(4, 1, "a", "y"))
	leaves(t, s, `{"[6,7)"}`, put(6, 3, "a", "x"), put(7, 4, "a", "unchanged"))
	leaves(t, s, "{}", put(5, 2, "a", "z"), put(6, 3, "a", "x"))
	d.ask("SELECT id, a FROM orders ORDER BY id", "1|y", "2|z", "3|x", "4|<nil>")
}

func TestOnlyDependentViolationsWait(t *testing.T) {
	t.Parallel()
	_, _, child := family(t, "")
	r := commits(t, changeLoad(t, child, changeShape("a"), put(0, 1, "a", "1"), put(1, 99), put(2, 2)), "1: 23514 check_violation, constraint child_id_check")
	if w := r.Waiting[orders0]; fmt.Sprint(formatSpans(w.Offsets), " ", w.Cause) != `{"[0,1)"} table public.child, 23503 foreign_key_violation, constraint fk` {
		t.Errorf("waiting: %+v", w)
	}
	child.AcceptRejects(func(context.Context, string) (bool, error) { return true, nil })
	commits(t, changeLoad(t, child, changeShape("a"), put(0, 1, "a", "1")), "0: 23503 foreign_key_violation, constraint fk")
}
