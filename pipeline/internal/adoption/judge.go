package adoption

import (
	"maps"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/process/liveness"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// decision says what to do about the holder of a partition.
type decision int

const (
	leave     decision = iota // it runs, or nothing is known about it
	whenQuiet                 // adopt the partition unless the holder stores something or a source reassigns it
	atOnce                    // adopt the partition now
)

// judge decides which partitions to adopt. It has no clock and does no I/O.
type judge struct {
	node       string // this one
	perNode    bool   // see Options.PerNode
	standalone bool   // there is no cluster, and therefore no verdict
	of         func(node string) liveness.Verdict

	first *look  // of this process
	looks []look // ascending, one for each entry

	absent    map[string]bool // nodes that had a partition when they went, until they are alive again
	comebacks comebacks       // replaced, never modified
}

// comeback is the latest claim of a partition by a node that the cluster counts as gone.
type comeback struct {
	absence time.Time // Since of the verdict
	entry   int64     // of the claim
	seen    time.Time // when this node first read the claim
	pause   time.Duration
}

type comebacks map[record.Partition]comeback

// of returns the comeback by which h holds its partition during the absence v.
func (all comebacks) of(h raw.Holder, v liveness.Verdict) (comeback, bool) {
	c, ok := all[h.Partition]
	return c, ok && c.entry == h.Entry && c.absence.Equal(v.Since)
}

// A gone node that has taken its partition back keeps it for at least this long, the first time and
// later in the same absence. This includes quietFor.
const (
	firstComeback = 30 * time.Second
	laterComeback = time.Minute
)

// look records that the owner table had no later entry at a time.
type look struct {
	at    time.Time
	entry int64
}

// mostLooks bounds the history. Without the look that followed a verdict, a partition may be adopted
// once more from a node that has taken it back.
const mostLooks = 256

// looked records a reading of the owner table that began at a time.
func (j *judge) looked(at time.Time, entry int64) {
	if j.first == nil {
		j.first = &look{at, entry}
	}
	if n := len(j.looks); n > 0 && j.looks[n-1].entry == entry {
		j.looks = j.looks[:n-1]
	}
	j.looks = append(j.looks[max(len(j.looks)+1-mostLooks, 0):], look{at, entry})
}

// noteAbsent records which gone nodes have or had a partition of their own, and which have taken it
// back. holders are those of the last look.
func (j *judge) noteAbsent(holders []raw.Holder) {
	if !j.perNode {
		return
	}
	absent, all := map[string]bool{}, comebacks{}
	maps.Copy(absent, j.absent)
	maps.Copy(all, j.comebacks)
	maps.DeleteFunc(absent, func(node string, _ bool) bool { return j.of(node).State == liveness.Alive })
	for _, h := range holders {
		if j.gone(h.Former) {
			absent[h.Former] = true
		}
		if !j.gone(h.Node) {
			continue
		}
		absent[h.Node] = true
		v := j.of(h.Node)
		before, ok := j.entryBefore(v)
		if c, known := all.of(h, v); ok && h.Entry > before && !known {
			pause := firstComeback
			if c.absence.Equal(v.Since) {
				pause = laterComeback
			}
			all[h.Partition] = comeback{v.Since, h.Entry, j.now(), pause}
		}
	}
	j.absent, j.comebacks = absent, all
}

// expectsComeback reports whether a node may take its partition back without a change of its verdict.
func (j *judge) expectsComeback() bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(j.absent)), j.gone)
}

// now returns the time of the last look.
func (j *judge) now() time.Time { return j.looks[len(j.looks)-1].at }

// entryAt returns the entry that the first look at or after t found.
func (j *judge) entryAt(t time.Time) (entry int64, ok bool) {
	i := slices.IndexFunc(j.looks, func(l look) bool { return !l.at.Before(t) })
	if i < 0 {
		return 0, false
	}
	return j.looks[i].entry, true
}

// entryBefore returns the last entry whose claims may be older than an absence. Another node may confirm the failure
// first, adopt the partition and lose it again, all before this one has the verdict. The look that followed the first
// report of silence precedes that.
func (j *judge) entryBefore(v liveness.Verdict) (entry int64, ok bool) {
	if j.perNode && !v.Silent.IsZero() {
		return j.entryAt(v.Silent)
	}
	return j.entryAt(v.Since)
}

// decide treats a claim during an absence as proof that the process was running then, although the
// cluster cannot reach it. It may die at any time, so its own partition, which no source reassigns, is
// adopted again after a pause.
func (j *judge) decide(h raw.Holder) decision {
	if h.Ours || j.first == nil {
		return leave
	}
	if v := j.of(h.Node); v.Gone() && h.Node != j.node {
		if c, ok := j.comebacks.of(h, v); ok && j.now().Sub(c.seen) >= c.pause-quietFor {
			return whenQuiet
		}
		switch before, ok := j.entryBefore(v); {
		case !ok || h.Entry > before:
			return leave
		case j.perNode:
			return atOnce
		}
		return whenQuiet
	}
	// There is no verdict on an earlier process of this node, or on a node that left before this one started.
	earlier := h.Node == j.node && (j.standalone || j.inCluster())
	left := j.perNode && j.of(h.Node).State == liveness.Unknown && j.inCluster()
	if (earlier || left) && j.predates(h) {
		return whenQuiet
	}
	return leave
}

// predates reports whether h had claimed its partition by the first look of this process.
func (j *judge) predates(h raw.Holder) bool { return j.first != nil && h.Entry <= j.first.entry }

// inCluster reports whether this node is in contact with a quorum.
func (j *judge) inCluster() bool { return j.of(j.node).State == liveness.Alive }

// gone reports whether the cluster counts another node as failed or left.
func (j *judge) gone(node string) bool { return node != j.node && j.of(node).Gone() }
