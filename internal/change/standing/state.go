// Package standing stores what is known to be wrong with the tables of a stream, as a log of findings beside raw.
//
// Every part of twgd that finds damage writes to this log, and every report reads it, through package
// pipeline/internal/findings. docs/internals/formats/standing.md describes the objects.
package standing

import (
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/change"
)

// State is one entry of the log. It has all findings, so a reader needs only the newest one.
type State struct {
	Version  int              `json:"version"`
	Number   int64            `json:"-"` // from 1 on; 0 if there is no entry yet
	Findings []change.Finding `json:"findings,omitempty"`
}

// Open returns the findings that have not been accepted.
func (s State) Open() []change.Finding {
	return slices.DeleteFunc(slices.Clone(s.Findings), func(f change.Finding) bool { return !f.Accepted.IsZero() })
}

// Repairable returns the open findings that a rewrite of a sink corrects.
func (s State) Repairable(sink string) []change.Finding {
	return slices.DeleteFunc(s.Open(), func(f change.Finding) bool { return f.Sink != sink || !f.Repairable() })
}

// Excuses reports whether a user has accepted what a finding says.
func (s State) Excuses(f change.Finding) bool {
	return slices.ContainsFunc(s.Findings, func(accepted change.Finding) bool { return excuses(accepted, f) })
}

// excuses reports whether an accepted finding includes another. Retention extends the span in which an audit counts old
// rows, so the same number of wrong rows in an overlapping span is the same finding.
func excuses(accepted, f change.Finding) bool {
	a, b := accepted.Subject(), f.Subject()
	sameSubject := a.Kind == b.Kind && a.Sink == b.Sink && a.Topic == b.Topic && a.Partition == b.Partition
	if accepted.Accepted.IsZero() || !sameSubject || accepted.Count > 0 && f.Count > accepted.Count {
		return false
	}
	if accepted.Count > 0 && f.Count > 0 {
		return a.Span.Overlaps(b.Span)
	}
	return !b.Span.Empty() && a.Span.From <= b.Span.From && b.Span.To <= a.Span.To
}

// Check is the result of an audit, an inspection or a repair.
type Check struct {
	Found []change.Finding
	// Ended has the findings that the check has disproved or repaired, as it had loaded them before it began. One that
	// somebody has reported again since stays open.
	Ended []change.Finding
}

// report identifies one report of a finding.
type report struct {
	change.Subject
	entry int64
	at    int64 // tells apart the reports of earlier releases, which have no entry
}

func reportOf(f change.Finding) report { return report{f.Subject(), f.Entry, f.At.UnixNano()} }

// Preceding returns the part of s that describes the tables from before a repair: the reports that were in the state known
// when the repair began, and those of checks that were already running.
func (s State) Preceding(known State, began time.Time) State {
	loaded := map[report]bool{}
	for _, f := range known.Findings {
		loaded[reportOf(f)] = true
	}
	s.Findings = slices.DeleteFunc(slices.Clone(s.Findings), func(f change.Finding) bool { return !loaded[reportOf(f)] && !f.At.Before(began) })
	return s
}

// After returns the state that follows a check. The findings that are new to the log have no Entry yet.
func (s State) After(c Check) State {
	ended := map[report]bool{}
	for _, f := range c.Ended {
		ended[reportOf(f)] = true
	}
	found := slices.DeleteFunc(slices.Clone(c.Found), s.Excuses)
	next := State{Version: s.Version, Number: s.Number}
	open := map[change.Subject]int{}
	first := map[change.Subject]time.Time{}
	for _, f := range s.Findings {
		if f.Accepted.IsZero() {
			first[f.Subject()] = firstOf(f)
			if ended[reportOf(f)] {
				continue
			}
			open[f.Subject()] = len(next.Findings)
		}
		next.Findings = append(next.Findings, f)
	}
	for _, f := range found {
		f.Entry, f.First = 0, f.At
		if earlier, known := first[f.Subject()]; known {
			f.First = earlier
		}
		if i, repeated := open[f.Subject()]; repeated {
			next.Findings[i] = joined(next.Findings[i], f)
			continue
		}
		open[f.Subject()] = len(next.Findings)
		next.Findings = append(next.Findings, f)
	}
	next.Findings = bounded(next.Findings)
	return next
}

func firstOf(f change.Finding) time.Time {
	if f.First.IsZero() {
		return f.At
	}
	return f.First
}

// joined returns one finding in place of two, which only a check that could disprove both can disprove.
func joined(earlier, later change.Finding) change.Finding {
	f := later
	f.Depth = max(earlier.Depth, later.Depth)
	f.Reach = max(earlier.Reach, later.Reach)
	f.Count = max(earlier.Count, later.Count)
	f.Manual = earlier.Manual || later.Manual
	if earlier.Oldest != nil && (later.Oldest == nil || *earlier.Oldest < *later.Oldest) {
		f.Oldest = earlier.Oldest
	}
	if firstOf(earlier).Before(firstOf(later)) {
		f.First = firstOf(earlier)
	}
	return f
}

// mostFindings is the number of a sink's open findings beyond which they lose their partitions and offsets.
const mostFindings = 1000

// bounded merges the open findings of a sink that has too many, so that one remains for each kind and topic.
func bounded(all []change.Finding) []change.Finding {
	open := map[string]int{}
	for _, f := range all {
		if f.Accepted.IsZero() {
			open[f.Sink]++
		}
	}
	var out []change.Finding
	merged := map[change.Subject]int{}
	for _, f := range all {
		if open[f.Sink] <= mostFindings || !f.Accepted.IsZero() {
			out = append(out, f)
			continue
		}
		if f.Partition != nil || f.Span != nil {
			f.Partition, f.Span, f.Oldest, f.Entry = nil, nil, nil, 0
		}
		if i, repeated := merged[f.Subject()]; repeated {
			out[i] = joined(out[i], f)
			out[i].Entry = 0
			continue
		}
		merged[f.Subject()] = len(out)
		out = append(out, f)
	}
	return out
}

// accepting returns the state in which the selected open findings are accepted, and those findings. One without offsets
// is removed instead, because its acceptance would also excuse all later ones.
func (s State) accepting(selected func(change.Finding) bool, now time.Time) (next State, accepted []change.Finding) {
	next = State{Version: s.Version, Number: s.Number}
	for _, f := range s.Findings {
		if f.Accepted.IsZero() && selected(f) {
			f.Accepted = now.UTC()
			accepted = append(accepted, f)
			if f.Span == nil {
				continue
			}
		}
		next.Findings = append(next.Findings, f)
	}
	return next, accepted
}
