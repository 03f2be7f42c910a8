//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"
)

// prints runs a command, and checks its exit code and output.
func (l *repairLoad) prints(code int, command string, texts ...string) string {
	l.Helper()
	out := l.twgd(code, strings.Fields(command)...)
	for _, text := range texts {
		if !strings.Contains(out, text) {
			l.Fatalf("%s does not say %q:\n%s", command, text, out)
		}
	}
	return out
}

// edit replaces a text in the stream's decode or tables.
func (l *repairLoad) edit(from, to string) { l.stream = strings.Replace(l.stream, from, to, 1) }

const (
	addOwnNote      = "alter table orders add note text; update orders set note = 'mine' where id = 3"
	ownNoteLoss     = "column note of table public.orders has values that twgd did not write"
	recordWithANote = `{"id":4,"k":9,"note":"theirs"}` + "\n"
)

func TestAQueryColumnOverwritesTheUsersColumnOnlyIfAllowed_Long(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ before, after, options string }{
		"in place":    {"select id, k from orders", "select id, k, email as note from orders", ""},
		"replacement": {"select id, k from orders", "select id, k::text as k, email as note from orders", ""},
		"first query": {"", "select id, k, email as note from orders", latestByK},
	} {
		t.Run(name, func(t *testing.T) {
			l := newRepairLoad(t)
			l.table(c.before, c.options)
			l.loadThree()
			l.exec(addOwnNote)
			l.table(c.after, c.options)
			l.prints(5, "apply --yes", "loss: "+ownNoteLoss)
			l.selects("note", "orders where id = 3", "mine")
			l.prints(0, "apply --yes --allow-loss")
			l.selects("note", "orders where id = 3", "d")
			l.rebuilt()
		})
	}
}

func TestRenamingTheUsersColumnSavesItFromAField_Long(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		others     string
		fieldFirst bool
	}{"inferred": {"infer", false}, "undeclared": {"extra", false}, "older than the column": {"extra", true}} {
		t.Run(name, func(t *testing.T) {
			l := newRepairLoad(t)
			l.table("", "")
			l.edit("json,", "json, others: "+c.others+",")
			l.loadThree()
			if c.fieldFirst {
				l.load("b.ndjson", recordWithANote)
				l.exec(addOwnNote)
			} else {
				l.exec(addOwnNote)
				l.load("b.ndjson", recordWithANote)
			}
			l.edit("k: bigint", "k: text")
			l.prints(5, "apply --yes", "loss: "+ownNoteLoss, "rename the column")
			l.exec("alter table orders rename note to my_note")
			l.prints(0, "apply --yes", "No data will be lost")
			l.selects("my_note", "orders where id = 3", "mine")
			l.rebuilt()
		})
	}
}

func TestARewriteStopsAtAFieldThatThePlanDidNotKnow_Long(t *testing.T) {
	l := newRepairLoad(t)
	l.table("", "")
	l.edit("json,", "json, others: ignore,")
	l.loadThree()
	l.load("b.ndjson", recordWithANote)
	l.exec(addOwnNote)
	l.edit("ignore", "extra")
	l.prints(3, "apply --yes", ownNoteLoss)
	l.selects("id, note", "orders", "1 2 3:mine 4")
	l.prints(0, "apply --yes --allow-loss")
	l.selects("id, note", "orders", "1 2 3 4:theirs")
}

// newSnapshotLoad has a table with the key id for the snapshots in a.ndjson.
func newSnapshotLoad(t *testing.T) *repairLoad {
	l := newRepairLoad(t)
	l.source = "snapshot: true, settle: 1s"
	l.table("", "keep: latest, key: [id], key_from: value")
	l.loadThree()
	return l
}

func TestASnapshotKeepsTheUsersValuesOfRemainingKeys_Long(t *testing.T) {
	l := newSnapshotLoad(t)
	l.exec(addOwnNote + "; create table calls (id bigint references orders on delete cascade); insert into calls values (2), (3)")
	l.load("a.ndjson", `{"id":3,"k":1}`+"\n"+`{"id":4,"k":2}`+"\n")
	l.rebuilt()
	l.selects("id, k, note", "orders", "3:1:mine 4:2")
	l.selects("id", "calls", "3")
}

func TestASnapshotOfSeveralCommitsKeepsTheUsersValues_Long(t *testing.T) {
	l := newSnapshotLoad(t)
	l.exec(addOwnNote)
	var export strings.Builder
	for id := 60_000; id >= 3; id-- {
		fmt.Fprintf(&export, `{"id":%d,"k":1}`+"\n", id)
	}
	l.load("a.ndjson", export.String())
	l.selects("id, k, note", "orders where id < 5", "3:1:mine 4:1")
	l.twgd(0, "audit", "--values", "--strict")
}
