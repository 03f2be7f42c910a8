package pgoutput

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
)

const (
	oid    = "\x00\x00\x40\x01"
	oldRow = "\x00\x02t\x00\x00\x00\x011n"
	newRow = "\x00\x02t\x00\x00\x00\x00u"
)

var (
	before = []Value{{Text, []byte("1")}, {Kind: Null}}
	after  = []Value{{Text, []byte{}}, {Kind: Unchanged}}

	messages = map[string]Message{
		"B\x00\x00\x00\x01\x00\x00\x00\x02\x00\x00\x00\x00\x00\x00\x00\x03\xff\x00\x00\x04":                     {Kind: Begin, LSN: 1<<32 | 2, Time: Epoch + 3, XID: 0xff000004},
		"C\x00\x00\x00\x00\x00\x00\x00\x00\x02\x00\x00\x00\x00\x00\x00\x00\x09\x00\x00\x00\x00\x00\x00\x00\x03": {Kind: Commit, LSN: 9, Time: Epoch + 3},
		"R" + oid + "public\x00t\x00f\x00\x01\x01id\x00\x00\x00\x00\x17\xff\xff\xff\xff": {Kind: Describe,
			Relation: &Relation{OID: 16385, Full: true, Columns: []Column{{"id", 23, -1, true}}}},
		"I" + oid + "N" + oldRow:                {Kind: Insert, Table: 16385, New: before},
		"U" + oid + "N" + newRow:                {Kind: Update, Table: 16385, New: after},
		"U" + oid + "K" + oldRow + "N" + newRow: {Kind: Update, Table: 16385, HasOld: true, Old: before, New: after},
		"D" + oid + "O" + oldRow:                {Kind: Delete, Table: 16385, HasOld: true, Old: before},
		"T\x00\x00\x00\x02\x01" + oid + oid:     {Kind: Truncate, Tables: []uint32{16385, 16385}},
	}
)

func TestParseAcceptsOnlyWholeMessages(t *testing.T) {
	for text, want := range messages {
		var got Message
		if err := got.Parse([]byte(text)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q gives %+v, %v; want %+v", text, got, err, want)
		}
		for n := range len(text) {
			if got.Parse([]byte(text[:n])) == nil {
				t.Errorf("%q is accepted", text[:n])
			}
		}
		if got.Parse([]byte(text+"\x00")) == nil {
			t.Errorf("%q is accepted with another byte", text)
		}
	}
	for _, text := range []string{"D" + oid + "N" + oldRow, "I" + oid + "K" + oldRow, "I" + oid + "N\x00\x01b\x00\x00\x00\x00", "I" + oid + "N\x00\x01t\xff\xff\xff\xff", "T\xff\xff\xff\xff\x00", "S"} {
		if new(Message).Parse([]byte(text)) == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}

func FuzzParse(f *testing.F) {
	for text := range messages {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		var m Message
		if m.Parse(b) != nil {
			return
		}
		size := 0
		for _, v := range append(m.Old, m.New...) {
			size += 1 + len(v.Text)
		}
		if size+4*len(m.Tables) > len(b) {
			t.Fatalf("%d bytes give %+v", len(b), m)
		}
		if table, ok := ChangedTable(b); ok && table != m.Table {
			t.Fatalf("the table is %d or %d", table, m.Table)
		}
	})
}

func FuzzAppendCopied(f *testing.F) {
	f.Add("a\tb\\\n", `\N`)
	f.Add("", "\b\f\r\v")
	escape := strings.NewReplacer(`\`, `\\`, "\b", `\b`, "\f", `\f`, "\n", `\n`, "\r", `\r`, "\t", `\t`, "\v", `\v`)
	f.Fuzz(func(t *testing.T, a, b string) {
		_, _ = AppendCopied(nil, []byte(a), len(b))
		line := fmt.Sprintf("%s\t\\N\t%s\n", escape.Replace(a), escape.Replace(b))
		row, err := AppendCopied(nil, []byte(line), 3)
		if want := []Value{{Text, []byte(a)}, {Kind: Null}, {Text, []byte(b)}}; err != nil || !reflect.DeepEqual(row, want) {
			t.Fatalf("%q gives %q, %v", line, row, err)
		}
		for _, columns := range []int{0, 2, 4} {
			if _, err := AppendCopied(nil, []byte(line), columns); err == nil {
				t.Fatalf("%q is accepted as %d columns", line, columns)
			}
		}
	})
}
