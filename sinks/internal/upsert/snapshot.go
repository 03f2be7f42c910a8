package upsert

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/keyed"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

// View is one version of a table with all that an audit needs.
type View struct {
	Table    // its Partitions are ignored
	Key      Key
	Coverage tablesink.Spans
	Renamed  [][2]string // as in sinks.RowLayout
}

// Snapshot implements sinks.Snapshotter for a table with these options. failure converts the errors of reading the table.
func (k *Keeper) Snapshot(ctx context.Context, o *keyed.Options, v View, failure func(error) error, f func(sinks.Snapshot) error) error {
	v.Partitions = nil
	for p := range v.Coverage {
		v.Partitions = append(v.Partitions, p)
	}
	known, err := v.truncates(ctx)
	if err != nil {
		return failure(err)
	}
	s := &snapshot{keeper: k, options: o, ctx: ctx, view: v, truncated: v.truncations(known), failure: failure}
	if !o.FromValue {
		s.view.Deleted.Index = &Index{byRecordKey: true}
		defer s.view.Deleted.Index.Close()
	}
	if err := f(s); err != nil || s.err == nil {
		return err
	}
	return failure(s.err)
}

type snapshot struct {
	keeper    *Keeper
	options   *keyed.Options
	ctx       context.Context // for DeletedAfter
	view      View
	truncated truncations
	failure   func(error) error
	err       error // of DeletedAfter
}

// RowsInAnyOrder tells the audit to sort the rows.
func (*snapshot) RowsInAnyOrder() {}

func (s *snapshot) Keying() sinks.Keying {
	k := s.keeper.keying(s.options, s.view.Key)
	if s.options.RefusesShortened() || s.view.Rows.Columns == nil {
		return k
	}
	for _, name := range k.Columns {
		if f, ok := s.view.Rows.Columns.Schema().FindFieldByNameCaseInsensitive(name); ok && strings.HasPrefix(f.Type.Type(), "time") {
			k.Shortened = append(k.Shortened, name)
		}
	}
	return k
}

func (s *snapshot) Coverage(_ context.Context, p record.Partition) (record.SpanSet, error) {
	return s.view.Coverage[p].Clone(), nil
}

func (s *snapshot) DeletedAfter(p record.Partition, r *record.Record, fields ...string) bool {
	at := keyed.VersionOf(p).With(r)
	if s.truncated.removes(&at) {
		return true
	}
	keys := []key{recordKeyOf(&at)}
	if s.options.FromValue { // the text does not show whether a field is a number
		var texts, numbers hasher
		for _, field := range fields {
			texts.addBytes([]byte(field))
			numbers.addBytes(trimFraction([]byte(field)))
		}
		keys = slices.Compact(slices.SortedFunc(slices.Values([]key{texts.sum(), numbers.sum()}), key.compare))
	}
	rows, err := s.view.Deleted.find(s.ctx, keys)
	s.err = cmp.Or(s.err, err)
	return slices.ContainsFunc(rows, func(row stored) bool { return !row.partial && row.version.After(&at) })
}

func (s *snapshot) ReadRows(ctx context.Context, p record.Partition, offsets record.SpanSet) iter.Seq2[sinks.StoredRow, error] {
	return func(yield func(sinks.StoredRow, error) bool) {
		if err := s.keeper.ReadRows(ctx, s.view.Rows, s.view.Renamed, p, offsets, func(row sinks.StoredRow) bool { return yield(row, nil) }); err != nil {
			yield(sinks.StoredRow{}, s.failure(err))
		}
	}
}

// ReadRows yields the visible rows of p with these offsets, one file after the other, without tablesink.StateFields.
func (k *Keeper) ReadRows(ctx context.Context, s Files, renamed [][2]string, p record.Partition, offsets record.SpanSet, yield func(sinks.StoredRow) bool) error {
	more := true
	for _, f := range s.Files {
		var failed error
		r := rowReader{log: logFor(p)}
		scan := tablesink.Scan{Finder: s.Finder, Encoder: k.encoder, Files: []tablesink.File{f.File},
			HasTwin: func(context.Context, record.Partition, record.Span) (bool, error) { return false, nil }} // versions tell them apart
		err := scan.ReadRows(ctx, p, offsets, renamed, func(row sinks.StoredRow) bool {
			var ours bool
			if row, ours, failed = r.convert(row); ours && failed == nil {
				more = yield(row)
			}
			return more && failed == nil
		})
		if failed != nil {
			return tablesink.Blocked("%s is corrupt: %v", f.Location, failed)
		} else if err != nil || !more {
			return err
		}
	}
	return nil
}

// rowReader removes the state from the rows of one file.
type rowReader struct {
	log    log
	layout *sinks.RowLayout
	values []sinks.Value
}

func isState(c sinks.StoredColumn) bool {
	return c.Name == datafile.KeyHash || c.Name == datafile.Version || c.Name == datafile.Unchanged
}

// convert returns false for a row of another partition with the same topic name and number.
func (r *rowReader) convert(in sinks.StoredRow) (out sinks.StoredRow, ours bool, err error) {
	if r.layout == nil {
		r.layout = new(*in.Layout)
		r.layout.Columns = slices.DeleteFunc(slices.Clone(in.Layout.Columns), isState)
	}
	out, ours, r.values = sinks.StoredRow{Offset: in.Offset, Layout: r.layout}, true, r.values[:0]
	for i, c := range in.Layout.Columns {
		switch text := in.Values[i].Text; {
		case !isState(c):
			r.values = append(r.values, in.Values[i])
		case c.Name == datafile.Version && len(text) == len(keyed.Version{}):
			version := (*keyed.Version)([]byte(text))
			ours = logOf(version) == r.log
			out.Timestamp = version.Timestamp()
		case c.Name == datafile.Unchanged && text != "":
			l, err := parseLineage([]byte(text))
			if err != nil {
				return out, false, err
			}
			for field, o := range l {
				if !o.known() || o.fate == lost {
					out.Missing = append(out.Missing, field)
				}
			}
		}
	}
	out.Values = r.values
	return out, ours, nil
}
