package change

import "testing"

func TestOnlyAnnouncedProblemsAreAccepted(t *testing.T) {
	announced := Problems{{Expired, "a", 5, "planned"}, {Expired, "b", Uncounted, "planned"}, {OthersFiles, "a", 1, "planned"}}
	for name, c := range map[string]struct {
		found             Problem
		partial, accepted bool
	}{
		"other words":                {Problem{Expired, "a", 5, "reworded"}, false, true},
		"more rows":                  {Problem{Expired, "a", 6, "planned"}, true, false},
		"rows that were not counted": {Problem{Expired, "b", 900, ""}, false, true},
		"another partition":          {Problem{Expired, "c", 1, "planned"}, true, false},
		"a foreign file":             {announced[2], false, false},
		"a permitted foreign file":   {announced[2], true, true},
		"a failure with equal words": {Problem{Text: "planned"}, true, false},
	} {
		if left := (Problems{c.found}).Without(announced.Accepted(c.partial)); (len(left) == 0) != c.accepted {
			t.Errorf("%s: %d problems are left", name, len(left))
		}
	}
}
