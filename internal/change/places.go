package change

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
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

// The folders of places. A plan has a step for each outdated one in unapplied. remembered keeps it afterwards, and
// also has the names of tables, so that an erasure can report them.
const (
	unapplied  = "_places"
	remembered = "_locations"
)

func (s Store) placesPrefix(folder, sink string) string {
	return s.Stream + "/_changes/" + folder + "/" + sink + "~"
}

func (s Store) placeKey(folder, sink, place string) string {
	return s.placesPrefix(folder, sink) + Settings{"to": place}.Digest() + ".json"
}

// RecordPlace notes that a sink is about to write to a place, unless that is known.
func (s Store) RecordPlace(ctx context.Context, sink, place string) error {
	return s.addPlace(ctx, unapplied, sink, place)
}

// RememberPlace is RecordPlace for a place that only FormerPlaces returns.
func (s Store) RememberPlace(ctx context.Context, sink, place string) error {
	return s.addPlace(ctx, remembered, sink, place)
}

func (s Store) addPlace(ctx context.Context, folder, sink, place string) error {
	key := s.placeKey(folder, sink, place)
	entries, err := s.Bucket.List(ctx, s.placesPrefix(folder, sink), "", 0)
	if err != nil || slices.ContainsFunc(entries, func(e objstore.Entry) bool { return e.Key == key }) {
		return err
	}
	return s.write(ctx, key, object{Place: place})
}

// MovePlace notes that the files of a sink were moved, so that no rows stay behind.
func (s Store) MovePlace(ctx context.Context, sink, from, to string) error {
	if err := s.Bucket.Delete(ctx, s.placeKey(unapplied, sink, from)); err != nil {
		return err
	}
	return s.RecordPlace(ctx, sink, to)
}

// DismissPlace notes that a remembered place has no rows any more.
func (s Store) DismissPlace(ctx context.Context, sink, place string) error {
	return s.Bucket.Delete(ctx, s.placeKey(remembered, sink, place))
}

// otherPlaces returns the places of a sink in a folder except the current one, by their keys.
func (s Store) otherPlaces(ctx context.Context, folder, sink, current string) (map[string]string, error) {
	entries, err := s.Bucket.List(ctx, s.placesPrefix(folder, sink), "", 0)
	places := map[string]string{}
	for _, e := range entries {
		if e.Key == s.placeKey(folder, sink, current) {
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
		places[e.Key] = former.Place
	}
	return places, err
}

// FormerPlaces returns all other places that a sink has had, unless they were moved or dismissed.
func (s Store) FormerPlaces(ctx context.Context, sink, current string) (all []string, _ error) {
	for _, folder := range []string{unapplied, remembered} { // in the order in which an apply moves them
		places, err := s.otherPlaces(ctx, folder, sink, current)
		if err != nil {
			return nil, fmt.Errorf("reading the former locations of sink %s: %w", sink, err)
		}
		all = slices.AppendSeq(all, maps.Values(places))
	}
	slices.Sort(all)
	return slices.Compact(all), nil
}

// Relocations returns a step for each other place that a sink has had since the last apply.
func (s Store) Relocations(ctx context.Context, sink, place string) (steps []Step, _ error) {
	places, err := s.otherPlaces(ctx, unapplied, sink, place)
	for _, key := range slices.Sorted(maps.Keys(places)) {
		former := places[key]
		warning := "any rows in " + former + " stay there, and `twgd forget` no longer reaches them"
		steps = append(steps, Step{Kind: "relocate", Sink: sink, Phase: AfterSinks, Text: fmt.Sprintf("to: %s -> %s", former, place), Reasons: []string{warning},
			Run: func(ctx context.Context) (string, error) {
				if err := errors.Join(s.RecordPlace(ctx, sink, place), s.RememberPlace(ctx, sink, former)); err != nil {
					return "", err
				}
				return warning, s.Bucket.Delete(ctx, key)
			}})
	}
	return steps, err
}
