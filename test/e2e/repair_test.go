//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

const (
	repairDecode = "decode: {value: {format: json, columns: {id: bigint, k: bigint, email: text}}}"
	latestByK    = "keep: latest, key: [k], key_from: value, deletes: ignore"
)

// repairLoad is three records in the sink "out".
type repairLoad struct {
	*fileLoad
	dsn string
}

func newRepairLoad(t *testing.T) *repairLoad {
	t.Parallel()
	l := &repairLoad{newFileLoad(t, 2), suite.Database(t)}
	l.stream = repairDecode
	return l
}

// table configures a Postgres sink, which takes a query unless that is empty.
func (l *repairLoad) table(query, options string) {
	from := ""
	if l.stream = repairDecode; query != "" {
		from, l.stream = "from: q,", fmt.Sprintf("%s\n    tables: [{name: q, sql: %q}]", repairDecode, query)
	}
	if !strings.Contains(options, "rows:") {
		options = "rows: typed, " + options
	}
	if !strings.Contains(options, "table:") {
		options = "table: orders, " + options
	}
	l.sinks = []string{fmt.Sprintf("{name: out, %s postgres: {dsn: %q, %s}}", from, l.dsn, options)}
}

func (l *repairLoad) loadThree() {
	l.load("a.ndjson", `{"id":1,"k":7,"email":"a,b"}`+"\n"+`{"id":2,"k":8,"email":"c"}`+"\n"+`{"id":3,"k":7,"email":"d"}`+"\n")
}

func (l *repairLoad) exec(script string) { l.Helper(); harness.Exec(l, l.dsn, script) }

func (l *repairLoad) selects(columns, from, want string) {
	l.Helper()
	if got := strings.Join(harness.Query[string](l, l.dsn, "select concat_ws(':', "+columns+") from "+from+" order by 1"), " "); got != want {
		l.Fatalf("select %s from %s: got %q, want %q", columns, from, got, want)
	}
}

func (l *repairLoad) rebuild(code int, want string, flags ...string) {
	l.Helper()
	if out := l.twgd(code, append([]string{"sink", "rebuild", "orders/out"}, flags...)...); !strings.Contains(out, want) {
		l.Fatalf("the output lacks %q:\n%s", want, out)
	}
}

func (l *repairLoad) rebuilt() {
	l.Helper()
	l.rebuild(0, "")
	l.twgd(0, "audit", "--values")
}

// followAudit runs the command that a failing audit prints.
func (l *repairLoad) followAudit() {
	l.Helper()
	out := l.twgd(3, "audit", "--values")
	command := regexp.MustCompile(` apply -c .*`).FindString(out)
	if command == "" {
		l.Fatalf("the audit names no remedy:\n%s", out)
	}
	l.twgd(0, append(strings.Fields(command), "--yes")...)
	l.twgd(0, "audit", "--values")
}

func TestPostgresAccidentsAreRepaired_Long(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ query, options, want string }{
		"append":  {"", "", "1:7:a,b 2:8:c 3:7:d 4:8:e"},
		"derived": {"select id, k, upper(email) as email from orders where id > 1", "table: '{topic}'", "2:8:C 3:7:D 4:8:E"},
		"latest":  {"", latestByK, "3:7:d 4:8:e"},
	} {
		t.Run(name, func(t *testing.T) {
			l := newRepairLoad(t)
			l.table(c.query, c.options)
			l.loadThree()
			l.exec("create table backup as table orders; create table covered as table _twg_coverage")
			l.load("b.ndjson", `{"id":4,"k":8,"email":"e"}`+"\n")
			const restore = "truncate orders; insert into orders table backup; "
			for _, accident := range []string{restore, restore + "truncate _twg_coverage; insert into _twg_coverage table covered",
				"truncate orders", "update orders set email = 'x'", "alter table orders drop email", "alter table orders drop k", "alter table orders drop __kafka_offset",
				"alter table orders drop _twg_record_id", "drop table orders", "drop schema public cascade; create schema public"} {
				t.Log(accident)
				l.exec(accident)
				l.followAudit()
				l.selects("id, k, email", "orders", c.want)
			}
		})
	}
}

