package iceberg

import (
	"slices"
	"testing"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks/internal/repairtest"
)

// identifiedBy checks the table's identifier fields, and that no other field is required.
func (l *lake) identifiedBy(want ...string) {
	l.t.Helper()
	var identifiers, required []string
	for _, c := range l.meta().Schema().Fields() {
		if slices.Contains(l.meta().Schema().IdentifierFieldIDs, c.ID) {
			identifiers = append(identifiers, c.Name)
		}
		if c.Required && c.Name[0] != '_' {
			required = append(required, c.Name)
		}
	}
	if !slices.Equal(identifiers, want) || !slices.Equal(required, want) {
		l.t.Errorf("the identifier fields are %q and the required ones %q, want %q", identifiers, required, want)
	}
}

func TestIdentifierFieldsLastAsLongAsTheKey(t *testing.T) {
	l := newLake(t, startFake(t))
	x := repairtest.New(t, l.repairFixture())
	x.Key = []string{"id"}
	x.Load(6)
	l.identifiedBy("id")
	x.Retype(column.Text)
	x.Rebuild(0, "long to string")
	l.identifiedBy("id")
	x.Key = []string{"region"}
	x.Rebuild(0, "another key")
	l.identifiedBy()
}

func TestKeyThatTheValuesLackIsNoIdentifier(t *testing.T) {
	l, f := newReplica(t)
	l.write(l.sink(), changes(f.add(update(1, "a"))...)...)
	l.identifiedBy()
}
