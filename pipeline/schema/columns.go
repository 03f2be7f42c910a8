package schema

import (
	"context"
	"errors"
	"fmt"
	"path"
	"reflect"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// columns are those of one topic. They are kept beside raw, each version in an object of its own,
// so that all nodes, lanes and recovery have the same ones.
type columns struct {
	bucket   objstore.Bucket // raw's
	dir      string
	proposed string // the folder of versions that an operator has not accepted
	declared string // the folder of their declarations
	dry      bool   // new versions are not stored
}

func columnsOf(bucket objstore.Bucket, stream string, p record.Partition) columns {
	return columnsIn(bucket, stream, path.Dir(p.Path()))
}

func columnsIn(bucket objstore.Bucket, stream, folder string) columns {
	topic := folder + "/"
	return columns{bucket: bucket, dir: stream + "/_columns/" + topic, proposed: stream + "/_columns_proposed/" + topic, declared: stream + "/_declared/" + topic}
}

// keptShape is a version of the columns beside raw; docs/internals/formats/columns.md draws it.
type keptShape struct {
	Version int         `json:"version"`
	Shape   int         `json:"shape"`
	Fields  []keptField `json:"fields"`
}

type keptField struct {
	ID        int         `json:"id"`
	Name      string      `json:"name"`
	Type      string      `json:"type"`
	Precision int         `json:"precision,omitempty"`
	Scale     int         `json:"scale,omitempty"`
	Fields    []keptField `json:"fields,omitempty"`

	// Since version 2.
	Numeric bool     `json:"numeric,omitempty"`
	Record  string   `json:"record,omitempty"`
	Aliases []string `json:"aliases,omitempty"`

	// These affect only the columns that sinks add, so they need no version of their own.
	Origin  string `json:"origin,omitempty"`
	Default string `json:"default,omitempty"`
}

// formatVersion returns the oldest version of the format that can store the fields.
func formatVersion(fields []column.Field) int {
	for _, f := range fields {
		if f.Type.Numeric || f.Type.Name != "" || len(f.Aliases) > 0 || formatVersion(f.Type.Fields) == 2 {
			return 2
		}
	}
	return 1
}

func keptFields(fields []column.Field) []keptField {
	out := make([]keptField, 0, len(fields))
	for _, f := range fields {
		t := f.Type
		out = append(out, keptField{f.ID, f.Name, t.Kind.String(), t.Precision, t.Scale, keptFields(t.Fields), t.Numeric, t.Name, f.Aliases, t.Origin, t.Default})
	}
	return out
}

// fields returns the columns. ok is false if this program does not know a type.
func fields(kept []keptField) (out []column.Field, ok bool) {
	for _, k := range kept {
		below, known := fields(k.Fields)
		t := column.Type{Kind: column.ParseKind(k.Type), Precision: k.Precision, Scale: k.Scale, Fields: below, Numeric: k.Numeric, Name: k.Record, Origin: k.Origin, Default: k.Default}
		if !known || t.Kind == 0 {
			return nil, false
		}
		out = append(out, column.Field{ID: k.ID, Name: k.Name, Type: t, Aliases: k.Aliases})
	}
	return out, true
}

// object has a number of eight digits, so that a listing is in order.
func object(dir string, version int) string { return fmt.Sprintf("%s%08d.json", dir, version) }

// errColumns says that a version of the columns is damaged, or of a newer program.
var errColumns = errors.New("columns cannot be read")

// newest returns the newest version, which has no columns if there is none yet.
func (c columns) newest(ctx context.Context) (*column.Shape, error) {
	entries, err := c.bucket.List(ctx, c.dir, "", 0)
	if err != nil {
		return nil, err
	}
	if len(entries) == 0 {
		return &column.Shape{}, nil
	}
	return c.read(ctx, entries[len(entries)-1].Key)
}

func (c columns) read(ctx context.Context, key string) (*column.Shape, error) {
	body, err := c.bucket.Read(ctx, key)
	if err != nil {
		return nil, err
	}
	var k keptShape
	if unseal(body, "columns", &k) && (k.Version == 1 || k.Version == 2) {
		if f, ok := fields(k.Fields); ok {
			return &column.Shape{Version: k.Shape, Fields: f}, nil
		}
	}
	return nil, fmt.Errorf("%w: %s is corrupt or was written by a newer version of twgd", errColumns, key)
}

// held says that new columns wait for an operator.
type held struct{ names []string }

func (h *held) Error() string { return "new columns: " + strings.Join(h.names, ", ") }

// grow returns the columns with those for a writer's fields. If there are new ones, it stores the
// next version, and created is true. If another process was first, it goes on from what that one has
// stored. If hold is set, an operator has to accept what comes after the first columns, and the error is
// *held before.
func (c columns) grow(ctx context.Context, have *column.Shape, writer []column.Field, rules column.Rules, hold bool) (_ *column.Shape, created bool, _ error) {
	for {
		next, _ := have.Grow(writer, rules) // what does not fit is kept in the column _extra
		if next == have {
			return have, created, nil
		}
		var err error
		wait := hold && begun(have)
		if !wait {
			if err = c.create(ctx, c.dir, next); err == nil {
				return next, true, nil
			}
			if !errors.Is(err, objstore.ErrExists) {
				return nil, false, err
			}
		}
		stored, err := c.read(ctx, object(c.dir, next.Version))
		if wait && errors.Is(err, objstore.ErrNotFound) {
			err = c.propose(ctx, have, next)
		}
		if err != nil {
			return nil, false, err
		}
		have = stored
	}
}

// propose stores the next version for an operator, and returns a *held with what waits. That may be
// what another process has proposed before.
func (c columns) propose(ctx context.Context, have, next *column.Shape) error {
	err := c.create(ctx, c.proposed, next)
	if errors.Is(err, objstore.ErrExists) {
		next, err = c.read(ctx, object(c.proposed, next.Version))
	}
	if err != nil {
		return err
	}
	return &held{changes(have, next)}
}

// begun tells whether a topic has columns for fields.
func begun(s *column.Shape) bool {
	return slices.ContainsFunc(s.Fields, func(f column.Field) bool { return f.Name != column.Extra })
}

func (c columns) create(ctx context.Context, dir string, s *column.Shape) error {
	body, err := seal("columns", keptShape{formatVersion(s.Fields), s.Version, keptFields(s.Fields)})
	if err != nil || c.dry {
		return err
	}
	return c.bucket.Create(ctx, object(dir, s.Version), body)
}

// changes names the columns that are new or have another type.
func changes(from, to *column.Shape) (names []string) {
	for i, f := range to.Fields {
		if i >= len(from.Fields) || !reflect.DeepEqual(f, from.Fields[i]) {
			names = append(names, f.Name)
		}
	}
	return names
}

// TopicColumns returns the columns of p's topic, and the next version if that waits for an operator.
func TopicColumns(ctx context.Context, raw objstore.Bucket, stream string, p record.Partition) (now, proposed *column.Shape, err error) {
	c := columnsOf(raw, stream, p)
	if now, err = c.newest(ctx); err != nil {
		return nil, nil, err
	}
	proposed, err = c.read(ctx, object(c.proposed, now.Version+1))
	if errors.Is(err, objstore.ErrNotFound) {
		err = nil
	}
	return now, proposed, err
}

// ColumnVersions returns all columns that p's topic has had, the oldest first. A corrupt version is nil.
func ColumnVersions(ctx context.Context, raw objstore.Bucket, stream string, p record.Partition) (all []*column.Shape, _ error) {
	c := columnsOf(raw, stream, p)
	entries, err := raw.List(ctx, c.dir, "", 0)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		shape, err := c.read(ctx, e.Key)
		if err != nil && !errors.Is(err, errColumns) {
			return nil, err
		}
		all = append(all, shape)
	}
	return all, nil
}

// AcceptColumns makes what TopicColumns has returned as proposed the columns of p's topic. It may
// have been done already.
func AcceptColumns(ctx context.Context, raw objstore.Bucket, stream string, p record.Partition, proposed *column.Shape) error {
	c := columnsOf(raw, stream, p)
	if err := c.create(ctx, c.dir, proposed); !errors.Is(err, objstore.ErrExists) {
		return err
	}
	return nil
}

// DeclineColumns removes what TopicColumns has returned as proposed.
func DeclineColumns(ctx context.Context, raw objstore.Bucket, stream string, p record.Partition, proposed *column.Shape) error {
	return raw.Delete(ctx, object(columnsOf(raw, stream, p).proposed, proposed.Version))
}

// isReserved tells whether sinks have a column of their own with this name. Some databases and
// readers of files do not tell upper from lower case.
func isReserved(name string) bool {
	name = strings.ToLower(name)
	return name == "" || name == "_key" || strings.HasPrefix(name, "__kafka_") || strings.HasPrefix(name, "_twg_")
}