func TestPostgresTableFollowsItsKeyAndKeepsItsViews_Long(t *testing.T) {
	l := newRepairLoad(t)
	l.table("", "")
	l.loadThree()
	l.exec(`alter table orders add remark text; update orders set remark = 'mine' where id = 3; create publication p for table orders;
		create view v with (security_barrier) as select * from orders; create view w as select id, k, email, remark from v;
		grant select on orders, v to public; grant select (id) on w to public; comment on view w is 'report'; comment on column orders.email is 'private'`)
	for _, c := range []struct{ query, options, want string }{
		{"", latestByK, "2:8:c 3:7:d:mine"},
		{"", strings.Replace(latestByK, "[k]", "[id]", 1), "1:7:a,b 2:8:c 3:7:d:mine"},
		{"", "", "1:7:a,b 2:8:c 3:7:d:mine"},
		{"select * from orders", "", "1:7:a,b 2:8:c 3:7:d:mine"},
		{"select id, 'k' || k::text as k from orders", "", "1:k7 2:k8 3:k7:mine"},
		{"select id, k, e as email from orders, unnest(string_to_array(email, ',')) as e", "", "1:7:a 1:7:b 2:8:c 3:7:d:mine"},
		{"", "rows: bytes", "  mine"},
		{"", "", "1:7:a,b 2:8:c 3:7:d:mine"},
	} {
		t.Log(c)
		l.table(c.query, c.options)
		l.rebuilt()
		l.selects("id, k, email, remark", "w", c.want)
	}
	l.selects("has_table_privilege('public', 'orders', 'select'), has_table_privilege('public', 'v', 'select'), has_column_privilege('public', 'w', 'id', 'select'), "+
		"has_column_privilege('public', 'w', 'k', 'select'), obj_description('w'::regclass), reloptions", "pg_class where relname = 'v'", "t:t:t:f:report:{security_barrier=true}")
	l.selects("col_description(attrelid, attnum)", "pg_attribute where attrelid = 'orders'::regclass and attname = 'email'", "private; added by twgd")
	l.selects("count(*)", "pg_class where relname like '_twg_stage%'", "0")
	l.load("b.ndjson", `{"id":4,"k":8,"email":"e"}`+"\n")
	l.selects("id", "w", "1 2 3 4")
}

func TestPostgresReplacementLosesNothingUnasked_Long(t *testing.T) {
	l := newRepairLoad(t)
	l.table("", "")
	l.loadThree()
	l.table("", latestByK)
	l.exec("create table child (id uuid references orders on delete cascade)")
	l.rebuild(5, "drop the foreign key child_id_fkey")
	l.exec(`drop table child; insert into orders select (jsonb_populate_record(o, jsonb_build_object('id', 9, '__kafka_offset', 99, '_twg_record_id', gen_random_uuid()))).* from orders o limit 1`)
	l.rebuild(5, "1 row that raw no longer has")
	l.exec("insert into _twg_coverage select (jsonb_populate_record(c, jsonb_build_object('stream_id', gen_random_uuid(), 'topic', 'other'))).* from _twg_coverage c")
	l.rebuild(5, "of another raw store has written to it too")
	l.exec("delete from _twg_coverage where topic = 'other'")
	l.exec("delete from orders where id = 9; alter table orders add remark text default '-'; update orders set remark = 'mine' where id = 1")
	l.rebuild(1, "would lose 1 row with values that twgd did not write")
	l.selects("id, remark", "orders", "1:mine 2:- 3:-")
	l.rebuild(0, "3 rows rebuilt", "--allow-loss")
	l.selects("id, remark", "orders", "2:- 3:-")
}

