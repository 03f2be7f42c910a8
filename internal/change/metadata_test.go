package change

import (
	"errors"
	"slices"
	"testing"
)

// withMetadata returns a stream whose sink has rows older than raw, and has run with some values of the option metadata.
func withMetadata(kind, configured string, written ...string) *Facts {
	settings := func(option string) Settings { return Settings{"sinks.db": kind}.With("sinks.db.metadata", option) }
	f := &Facts{Sinks: []Sink{{Name: "db", Typed: true, Settings: Settings{}, State: State{Written: []Settings{{}}}, Destination: Destination{Older: true}}}}
	f.Forward.Settings = settings(configured)
	for _, option := range written {
		f.Forward.Written = append(f.Forward.Written, settings(option))
	}
	return f
}

func TestOnlyAPendingNarrowingOfMetadataClearsColumns(t *testing.T) {
	for name, c := range map[string]struct {
		facts  *Facts
		clears bool
	}{
		"from the default":              {withMetadata("delta", "key", ""), true},
		"loaded by a node":              {withMetadata("postgres", "offset", "offset", "source"), true},
		"applied by an earlier release": {withMetadata("delta", "key", "key"), false},
		"not recorded":                  {withMetadata("delta", "key"), false},
		"to source":                     {withMetadata("delta", "source", "all"), false},
		"from key to offset":            {withMetadata("delta", "offset", "key"), false},
		"widened":                       {withMetadata("delta", "all", "key"), false},
		"of sent messages":              {withMetadata("kafka", "key", ""), false},
	} {
		c.facts.Clears = true
		steps := Decide(c.facts, &Options{AllowLoss: true})
		clears := len(steps) == 1 && slices.Equal(steps[0].Edit.Cleared, OptionalMetadata) && len(steps[0].Loss) == 1
		if clears != c.clears || !clears && len(steps) > 0 {
			t.Errorf("%s: the steps are %+v", name, steps)
		}
	}
}

func TestANodeNeverClearsMetadataByItself(t *testing.T) {
	f := withMetadata("delta", "key", "key", "")
	f.Sinks[0].Damage = []string{"a file is missing"}
	steps, err := (&Task{Sink: "db", Repair: true}).Steps(f)
	if len(steps) > 0 || !errors.Is(err, ErrNeedsUser) {
		t.Errorf("the task has the steps %+v: %v", steps, err)
	}
}
