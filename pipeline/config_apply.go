package pipeline

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/table/tabledef"
	"github.com/stream-arrow/twgd/pipeline/internal/apply"
	"github.com/stream-arrow/twgd/pipeline/rejects"
	"github.com/stream-arrow/twgd/pipeline/schema"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// Plan compares the configuration with the stored state, the destinations and the findings of audits. It changes
// nothing until its steps are run. The caller closes the plan.
func (s *Config) Plan(ctx context.Context, o change.Options) (*change.Plan, error) {
	r, err := s.openOrEmpty(ctx)
	if err != nil {
		return nil, err
	}
	p, err := r.forApply().Plan(ctx, o)
	if err != nil {
		return nil, errors.Join(err, r.Close())
	}
	if o.Task == nil {
		t := s.NewTrial(r)
		defer t.Close() // it runs no query
		p.Notes = append(p.Notes, t.startWarnings(ctx)...)
		p.Notes = append(p.Notes, r.forApply().LingeringNotes(ctx)...)
	}
	return p, nil
}

// openOrEmpty is OpenRaw, with an empty store in place of a directory that does not exist yet.
func (s *Config) openOrEmpty(ctx context.Context) (*RawReader, error) {
	if !errors.Is(MustExist(s.Raw.To, "raw"), fs.ErrNotExist) {
		return OpenRaw(ctx, s)
	}
	empty := *s
	empty.Raw.To = "mem://empty"
	r, err := OpenRaw(ctx, &empty)
	if err == nil {
		r.Config = s
	}
	return r, err
}

// forApply returns what package apply needs of the configuration.
func (s *Config) forApply() *apply.Config {
	out := &apply.Config{Name: s.Name, Label: s.DisplayName(), Sole: s.Sole(), Shared: s.Raw.Shared || !s.rawIsLocal(),
		Retains: s.Raw.Retains(), Strict: s.Rollback == rollbackWait, Source: s.Source.Options, Decode: &s.Decode, Window: int64(s.Recovery.Window), Parts: parts{s}}
	out.MarksGaps = s.whyNoTimes() == ""
	out.Keys = s.settingKeys()
	out.RetainsFor = time.Duration(cmp.Or(s.Raw.Retain, s.Raw.RetainAtMost))
	for _, c := range s.Sinks {
		out.Sinks = append(out.Sinks, apply.SinkConfig{Name: c.Name, Label: c.DisplayName(), Kind: c.Kind, Place: c.place(), Table: c.table(s.Name), Options: c.Options, Replaced: s.replacedLists(&c),
			Queue: int64(c.Queue), MaxRecord: int64(c.MaxRecord), ExpectRowsFor: time.Duration(c.ExpectRowsFor)})
	}
	return out
}

func (s *RawReader) forApply() *apply.Reader {
	rejectLog := s.rejectLog
	if rejectLog == nil {
		rejectLog = rejects.NewIndex(s.Bucket, s.Config.Name)
	}
	return &apply.Reader{Config: s.Config.forApply(), Bucket: s.Bucket, Raw: s.Raw, RejectLog: rejectLog}
}

// parts implements apply.Parts.
type parts struct{ *Config }

func (p parts) index(sink string) int { return slices.Index(p.SinkNames(), sink) }

func (p parts) reader(r *apply.Reader) *RawReader {
	return &RawReader{Config: p.Config, Bucket: r.Bucket, Raw: r.Raw, rejectLog: r.RejectLog}
}

func (p parts) Open(ctx context.Context) (*apply.Reader, error) {
	r, err := OpenRaw(ctx, p.Config)
	if err != nil {
		return nil, err
	}
	return r.forApply(), nil
}

func (p parts) OpenTables(bucket objstore.Bucket, store *raw.Store, readOnly bool) (apply.Tables, error) {
	return p.openTables(bucket, store, readOnly)
}

func (p parts) NewSink(ctx context.Context, bucket objstore.Bucket, sink string, deps sinks.Deps) (sinks.Sink, error) {
	return p.newSink(ctx, bucket, &p.Sinks[p.index(sink)], deps)
}

func (p parts) Values(bucket objstore.Bucket, sink string) *schema.Values {
	return p.valuesFor(bucket, &p.Sinks[p.index(sink)])
}

func (p parts) Ranges(bucket objstore.Bucket, store *raw.Store, sink sinks.Sink, name string) sinks.FileRanges {
	return p.ranges(bucket, store, sink, name)
}

func (p parts) Catalog(bucket objstore.Bucket) *tabledef.Catalog { return p.definitions(bucket) }

func (p parts) Settings(derived apply.Tables) map[string]change.Settings { return p.settings(derived) }

func (p parts) Emptied(ctx context.Context, r *apply.Reader, sink string) bool {
	// Other errors say that all records were rejected, or that the sink cannot be compared before it is rebuilt.
	_, err := p.reader(r).auditEmptySink(ctx, p.index(sink))
	return errors.Is(err, errEmptied)
}

func (p parts) CountOldRows(ctx context.Context, r *apply.Reader, sink string) ([]change.Finding, bool, error) {
	count, err := p.reader(r).countRows(ctx, p.index(sink))
	if err != nil {
		return nil, false, err
	}
	missing := slices.DeleteFunc(missingRows(count), func(f change.Finding) bool { return f.Kind != change.OldRowsMissing })
	return missing, count.FindsAllOldLosses(sink), nil
}

func (p parts) Renames(ctx context.Context, r *apply.Reader) ([]change.Step, error) {
	steps, err := p.reader(r).renameSteps(ctx)
	if err != nil || len(steps) > 0 {
		return steps, err
	}
	return p.reader(r).splitSteps(ctx)
}