func TestRecreatedTableLosesTheCoverageOfOtherWriters_Long(t *testing.T) {
	l := newRepairLoad(t)
	other := &repairLoad{newFileLoad(t, 2), l.dsn}
	other.source = "topic: returns"
	l.table("", "")
	other.table("", "")
	other.stream += "\n    id: returns"
	l.loadThree()
	other.load("b.ndjson", `{"id":4}`+"\n")
	l.exec("drop table orders")
	l.rebuild(0, "is missing")
	other.twgd(0, "run", "--once")
	l.selects("id", "orders", "1 2 3 4")
}

// failingDDL makes statements fail that alter the table orders, until the event trigger is dropped.
const failingDDL = `create function fail() returns event_trigger language plpgsql as $$begin
	if exists (select from pg_event_trigger_ddl_commands() where object_identity = 'public.orders') then raise insufficient_privilege; end if; end$$;
	create event trigger fail on ddl_command_end execute function fail()`

func TestInterruptedReshapeStillEmptiesOmittedColumns_Long(t *testing.T) {
	l := newRepairLoad(t)
	l.table("", "")
	l.loadThree()
	l.table("select id, e from orders, unnest(string_to_array(email, ',')) as e", "")
	l.exec(failingDDL)
	l.rebuild(1, "")
	l.exec("drop event trigger fail")
	l.rebuilt()
	l.selects("id, e, k, email", "orders", "1:a 1:b 2:c 3:d")
}

func TestTypeIsNotStoredIfItsTableCannotBeAltered_Long(t *testing.T) {
	l := newRepairLoad(t)
	l.table("", "")
	l.loadThree()
	l.exec(failingDDL)
	l.stream = strings.Replace(repairDecode, "k: bigint", "k: text", 1)
	before := l.twgd(0, "columns", "show")
	for _, command := range []string{"columns retype --column k", "apply --yes"} {
		out := l.twgd(1, strings.Fields(command)...)
		if after := l.twgd(0, "columns", "show"); after != before || !strings.Contains(out, "column k cannot become text") {
			t.Fatalf("%s prints\n%s\nand leaves\n%s", command, out, after)
		}
	}
	l.load("b.ndjson", `{"id":4,"k":9}`+"\n")
	l.selects("k", "orders", "7 7 8 9")
	l.exec("drop event trigger fail")
	l.twgd(0, "apply", "--yes")
	l.selects("k, pg_typeof(k)", "orders", "7:text 7:text 8:text 9:text")
}

func TestEditOfADamagedTableNeedsPartialForRowsThatRawLacks_Long(t *testing.T) {
	l := newRepairLoad(t)
	l.table("", "")
	l.loadThree()
	l.exec(`insert into orders select (jsonb_populate_record(o, jsonb_build_object('id', 9, '__kafka_offset', 3, '_twg_record_id', gen_random_uuid()))).* from orders o limit 1;
		update _twg_coverage set spans = '{"[0,4)"}'; alter table orders drop email`)
	l.stream = strings.Replace(repairDecode, "k: bigint", "k: text", 1)
	if out := l.twgd(5, "columns", "retype", "--column", "k"); !strings.Contains(out, "--partial") {
		t.Fatalf("the refusal lacks --partial:\n%s", out)
	}
	l.twgd(0, "apply", "--yes", "--partial")
	l.selects("id, email", "orders", "1:a,b 2:c 3:d 9")
}

func TestPostgresTableIsSplitByTopic_Long(t *testing.T) {
	l := newRepairLoad(t)
	l.table("", "table: everything, "+latestByK)
	l.loadThree()
	l.table("", "table: '{topic}', "+latestByK)
	l.rebuild(0, "takes the place of everything")
	l.load("b.ndjson", `{"id":4,"k":8,"email":"e"}`+"\n")
	l.selects("id", "orders", "3 4")
	l.selects("id", "everything", "2 3")
}

