//go:build linux && e2e

package chaos

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/test/fleet"
	"github.com/stream-arrow/twgd/test/harness"
)

// overview is the status of the cluster as one node shows it, which `twgd status` prints.
type overview struct {
	Cluster fleet.View
	Streams []streamStatus

	body []byte
}

type streamStatus struct {
	Name    string
	Verdict struct{ Level, Text string }
	Behind  *int64 `json:"behind_records"`
	Sinks   []harness.SinkStatus

	Partitions []partitionStatus
}

type partitionStatus struct {
	Topic string
	Copy  *struct{} // nil unless a copy is unfinished
}

func (n *node) overview() (overview, error) { return n.statusAt("/overview") }

func (n *node) statusAt(path string) (o overview, err error) {
	if _, o.body, err = n.GetWithin(10*time.Second, path); err != nil {
		return o, err
	}
	return o, json.Unmarshal(o.body, &o)
}

func (o overview) stream(name string) streamStatus {
	for _, st := range o.Streams {
		if st.Name == name {
			return st
		}
	}
	return streamStatus{}
}

func (st streamStatus) saysCaughtUp() bool {
	_, afterRejects, _ := strings.Cut(st.Verdict.Text, "`twgd quarantine causes`; ")
	return strings.HasPrefix(st.Verdict.Text, "caught up") || strings.HasPrefix(afterRejects, "caught up")
}

// claims reports whether the status tells an operator that a sink lacks nothing: in words, or by a
// good verdict with nothing behind. The words appear only after a minute without records.
func (st streamStatus) claims(sink string) bool {
	zero := func(n *int64) bool { return n != nil && *n == 0 }
	return st.saysCaughtUp() || st.Verdict.Level == "good" && zero(st.Behind) &&
		slices.ContainsFunc(st.Sinks, func(k harness.SinkStatus) bool { return k.Name == sink && zero(k.Behind) })
}

// sample asks a random node for the status about once a second until ctx ends, and has its claims checked.
// Now and then it has a sink compared without a claim, which finds all mistakes except missing rows.
func (s *soak) sample(ctx context.Context) {
	dice := rand.New(rand.NewPCG(s.seed, 1<<62))
	for sleep(ctx, time.Second) {
		if nodes := s.responsiveNodes(); len(nodes) > 0 {
			s.checkClaims(pick(dice, nodes))
		}
		if st := pick(dice, s.streams); dice.IntN(4) == 0 {
			s.check(check{Stream: st.Name, Sink: pick(dice, st.Sinks).Name})
		}
	}
}

// checkClaims reads the sinks after the status. Only an erasure removes rows, so a row that is
// missing then was missing before.
func (s *soak) checkClaims(n *node) {
	asked := time.Now()
	o, err := n.overview()
	if err != nil {
		return // a fault has ended or suspended the node
	}
	s.checkReportedFindings(n, o)
	for _, st := range s.streams {
		status := o.stream(st.Name)
		for _, k := range st.Sinks {
			if !status.claims(k.Name) {
				continue
			}
			file := fmt.Sprintf("status-%s-%s.json", asked.Format("150405.000"), n.Name)
			r := s.check(check{Stream: st.Name, Sink: k.Name, Due: unix(s.hidden.visibleBefore(asked, st.source)),
				Claim: fmt.Sprintf("%s said %q (%s)", n.Name, status.Verdict.Text, file)})
			if len(r.Findings) > 0 {
				harness.Must(s.t, os.WriteFile(filepath.Join(s.dir, file), o.body, 0o644))
			}
			if r.Error == "" && !r.Skipped {
				s.claims.add(st.Name + "/" + k.Name)
			}
		}
	}
}

// anyServer stands for all servers: a suspended node sees none.
const anyServer = "any"

// hidden remembers when faults kept nodes from seeing a server.
type hidden struct {
	mu      sync.Mutex
	periods []*period
}

type period struct {
	server   string
	from, to time.Time // to is zero while it lasts
}

func (h *hidden) begin(server string) (end func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	p := &period{server: server, from: time.Now()}
	h.periods = append(h.periods, p)
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		p.to = time.Now()
	}
}

// visibleBefore returns the time before which records must have been acknowledged for twgd to know
// of them at asked: the start of the latest undisturbed period that is as long as the source's notice.
func (h *hidden) visibleBefore(asked time.Time, src source) time.Time {
	if src.notice == 0 {
		return asked
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	end := asked
	for _, p := range slices.Backward(h.periods) {
		if (p.server == src.server || p.server == anyServer) && p.from.Before(end) && (p.to.IsZero() || p.to.After(end.Add(-src.notice))) {
			end = p.from
		}
	}
	return end.Add(-src.notice)
}
