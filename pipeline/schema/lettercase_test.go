package schema

import (
	"fmt"
	"strings"
	"testing"
)

// textEvent returns an event in which each field has its own name as its value.
func textEvent(names ...string) string {
	var fields, values []string
	for _, name := range names {
		fields = append(fields, fmt.Sprintf(`{"type":"string","field":%q}`, name))
		values = append(values, fmt.Sprintf(`%q:%[1]q`, name))
	}
	return enveloped(eventSchema(strings.Join(fields, ",")), event("c", "{"+strings.Join(values, ",")+"}"))
}

func TestSpellingsShareAColumnUnlessASchemaHasBoth(t *testing.T) {
	for _, evolve := range []string{"add", "extra"} {
		d := valuesOf(t, `{evolve: `+evolve+`, value: {format: json, unwrap: debezium}}`).Decoder(false)
		same(t, cells(t, d, keyed("", textEvent("email"))), `email="email" _op="c"`)
		same(t, cells(t, d, keyed("", textEvent("Email"))), `email="Email" _op="c"`)
		if evolve == "add" {
			same(t, cells(t, d, keyed("", textEvent("Email", "email"))), `email="email" Email="Email" _op="c"`)
		}
	}
}

func TestSpellingsWithColumnsOfTheirOwnStaySeparate(t *testing.T) {
	v := valuesOf(t, debeziumJSON)
	cells(t, v.Decoder(false), keyed("", textEvent("email", "Email")))
	same(t, cells(t, v.Decoder(false), keyed("", textEvent("Email"), "", textEvent("email"))), `Email="Email" _op="c"`, `email="email" _op="c"`)
}

func TestSpellingsWithoutASchemaStaySeparate(t *testing.T) {
	d := valuesOf(t, debeziumJSON).Decoder(false)
	cells(t, d, keyed("", event("c", `{"email":"a"}`)))
	same(t, cells(t, d, keyed("", event("c", `{"Email":"b"}`))), `Email="b" _op="c"`)
}
