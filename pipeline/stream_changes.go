package pipeline

import (
	"context"
	"errors"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/objstore"
)

// settings returns the options that decide the rows of each sink.
func (s *Config) settings(derived *derivation) map[string]change.Settings {
	all := map[string]change.Settings{}
	for i := range s.Sinks {
		c := &s.Sinks[i]
		var decode any
		if c.Options.Typed() {
			decode = &s.Decode
		}
		settings := change.SettingsOf(c.Options, decode)
		if tap := derived.tap(c.Name); tap.Derives() {
			settings[change.From], settings[change.Query] = "true", tap.Plan()
		}
		if s.traitsOf(c).Indexed {
			settings[change.Unnest] = "true"
		}
		all[c.Name] = settings
	}
	return all
}

// place returns the sink's directory or bucket without parameters, which may be secret. It is empty if there is none.
func (c *SinkConfig) place() string {
	options := reflect.Indirect(reflect.ValueOf(c.Options))
	if options.Kind() != reflect.Struct {
		return ""
	}
	for field, value := range options.Fields() {
		if field.Tag.Get("yaml") == "to" && field.Type == reflect.TypeFor[config.Location]() {
			place, _, _ := strings.Cut(config.Location(value.String()).Place(), "?")
			return place
		}
	}
	return ""
}

func (s *Config) changes(bucket objstore.Bucket) change.Store {
	return change.Store{Bucket: bucket, Stream: s.Name}
}

// storedFacts returns the settings and states of the sinks, and the findings about raw.
func (s *Config) storedFacts(ctx context.Context, bucket objstore.Bucket, derived *derivation) (*change.Facts, []change.Finding, error) {
	settings := s.settings(derived)
	states, err := s.changes(bucket).Load(ctx, settings)
	f := &change.Facts{NoRaw: s.Sole()}
	for _, c := range s.Sinks {
		f.Sinks = append(f.Sinks, change.Sink{Name: c.Name, Typed: c.Options.Typed(), Settings: settings[c.Name], State: states[c.Name]})
	}
	return f, states[""].Findings, err
}

// redeclare stores the declared columns in a bucket, which is an overlay for a dry run.
func (s *Config) redeclare(ctx context.Context, bucket objstore.Bucket) ([]change.Column, error) {
	if !s.Decode.Value.Given() {
		return nil, nil
	}
	return s.Decode.Values(bucket, s.Name).Redeclare(ctx)
}

// storedSteps is a plan that connects only to raw's bucket.
func (s *Config) storedSteps(ctx context.Context) (_ []change.Step, err error) {
	bucket, err := objstore.Open(ctx, string(s.Raw.To), objstore.Options{})
	if err != nil {
		return nil, err
	}
	derived, err := s.openTables(bucket, nil, true)
	defer func() { err = errors.Join(err, derived.close(), bucket.Close()) }()
	if err != nil {
		return nil, nil // the check of the tables reports it
	}
	f, _, err := s.storedFacts(ctx, bucket, derived)
	if err == nil {
		f.Columns, err = s.redeclare(ctx, objstore.Overlay(bucket))
	}
	return change.Decide(f, &change.Options{}), err
}

// notePending looks up the steps that the status shows.
func (s *Stream) notePending(ctx context.Context, o *openStream) (*change.Facts, error) {
	f, _, err := s.cfg.storedFacts(ctx, o.bucket, o.tables)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(f.Sinks, func(k change.Sink) bool { return f.EditOf(&k).Pending() }) {
		f.Columns, _ = s.cfg.redeclare(ctx, objstore.Overlay(o.bucket)) // unreadable columns block the typed sinks, and not the source
	}
	for i, sink := range o.sinks {
		f.Sinks[i].AppendOnly = appendOnly(sink)
		f.Sinks[i].Findings = nil // any audit may withdraw them; the status has the sink's verdict instead
	}
	o.pending.Store(new(change.Warnings(change.Decide(f, &change.Options{}))))
	return f, nil
}

// recordSettings stores the settings and the place of each sink before it gets a row, unless they are known.
func (s *Stream) recordSettings(ctx context.Context, o *openStream) error {
	f, err := s.notePending(ctx, o)
	for i := 0; err == nil && i < len(f.Sinks); i++ {
		k := &f.Sinks[i]
		if place := s.cfg.Sinks[i].place(); place != "" {
			if err := s.cfg.changes(o.bucket).RecordPlace(ctx, k.Name, place); err != nil {
				return err
			}
		}
		if slices.ContainsFunc(k.Written, func(old change.Settings) bool { return maps.Equal(old, k.Settings.InEffect(old, f.Columns)) }) {
			continue
		}
		if len(k.Written) > 0 {
			k.Settings = k.Settings.InEffect(k.Written[0], f.Columns)
		}
		err = s.cfg.changes(o.bucket).Record(ctx, k.Name, k.Settings)
	}
	return err
}
