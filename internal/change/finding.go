package change

import (
	"reflect"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
)

// Finding is what is stored of an audit's finding. It has no keys or values.
type Finding struct {
	Kind      string       `json:"kind"`
	Sink      string       `json:"sink,omitempty"`
	Topic     string       `json:"topic,omitempty"`
	Partition *int32       `json:"partition,omitempty"` // nil for all
	Span      *record.Span `json:"span,omitempty"`      // likewise
	Depth     Depth        `json:"depth"`
	At        time.Time    `json:"at"` // when the audit began
}

// Depth says how closely an audit has looked. Only one that looks as closely can withdraw a finding.
type Depth int

// The depths.
const (
	Coverage Depth = iota
	Rows           // also the depth of reading all of raw
	Values
)

// symptoms has the kinds of findings that a rewrite of the sink corrects.
var symptoms = map[string]string{
	"lost": "rows are missing", "rows_missing": "rows are missing", "rows_extra": "there are extra rows",
	"value": "values differ from raw", "unreadable": "rows are unreadable", "uncounted": "rows are unreadable",
}

// Symptom describes a kind of finding that a rewrite corrects. It returns "" for other kinds.
func Symptom(kind string) string { return symptoms[kind] }

// Repairable reports whether a step can correct the finding.
func (f Finding) Repairable() bool {
	if f.Sink == "" {
		return f.Kind == "damage"
	}
	return symptoms[f.Kind] != ""
}

func (f Finding) repeats(other Finding) bool {
	f.At = other.At
	return reflect.DeepEqual(f, other)
}

// spans returns the offsets of raw that a finding about a sink concerns.
func (f Finding) spans(raw map[record.Partition]record.Span, k *Sink) Spans {
	if f.Kind == "unreadable" || f.Kind == "uncounted" {
		return f.unreadableSpans(raw, k)
	}
	out := Spans{}
	for p, span := range raw {
		if f.Span != nil {
			span = span.Intersect(*f.Span)
		}
		if f.Partition == nil || p.Topic == f.Topic && p.Number == *f.Partition {
			out[p] = record.NewSpanSet(span)
		}
	}
	return out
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
	case k.Tables != nil && f.Kind == "unreadable" && f.Topic == "" && (len(k.Damage) > 0 || k.Unfinished):
		return Spans{} // the audit has found missing files, whose tables the inspection or the unfinished repair knows
	}
	return nil
}
