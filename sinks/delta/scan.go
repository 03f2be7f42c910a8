package delta

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/internal/format/deltavector"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/delta/internal/definition"
	"github.com/stream-arrow/twgd/sinks/delta/internal/txlog"
	"github.com/stream-arrow/twgd/sinks/internal/lakehouse"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
	"github.com/stream-arrow/twgd/sinks/internal/upsert"
)

// locate returns the location of a path in the log. An absolute path within the table gets the table's spelling.
func (t *table) locate(uri string) string {
	path := txlog.Unescape(uri)
	scheme, rest, _ := strings.Cut(path, ":/")
	if strings.HasPrefix(path, "/") {
		rest = path
	} else if rest == "" || strings.ContainsAny(scheme, "/=") {
		return t.name + "/" + strings.TrimPrefix(path, "./")
	}
	_, own, _ := strings.Cut(t.name, ":")
	if key, inside := strings.CutPrefix(strings.TrimLeft(rest, "/"), strings.TrimLeft(own, "/")+"/"); inside {
		return t.name + "/" + key
	}
	return path
}

// ReadRange implements parquetfile.Ranger for the results of locate.
func (t *table) ReadRange(ctx context.Context, location string, off, n int64) ([]byte, error) {
	key, inside := strings.CutPrefix(location, t.name+"/")
	if !inside {
		location, _, _ = strings.Cut(location, "?")
		reason := fmt.Sprintf("the file %.300q is outside its folder, as in a shallow clone; rewrite it with OPTIMIZE", location)
		return nil, &sinks.Error{Kind: sinks.Blocked, Reason: reason, Err: tablesink.Cause{Text: reason, Err: lakehouse.ErrOutside}}
	}
	return t.store.ReadRange(ctx, key, off, n)
}

// scan finds rows in one version of a table, and implements lakehouse.Version.
type scan struct {
	*tablesink.Scan
	view  *view
	adds  []*txlog.Add // for each of Files
	keyed upsert.Files // the same files, for a lookup of keys
}

// fileCache keeps the statistics and deletion vectors that were parsed, for the files of the latest scan.
type fileCache struct {
	mu         sync.Mutex
	definition *definition.Definition
	files      map[*txlog.Add]upsert.File
}

// scan returns the version's files. There are none if the table does not exist.
func (v *view) scan() *scan {
	adds := slices.SortedFunc(maps.Values(v.state.Files), func(a, b *txlog.Add) int { return cmp.Compare(a.Path, b.Path) })
	c, files := &v.table.files, make(map[*txlog.Add]upsert.File, len(adds))
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, a := range adds {
		if f, ok := c.files[a]; ok && c.definition == v.Definition {
			files[a] = f
		} else {
			files[a] = v.file(a)
		}
	}
	if c.files = files; v.exists() {
		c.definition = v.Definition
	}
	return v.scanOf(adds, func(a *txlog.Add) upsert.File { return files[a] })
}

// scanOf returns a scan of some files. It does not use the version's state.
func (v *view) scanOf(adds []*txlog.Add, file func(*txlog.Add) upsert.File) *scan {
	finder := tablesink.Finder{Store: v.table, Columns: v.sink.unborn, Indexes: &v.sink.shared.Indexes}
	if v.exists() {
		finder.Columns = v.Definition.Columns
	}
	s := &scan{Scan: &tablesink.Scan{Finder: finder, Encoder: v.sink.shared.Encoder, HasTwin: v.offsets.hasTwin}, view: v, adds: adds}
	s.keyed = upsert.Files{Finder: finder, Index: v.index, Labeled: s.labeled}
	for _, a := range adds {
		f := file(a)
		s.Files, s.keyed.Files = append(s.Files, f.File), append(s.keyed.Files, f)
	}
	return s
}

