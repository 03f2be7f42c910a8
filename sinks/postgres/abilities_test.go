package postgres

import (
	"testing"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/sinks"
)

// TestAbilitiesOfBuiltInSinks cannot get these values without a server.
func TestAbilitiesOfWritersAndSnapshots(t *testing.T) {
	for _, w := range []sinks.Writer{new(load), new(topicLoads)} {
		if got := ability.OfWriter(w); got != (ability.Writer{}) {
			t.Errorf("%T has the abilities %+v, want none", w, got)
		}
	}
	s := new(snapshot)
	if got := ability.OfSnapshot(s); got != (ability.Snapshot{ForeignRowCounter: s}) {
		t.Errorf("a snapshot has the abilities %+v, want only ForeignRowCounter", got)
	}
}