func TestBlockedSinkResumesWithoutErasedRows_Long(t *testing.T) {
	t.Parallel()
	b := layRetype(t, map[string]string{"id": "bigint", "discount": "bigint"})
	b.node.Start()
	b.discounts(4, "1")
	harness.Exec(t, b.dsn, "create table backup as table orders; drop table orders")
	b.send(2, "1")
	harness.Await(t, "a blocked sink", time.Minute, func() (string, bool) {
		_, out := b.node.Ask("status")
		return out, strings.Contains(out, "`twgd apply`")
	})
	forgotten := make(chan int, 1)
	go func() {
		code, _ := b.node.Ask("forget", "--where", "id=1", "--yes")
		forgotten <- code
	}()
	harness.Await(t, "raw without the record", time.Minute, func() (string, bool) {
		code, out := b.node.Ask("raw", "cat")
		return out, code == 0 && strings.Count(out, "discount") == 5
	})
	harness.Await(t, "the repair", time.Minute, func() (string, bool) {
		code, out := b.node.Ask("apply", "--yes")
		return out, code == 0
	})
	if code := <-forgotten; code != 0 {
		t.Fatalf("forget exits with code %d", code)
	}
	b.complete(b.Count())
	const ids = "string_agg(id::text, ',' order by id)"
	b.table(ids, "0,2,3,4,5")

	harness.Exec(t, b.dsn, "truncate orders; insert into orders select (jsonb_populate_record(null::orders, to_jsonb(o))).* from backup o")
	b.run(0, "", "sink rebuild s/db")
	b.table(ids, "0,2,3,4,5")
}

func TestInterruptedPostgresRebuildRepeatsLittle_Long(t *testing.T) {
	l := newRepairLoad(t)
	l.table("", "")
	var lines strings.Builder
	for id := range 40_000 {
		fmt.Fprintf(&lines, `{"id":%d,"k":1}`+"\n", id)
	}
	l.load("a.ndjson", lines.String())
	l.exec("create function fail() returns trigger language plpgsql as $$begin raise disk_full; end$$")
	interrupt := func() {
		l.exec("update orders set k = 0; create trigger fail before update on orders for each row when (new.id = 29999) execute function fail()")
		l.rebuild(1, "run the same command again")
		l.exec("drop trigger fail on orders; update orders set k = 0")
	}
	interrupt()
	l.rebuild(0, "40000 rows rebuilt")
	l.selects("sum(k) between 10000 and 13000", "orders", "t")

	interrupt()
	l.exec("delete from orders where id = 5")
	l.rebuild(0, "40000 rows rebuilt")
	l.selects("sum(k)", "orders", "40000")
}

func TestRebuildOfARange_Long(t *testing.T) {
	l := newRepairLoad(t)
	l.table("select id, email from orders", "")
	l.loadThree()
	l.table("select id, upper(email) as email from orders", "")
	l.rebuild(0, "1 row rebuilt", "--from", "1", "--to", "2")
	l.selects("id, email", "orders", "1:a,b 2:C 3:d")
	l.twgd(0, "audit", "--values")
}

// withoutFirstRow rewrites a Parquet file as another program would.
const withoutFirstRow = `
import sys, pyarrow.parquet as pq
pq.write_table(pq.ParquetFile(sys.argv[1]).read().slice(1).replace_schema_metadata(None), sys.argv[1])
print(0)
`

func TestParquetFolderIsRepairedAndConverted_Long(t *testing.T) {
	l := newRepairLoad(t)
	folder := filepath.Join(l.dir, "out")
	configure := func(options string) {
		l.sinks = []string{fmt.Sprintf("{name: out, parquet: {to: 'file://%s', %s}}", folder, options)}
	}
	configure("rows: bytes")
	l.loadThree()
	configure("rows: typed, partition_by: day")
	l.rebuilt()
	files, err := filepath.Glob(folder + "/orders/*/dt=*/*.parquet")
	harness.Must(t, err)
	harness.Must(t, servers.PythonJSON(t.Context(), withoutFirstRow, nil, new(int), files[0]))
	l.rebuilt()
	harness.Must(t, os.RemoveAll(folder))
	l.rebuilt()
	if got := l.python("duckdb_files", folder)().values("id", "email"); got != `1,"a,b" 2,"c" 3,"d"` {
		t.Errorf("DuckDB reads %s", got)
	}
}
