package upsert

import (
	"bufio"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/apache/arrow-go/v18/parquet/file"

	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/process/scratch"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/keyed"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

// Index is a cache on the local disk that finds the rows of keys in one table. It has a file for each data file.
// Data files never change, so nothing makes it stale, and a file that is missing or corrupt is built again.
// It is safe for concurrent use, also by several processes.
type Index struct {
	// byRecordKey indexes rows by the hash of their record's key, which their version has, instead of by their own.
	byRecordKey bool

	mu     sync.Mutex
	dir    string          // empty until a temporary one is needed
	remove func()          // removes a temporary dir
	live   map[string]bool // the files that the last Prune has kept for the table
}

// NewIndex returns the Index of the table with a name that is unique within dir. If dir is empty, the files are temporary.
func NewIndex(dir, table string) *Index {
	if dir == "" {
		return &Index{}
	}
	return &Index{dir: filepath.Join(dir, "keys", shortHash(table))}
}

func shortHash(text string) string {
	sum := sha256.Sum256([]byte(text))
	return fmt.Sprintf("%x", sum[:16])
}

// cachedName ends with the version of the layout.
func cachedName(f tablesink.File) string {
	return shortHash(fmt.Sprintf("%s %d %d", f.Location, f.Size, f.Rows)) + ".2"
}

func (x *Index) path(f tablesink.File) (_ string, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.dir == "" {
		x.dir, x.remove, err = scratch.Dir()
	}
	return filepath.Join(x.dir, cachedName(f)), err
}

// Close deletes temporary files.
func (x *Index) Close() {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.remove != nil {
		x.remove()
		x.dir, x.remove = "", nil
	}
}

// pendingAge is how long the file of a data file is kept that has not been seen in the table.
const pendingAge = 10 * time.Minute

// Prune deletes the files of all data files but these, unless their commit may be under way.
func (x *Index) Prune(files []File) {
	live := make(map[string]bool, len(files))
	for _, f := range files {
		live[cachedName(f.File)] = true
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	stored, _ := os.ReadDir(x.dir) // it may not exist
	for _, e := range stored {
		if live[e.Name()] {
			continue
		}
		if info, err := e.Info(); x.live[e.Name()] || err == nil && time.Since(info.ModTime()).Abs() > pendingAge {
			_ = os.Remove(filepath.Join(x.dir, e.Name())) // the next call tries again
		}
	}
	x.live = live
}

// segmentRows bounds the rows that are sorted together, and so the memory for a data file of any size.
const segmentRows = 1 << 18

// segment describes consecutive rows of a data file.
type segment struct {
	position int64   // of the first one
	versions section // in the order of the rows
	entries  section // sorted by key
	fences   section // the first 8 bytes of each block of entries
	filter   section // of the keys
}

// entry locates a key in its segment.
type entry struct {
	key   key
	place uint32
}

const (
	entrySize   = 20
	partialFlag = 1 << 31 // in the place of an entry: the row has datafile.Unchanged
)

func segmentsOf(rows int64) (out []segment) {
	for position, block := int64(0), int64(0); position < rows; position += segmentRows {
		s := segment{position: position, versions: section{block, len(keyed.Version{}), int(min(segmentRows, rows-position))}}
		s.entries = section{s.versions.end(), entrySize, s.versions.items}
		s.fences = section{s.entries.end(), 8, s.entries.blocks()}
		s.filter = section{s.fences.end(), wordSize, filterWords(s.entries.items)}
		out, block = append(out, s), s.filter.end()
	}
	return out
}

// key is a keyed.KeyHash that is quick to compare. The zero value stands for a row that has none.
type key struct{ high, low uint64 }

func keyOf(hash []byte) key {
	return key{binary.BigEndian.Uint64(hash), binary.BigEndian.Uint64(hash[8:])}
}

func (k key) append(b []byte) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, k.high), k.low)
}

func (k key) hash() keyed.KeyHash { return keyed.KeyHash(k.append(make([]byte, 0, 16))) }

func (k key) less(l key) bool { return k.high < l.high || k.high == l.high && k.low < l.low }

func (k key) compare(l key) int {
	if k.high != l.high {
		return cmp.Compare(k.high, l.high)
	}
	return cmp.Compare(k.low, l.low)
}

// recordKeyOf returns the key of a row in an Index by record key.
func recordKeyOf(v *keyed.Version) key {
	return key{binary.BigEndian.Uint64(v[keyed.VersionKey:]), 1}
}

// state is what a row has in the columns of tablesink.StateFields.
type state struct {
	key     key
	version keyed.Version
	partial bool
}

// readStates visits the rows of a data file. A row that lacks its key or its version has neither.
func readStates(f *parquetfile.File, columns *mapping.Table, visit func(*state)) error {
	leaf := func(name string) int { return columns.Leaf(f.MetaData().Schema, name) }
	hash, version, unchanged := leaf(datafile.KeyHash), leaf(datafile.Version), leaf(datafile.Unchanged)
	return f.Groups(func(g *file.RowGroupReader) error {
		var keys []key
		err := datafile.Walk(g, hash, func(_, _ int16, value []byte) {
			if keys = append(keys, key{}); len(value) == len(keyed.KeyHash{}) {
				keys[len(keys)-1] = keyOf(value)
			}
		})
		if err != nil {
			return err
		}
		partial := make([]bool, 0, len(keys))
		if err := datafile.Walk(g, unchanged, func(_, _ int16, value []byte) { partial = append(partial, value != nil) }); err != nil {
			return err
		}
		var row state
		return datafile.Walk(g, version, func(_, _ int16, value []byte) {
			if row = (state{}); len(value) == len(row.version) && keys[0] != (key{}) {
				row = state{keys[0], keyed.Version(value), partial[0]}
			}
			keys, partial = keys[1:], partial[1:]
			visit(&row)
		})
	})
}

