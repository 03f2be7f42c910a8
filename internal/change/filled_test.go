package change

import (
	"slices"
	"testing"
)

func TestANewDeclarationFillsAColumnUnlessItOnlyRetypesIt(t *testing.T) {
	retyped := Column{Topic: "a", Name: "qty", From: "text", To: "bigint"}
	added := Column{Topic: "b", Name: "qty", To: "bigint"}
	for name, test := range map[string]struct {
		others, evolve string
		columns        []Column
		begun          *Edit
		fills          bool
	}{
		"no topic has the column":          {columns: []Column{added}, fills: true},
		"every topic has the column":       {columns: []Column{retyped}},
		"a topic has used _extra":          {columns: []Column{retyped, added}, fills: true},
		"a topic has not had the field":    {others: "infer", columns: []Column{retyped, added}},
		"a topic could not add the column": {others: "infer", evolve: "extra", columns: []Column{retyped, added}, fills: true},
		"a retype was interrupted":         {begun: &Edit{Retyped: []string{"qty"}, Converts: true}},
		"a fill was interrupted":           {begun: &Edit{Retyped: []string{"qty"}, Filled: []string{"qty"}, Converts: true}, fills: true},
	} {
		t.Run(name, func(t *testing.T) {
			old := Settings{"decode.value.format": "json"}.With(othersKey, test.others).With("decode.evolve", test.evolve)
			sink := Sink{Name: "lake", Typed: true, Settings: old.With("decode.value.columns.qty", "bigint")}
			sink.Written, sink.Begun = []Settings{old}, test.begun
			facts := Facts{Columns: test.columns}
			edit := facts.EditOf(&sink)
			if fills := slices.Contains(edit.Filled, "qty"); fills != test.fills || !edit.Converts {
				t.Errorf("the edit fills %q and converts: %v; want a fill: %v, and a conversion", edit.Filled, edit.Converts, test.fills)
			}
		})
	}
}
