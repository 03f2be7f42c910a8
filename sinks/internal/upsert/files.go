package upsert

import (
	"cmp"
	"context"
	"encoding/binary"
	"math"
	"slices"
	"sort"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/stream-arrow/twgd/internal/change/remedy"
	"github.com/stream-arrow/twgd/internal/source/predecessor"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/keyed"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

// File is a data file with the rows that readers do not see.
type File struct {
	tablesink.File
	// Hidden returns their positions, which the caller must not change. It may be nil.
	Hidden func(context.Context) (*roaring.Bitmap, error)
}

func (f *File) hidden(ctx context.Context) (*roaring.Bitmap, error) {
	if f.Hidden == nil {
		return roaring.New(), nil
	}
	return f.Hidden(ctx)
}

// Files is one version of a table of rows or of deleted keys. The zero value is an empty table.
type Files struct {
	tablesink.Finder
	Files []File
	Index *Index
	// Labeled, if set, opens one of Files so that it has the table's field ids, and the columns of the needed
	// fields that the table stores elsewhere. The file is valid until done is called.
	Labeled func(ctx context.Context, file int, needed func(field string) bool) (_ *parquetfile.File, done func(), _ error)
}

// Positions has some rows of each data file, by its location.
type Positions map[string]*roaring.Bitmap

// Add adds one row.
func (p Positions) Add(location string, position uint32) {
	if p[location] == nil {
		p[location] = roaring.New()
	}
	p[location].Add(position)
}

// Of returns those of one file in ascending order.
func (p Positions) Of(location string) (positions []int64) {
	for position := range roaring.Values(cmp.Or(p[location], roaring.New())) {
		positions = append(positions, int64(position))
	}
	return positions
}

// stored is a row of a table.
type stored struct {
	state
	file     int32 // index in Files.Files
	position uint32
}

// find returns the visible rows with these keys, which must ascend, in the order of their keys.
func (s Files) find(ctx context.Context, keys []key) (rows []stored, err error) {
	s.Index.prefetch(ctx, s.Finder, s.Files)
	var r blockReader
	for i := range s.Files {
		f := &s.Files[i]
		hidden, err := f.hidden(ctx)
		if err != nil {
			return nil, err
		}
		err = s.Index.use(ctx, s.Finder, f.File, &r, func(g segment) error {
			found, err := g.find(&r, keys, hidden)
			for _, row := range found {
				if row.file = int32(i); row.key == (key{}) {
					return errForeignRows(f.Location)
				}
				rows = append(rows, row)
			}
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	sortSpread(rows, func(row *stored) uint64 { return row.key.high }, func(a, b stored) int {
		if c := a.key.compare(b.key); c != 0 {
			return c
		}
		return cmp.Or(cmp.Compare(a.file, b.file), cmp.Compare(a.position, b.position))
	})
	return rows, nil
}

func errForeignRows(location string) error {
	return tablesink.Blocked("%s has rows that twgd did not write with keep: latest; delete them", location)
}

// CheckRows returns the error with which the rows of other engines would block a commit. It reads all footers, and
// the files in which a row may lack its key.
func (s Files) CheckRows(ctx context.Context) error {
	var suspects []File
	for _, f := range s.Files {
		content, err := s.Open(ctx, f.File)
		if err != nil {
			return err
		}
		leaf := s.Columns.Leaf(content.MetaData().Schema, datafile.KeyHash)
		for g := range content.NumRowGroups() {
			if nulls, _ := countNulls(content.MetaData().RowGroup(g), leaf); leaf < 0 || f.Foreign && nulls != 0 {
				suspects = append(suspects, f)
				break
			}
		}
	}
	s.Files = suspects
	_, err := s.find(ctx, []key{{}})
	return err
}

// each visits the rows of file i for whose positions wanted returns true.
func (s Files) each(ctx context.Context, i int, wanted func(position uint32) bool, visit func(*stored)) error {
	var r blockReader
	return s.Index.use(ctx, s.Finder, s.Files[i].File, &r, func(g segment) error {
		return withinMemory(ctx, s.Files[i].File, func() error {
			rows, err := g.rowsAt(&r, wanted)
			for n := range rows {
				rows[n].file = int32(i)
				visit(&rows[n])
			}
			return err
		})
	})
}

// rowsAt returns the rows for whose positions wanted returns true. It returns none after an error.
func (g *segment) rowsAt(r *blockReader, wanted func(position uint32) bool) (rows []stored, _ error) {
	err := r.read(g.entries, g.entries.all(), func(_ int, entries []byte) {
		for ; len(entries) > 0; entries = entries[entrySize:] {
			if row := g.row(entries); wanted(row.position) {
				rows = append(rows, row)
			}
		}
	})
	if err != nil {
		return nil, err
	}
	return g.withVersions(r, rows)
}

// row decodes an entry.
func (g *segment) row(entry []byte) stored {
	place := binary.BigEndian.Uint32(entry[16:])
	return stored{state: state{key: keyOf(entry), partial: place&partialFlag != 0}, position: uint32(g.position) + place&^partialFlag}
}

// find reads only the blocks whose range has some of the keys that pass the filter. It returns no rows after an error.
func (g *segment) find(r *blockReader, keys []key, hidden *roaring.Bitmap) (rows []stored, _ error) {
	keys, err := g.sift(r, keys)
	if len(keys) == 0 || err != nil {
		return nil, err
	}
	var fences []uint64
	err = r.read(g.fences, g.fences.all(), func(_ int, items []byte) {
		for ; len(items) > 0; items = items[8:] {
			fences = append(fences, binary.BigEndian.Uint64(items))
		}
	})
	if err != nil {
		return nil, err
	}
	within := func(block int) []key { // equal keys may continue in the next block
		rest := keys[sort.Search(len(keys), func(i int) bool { return keys[i].high >= fences[block] }):]
		return rest[:sort.Search(len(rest), func(i int) bool { return block+1 < len(fences) && rest[i].high > fences[block+1] })]
	}
	err = r.read(g.entries, blocksWith(keys, fences), func(block int, entries []byte) {
		some := within(block)
		for many := len(some) > len(entries); len(entries) > 0 && len(some) > 0; entries = entries[entrySize:] {
			k := keyOf(entries)
			if many {
				some = some[sort.Search(len(some), func(i int) bool { return !some[i].less(k) }):]
			}
			for len(some) > 0 && some[0].less(k) {
				some = some[1:]
			}
			if len(some) > 0 && some[0] == k {
				if row := g.row(entries); !hidden.Contains(row.position) {
					rows = append(rows, row)
				}
			}
		}
	})
	if err != nil {
		return nil, err
	}
	return g.withVersions(r, rows)
}

// blocksWith returns the blocks of entries whose range has some of the ascending keys.
func blocksWith(keys []key, fences []uint64) (blocks []int) {
	for block, first := range fences {
		for len(keys) > 0 && keys[0].high < first {
			keys = keys[1:]
		}
		if len(keys) > 0 && (block+1 == len(fences) || keys[0].high <= fences[block+1]) {
			blocks = append(blocks, block)
		}
	}
	return blocks
}

// withVersions completes rows, and sorts them by position.
func (g *segment) withVersions(r *blockReader, rows []stored) ([]stored, error) {
	per, step := g.versions.perBlock(), math.MaxUint64/uint64(g.versions.items)
	index := func(row *stored) int { return int(int64(row.position) - g.position) }
	sortSpread(rows, func(row *stored) uint64 { return uint64(index(row)) * step }, func(a, b stored) int { return cmp.Compare(a.position, b.position) })
	var blocks []int
	for i := range rows {
		if b := index(&rows[i]) / per; len(blocks) == 0 || blocks[len(blocks)-1] != b {
			blocks = append(blocks, b)
		}
	}
	rest := rows
	err := r.read(g.versions, blocks, func(block int, versions []byte) {
		for ; len(rest) > 0 && index(&rest[0])/per == block; rest = rest[1:] {
			rest[0].version = keyed.Version(versions[index(&rest[0])%per*g.versions.size:])
		}
	})
	if err != nil {
		return nil, err
	}
	return rows, nil
}

// take splits off the rows with a key from those that find has returned. It skips those with lower keys.
func take(rows []stored, k key) (same, rest []stored) {
	for len(rows) > 0 && rows[0].key.less(k) {
		rows = rows[1:]
	}
	n := 0
	for n < len(rows) && rows[n].key == k {
		n++
	}
	return rows[:n], rows[n:]
}

// newest returns the row with the latest version, or nil.
func newest(rows []stored) (row *stored) {
	for i := range rows {
		if row == nil || rows[i].version.After(&row.version) {
			row = &rows[i]
		}
	}
	return row
}

// at returns the rows at some positions, in the order of their keys.
func (s Files) at(ctx context.Context, positions Positions) (rows []stored, err error) {
	for i := 0; i < len(s.Files) && err == nil; i++ {
		if wanted := positions[s.Files[i].Location]; wanted != nil && !wanted.IsEmpty() {
			err = s.each(ctx, i, wanted.Contains, func(row *stored) { rows = append(rows, *row) })
		}
	}
	slices.SortFunc(rows, func(a, b stored) int { return a.key.compare(b.key) })
	return rows, err
}

// Translate returns the positions that some rows of s have in copies of its files. A compaction thus keeps the
// deletes that were committed while it ran.
func (s Files) Translate(ctx context.Context, positions Positions, copies Files) (Positions, error) {
	rows, err := s.at(ctx, positions)
	if err != nil || len(rows) == 0 {
		return nil, err
	}
	keys := make([]key, len(rows))
	for i := range rows {
		keys[i] = rows[i].key
	}
	found, err := copies.find(ctx, slices.Compact(keys))
	out := Positions{}
	for _, row := range rows {
		same, _ := take(found[sort.Search(len(found), func(i int) bool { return !found[i].key.less(row.key) }):], row.key)
		// Another engine may have duplicated a row, of which only one copy is hidden.
		i := slices.IndexFunc(same, func(c stored) bool {
			hidden := out[copies.Files[c.file].Location]
			return c.version == row.version && (hidden == nil || !hidden.Contains(c.position))
		})
		if i >= 0 {
			out.Add(copies.Files[same[i].file].Location, same[i].position)
		}
	}
	return out, err
}

// ForeignTable returns the error for a table whose rows another writer has written. No command can give them keys, and
// raw rarely has all of their records, so the advice is a new table.
func ForeignTable() error {
	reason := "it has rows that twgd did not write with keep: latest, and twgd cannot take them over. " +
		"Give the sink a new table, and load that from the start of the source: for Kafka, set `start: earliest`. " +
		"If the source no longer has every row, also let its producer send a new snapshot. " +
		"If the stream has already started at a later position, " + predecessor.MoveAdvice
	return &sinks.Error{Kind: sinks.Blocked, Reason: reason, Err: remedy.ErrNewTable}
}
