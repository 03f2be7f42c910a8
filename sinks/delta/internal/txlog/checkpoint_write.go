package txlog

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/compress"
	"github.com/apache/arrow-go/v18/parquet/pqarrow"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

// checkpointGroup is the number of rows in a row group.
const checkpointGroup = 20_000

// arrowType returns the type of a column of a checkpoint, given that of its field in an Action.
func arrowType(t reflect.Type) arrow.DataType {
	switch t.Kind() {
	case reflect.Pointer:
		return arrowType(t.Elem())
	case reflect.Struct:
		var fields []arrow.Field
		for f := range t.Fields() {
			if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); f.Tag.Get("checkpoint") != "-" {
				fields = append(fields, arrow.Field{Name: name, Type: arrowType(f.Type), Nullable: true})
			}
		}
		return arrow.StructOf(fields...)
	case reflect.Slice:
		return arrow.ListOf(arrowType(t.Elem()))
	case reflect.Map:
		return arrow.MapOf(arrow.BinaryTypes.String, arrowType(t.Elem()))
	case reflect.Bool:
		return arrow.FixedWidthTypes.Boolean
	case reflect.Int32:
		return arrow.PrimitiveTypes.Int32
	case reflect.Int64:
		return arrow.PrimitiveTypes.Int64
	}
	return arrow.BinaryTypes.String
}

// appendValue appends a value to a builder of its arrowType.
func appendValue(to array.Builder, v reflect.Value) {
	if k := v.Kind(); (k == reflect.Pointer || k == reflect.Slice || k == reflect.Map) && v.IsNil() {
		to.AppendNull()
		return
	}
	switch v = reflect.Indirect(v); b := to.(type) {
	case *array.StructBuilder:
		b.Append(true)
		n := 0
		for i := range v.NumField() {
			switch f := v.Type().Field(i); {
			case f.Tag.Get("checkpoint") == "-":
				continue
			case f.Name == "Stats" && v.Field(i).IsZero():
				b.FieldBuilder(n).AppendNull()
			default:
				appendValue(b.FieldBuilder(n), v.Field(i))
			}
			n++
		}
	case *array.ListBuilder:
		b.Append(true)
		for i := range v.Len() {
			appendValue(b.ValueBuilder(), v.Index(i))
		}
	case *array.MapBuilder:
		b.Append(true)
		for key, value := range v.Seq2() {
			appendValue(b.KeyBuilder(), key)
			appendValue(b.ItemBuilder(), value)
		}
	case *array.BooleanBuilder:
		b.Append(v.Bool())
	case *array.Int32Builder:
		b.Append(int32(v.Int()))
	case *array.Int64Builder:
		b.Append(v.Int())
	case *array.StringBuilder:
		b.Append(v.String())
	}
}

// actions returns the rows of a checkpoint.
func (s *State) actions() []Action {
	all := []Action{{Protocol: s.Protocol}, {Metadata: s.Metadata}}
	for _, t := range s.Txns {
		all = append(all, Action{Txn: t})
	}
	for _, d := range s.Domains {
		all = append(all, Action{Domain: d})
	}
	for _, a := range s.Files {
		unchanged := *a
		unchanged.DataChange = false
		all = append(all, Action{Add: &unchanged})
	}
	for _, r := range s.Tombstones {
		unchanged := *r
		unchanged.DataChange = false
		all = append(all, Action{Remove: &unchanged})
	}
	return all
}

// encodeCheckpoint gives the action add the further columns from State.parsedColumns.
func encodeCheckpoint(actions []Action, parsed ...arrow.Field) ([]byte, error) {
	fields := arrowType(reflect.TypeFor[Action]()).(*arrow.StructType).Fields()
	add := slices.IndexFunc(fields, func(f arrow.Field) bool { return f.Name == "add" })
	fields[add].Type = arrow.StructOf(append(fields[add].Type.(*arrow.StructType).Fields(), parsed...)...)
	row, columns := arrow.StructOf(fields...), arrow.NewSchema(fields, nil)
	var out bytes.Buffer
	w, err := pqarrow.NewFileWriter(columns, &out, parquet.NewWriterProperties(parquet.WithCreatedBy(parquetfile.CreatedBy()), parquet.WithCompression(compress.Codecs.Snappy),
		parquet.WithRootRepetition(parquet.Repetitions.Required), parquet.WithDictionaryDefault(false), parquet.WithStats(false)), pqarrow.DefaultWriterProps())
	if err != nil {
		return nil, err
	}
	if err := parquetfile.Proleptic.Declare(w); err != nil { // parsed columns have dates and timestamps
		return nil, err
	}
	for group := range slices.Chunk(actions, checkpointGroup) {
		b := array.NewStructBuilder(memory.DefaultAllocator, row)
		for i := range group {
			if appendValue(b, reflect.ValueOf(&group[i])); group[i].Add == nil || len(parsed) == 0 {
				continue
			}
			if err := appendParsed(b.FieldBuilder(add).(*array.StructBuilder), group[i].Add); err != nil {
				return nil, err
			}
		}
		if err := w.Write(array.RecordFromStructArray(b.NewStructArray(), columns)); err != nil {
			return nil, err
		}
	}
	err = w.Close()
	return out.Bytes(), err
}

