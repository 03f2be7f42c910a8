//go:build e2e

package e2e

import (
	"strings"
	"testing"
)

func TestAPlanInventsNoRejectsForASnapshot_Long(t *testing.T) {
	l := newSnapshotLoad(t)
	l.exec("alter table orders alter email set not null")
	l.edit("k: bigint", "k: text")
	out := l.prints(0, "apply --yes", "No data will be lost")
	if strings.Contains(out, "rejected") {
		t.Error(out)
	}
	l.twgd(0, "audit", "--values")
}

func TestAQuotientFollowsItsColumnToDecimal_Long(t *testing.T) {
	l := newRepairLoad(t)
	l.table("select id, k / 2 as half from orders", "")
	l.loadThree()
	l.edit("k: bigint", "k: 'decimal(12,2)'")
	l.prints(0, "apply --yes")
	l.selects("half::float8", "orders", "3.5 3.5 4")
	l.twgd(0, "audit", "--values")
}

func TestAColumnThatLeavesTheQueryIsClearedOrAnnounced_Long(t *testing.T) {
	t.Parallel()
	for name, query := range map[string]string{"in place": "select id from orders", "replacement": "select id::text as id from orders"} {
		t.Run(name, func(t *testing.T) {
			l := newRepairLoad(t)
			l.table("select id, k, email, id as n from orders", "")
			l.loadThree()
			l.exec(addOwnNote + "; comment on column orders.n is 'private'; alter table orders alter k set default 0")
			l.table(query, "")
			out := l.prints(0, "apply --yes", "column email: 3 values would become null", "column n of table public.orders keeps its values")
			l.selects("n", "orders", "1 2 3")
			l.selects("id, k, email, note", "orders", "1:7 2:8 3:7:mine")
			if !strings.Contains(out, "column k of table public.orders keeps its values") {
				t.Error(out)
			}
			l.exec("alter table orders drop k, drop n")
			l.rebuilt()
		})
	}
}

func TestARetypeKeepsViewsOfTheKeyAndOfWholeRows_Long(t *testing.T) {
	t.Parallel()
	for name, view := range map[string]string{"key": "select o.id, count(*) as n from orders o group by o.k", "row": "select o.id, one(o) as n from orders o"} {
		t.Run(name, func(t *testing.T) {
			l := newRepairLoad(t)
			l.table("", latestByK)
			l.loadThree()
			l.exec("create function one(orders) returns integer language sql as 'select 1'; create view v as " + view)
			l.edit("id: bigint", "id: double")
			l.prints(0, "apply --yes")
			l.selects("id, n, pg_typeof(id)", "v", "2:1:double precision 3:1:double precision")
			l.table("select 'n' || id::text as id, k, email from orders", latestByK)
			l.prints(0, "apply --yes")
			l.selects("id, n", "v", "n2:1 n3:1")
		})
	}
}

func TestANewKeyIsRefusedUnderAViewThatGroupsByTheOldOne_Long(t *testing.T) {
	l := newRepairLoad(t)
	l.table("", latestByK)
	l.loadThree()
	l.exec("create view v as select id from orders group by k")
	l.table("", "")
	l.prints(5, "apply --yes", "drop the view v first")
	l.exec("drop view v")
	l.prints(0, "apply --yes")
}

func TestAPlanNamesWhatUsesARowType_Long(t *testing.T) {
	l := newRepairLoad(t)
	l.table("", "")
	l.loadThree()
	l.exec(`create view v as select k from orders; create view w as select v from v; create view whole as select o from orders o;
		create function everything() returns setof orders language sql as 'table orders'`)
	l.edit("k: bigint", "k: text")
	for _, c := range []struct{ cause, create, drop string }{
		{"function report() uses the view public.v", "create function report() returns setof v language sql as 'table v'", "drop function report"},
		{"column old of table history uses the row type", "create table history (old orders)", "alter table history drop old"},
		{"column many of table history uses the row type", "alter table history add many orders[]", "alter table history drop many"},
	} {
		l.exec(c.create)
		l.prints(5, "apply --yes --allow-loss", c.cause, "nothing was changed")
		l.exec(c.drop)
	}
	l.prints(0, "apply --yes")
	l.selects("pg_typeof(k)", "v", "text text text")
}
