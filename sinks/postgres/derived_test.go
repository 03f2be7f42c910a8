package postgres

import (
	"testing"

	"github.com/stream-arrow/twgd/sinks"
)

func TestDerivedRowsAreTypedUnlessGiven(t *testing.T) {
	for _, c := range []struct{ derived, given, typed bool }{{true, false, true}, {true, true, false}, {false, false, false}} {
		options := Config{Rows: "bytes"}
		options.Complete(sinks.StreamInfo{Decodes: true, Derived: c.derived}, func(string) bool { return c.given })
		if options.Typed() != c.typed {
			t.Errorf("%+v: rows is %s", c, options.Rows)
		}
	}
}
