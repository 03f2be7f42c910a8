package delta

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/sinks/delta/internal/definition"
	"github.com/stream-arrow/twgd/sinks/delta/internal/txlog"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/lakehouse"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

// ownPrefix starts the names of the files that twgd writes to a table with this definition.
func ownPrefix(d *definition.Definition) string { return "twgd-" + digest(d.Metadata.ID) }

func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:6])
}

// The name of a data file has copyMark if it has rows from another engine's file, and otherwise ownMark.
const ownMark, copyMark = "-", "-copy-"

// foreignRows reports whether another engine may have written the rows of a data file.
func foreignRows(path string) bool {
	return !strings.HasPrefix(path, "twgd-") || strings.Contains(path, copyMark)
}

// upload is files on their way into a log entry. A nil upload has none.
type upload struct {
	table      *table
	definition *definition.Definition // for which the files were made
	fence      int64
	purpose    string // says which rows the files have

	files   []*txlog.Add
	keys    []string  // including that of a write that failed
	written time.Time // of the last file, by the wall clock
	copies  int       // files whose rows have kept their ids

	named     bool // an entry may have the files, so only a vacuum may delete them
	committed bool
	abandoned bool
}

func (v *view) newUpload() *upload {
	return &upload{table: v.table, definition: v.Definition, fence: v.state.Txn(fenceApp)}
}

func (u *upload) done() bool { return u != nil && u.committed }

func (u *upload) adds() []*txlog.Add {
	if u == nil {
		return nil
	}
	return u.files
}

// keepsRowIDs reports whether all rows of the files are copies that have kept their ids.
func (u *upload) keepsRowIDs() bool { return u != nil && u.copies == len(u.files) }

// maxWait is how long files may wait for their commit. Another engine's VACUUM takes them for orphans.
const maxWait = 10 * time.Minute

// usable reports whether the files may be committed to a version.
func (u *upload) usable(v *view) bool {
	return u != nil && !u.abandoned && v.exists() && u.definition.Metadata.ID == v.Metadata.ID && u.fence == v.state.Txn(fenceApp) &&
		u.definition.RowColumns() == v.RowColumns() && (len(u.keys) == 0 || time.Since(u.written) < maxWait)
}

// abandon deletes the files, unless an entry may have them. A failure only leaves orphans.
func (u *upload) abandon() {
	if u == nil || u.abandoned {
		return
	}
	u.abandoned = true
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	for i := 0; i < len(u.keys) && !u.named; i++ {
		if err := u.table.store.Delete(ctx, u.keys[i]); err != nil {
			u.table.sink.shared.Upkeep.Warn(u.table, "cannot delete an unused file", err)
			return
		}
	}
}

// addNew stores a file whose columns have the ids of the definition.
func (u *upload) addNew(ctx context.Context, s *datafile.Spool, at datafile.Placement, mark string) error {
	partition, err := u.definition.PartitionValues(at.Partition)
	if err != nil {
		return blocked("%v", err)
	}
	file, err := s.Open(ctx, "the temporary file")
	if err != nil {
		return err
	}
	stored, err := u.definition.FileSchema(file.MetaData().Schema)
	if err == nil {
		err = s.Relabel(stored)
	}
	if err != nil {
		return err
	}
	return u.add(ctx, s, partition, mark, nil)
}

// add stores a data file. Its name has a digest of its schema, and of the calendar of another engine's rows, so that
// compaction can group files without reading them.
// lineage is nil unless it is a copy that has the ids of its rows.
func (u *upload) add(ctx context.Context, s *datafile.Spool, partition map[string]*string, mark string, lineage *datafile.Lineage) error {
	file, err := s.Open(ctx, "the temporary file")
	if err != nil {
		return err
	}
	form := datafile.Input{File: file, Lineage: lineage}.Form()
	if entries := file.Calendar().KeyValues(); mark == copyMark && entries != nil {
		form += fmt.Sprintf("%q", entries)
	}
	a := &txlog.Add{Partition: partition, Size: s.Tell(), Modified: time.Now().UnixMilli(),
		Path: ownPrefix(u.definition) + mark + digest(form) + "." + u.table.tag + uuid.NewString() + ".parquet"}
	if a.Stats, err = u.definition.Stats(file); err != nil {
		return err
	}
	if lineage != nil {
		u.copies++
	}
	if u.files = append(u.files, a); u.table.index != nil {
		if err := u.table.index.Put(tablesink.File{Location: u.table.locate(a.Path), Size: a.Size, Rows: file.NumRows()}, file, u.definition.Columns); err != nil {
			return err
		}
	}
	return u.put(ctx, a.Path, io.NewSectionReader(s, 0, s.Tell()))
}