// Put indexes a data file whose content is at hand, which saves reading it from the table's store later.
func (x *Index) Put(f tablesink.File, content *parquetfile.File, columns *mapping.Table) error {
	built, err := x.build(f, content, columns)
	if err == nil {
		built.Close()
	}
	return err
}

// build returns the new file open, since another process may prune it.
func (x *Index) build(f tablesink.File, content *parquetfile.File, columns *mapping.Table) (out *os.File, err error) {
	if content.NumRows() != f.Rows || f.Rows > math.MaxUint32 {
		return nil, tablesink.Blocked("%s has %d rows, and the table's metadata says %d; rewrite it", f.Location, content.NumRows(), f.Rows)
	}
	path, err := x.path(f)
	if err == nil {
		err = os.MkdirAll(filepath.Dir(path), 0o700)
	}
	if err == nil {
		out, err = os.CreateTemp(filepath.Dir(path), "new-")
	}
	if err != nil {
		return nil, fmt.Errorf("write the key index: %w", err)
	}
	if err = x.encode(out, content, columns); err == nil {
		err = os.Rename(out.Name(), path)
	}
	if err != nil {
		out.Close()
		os.Remove(out.Name())
		return nil, err
	}
	return out, nil
}

func (x *Index) encode(to io.Writer, content *parquetfile.File, columns *mapping.Table) error {
	rows := min(content.NumRows(), segmentRows)
	blocks := min(4+rows/64, blocksAhead) // about those of the whole file, since most files are small
	w, entries := &blockWriter{Writer: bufio.NewWriterSize(to, int(blocks)*blockSize)}, make([]entry, 0, rows)
	endSegment := func() {
		w.endBlock()
		sortSpread(entries, func(e *entry) uint64 { return e.key.high }, func(a, b entry) int { return a.key.compare(b.key) })
		var item [entrySize]byte
		for _, e := range entries {
			w.add(binary.BigEndian.AppendUint32(e.key.append(item[:0]), e.place))
		}
		w.endBlock()
		for i := 0; i < len(entries); i += blockData / entrySize {
			w.add(binary.BigEndian.AppendUint64(item[:0], entries[i].key.high))
		}
		w.endBlock()
		writeFilter(w, entries)
		entries = entries[:0]
	}
	err := readStates(content, columns, func(row *state) {
		e := entry{row.key, uint32(len(entries))}
		if x.byRecordKey {
			e.key = recordKeyOf(&row.version)
		}
		if row.partial {
			e.place |= partialFlag
		}
		w.add(row.version[:])
		if entries = append(entries, e); len(entries) == segmentRows {
			endSegment()
		}
	})
	if err != nil {
		return err
	}
	if endSegment(); w.Flush() != nil {
		return fmt.Errorf("write the key index: %w", w.Flush())
	}
	return nil
}

// maxPrefetched is the size of the largest data file that prefetch indexes.
const maxPrefetched = 1 << 20

// prefetch indexes several small files at once. Other nodes add one with each commit, and reading them in turn would
// make a lookup so slow that its commit conflicts with the next one. It leaves errors to use.
func (x *Index) prefetch(ctx context.Context, v tablesink.Finder, files []File) {
	const atOnce = 16
	var missing []tablesink.File
	for _, f := range files {
		if f.Size > maxPrefetched {
			continue
		}
		path, err := x.path(f.File)
		if err != nil {
			return
		}
		if _, err := os.Stat(path); err != nil {
			missing = append(missing, f.File)
		}
	}
	if len(missing) < 2 {
		return
	}
	_ = guard.ForEach(ctx, atOnce, missing, func(ctx context.Context, f tablesink.File) error {
		content, err := v.Open(ctx, f)
		if err != nil {
			return err
		}
		return x.Put(f, content, v.Columns)
	})
}

// use calls f for each segment of a data file. If that finds the cached file corrupt, it is built again, and f is
// called again for the same segment.
func (x *Index) use(ctx context.Context, v tablesink.Finder, e tablesink.File, r *blockReader, f func(segment) error) error {
	path, err := x.path(e)
	if err != nil {
		return fmt.Errorf("write the key index: %w", err)
	}
	cached, err := os.Open(path)
	defer func() { cached.Close() }()
	for _, s := range segmentsOf(e.Rows) {
		if r.from = cached; err == nil {
			if err = f(s); err != nil && !errors.Is(err, errBadCached) {
				return err
			}
		}
		if err == nil {
			continue
		}
		cached.Close()
		err = withinMemory(ctx, e, func() error {
			content, err := v.Open(ctx, e)
			if err == nil {
				cached, err = x.build(e, content, v.Columns)
			}
			return err
		})
		if r.from = cached; err == nil {
			err = f(s)
		}
		if err != nil {
			return err
		}
	}
	return ctx.Err()
}
