//go:build e2e

package e2e

import "testing"

func TestEditedDeclarationWaitsForTheRetype_Long(t *testing.T) {
	t.Parallel()
	l := newFileLoad(t, 2)
	l.toParquet("lake", "")
	l.toPostgres("db", "")
	expect := func(want string) {
		t.Helper()
		for name, read := range l.readers {
			if got := read().values("id", "qty", "price"); got != want {
				t.Errorf("%s has %s, want %s", name, got, want)
			}
		}
		l.twgd(0, "audit", "--values")
	}
	l.stream = "decode: {value: {format: json, columns: {id: bigint, qty: bigint, price: bigint}, column_options: {price: {round: nearest}}}}"
	l.load("a.ndjson", `{"id":1,"price":1.5}`+"\n"+`{"id":2,"qty":2.5}`+"\n")
	l.stream = "decode: {value: {format: json, columns: {id: bigint, qty: double, price: double}}}"
	l.load("b.ndjson", `{"id":3,"price":3.5}`+"\n"+`{"id":4,"qty":4.5}`+"\n")
	expect("1,null,2 3,null,4")

	l.twgd(0, "columns", "retype", "--column", "qty")
	l.twgd(0, "columns", "retype", "--column", "price")
	expect("1,null,1.5 2,2.5,null 3,null,3.5 4,4.5,null")
}