// sized is a reader that knows its length.
type sized interface {
	io.Reader
	Size() int64
}

func (u *upload) put(ctx context.Context, key string, content sized) error {
	stage, err := u.table.store.Stage(ctx)
	if err != nil {
		return err
	}
	defer stage.Discard()
	if _, err := io.CopyBuffer(stage, content, make([]byte, min(1+content.Size(), 256<<10))); err != nil {
		return err
	}
	u.keys = append(u.keys, key)
	// The name is unique, so only a repeated request of this call can have taken it.
	if err := stage.Publish(ctx, u.table.store.Root+key); err != nil && !errors.Is(err, objstore.ErrExists) {
		return err
	}
	u.written = time.Now().Round(0)
	return nil
}

// addCopy stores the rows of files with the same schema, calendar and partition as one file. drop has the positions to
// leave out of each.
func (u *upload) addCopy(ctx context.Context, files []*txlog.Add, drop [][]int64) error {
	var inputs []datafile.Input
	mark, rewriter := ownMark, u.table.sink.shared.Encoder.Rewriter
	// The rows of a replacement get their ids when the table adopts it.
	tracked := u.definition.RowColumns()[0] != "" && u.table.tag == "" && !slices.ContainsFunc(files, func(a *txlog.Add) bool { return a.BaseRowID == nil || a.RowVersion == nil })
	for i, a := range files {
		spool, location := &datafile.Spool{Dir: rewriter.Dir}, u.table.locate(a.Path)
		defer spool.Close()
		if err := spool.Download(ctx, u.table, location, a.Size); err != nil {
			return err
		}
		file, err := spool.Open(ctx, location)
		if err != nil {
			return err
		}
		in := datafile.Input{File: file, Route: make([]int32, file.NumRows())}
		if tracked {
			in.Lineage = &datafile.Lineage{FirstRowID: *a.BaseRowID, Sequence: *a.RowVersion, Names: u.definition.RowColumns()}
		}
		for _, position := range drop[i] {
			if position >= file.NumRows() {
				return blocked("the deletion vector of %s names a row that the file does not have", location)
			}
			in.Route[position] = datafile.Drop
		}
		inputs = append(inputs, in)
		calendar := parquetfile.Proleptic // which twgd's own files did not declare up to release 0.5.0
		if foreignRows(a.Path) {
			mark = copyMark
			calendar = file.Calendar()
		}
		if i > 0 && calendar != *rewriter.Calendar {
			return fmt.Errorf("cannot merge %s and %s, because their calendars differ", files[0].Path, a.Path)
		}
		rewriter.Calendar = &calendar
	}
	return rewriter.Rewrite(ctx, inputs, 1, func(_ int, s *datafile.Spool) error {
		return u.add(ctx, s, files[0].Partition, mark, inputs[0].Lineage)
	})
}

// rowEffect says what a replacement of files does to their rows.
type rowEffect int

const (
	keepsRows   rowEffect = iota
	expiresRows           // earlier versions may keep the rows
	erasesRows            // the next sweep must delete the earlier versions
)

// replace commits an upload in place of files of the scanned version.
func (s *scan) replace(ctx context.Context, old []*txlog.Add, u *upload, effect rowEffect) error {
	return s.view.transact(ctx, func(v *view) (*change, error) {
		if u.done() {
			return nil, nil
		}
		if !u.usable(v) {
			return nil, lakehouse.ErrReplaced
		}
		c := &change{operation: "OPTIMIZE", rearranges: true, upload: u}
		if effect != keepsRows {
			c = &change{operation: "DELETE", upload: u}
			if err := v.checkDelete(); err != nil {
				return nil, err
			}
		}
		if effect == erasesRows {
			c.txns = map[string]int64{erasedApp: v.state.Version + 1}
		}
		for _, a := range old {
			live := v.state.Live(a)
			if live == nil || !v.state.Has(a) && v.deletedKeys == nil {
				return nil, lakehouse.ErrReplaced
			}
			c.remove = append(c.remove, live)
		}
		if v.deletedKeys == nil {
			return c, nil
		}
		return c, s.keepDeletes(ctx, v, old, c)
	})
}

func (v *view) checkDelete() error {
	if err := v.CheckDelete(); err != nil {
		return blocked("%v", err)
	}
	return nil
}