// file describes a data file. Its functions are safe for concurrent use, and read its deletion vector once.
func (v *view) file(a *txlog.Add) upsert.File {
	t, e := v.table, v.Extent(a)
	f := upsert.File{File: tablesink.File{Location: t.locate(a.Path), Size: a.Size, Rows: e.Rows, Least: e.Least, Most: e.Most,
		Foreign: foreignRows(a.Path) || v.UserDefined, Loaded: !foreignRows(a.Path), Shared: v.Shared(a)}}
	columns := v.Definition
	f.Constants = func() []datum.Value { return columns.Constants(a) }
	f.Periods = func() []sinks.StoredPeriod { return columns.Periods(a) }
	var read atomic.Pointer[roaring.Bitmap]
	f.Hidden = func(ctx context.Context) (*roaring.Bitmap, error) {
		if read.Load() != nil {
			return read.Load(), nil
		}
		hidden := roaring.New()
		if a.Vector != nil {
			wide, err := t.readVector(ctx, a, e.Rows)
			if err != nil {
				return nil, err
			}
			for position := range roaring64.Values(wide) {
				hidden.Add(uint32(position))
			}
		}
		read.Store(hidden)
		return hidden, nil
	}
	f.Deleted = func(ctx context.Context) (positions []int64, _ error) {
		hidden, err := f.Hidden(ctx)
		if err != nil {
			return nil, err
		}
		for position := range roaring.Values(hidden) {
			positions = append(positions, int64(position))
		}
		return positions, nil
	}
	return f
}

// readVector returns the deleted rows of a file that has a deletion vector. rows is 0 if it is unknown.
func (t *table) readVector(ctx context.Context, a *txlog.Add, rows int64) (hidden *roaring64.Bitmap, err error) {
	var data []byte
	d, path := a.Vector, a.Vector.Text
	if rows == 0 { // a checkpoint may have dropped the statistics
		f, err := parquetfile.Open(ctx, t, t.locate(a.Path), a.Size)
		if err != nil {
			return nil, err
		}
		rows = f.NumRows()
	}
	switch {
	case d.Size < 0 || d.Size > deltavector.MaxBytes || rows <= 0 || rows > math.MaxInt32:
		err = fmt.Errorf("its deletion vector exceeds the limit of %d MiB, or it does not have 1 to %d rows", deltavector.MaxBytes>>20, math.MaxInt32)
	case d.Storage == "i":
		data, err = deltavector.Inline(d.Text, int64(d.Size))
	case d.Storage == "u":
		path, err = deltavector.Path(d.Text)
	case d.Storage != "p":
		err = errors.New("its deletion vector has an unknown storage type")
	}
	if err == nil && d.Storage != "i" {
		if data, err = t.ReadRange(ctx, t.locate(path), int64(max(*cmp.Or(d.Offset, new(int32)), 1)), int64(d.Size)+deltavector.FrameBytes); err != nil {
			return nil, err
		}
		data, err = deltavector.Unframe(data)
	}
	if err == nil {
		hidden, err = deltavector.Decode(data, d.Cardinality, rows)
	}
	if err != nil {
		return nil, blocked("%s: %v", t.locate(a.Path), err)
	}
	return hidden, nil
}

// scanNow starts a scan of the current version.
func (t *table) scanNow(ctx context.Context) (*scan, error) {
	v, err := t.snapshot(ctx)
	if err != nil {
		return nil, err
	}
	return v.scan(), nil
}

// Current implements lakehouse.Table.
func (t *table) Current(ctx context.Context) (lakehouse.Version, error) {
	s, err := t.scanNow(ctx)
	if err != nil || !s.view.exists() {
		return nil, err
	}
	return s, nil
}

func (s *scan) Rows() *tablesink.Scan { return s.Scan }
func (s *scan) Keyed() upsert.Files   { return s.keyed }

// AddDeleted implements lakehouse.Version.
func (s *scan) AddDeleted(ctx context.Context, rows []upsert.Deletion) error {
	return s.view.addDeletedKeys(ctx, rows)
}

// Renamed returns no names, since a version has only its own schema.
func (*scan) Renamed() ([][2]string, error) { return nil, nil }

// AuditView implements lakehouse.Version.
func (s *scan) AuditView(ctx context.Context) (out upsert.View, _ error) {
	w, err := s.view.sink.writer(ctx)
	if err != nil {
		return out, err
	}
	out.Rows, out.Coverage = s.keyed, s.view.offsets.coverage(w)
	if out.Key, err = s.view.key(); err != nil {
		return out, err
	}
	out.Deleted, err = s.view.readDeletedKeys(ctx)
	return out, err
}
