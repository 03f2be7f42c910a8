//go:build linux && e2e

package chaos

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
)

// checkBackgroundAudits reports each failure that a node has logged, since no fault damages a sink. So that this shows
// something, each readable sink must be verified in the end.
func (s *soak) checkBackgroundAudits(healedAt time.Time) {
	s.await("the background audits to verify all sinks", time.Now().Add(*healFlag), func() (string, bool) {
		o, err := s.responsiveNodes()[0].overview()
		for _, st := range s.streams {
			status := harness.StreamStatus{Sinks: o.stream(st.Name).Sinks}
			for _, k := range st.Sinks {
				if a := status.Sink(k.Name).Audit; !k.Forwards && (a.State != "verified" || a.Share == 0 || a.At.Before(healedAt)) {
					return fmt.Sprintf("%s/%s: %q %v", st.Name, k.Name, a.Text, err), false
				}
			}
		}
		return "", true
	})
	for _, n := range s.nodes {
		log, err := os.ReadFile(n.LogFile)
		harness.Must(s.t, err)
		for line := range bytes.Lines(log) {
			var entry struct{ Msg, Stream, Sink string }
			if json.Unmarshal(line, &entry) == nil && entry.Msg == "the background audit has failed" {
				s.report(finding{Kind: "false audit finding", Where: entry.Stream + "/" + entry.Sink, Text: n.Name + ": " + string(line)})
			}
		}
	}
}
