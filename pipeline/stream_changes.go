package pipeline

import (
	"context"
	"errors"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/pipeline/internal/apply"
	"github.com/stream-arrow/twgd/pipeline/internal/trim"
	"github.com/stream-arrow/twgd/pipeline/schema"
)

// settings returns the options that decide the rows of each sink.
func (s *Config) settings(derived apply.Tables) map[string]change.Settings {
	all := map[string]change.Settings{change.WholeStream: s.forwardSettings()}
	for i := range s.Sinks {
		c := &s.Sinks[i]
		var decode any
		if c.Options.Typed() {
			decode = &s.Decode
		}
		settings := change.SettingsOf(c.Options, decode)
		if tap := derived.Tap(c.Name); tap.Derives() {
			settings[change.From], settings[change.Query] = "true", tap.Plan()
		}
		if s.traitsOf(c).Indexed {
			settings[change.Unnest] = "true"
		}
		all[c.Name] = settings
	}
	return all
}

// forwardSettings returns the options whose edits only new rows follow.
func (s *Config) forwardSettings() change.Settings {
	all := change.Settings{"source": s.Source.Kind}
	all.AddForward(change.OfStream, "", reflect.ValueOf(s))
	all.AddForward(change.OfSource, "source.", reflect.ValueOf(s.Source.Options))
	for path, c := range map[string]*schema.ValueConfig{"decode.value.": &s.Decode.Value, "decode.key.": &s.Decode.Key} {
		all.AddForward(change.OfDecode, path, reflect.ValueOf(c))
		if c.Schema != "" {
			text, _ := config.ReadText(strings.TrimPrefix(c.Schema, "file://")) // the decoder reports an unreadable file
			all.AddDigest(path+"schema", text)
		}
	}
	for _, c := range s.Sinks {
		path := "sinks." + c.Name
		all[path] = c.Kind
		all.AddForward(change.OfSink, path+".", reflect.ValueOf(c))
		all.AddForward(change.OfSink, path+".", reflect.ValueOf(c.Options))
		if ability.RowRetention(c.Options) > 0 { // it has a step of its own
			delete(all, path+".retain")
		}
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
			return change.PlaceOf(config.Location(value.String()))
		}
	}
	return ""
}

// storedSteps is a plan that connects only to raw's bucket.
func (s *Config) storedSteps(ctx context.Context) (_ []change.Step, err error) {
	bucket, err := objstore.Open(ctx, string(s.Raw.To), objstore.Options{})
	if err != nil {
		return nil, err
	}
	derived, err := s.openTables(bucket, nil, true)
	defer func() { err = errors.Join(err, derived.Close(), bucket.Close()) }()
	if err != nil {
		return nil, nil // the check of the tables reports it
	}
	return s.forApply().StoredSteps(ctx, bucket, derived)
}

// notePending looks up the steps that the status shows.
func (s *Stream) notePending(ctx context.Context, o *openStream) (*change.Facts, error) {
	f, _, err := s.cfg.forApply().StoredFacts(ctx, o.bucket, o.tables)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(f.Sinks, func(k change.Sink) bool { return f.EditOf(&k).Pending() }) {
		f.Columns, _ = s.cfg.forApply().Redeclare(ctx, objstore.Overlay(o.bucket)) // unreadable columns block the typed sinks, and not the source
	}
	for i, sink := range o.sinks {
		f.Sinks[i].AppendOnly = apply.AppendOnly(sink)
		f.Sinks[i].Findings = nil // any audit may withdraw them; the status has the sink's verdict instead
	}
	o.pending.Store(new(change.Warnings(change.Decide(f, &change.Options{}))))
	return f, nil
}

// warnOfLateSinks logs apply.Reader.LateSinkWarning, and stores the doubt about a replica, because a node fills a new
// sink without a plan.
func (s *Stream) warnOfLateSinks(ctx context.Context, o *openStream, f *change.Facts) error {
	var added []string
	for _, k := range f.Sinks {
		if len(k.Written) == 0 {
			added = append(added, k.Name)
		}
	}
	if len(added) == 0 || len(f.Forward.Written) == 0 || s.cfg.Sole() { // without stored settings, all sinks look new
		return nil
	}
	r := apply.Reader{Config: s.cfg.forApply(), Bucket: o.bucket, Raw: o.raw}
	extents, _ := r.Extents(ctx) // the partition's reader reports the error
	text, err := r.LateSinkWarning(ctx, extents, added...)
	if err != nil {
		return err
	}
	if text != "" {
		s.log.Warn("a new sink may lack older rows", "sinks", added, "reason", text)
	}
	return r.DoubtLateReplicas(ctx, extents, added...)
}

// recordSettings stores the settings and the place of each sink before it gets a row, unless they are known.
func (s *Stream) recordSettings(ctx context.Context, o *openStream) error {
	f, err := s.notePending(ctx, o)
	// A run that was suspended while it opened may have missed an apply. Its settings would look like those of existing rows.
	if err == nil && o.session.Fenced(ctx) {
		return nil
	}
	if err == nil {
		err = s.warnOfNewReplicas(ctx, o, f.Sinks)
	}
	if err == nil {
		err = s.warnOfLateSinks(ctx, o, f)
	}
	if err == nil && !f.Forward.Loaded() {
		err = s.cfg.forApply().Changes(o.bucket).Record(ctx, change.WholeStream, f.Forward.Settings)
	}
	for i := 0; err == nil && i < len(f.Sinks); i++ {
		k := &f.Sinks[i]
		if o.session.Waits(k.Name) {
			continue
		}
		if err := trim.RecordPeriod(ctx, s.cfg.forApply().Changes(o.bucket), o.raw, k); err != nil {
			return err
		}
		if err := s.cfg.recordPlace(ctx, o.bucket, &s.cfg.Sinks[i]); err != nil {
			return err
		}
		if slices.ContainsFunc(k.Written, func(old change.Settings) bool { return maps.Equal(old, k.InEffect(old, f.Columns)) }) {
			continue
		}
		if len(k.Written) > 0 {
			k.Settings = k.InEffect(k.Written[0], f.Columns)
		}
		err = s.cfg.forApply().Changes(o.bucket).Record(ctx, k.Name, k.Settings)
	}
	return err
}
