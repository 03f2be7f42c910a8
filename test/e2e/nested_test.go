//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/servers"
)

const (
	nestedColumns = `decode:
      value:
        format: json
        columns: {id: bigint, address: struct, address.zip: text, address.since: timestamp, tags: %s,
          items: "list<struct<sku: text, qty: bigint, price: decimal(9,2)>>"}
        column_options: {address.since: {epoch: s}, items.price: {round: nearest}}
    tables: [{name: lines, sql: "select id, address.zip, i.sku, i.qty * 2 as twice from orders, unnest(items) as i"}]`

	// The second order has an undeclared member, and the last a quantity that is not a number.
	nestedOrders = `{"id":1,"address":{"zip":1234,"since":86400},"tags":["a",null],"items":[{"sku":"x","qty":"2","price":1.005},{"sku":"y"}]}
{"id":2,"address":{"zip":"01","city":"Bonn"},"tags":[],"items":[{"sku":"z","qty":3,"price":2.25}]}
{"id":3,"address":null}
{"id":4,"items":[{"qty":"many"}]}
`
)

func loadNested(l *fileLoad) {
	l.stream = fmt.Sprintf(nestedColumns, `"list<text>"`)
	l.load("a.ndjson", nestedOrders)
	l.twgd(0, "audit", "--values")
}

func expectNested(l *fileLoad, reader string, r readTable) {
	l.Helper()
	const want = `1,{"since":"1970-01-02 00:00:00+00:00","zip":"1234"},["a",null],[{"sku":"x","qty":2,"price":"1.01"},{"sku":"y","qty":null,"price":null}],null ` +
		`2,{"since":null,"zip":"01"},[],[{"sku":"z","qty":3,"price":"2.25"}],"{\"address\":{\"zip\":\"01\",\"city\":\"Bonn\"}}" 3,null,null,null,null`
	if got := r.values("id", "address", "tags", "items", "_extra"); got != want {
		l.Errorf("%s reads\n%s, want\n%s", reader, got, want)
	}
	if got := r.Types["items"]; !strings.Contains(got, "list<") || !strings.Contains(got, "qty: int64, price: decimal128(") {
		l.Errorf("%s reads items as %s", reader, got)
	}
}

func TestDeclaredStructsAndLists(t *testing.T) {
	t.Parallel()
	l := newFileLoad(t, 2)
	l.toParquet("lake", "")
	l.toParquet("lines", "from: lines,")
	l.toPostgres("db", "")
	loadNested(l)
	expectNested(l, "pyarrow", l.readers["lake"]())
	expectNested(l, "DuckDB", l.python("duckdb_files", l.dir+"/lake")())
	if got, want := l.readers["lines"]().values("id", "zip", "sku", "twice"), `1,"1234","x",4 1,"1234","y",null 2,"01","z",6`; got != want {
		t.Errorf("the derived table has %s, want %s", got, want)
	}
	if got := l.readers["db"]().values("id", "items"); !strings.HasPrefix(got, `1,[{"qty":2,"sku":"x","price":1.01},`) {
		t.Errorf("Postgres has %s", got)
	}
	if out := l.twgd(0, "quarantine", "cat"); !strings.Contains(out, "items.element.qty") {
		t.Errorf("the reject does not name its field:\n%s", out)
	}
}

func TestRetypeToAList_Long(t *testing.T) {
	t.Parallel()
	l := newFileLoad(t, 2)
	l.toParquet("lake", "")
	l.toPostgres("db", "")
	l.stream = fmt.Sprintf(nestedColumns, "json")
	l.load("a.ndjson", nestedOrders[:strings.Index(nestedOrders, `{"id":4`)])
	l.stream = fmt.Sprintf(nestedColumns, `"list<text>"`)
	if out := l.twgd(0, "validate"); !strings.Contains(out, "tags: json -> list<text>") {
		t.Errorf("validate does not ask for a retype:\n%s", out)
	}
	l.twgd(0, "columns", "retype", "--column", "tags")
	l.twgd(0, "audit", "--values", "--strict")
	expectNested(l, "pyarrow", l.readers["lake"]())
}

func TestDeclaredStructsAndListsInIceberg_Long(t *testing.T) {
	t.Parallel()
	l := newFileLoad(t, 2)
	l.toIceberg(newLakehouse(t, servers.IcebergOptions{}), "nested")
	loadNested(l)
	for name, read := range l.readers {
		r := read()
		for _, row := range r.Rows {
			if name == "pyiceberg_table" && string(row["items"]) == "[]" { // it reads a null list of structs as empty, unlike DuckDB
				row["items"] = nil
			}
		}
		expectNested(l, name, r)
	}
}
