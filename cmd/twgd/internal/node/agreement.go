package node

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/stream-arrow/twgd/cluster"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
	"github.com/stream-arrow/twgd/pipeline"
)

// How another node's streams compare with this node's.
const (
	ConfigSame      = "same"
	ConfigDifferent = "different"
	ConfigUnknown   = "unknown" // it is unreachable or has another version, whose options and defaults may differ
)

// digests describes the streams that a node has applied. It is sent only over the cluster's port.
type digests struct {
	Version  string                  `json:"version"`
	Recovery bool                    `json:"recovery,omitempty"`
	Streams  map[string]streamDigest `json:"streams"`
}

type streamDigest struct {
	Sole     bool              `json:"sole,omitempty"`
	Sections map[string]string `json:"sections"`
}

func newDigests(cfg *nodeconfig.Config, version string, recovery bool) (*digests, error) {
	sections, err := cfg.Digests()
	if err != nil {
		return nil, err
	}
	d := &digests{Version: version, Recovery: recovery, Streams: map[string]streamDigest{}}
	for i := range cfg.Streams {
		s := &cfg.Streams[i]
		sections[s.Name]["tables"] += QueriesDigest(s) // adds the rows of lookups, and queries that come from files
		d.Streams[s.Name] = streamDigest{s.Sole(), sections[s.Name]}
	}
	return d, nil
}

// expects reports whether the node should have all streams of a kind. A node without streams only votes, and a
// recovery node cannot have streams without raw.
func (d *digests) expects(sole bool) bool { return len(d.Streams) > 0 && (!sole || !d.Recovery) }

// summary returns the form for check-ins: hashes of the version, of the streams with raw, and of those without.
// It ends before the first kind that the node does not expect, so one summary is a prefix of another if they agree.
func (d *digests) summary() string {
	if d == nil {
		return ""
	}
	text := shortHash(d.Version)
	for _, sole := range []bool{false, true} {
		if d.expects(sole) {
			streams := maps.Clone(d.Streams)
			maps.DeleteFunc(streams, func(_ string, s streamDigest) bool { return s.Sole != sole })
			text += "." + shortHash(fmt.Sprint(streams)) // fmt sorts the keys
		}
	}
	return text
}

func shortHash(text string) string { return fmt.Sprintf("%.8x", sha256.Sum256([]byte(text))) }

func compareSummaries(a, b string) string {
	versionA, _, _ := strings.Cut(a, ".")
	versionB, _, _ := strings.Cut(b, ".")
	switch {
	case a == "" || versionA != versionB:
		return ConfigUnknown
	case strings.HasPrefix(a, b) || strings.HasPrefix(b, a):
		return ConfigSame
	}
	return ConfigDifferent
}

// difference describes how nodes of one version disagree about a stream, or returns "".
func difference(stream string, nodes map[string]*digests) string {
	var variants []streamDigest
	var groups, lacking []string // groups has the nodes of each variant
	for _, node := range slices.Sorted(maps.Keys(nodes)) {
		s, has := nodes[node].Streams[stream]
		i := slices.IndexFunc(variants, func(v streamDigest) bool { return maps.Equal(v.Sections, s.Sections) })
		switch {
		case !has:
			lacking = append(lacking, node)
		case i < 0:
			variants, groups = append(variants, s), append(groups, node)
		default:
			groups[i] += ", " + node
		}
	}
	if len(variants) == 0 {
		return ""
	}
	var found []string
	if len(variants) > 1 {
		found = append(found, fmt.Sprintf("nodes differ in %s (%s)", strings.Join(differingSections(variants), ", "), strings.Join(groups, " versus ")))
	}
	lacking = slices.DeleteFunc(lacking, func(node string) bool { return !nodes[node].expects(variants[0].Sole) })
	if len(lacking) > 0 {
		found = append(found, "the stream is not configured on "+strings.Join(lacking, ", "))
	}
	return strings.Join(found, ", and ")
}

func differingSections(variants []streamDigest) []string {
	differing := map[string]bool{}
	for _, a := range variants {
		for section, hash := range a.Sections {
			if slices.ContainsFunc(variants, func(b streamDigest) bool { return b.Sections[section] != hash }) {
				differing[section] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(differing))
}

// warnOfDifference adds the result of difference to a verdict. An existing problem stays first.
func warnOfDifference(v pipeline.Verdict, difference string) pipeline.Verdict {
	if difference == "" {
		return v
	}
	text := difference + ": give all nodes the same files and run `twgd reload --all`"
	if v.Level == "bad" || v.Level == "warn" {
		return pipeline.Verdict{Level: v.Level, Text: v.Text + "; " + text}
	}
	return pipeline.Verdict{Level: "warn", Text: text}
}

// agreement holds this node's digests, and the summaries that the leader last reported.
type agreement struct {
	updating  sync.Mutex
	own       atomic.Pointer[digests] // nil: unknown
	summary   atomic.Value            // of own, a string
	processes atomic.Pointer[[]cluster.ProcessStatus]
}

func (a *agreement) ownSummary() string {
	text, _ := a.summary.Load().(string)
	return text
}

// count returns the numbers of running nodes other than self, by how their streams compare.
func (a *agreement) count(self string) map[string]int {
	counts := map[string]int{}
	if list := a.processes.Load(); list != nil {
		for _, p := range *list {
			if p.Node != self && p.State == cluster.ProcessRunning {
				counts[compareSummaries(a.ownSummary(), p.Digest)]++
			}
		}
	}
	return counts
}

// mayHavePeers reports whether other nodes can be in this node's cluster.
func (n *Node) mayHavePeers() bool { return n.cfg.Cluster.Size > 0 && n.cfg.Cluster.Secret != "" }

// updateDigests computes the digests of the applied configuration.
func (n *Node) updateDigests() {
	if !n.mayHavePeers() {
		return
	}
	a := &n.agreement
	a.updating.Lock()
	defer a.updating.Unlock()
	d, err := newDigests(n.applied(), n.options.Version, !n.ingests())
	if err != nil {
		n.log.Error("the configuration cannot be compared with that of other nodes", "error", err)
	}
	a.own.Store(d)
	a.summary.Store(d.summary())
}
