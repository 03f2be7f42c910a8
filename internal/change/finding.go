package change

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
)

// Finding is what is stored of something that is wrong with a table. It has no keys or values.
type Finding struct {
	Kind      string       `json:"kind"`
	Sink      string       `json:"sink,omitempty"`      // empty for raw, and thereby for all sinks
	Topic     string       `json:"topic,omitempty"`     // empty for all
	Partition *int32       `json:"partition,omitempty"` // nil for all
	Span      *record.Span `json:"span,omitempty"`      // likewise
	Count     int64        `json:"count,omitempty"`     // the rows that are wrong, if they were counted
	// Oldest is the offset of the first row that differs from its record, if an audit has compared the two. For a corrupt
	// file, it is the first offset that the audit has not read.
	Oldest *int64 `json:"oldest,omitempty"`

	// Only a check of at least this depth and reach can disprove the finding.
	Depth Depth `json:"depth"`
	Reach Reach `json:"reach,omitempty"`
	// Manual means that no rewrite repairs the finding in this sink, whatever its kind.
	Manual bool `json:"manual,omitempty"`

	Detector Detector  `json:"detector,omitempty"`
	At       time.Time `json:"at"`                // when the last check that has reported it began
	First    time.Time `json:"first,omitzero"`    // the same for the first one
	Entry    int64     `json:"entry,omitempty"`   // the number of the log's entry with its last report; 0 if it is not in the log
	Accepted time.Time `json:"accepted,omitzero"` // zero while it is open
}

// Detector names the part of twgd that has reported a finding.
type Detector string

// The detectors. A finding of an earlier release has none, and comes from an audit.
const (
	AnAudit      Detector = "audit"
	AnInspection Detector = "inspection"
	AnApply      Detector = "apply"
	TheSource    Detector = "source"
)

// Depth says how closely an audit has looked. Only one that looks as closely can withdraw a finding.
type Depth int

// The depths.
const (
	Coverage Depth = iota
	Rows           // also the depth of reading all of raw
	Values
	Unprovable // no audit looks that closely
)

// Reach says which checks an audit has made beyond the rows that its Depth describes. Each includes those before it.
type Reach int

// The reaches.
const (
	ReachOfNodes  Reach = iota // the checks of a background audit
	AllRules                   // also those that only `twgd audit` makes, such as for gaps in raw
	SourceOffsets              // also the comparison of the source's offsets with raw
	SourceRecords              // also that of its records
)

// Class returns that of the finding's kind. A doubt is a loss once an audit has counted wrong rows.
func (f Finding) Class() Class {
	class := KindOf(f.Kind).Class
	if class == Doubt && f.Count > 0 {
		return Loss
	}
	return class
}

// Repairable reports whether a step can correct the finding.
func (f Finding) Repairable() bool {
	if f.Sink == "" {
		return f.Kind == "damage"
	}
	return KindOf(f.Kind).Remedy == ByRewrite && !f.Manual
}

// Concerns reports whether the finding is about a sink, or about all.
func (f Finding) Concerns(sink string) bool { return f.Sink == "" || f.Sink == sink }

// Subject identifies what a finding is about. Findings with equal subjects repeat each other.
type Subject struct {
	Kind, Sink, Topic string
	Partition         int32       // -1 for all
	Span              record.Span // zero for all
}

// Subject returns that of the finding.
func (f Finding) Subject() Subject {
	s := Subject{Kind: f.Kind, Sink: f.Sink, Topic: f.Topic, Partition: -1}
	if f.Partition != nil {
		s.Partition = *f.Partition
	}
	if f.Span != nil {
		s.Span = *f.Span
	}
	return s
}

func (f Finding) repeats(other Finding) bool {
	return f.Subject() == other.Subject() && f.Depth == other.Depth
}

// Origin says who has reported the finding last, and when.
func (f Finding) Origin() string {
	if f.Kind == Gap { // a marker has no time
		return "recorded earlier"
	}
	return fmt.Sprintf("%s of %s", cmp.Or(f.Detector, AnAudit), f.At.UTC().Format("2006-01-02 15:04 UTC"))
}

// spans returns the offsets of raw that a finding about a sink concerns.
func (f Finding) spans(raw map[record.Partition]record.Span, k *Sink) Spans {
	if f.Kind == Unreadable || f.Kind == "uncounted" || f.Kind == Unsound || f.Kind == RolledBack {
		return f.unreadableSpans(raw, k)
	}
	if f.Kind == RowsExtra && k.Replica { // not the row's own record removes it, but a later one of any partition
		f.Partition, f.Span = nil, nil
	}
	out := Spans{}
	for p, span := range raw {
		if f.Span != nil {
			span = span.Intersect(*f.Span)
		}
		if (f.Topic == "" || p.Topic == f.Topic) && (f.Partition == nil || p.Number == *f.Partition) {
			out[p] = record.NewSpanSet(span)
		}
	}
	return out
}

