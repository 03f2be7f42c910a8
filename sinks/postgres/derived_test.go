package postgres

import (
	"strings"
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

func TestLatestRefusesDerivedTables(t *testing.T) {
	for _, indexed := range []bool{false, true} {
		if why := (&Config{Keep: "all"}).CheckDerived(indexed); why != "" {
			t.Errorf("keep: all is refused: %s", why)
		}
		if why := (&Config{Keep: "latest"}).CheckDerived(indexed); !strings.Contains(why, "use keep: all") {
			t.Errorf("keep: latest with indexed %v: %q", indexed, why)
		}
	}
}
