package pipeline

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"reflect"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/objstore"
)

// table identifies the sink's table with its database or catalog. It is empty if the sink has no such option.
func (c *SinkConfig) table(stream string) string {
	options := reflect.Indirect(reflect.ValueOf(c.Options))
	if options.Kind() != reflect.Struct {
		return ""
	}
	for field, value := range options.Fields() {
		if field.Tag.Get("yaml") == "table" && value.Kind() == reflect.String {
			return strings.ReplaceAll(c.Options.Target(stream), ",", "+") // --dropped-sink splits at commas
		}
	}
	return ""
}

// recordPlace notes where a sink is about to write, so that an erasure can name the place after an edit.
func (s *Config) recordPlace(ctx context.Context, bucket objstore.Bucket, c *SinkConfig) error {
	store := change.Store{Bucket: bucket, Stream: s.Name}
	switch {
	case c.place() != "":
		return store.RecordPlace(ctx, c.Name, c.place())
	case c.table(s.Name) != "":
		return store.RememberPlace(ctx, c.Name, c.table(s.Name))
	}
	return nil
}

// formerPlaces returns, by sink, the earlier locations and tables that may still have rows.
func (s *Config) formerPlaces(ctx context.Context, bucket objstore.Bucket) (map[string][]string, error) {
	former := map[string][]string{}
	for i := range s.Sinks {
		c := &s.Sinks[i]
		places, err := change.Store{Bucket: bucket, Stream: s.Name}.FormerPlaces(ctx, c.Name, cmp.Or(c.place(), c.table(s.Name)))
		if err != nil {
			return nil, err
		}
		former[c.Name] = slices.DeleteFunc(places, isEmptyDirectory)
	}
	return former, nil
}

// isEmptyDirectory reports whether a place is a directory without files. A bucket cannot be checked, because its
// endpoint and credentials are not stored.
func isEmptyDirectory(place string) bool {
	dir, local := strings.CutPrefix(place, "file://")
	if !local || strings.Contains(dir, "{") {
		return false
	}
	err := fs.WalkDir(os.DirFS(dir), ".", func(_ string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			return fs.ErrExist
		}
		return err
	})
	return err == nil || errors.Is(err, fs.ErrNotExist)
}

// DismissPlaces records that an operator has deleted the rows in some former locations or tables of the sinks.
func (s *RawReader) DismissPlaces(ctx context.Context, places []string) error {
	store := change.Store{Bucket: s.Bucket, Stream: s.Config.Name}
	for i := range s.Config.Sinks {
		c := &s.Config.Sinks[i]
		for _, place := range places {
			if place == cmp.Or(c.place(), c.table(s.Config.Name)) {
				continue
			}
			if err := store.DismissPlace(ctx, c.Name, place); err != nil {
				return err
			}
		}
	}
	return nil
}
