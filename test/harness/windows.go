package harness

import (
	"encoding/json"
	"strings"
)

// HasSeveralWindows reports whether `twgd recover` shows more than one window of a sink in flight.
func (n *Node) HasSeveralWindows(sink string) bool {
	n.t.Helper()
	var backlogs []struct{ Sink, Working string }
	code, out, _ := n.ask("recover", "-o", "json")
	if code != 0 || json.Unmarshal([]byte(out), &backlogs) != nil {
		return false
	}
	for _, b := range backlogs {
		if b.Sink == sink && strings.HasSuffix(b.Working, " more") {
			return true
		}
	}
	return false
}