// Outlived returns the findings that replace those ended ones whose first wrong row is older than raw by now. No check has
// compared that row again, and no repair has written it. raw has the offsets of each partition that the check could read.
func Outlived(ended []Finding, raw map[record.Partition]record.Span) (successors []Finding) {
	for _, f := range ended {
		if f.Oldest == nil || f.IsCorruptFile() {
			continue
		}
		if expired := f.olderThanRaw(*f.Oldest, raw); !expired.Empty() {
			successors = append(successors, f.Successor(OldRowsWrong, expired))
		}
	}
	return successors
}

// Successor returns the finding that replaces f for some offsets whose records raw has deleted before a repair.
func (f Finding) Successor(kind string, expired record.Span) Finding {
	return Finding{Kind: kind, Sink: f.Sink, Topic: f.Topic, Partition: f.Partition, Span: &expired,
		Depth: Unprovable, Detector: f.Detector, At: f.At}
}

// MissingBeforeRaw returns the offsets older than raw in a span that was found to lack rows. Only a count can tell whether
// those rows are still missing. The result is empty for a finding that names its first wrong row, which Outlived handles.
func (f Finding) MissingBeforeRaw(raw map[record.Partition]record.Span) record.Span {
	if f.Kind != Lost && f.Kind != RowsMissing || f.Span == nil || f.Oldest != nil {
		return record.Span{}
	}
	return f.olderThanRaw(f.Span.From, raw)
}

// IsCorruptFile reports whether the finding is about a data file that cannot be decoded, and whose rows begin at Oldest or later.
func (f Finding) IsCorruptFile() bool {
	return f.Oldest != nil && (f.Kind == Unreadable || f.Kind == "uncounted")
}

// CorruptBeforeRaw returns the offsets older than raw that a corrupt file may have. Neither a comparison with raw nor a
// rewrite reaches them, so they must be read before the finding ends.
func (f Finding) CorruptBeforeRaw(raw map[record.Partition]record.Span) record.Span {
	if !f.IsCorruptFile() {
		return record.Span{}
	}
	return f.olderThanRaw(*f.Oldest, raw)
}

// olderThanRaw returns the offsets of a finding, beginning with first, that precede raw.
func (f Finding) olderThanRaw(first int64, raw map[record.Partition]record.Span) record.Span {
	var starts []int64 // a topic that was created again has several partitions with one number
	for p, span := range raw {
		if f.Partition != nil && p.Topic == f.Topic && p.Number == *f.Partition {
			starts = append(starts, span.From)
		}
	}
	if len(starts) == 0 || slices.Min(starts) <= first {
		return record.Span{}
	}
	expired := record.Span{From: first, To: slices.Min(starts)}
	if f.Span != nil {
		return expired.Intersect(*f.Span)
	}
	return expired
}

// IsRestatedBy reports whether a finding about missing old rows includes some offsets of f.
func (f Finding) IsRestatedBy(old Finding) bool {
	a, b := f.Subject(), old.Subject()
	return b.Kind == OldRowsMissing && a.Sink == b.Sink && a.Topic == b.Topic && a.Partition == b.Partition && a.Span.Overlaps(b.Span)
}

// Repairs reports whether a rewrite of some offsets of a sink includes all that a finding concerns.
func (f *Facts) Repairs(k *Sink, rewritten Spans, found Finding) bool {
	concerned := found.spans(f.Raw, k)
	for p, span := range f.Raw {
		needed := concerned[p]
		if concerned == nil {
			needed = record.NewSpanSet(span)
		}
		if needed.Difference(rewritten[p]).Len() > 0 {
			return false
		}
	}
	return true
}

// unreadableSpans is spans for a file that cannot be read, and that may have rows of any partition of its table.
func (f Finding) unreadableSpans(raw map[record.Partition]record.Span, k *Sink) Spans {
	table, known := k.Tables[f.Topic]
	switch {
	case known:
		out := Spans{}
		for p, span := range raw {
			if k.Tables[p.Topic] == table {
				out[p] = record.NewSpanSet(span)
			}
		}
		return out
	case k.Tables != nil && f.Kind == Unreadable && f.Topic == "" && (len(k.Damage) > 0 || k.Unfinished):
		return Spans{} // the audit has found missing files, whose tables the inspection or the unfinished repair knows
	}
	return nil
}

// Report describes the open findings of one kind about one table, as the status and the commands show them.
type Report struct {
	Class    Class     `json:"class"`
	Kind     string    `json:"kind"`
	Sink     string    `json:"sink"`
	Table    string    `json:"table,omitempty"` // empty if the sink has only one, or if all are concerned
	Topic    string    `json:"topic,omitempty"` // empty if all are concerned
	Detector Detector  `json:"detector,omitempty"`
	Since    time.Time `json:"since,omitzero"` // when it was first found
	Text     string    `json:"text"`           // the place and the symptom
	Remedy   string    `json:"remedy"`         // the next step, with its commands in backquotes
	// Repairable means that `twgd apply` is that step.
	Repairable bool `json:"repairable,omitempty"`
}

// String returns the text and the remedy.
func (r Report) String() string { return r.Text + "; " + r.Remedy }
