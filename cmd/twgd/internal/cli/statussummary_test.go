package cli

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/node"
	"github.com/stream-arrow/twgd/pipeline"
)

func TestStatusOpensWithOneLinePerStreamAndProblemsFirst(t *testing.T) {
	var st node.Overview
	for i, level := range []string{"good", "work", "warn", "good", "bad", "warn", "work", "work"} {
		st.Streams = append(st.Streams, pipeline.Status{Name: fmt.Sprint("s", i), Verdict: pipeline.Verdict{Level: level, Text: level}})
	}
	st.Streams[3].Quarantine.Records = 7
	st.Streams[4].Verdict.Text = "two\nlines"
	const want = `stream  health   rejected  status
s4      ERROR    0         see the first line
s2      WARNING  0         warn
s5      WARNING  0         warn
s1      busy     0         work
s6      busy     0         work
s7      busy     0         work
s0      ok       0         good
s3      ok       7         good`
	for terminal, details := range map[bool]int{false: 6, true: 0} {
		var out strings.Builder
		if err := (&statusReport{terminal: terminal}).write(&out, &st, nil); err != nil {
			t.Fatal(err)
		}
		if got := out.String(); !strings.HasPrefix(got, `ERROR: s4: two\nlines`) || strings.Split(got, "\n\n")[2] != want || strings.Count(got, "  sink  state") != details {
			t.Errorf("terminal %t: got\n%s\nwant the details of %d streams after\n%s", terminal, got, details, want)
		}
	}
}
