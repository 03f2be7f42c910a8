package change

import (
	"errors"
	"testing"
)

func TestTaskRunsOnlyWhatLosesNothing(t *testing.T) {
	some := []string{"x"}
	rekey := []Step{{Kind: Rewrite, Sink: "db", Reasons: some, Edit: Edit{Rekeyed: true, Topic: "t"}}}
	for name, c := range map[string]struct {
		Destination
		found []Step
		want  error
	}{
		"damage":           {Destination{Damage: some}, nil, nil},
		"requested change": {Destination{Changes: some}, rekey, nil},
		"other change":     {Destination{Changes: some}, nil, ErrNeedsUser},
		"loss":             {Destination{Damage: some, Losses: some}, nil, ErrNeedsUser},
		"refusal":          {Destination{Refusal: "x"}, rekey, ErrNeedsUser},
		"pause":            {Destination{Paused: true}, rekey, ErrBusy},
	} {
		task := Task{Sink: "db", Repair: true, Found: c.found}
		steps, err := task.Steps(&Facts{Found: c.found, Sinks: []Sink{{Name: "db", Destination: c.Destination}}})
		if !errors.Is(err, c.want) || (len(steps) == 1) != (err == nil) {
			t.Errorf("%s: got %v and %v", name, steps, err)
		}
		for _, s := range steps {
			if s.Edit.Pending() || s.Edit.Rekeyed != (c.found != nil) || (s.Edit.Topic == "t") != (c.found != nil) {
				t.Errorf("%s: the edit is %+v", name, s.Edit)
			}
		}
	}
}
