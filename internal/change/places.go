package change

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/objstore"
)

// A place is the location of a sink's files, without parameters. It is no setting, because files that were moved
// along with it need no rewrite.

// PlaceOf returns the place of a location.
func PlaceOf(l config.Location) string {
	place, _, _ := strings.Cut(l.Place(), "?")
	return place
}

func (s Store) placesPrefix(sink string) string { return s.Stream + "/_changes/_places/" + sink + "~" }

func (s Store) placeKey(sink, place string) string {
	return s.placesPrefix(sink) + Settings{"to": place}.Digest() + ".json"
}

// RecordPlace notes that a sink is about to write to a place, unless that is known.
func (s Store) RecordPlace(ctx context.Context, sink, place string) error {
	key := s.placeKey(sink, place)
	entries, err := s.Bucket.List(ctx, s.placesPrefix(sink), "", 0)
	if err != nil || slices.ContainsFunc(entries, func(e objstore.Entry) bool { return e.Key == key }) {
		return err
	}
	return s.write(ctx, key, object{Place: place})
}

// MovePlace notes that the files of a sink were moved, so that no rows stay behind.
func (s Store) MovePlace(ctx context.Context, sink, from, to string) error {
	if err := s.Bucket.Delete(ctx, s.placeKey(sink, from)); err != nil {
		return err
	}
	return s.RecordPlace(ctx, sink, to)
}

// Relocations returns a step for each other place that a sink has had.
func (s Store) Relocations(ctx context.Context, sink, place string) (steps []Step, _ error) {
	entries, err := s.Bucket.List(ctx, s.placesPrefix(sink), "", 0)
	for _, e := range entries {
		if e.Key == s.placeKey(sink, place) {
			continue
		}
		body, err := s.Bucket.Read(ctx, e.Key)
		if err != nil {
			return nil, err
		}
		var former object
		if json.Unmarshal(body, &former) != nil || former.Place == "" {
			former.Place = "an unknown location"
		}
		warning := "any rows in " + former.Place + " stay there, and `twgd forget` no longer reaches them"
		steps = append(steps, Step{Kind: "relocate", Sink: sink, Phase: AfterSinks, Text: fmt.Sprintf("to: %s -> %s", former.Place, place), Reasons: []string{warning},
			Run: func(ctx context.Context) (string, error) {
				if err := s.RecordPlace(ctx, sink, place); err != nil {
					return "", err
				}
				return warning, s.Bucket.Delete(ctx, e.Key)
			}})
	}
	return steps, err
}
