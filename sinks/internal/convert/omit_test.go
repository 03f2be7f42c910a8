package convert

import (
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
)

func TestClosedTableGetsOnlyItsColumns(t *testing.T) {
	home := field("home", column.Struct, field("street", column.Text), field("zip", column.Int32))
	for name, c := range map[string]struct {
		fields      []column.Field
		value, want string
	}{
		"field":            {[]column.Field{field("ssn", column.Text), field("id", column.Int32)}, `{"ssn":"1","id":7}`, `id=7`},
		"member of _extra": {[]column.Field{extra}, `{"ssn":"1","id":7}`, `id=7`},
		"nothing else":     {[]column.Field{field("id", column.Int32), extra}, `{"ssn":"1","id":7}`, `id=7`},
		"member of struct": {[]column.Field{home}, `{"home":{"street":"Elm","zip":1067}}`, `home={"zip":1067}`},
		"member of object": {[]column.Field{field("home", column.JSON), extra}, `{"home":{"street":"Elm","zip":1067}}`, `home={"zip":1067}`},
		"wider type":       {[]column.Field{field("id", column.Int64), extra}, `{"id":4294967296,"ssn":"1"}`, `_extra={"id":4294967296}`},
		"misfit":           {[]column.Field{field("ssn", column.Text), field("id", column.Text), extra}, `{"id":"x","ssn":"1"}`, `_extra={"id":"x"}`},
	} {
		table := tableOf(t, "id int", "home "+address).With(mapping.Rules{Adds: mapping.AddsFirst})
		b := decode(t, c.fields, c.value)
		r := New(b.Values.Shape(), table, true).Convert(b)
		if got := show(r.Values, 0); got != c.want || len(r.Rejects) > 0 || r.Values.Shape().Index("ssn") >= 0 {
			t.Errorf("%s: got %s and the rejects %v, want %s", name, got, r.Rejects, c.want)
		}
	}
}

func TestClosedTableRejectsAnObjectThatDoesNotFit(t *testing.T) {
	b := decode(t, []column.Field{field("home", column.JSON), extra}, `{"home":{"street":"Elm","zip":"none"}}`)
	r := New(b.Values.Shape(), tableOf(t, "home "+address).With(mapping.Rules{Adds: mapping.AddsFirst}), true).Convert(b)
	if !strings.HasPrefix(r.Rejects[0], "column home cannot hold the value") {
		t.Errorf("the rejects are %v", r.Rejects)
	}
}

func TestTableWithoutColumnsForFieldsIsNotClosed(t *testing.T) {
	b := decode(t, []column.Field{field("id", column.Int32)}, `{"id":7}`)
	r := New(b.Values.Shape(), tableOf(t, "__kafka_offset long").With(mapping.Rules{Adds: mapping.AddsFirst}), true).Convert(b)
	if got := show(r.Values, 0); got != "id=7" {
		t.Errorf("got %s", got)
	}
}

func TestFieldGetsItsColumnWithItsFirstValue(t *testing.T) {
	b := decode(t, []column.Field{field("card", column.Text), field("id", column.Int32), field("page", column.Text)}, `{"id":1}`, `{"id":2,"page":"/"}`)
	table := tableOf(t, "id int").With(mapping.Rules{Adds: mapping.AddsFilled})
	c := New(b.Values.Shape(), table, true)
	if got := strings.Join(names(c.Shape().Fields), " "); got != "id" {
		t.Errorf("before any row, the columns are %s", got)
	}
	r := c.Convert(b)
	if got := strings.Join(names(r.Values.Shape().Fields), " "); got != "id page" || show(r.Values, 1) != `id=2 page="/"` {
		t.Errorf("the columns are %s, and the last row is %s", got, show(r.Values, 1))
	}
	replaced := New(b.Values.Shape(), table, true).ShapeKeeping(tableOf(t, "id int", "card long"))
	if got := strings.Join(names(replaced.Fields), " "); got != "card id" {
		t.Errorf("a replacement has the columns %s", got)
	}
}
