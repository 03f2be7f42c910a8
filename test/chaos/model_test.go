//go:build linux && e2e

package chaos

import (
	_ "embed"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

//go:embed model_cases.py
var modelCases string

func TestTheModelTellsWrongRowsFromRightOnes(t *testing.T) {
	var cases []struct{ Name, Got, Want string }
	harness.Must(t, servers.PythonJSON(t.Context(), modelScript+tablesScript+restoredScript+modelCases, nil, &cases))
	if len(cases) == 0 {
		t.Fatal("the script ran no case")
	}
	for _, c := range cases {
		if c.Got != c.Want {
			t.Errorf("%s: the findings are %q, want %q", c.Name, c.Got, c.Want)
		}
	}
}
