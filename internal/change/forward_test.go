package change

import (
	"reflect"
	"strings"
	"testing"
)

func TestPlanSaysThatAnEditOfDedupCannotBeUndone(t *testing.T) {
	w := Forward{Settings: Settings{"dedup.fields": "[city]"}, State: State{Written: []Settings{{"dedup.fields": "[id]"}}}}
	type stream struct {
		Dedup struct{} `yaml:"dedup" reach:"new_records"`
	}
	w.Keys.Stream = OfStream.Structs(reflect.TypeFor[stream]())
	step, _ := w.Step(func(string, string) bool { return false })
	if got := strings.Join(step.Effects, "\n"); !strings.Contains(got, "even if you undo the edit") {
		t.Errorf("the effects are %q", got)
	}
}
