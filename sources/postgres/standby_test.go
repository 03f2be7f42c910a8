package postgres

import (
	"testing"

	"github.com/stream-arrow/twgd/sources/postgres/internal/catalog"
)

func TestOnlyAWildcardOfEqualPriorityDisplacesAStandby(t *testing.T) {
	for setting, want := range map[string]bool{
		"": false, "east": false, `"a*", "b,*"`: false, "East, *": false, `FIRST 1 ("EAST", *)`: false, "2(east,*)": false,
		"*": true, `"*"`: true, "*, east": true, "west,*": true, "ANY 1 (east, *)": true,
	} {
		if err := standbyProblem(setting, []string{"east"}); (err != nil) != want {
			t.Errorf("with %q, the problem is %v", setting, err)
		}
		if err := standbyProblem(setting, nil); err != nil {
			t.Errorf("with %q and no standby, the problem is %v", setting, err)
		}
	}
}

func FuzzAWildcardIsFoundBesideAnyQuotedName(f *testing.F) {
	f.Add(`a",*`)
	f.Add("any 1 (")
	f.Fuzz(func(t *testing.T, name string) {
		quoted := catalog.Identifier(name)
		if parseStandbyList(quoted).matchesStream() != (name == "*") || !parseStandbyList(quoted+", *").matchesStream() {
			t.Errorf("%s is read as %+v", quoted, parseStandbyList(quoted))
		}
	})
}
