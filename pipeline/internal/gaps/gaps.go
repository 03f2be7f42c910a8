// Package gaps keeps a marker for each range of lost records, until an operator accepts the loss.
//
// A table's coverage includes the gaps of raw, so it cannot show that records are missing. Whoever records a loss
// therefore stores a marker first. A listing that begins after a table was seen to cover an offset then has all losses
// before that offset. docs/internals/formats/gaps.md describes the objects.
package gaps

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
)

// Gap is a range of offsets whose records are lost.
type Gap struct {
	Path string // the record.Partition.Path of its partition
	Span record.Span
	Sink string // the only one that lacks the records; empty if raw lacks them
}

// Of returns the Gap of a span.
func Of(p record.Partition, span record.Span, sink string) Gap { return Gap{p.Path(), span, sink} }

// OfAll returns a Gap for each span of a set.
func OfAll(p record.Partition, set record.SpanSet, sink string) (all []Gap) {
	for _, span := range set.Spans() {
		all = append(all, Of(p, span, sink))
	}
	return all
}

// Concerns reports whether a sink may lack the records.
func (g Gap) Concerns(sink string) bool { return g.Sink == "" || g.Sink == sink }

func (g Gap) name() string {
	return strings.TrimSuffix(g.Path+"/"+objstore.NumberName(g.Span.From)+"-"+objstore.NumberName(g.Span.To)+"."+g.Sink, ".")
}

func parseName(name string) (g Gap, err error) {
	g.Path = path.Dir(name)
	if _, _, _, _, err = record.ParsePath(g.Path); err != nil {
		return g, err
	}
	offsets, sink, _ := strings.Cut(path.Base(name), ".")
	from, to, _ := strings.Cut(offsets, "-")
	g.Sink = sink
	if g.Span.From, err = objstore.ParseNumber(from); err == nil {
		g.Span.To, err = objstore.ParseNumber(to)
	}
	return g, err
}

// State is the result of one listing.
type State struct {
	// Surveyed means that every loss has a marker. Otherwise a release that stores none may have recorded some.
	Surveyed bool
	// Open and Accepted have the gaps by Gap.Path.
	Open, Accepted map[string][]Gap
}

// Excused returns the accepted offsets of a partition that a sink may lack.
func (s State) Excused(path, sink string) record.SpanSet { return offsets(s.Accepted[path], sink) }

// IsMarked reports whether a gap is open or accepted.
func (s State) IsMarked(g Gap) bool {
	marked := offsets(s.Open[g.Path], g.Sink)
	marked.Union(s.Excused(g.Path, g.Sink))
	return marked.Covers(g.Span)
}

func offsets(all []Gap, sink string) (set record.SpanSet) {
	for _, g := range all {
		if g.Concerns(sink) {
			set.Add(g.Span)
		}
	}
	return set
}

// Store has the markers of one stream. A nil Store marks nothing.
type Store struct {
	Bucket objstore.Bucket // raw's
	Stream string
	Marked func() // called after a marker was stored; may be nil
}

const (
	openFolder     = "open/"
	acceptedFolder = "accepted/"
	surveyedName   = "surveyed"
)

func (s *Store) folder() string { return s.Stream + "/_gaps/" }

func (s *Store) create(ctx context.Context, name string) error {
	if err := s.Bucket.Create(ctx, s.folder()+name, nil); err != nil && !errors.Is(err, objstore.ErrExists) {
		return fmt.Errorf("storing the marker of a gap: %w", err)
	}
	return nil
}

// Load lists the markers. An open one whose name cannot be parsed is an error, because it may stand for a loss.
func (s *Store) Load(ctx context.Context) (State, error) {
	state := State{Open: map[string][]Gap{}, Accepted: map[string][]Gap{}}
	listed, err := s.Bucket.List(ctx, s.folder(), "", 0)
	if err != nil {
		return state, fmt.Errorf("listing the gaps: %w", err)
	}
	for _, e := range listed {
		name := strings.TrimPrefix(e.Key, s.folder())
		state.Surveyed = state.Surveyed || name == surveyedName
		if rest, ok := strings.CutPrefix(name, openFolder); ok {
			g, err := parseName(rest)
			if err != nil {
				return state, fmt.Errorf("%s is no marker of a gap; move it out of raw: %w", e.Key, err)
			}
			state.Open[g.Path] = append(state.Open[g.Path], g)
		} else if rest, ok := strings.CutPrefix(name, acceptedFolder); ok {
			if g, err := parseName(rest); err == nil {
				state.Accepted[g.Path] = append(state.Accepted[g.Path], g)
			}
		}
	}
	return state, nil
}

// Mark stores the marker of a loss that is about to be recorded.
func (s *Store) Mark(ctx context.Context, g Gap) error {
	if s == nil || g.Span.Empty() {
		return nil
	}
	if s.Marked != nil {
		defer s.Marked()
	}
	return s.create(ctx, openFolder+g.name())
}

// MarkNew marks those of some recorded losses that have no marker yet.
func (s *Store) MarkNew(ctx context.Context, all []Gap) error {
	if s == nil || len(all) == 0 {
		return nil
	}
	state, err := s.Load(ctx)
	for i := 0; i < len(all) && err == nil; i++ {
		if !state.IsMarked(all[i]) {
			err = s.Mark(ctx, all[i])
		}
	}
	return err
}

// Accept ends the effect of an open gap. The acceptance stays, so that an audit does not mark the gap again.
func (s *Store) Accept(ctx context.Context, g Gap) error {
	if err := s.create(ctx, acceptedFolder+g.name()); err != nil {
		return err
	}
	return s.Bucket.Delete(ctx, s.folder()+openFolder+g.name())
}

// SetSurveyed sets State.Surveyed.
func (s *Store) SetSurveyed(ctx context.Context, surveyed bool) error {
	if surveyed {
		return s.create(ctx, surveyedName)
	}
	return s.Bucket.Delete(ctx, s.folder()+surveyedName)
}
