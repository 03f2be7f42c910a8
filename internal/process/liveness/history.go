package liveness

import (
	"strings"
	"time"
)

// Confirm is how long reports must call a process failed before the verdict does. A short pause or
// a quick restart therefore moves nothing.
const Confirm = 2 * time.Second

// patience replaces Confirm for a process, by the number of its recent wrong verdicts.
var patience = [...]time.Duration{Confirm, 15 * time.Second, 30 * time.Second, time.Minute}

const (
	forgiveAfter = 10 * time.Minute // without a report of failure; wrong verdicts then no longer count
	rememberFor  = time.Hour        // a process that reports no longer list

	// unlistedFor is how long reports must omit a node before it counts as forgotten. A new leader omits the members
	// that have not had time to check in.
	unlistedFor = 15 * time.Second
)

// history turns a sequence of reports into verdicts. It has no clock and does no I/O.
type history struct {
	reported time.Time
	unbroken time.Time                     // since when reports have arrived without a gap
	nodes    map[string]map[string]*record // by node and instance; "" stands for any other instance
}

// record is the history of one process.
type record struct {
	verdict  Verdict
	nonce    uint64
	listed   time.Time // in a report, most recently
	silent   time.Time // since when reports have called it failed without a break
	failed   time.Time // when a report last called it failed
	mistakes int       // verdicts of failure after which the same process was alive
	draining bool      // as of the last report that listed it
}

// update reports whether a verdict has changed, or a process has fallen silent.
func (h *history) update(now time.Time, report []Process) (changed bool) {
	resumed := now.Sub(h.reported) > currentFor
	h.reported = now
	if resumed {
		h.unbroken = now
	}
	listed := byNode(report)
	if h.nodes == nil {
		h.nodes = map[string]map[string]*record{}
	}
	for node, instances := range listed {
		if h.nodes[node] == nil {
			h.nodes[node] = map[string]*record{}
		}
		for instance := range instances {
			if h.nodes[node][instance] == nil {
				h.nodes[node][instance] = &record{}
			}
		}
	}
	for node, records := range h.nodes {
		for instance, r := range records {
			before, wasSilent := r.verdict, !r.silent.IsZero()
			p, ok := listed[node][instance]
			if !ok {
				p, ok = listed[node][""]
			}
			if resumed || !ok {
				r.silent = time.Time{}
			}
			switch {
			case ok:
				r.observe(now, p)
			case instance == "" && len(listed[node]) > 0, now.Sub(r.listed) > rememberFor:
				r.verdict = Verdict{}
				delete(records, instance)
			case !r.verdict.Gone():
				r.verdict = Verdict{}
			}
			fellSilent := !wasSilent && !r.silent.IsZero() && !before.Gone()
			changed = changed || r.verdict != before || fellSilent
		}
		if len(records) == 0 {
			delete(h.nodes, node)
		}
	}
	return changed || resumed
}

// byNode indexes a report. A process is listed twice if its Raft directory was replaced, and the
// entry that is alive counts.
func byNode(report []Process) map[string]map[string]Process {
	nodes := map[string]map[string]Process{}
	for _, p := range report {
		if nodes[p.Node] == nil {
			nodes[p.Node] = map[string]Process{}
		}
		if nodes[p.Node][p.Instance].State != Alive {
			nodes[p.Node][p.Instance] = p
		}
	}
	return nodes
}

func (r *record) observe(now time.Time, p Process) {
	r.listed = now
	r.draining = p.Draining
	if restarted := p.Nonce != 0 && p.Nonce != r.nonce; restarted {
		r.nonce, r.mistakes = p.Nonce, 0
	} else if p.State == Alive && r.verdict.State == Failed {
		r.mistakes = min(r.mistakes+1, len(patience)-1)
	} else if now.Sub(r.failed) > forgiveAfter {
		r.mistakes = 0
	}
	if p.State != Failed {
		r.silent = time.Time{}
	} else if r.failed = now; r.silent.IsZero() {
		r.silent = now
	}
	switch {
	case p.State == Alive:
		r.verdict = Verdict{State: Alive}
	case r.verdict.Gone():
	case p.State == Left, p.State == Failed && now.Sub(r.silent) >= patience[r.mistakes]:
		r.verdict = Verdict{State: p.State, Since: now, Silent: r.silent}
	}
}

func (h *history) verdict(now time.Time, client string) (v Verdict) {
	if now.Sub(h.reported) > currentFor {
		return v
	}
	node, instance, exact := strings.Cut(client, "~")
	records := h.nodes[node]
	if exact {
		if r := records[instance]; r != nil {
			return r.verdict
		}
		if r := records[""]; r != nil {
			return r.verdict
		}
		return v
	}
	unsure := false
	for _, r := range records {
		switch {
		case r.verdict.State == Alive:
			return r.verdict
		case r.verdict.State == Unknown:
			unsure = true
		case r.verdict.Since.After(v.Since):
			v = r.verdict
		}
	}
	if unsure {
		return Verdict{}
	}
	return v
}

// forgotten reports whether all reports of the last unlistedFor have omitted a node.
func (h *history) forgotten(now time.Time, node string) bool {
	if now.Sub(h.reported) > currentFor || h.reported.Sub(h.unbroken) < unlistedFor {
		return false
	}
	for _, r := range h.nodes[node] {
		if h.reported.Sub(r.listed) < unlistedFor {
			return false
		}
	}
	return true
}

// draining reports whether the current report lists a process of a node as draining.
func (h *history) draining(now time.Time, node string) bool {
	if now.Sub(h.reported) > currentFor {
		return false
	}
	for _, r := range h.nodes[node] {
		if r.draining && r.listed.Equal(h.reported) {
			return true
		}
	}
	return false
}

// failed returns the start of each current failure, by client id.
func (h *history) failed() map[string]time.Time {
	since := map[string]time.Time{}
	for node, records := range h.nodes {
		for instance, r := range records {
			if instance != "" && r.verdict.State == Failed {
				since[node+"~"+instance] = r.verdict.Since
			}
		}
	}
	return since
}