// WriteCheckpoint stores a classic checkpoint, unless there is one from the version since on. It returns the version
// of the checkpoint that the table now has.
func (s Store) WriteCheckpoint(ctx context.Context, state *State, since int64) (int64, error) {
	last, err := s.knownCheckpoint(ctx)
	if err != nil || last >= since {
		return last, err
	}
	return s.AddCheckpoint(ctx, state)
}

// AddCheckpoint is WriteCheckpoint for a version that needs a checkpoint even if there is a later one.
func (s Store) AddCheckpoint(ctx context.Context, state *State) (int64, error) {
	actions, key := state.actions(), versionPrefix(state.Version)+".checkpoint.parquet"
	parsed, err := state.parsedColumns()
	if err != nil {
		return 0, err
	}
	data, err := encodeCheckpoint(actions, parsed...)
	if err != nil {
		return 0, err
	}
	if err := s.Create(ctx, s.Root+key, data); err != nil && !errors.Is(err, objstore.ErrExists) {
		return 0, err
	}
	// If an erasure has deleted this version meanwhile, the statistics may have erased values.
	if _, err := s.ReadRange(ctx, entryKey(state.Version), 0, 1); errors.Is(err, objstore.ErrNotFound) {
		return 0, cmp.Or(s.Delete(ctx, key), ErrUnsure)
	} else if err != nil {
		return 0, err
	}
	if last, err := s.knownCheckpoint(ctx); err != nil || last >= state.Version {
		return last, err
	}
	if _, local := s.Local(); local { // Spark keeps a checksum of the hint there, and waits seconds for it to match
		if err := s.Delete(ctx, Dir+"._last_checkpoint.crc"); err != nil {
			return 0, err
		}
	}
	text, _ := json.Marshal(hint{state.Version, len(actions)}) // cannot fail
	return state.Version, s.Replace(ctx, s.Root+hintKey, text)
}

// knownCheckpoint returns the version of the checkpoint that readers start from, or 0 if it is missing.
func (s Store) knownCheckpoint(ctx context.Context) (int64, error) {
	version, err := s.lastCheckpoint(ctx)
	if version == 0 || err != nil {
		return 0, err
	}
	listed, err := s.list(ctx, version)
	if parts := newestCheckpoint(listed, version); parts == nil {
		return 0, err
	}
	return version, err
}

// HasUpTo reports whether the log has a file of this version or an earlier one.
func (s Store) HasUpTo(ctx context.Context, version int64) (bool, error) {
	first, err := s.Bucket.List(ctx, s.Root+Dir+"0", "", 1)
	return len(first) > 0 && first[0].Key < s.Root+versionPrefix(version+1), err
}

// Clean deletes the versions before the latest checkpoint that was stored before a time and has at most a version.
// It deletes the versions before protected all at once or not at all, and their checkpoints last. It returns the
// sidecars that are left and older than that checkpoint.
func (s Store) Clean(ctx context.Context, before time.Time, last, protected int64) (left []string, _ error) {
	listed, err := s.listExpired(ctx, before)
	if err != nil {
		return nil, err
	}
	kept := newestCheckpoint(listed, last)
	if kept == nil || kept[0].version < protected {
		return nil, nil
	}
	isProtected := func(f logFile) bool { return f.version < protected && checkpointName.MatchString(f.Key) }
	listed = append(slices.DeleteFunc(slices.Clone(listed), isProtected), slices.DeleteFunc(listed, func(f logFile) bool { return !isProtected(f) })...)
	var deleted time.Time      // of the latest checkpoint that was deleted
	for _, f := range listed { // entries in ascending order, which Commit relies on
		checkpoint := checkpointName.MatchString(f.Key)
		if f.version < kept[0].version {
			if err := s.Delete(ctx, f.Key); err != nil {
				return nil, err
			}
			if checkpoint && f.Time.After(deleted) {
				deleted = f.Time
			}
		}
	}
	return s.cleanSidecars(ctx, deleted, kept[0].Time)
}

// cleanSidecars deletes the sidecars up to a time that no checkpoint uses. A later one may belong to a checkpoint
// that is being written; it is returned if it is not after kept.
func (s Store) cleanSidecars(ctx context.Context, until, kept time.Time) (left []string, err error) {
	sidecars, err := s.List(ctx, sidecarDir, "")
	if len(sidecars) == 0 || err != nil {
		return nil, err
	}
	listed, err := s.list(ctx, 0)
	if err != nil {
		return nil, err
	}
	used := map[string]bool{}
	for _, f := range listed {
		if !checkpointName.MatchString(f.Key) {
			continue
		}
		data, err := s.read(ctx, f.Key, MaxCheckpoint)
		if err == nil {
			err = parseCheckpoint(ctx, f.Key, data, func(a Action) error {
				if a.Sidecar != nil {
					used[a.Sidecar.key()] = true
				}
				return nil
			})
		}
		if err != nil {
			return nil, err
		}
	}
	for _, f := range sidecars {
		if !used[f.Key] && !f.Time.After(until) {
			err = errors.Join(err, s.Delete(ctx, f.Key))
		} else if !used[f.Key] && !f.Time.After(kept) {
			left = append(left, f.Key)
		}
	}
	return left, err
}
