//go:build linux && e2e

package chaos

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"
)

// No fault damages a table, so each finding in twgd's log or in its status is false.

// tableFinding has the fields that the log and the status share.
type tableFinding struct{ Kind, Sink, Topic, Detector string }

// followsLateCommit reports whether a fault has delayed a commit until after an apply. The nodes rewrite such a sink.
func (f tableFinding) followsLateCommit() bool { return f.Detector == "apply" && f.Kind == "value" }

// reportedFindings returns those in the status by stream.
func (o overview) reportedFindings() (map[string][]tableFinding, error) {
	var status struct {
		Streams []struct {
			Name  string
			Sinks []struct{ Findings []tableFinding }
		}
	}
	err := json.Unmarshal(o.body, &status)
	all := map[string][]tableFinding{}
	for _, st := range status.Streams {
		for _, k := range st.Sinks {
			if len(k.Findings) > 0 {
				all[st.Name] = append(all[st.Name], k.Findings...)
			}
		}
	}
	return all, err
}

// checkReportedFindings reports the false findings in a node's overview.
func (s *soak) checkReportedFindings(n *node, o overview) {
	all, _ := o.reportedFindings() // the body has been decoded before
	for stream, findings := range all {
		s.reportFalse(stream, "the status of "+n.Name, findings)
	}
}

func (s *soak) reportFalse(stream, origin string, findings []tableFinding) {
	for _, f := range findings {
		if !f.followsLateCommit() {
			s.report(finding{Kind: "false finding", Where: stream + "/" + f.Sink, Text: fmt.Sprintf("%s has %+v", origin, f)})
		}
	}
}

// checkFindings ends a run. It reads every entry of the logs, since a later audit may have ended a false finding.
func (s *soak) checkFindings() {
	s.await("the status to have no finding", time.Now().Add(*healFlag), func() (string, bool) {
		n := s.responsiveNodes()[0]
		o, err := n.overview()
		if err != nil {
			return err.Error(), false
		}
		s.checkReportedFindings(n, o)
		all, err := o.reportedFindings()
		return fmt.Sprint(all, err), len(all) == 0 && err == nil || s.hasReported("false finding")
	})
	entries := 0
	for _, st := range s.streams {
		folder := "raw/"
		if st.WithoutRaw {
			folder = "state/"
		}
		if !s.stored(folder + st.Name + "/") {
			s.t.Errorf("%s%s is empty, so the log of findings is elsewhere", folder, st.Name)
		}
		for _, key := range s.listObjects(folder + st.Name + "/_standing/") {
			var entry struct{ Findings []tableFinding }
			body := s.getObject(key)
			s.journal.logf("%s: %s", key, strings.TrimSpace(string(body)))
			if err := json.Unmarshal(body, &entry); err != nil {
				s.report(finding{Kind: "unreadable", Where: key, Text: err.Error()})
			}
			s.reportFalse(st.Name, key, entry.Findings)
			entries++
		}
	}
	s.t.Logf("the logs of findings have %d entries", entries)
}

func (s *soak) hasReported(kind string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.findings, func(f finding) bool { return f.Kind == kind })
}
