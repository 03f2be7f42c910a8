package upsert

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/apache/arrow-go/v18/parquet/file"
	"github.com/apache/arrow-go/v18/parquet/metadata"

	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/keyed"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

// origin is the record that a row has an unchanged value from. The zero value means that none has supplied it.
type origin struct {
	version keyed.Version
	via     keyed.Version // of the create event that has last brought the value from another key; zero if none has
	fate    fate
}

// fate says why a value is null although its record is known.
type fate byte

const (
	present fate = iota
	erased
	lost // neither the table nor raw has it
)

var fateMarks = [...]string{erased: "erased:", lost: "lost:"}

func (o origin) known() bool { return o != origin{} }

// entered returns the version at which the row's key got the value.
func (o *origin) entered() *keyed.Version {
	if o.via != (keyed.Version{}) {
		return &o.via
	}
	return &o.version
}

// MarshalText implements encoding.TextMarshaler.
func (o origin) MarshalText() (text []byte, _ error) {
	text = append(text, fateMarks[o.fate]...)
	if o.via != (keyed.Version{}) {
		text = hex.AppendEncode(text, o.via[:])
	}
	if o.known() {
		text = hex.AppendEncode(text, o.version[:])
	}
	return text, nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (o *origin) UnmarshalText(text []byte) error {
	digits, marked := string(text), present
	for _, f := range []fate{erased, lost} {
		if rest, ok := strings.CutPrefix(string(text), fateMarks[f]); ok {
			digits, marked = rest, f
		}
	}
	versions, err := hex.DecodeString(digits)
	size := len(o.version)
	if *o = (origin{}); len(text) == 0 {
		return nil
	} else if err != nil || len(versions) != size && len(versions) != 2*size {
		return fmt.Errorf("%.200q is not a version", text)
	}
	o.version, o.fate = keyed.Version(versions[len(versions)-size:]), marked
	copy(o.via[:], versions[:len(versions)-size])
	return nil
}

// lineage is the column datafile.Unchanged: the origin of each field that a row's record has left unchanged.
type lineage map[string]origin

// unsupplied returns the lineage of a record before any other has supplied its unchanged fields.
func unsupplied(fields []string) lineage {
	l := lineage{}
	for _, field := range fields {
		l[field] = origin{}
	}
	return l
}

// of returns the origin of any field of the record with this lineage and version.
func (l lineage) of(field string, version keyed.Version) origin {
	if o, unchanged := l[field]; unchanged {
		return o
	}
	return origin{version: version}
}

func parseLineage(text []byte) (l lineage, err error) {
	if err := json.Unmarshal(text, &l); err != nil {
		return nil, fmt.Errorf("column %s: %w", datafile.Unchanged, err)
	}
	return l, nil
}

func (l lineage) text() []byte {
	text, _ := json.Marshal(l) // cannot fail
	return text
}

// readLineages visits the rows of a file that have a lineage, in the row groups for which wanted returns true.
// visit gets its text, and returns the error of parsing it.
func readLineages(f *parquetfile.File, columns *mapping.Table, wanted func(first, n int64) bool, visit func(position int64, text []byte) error) error {
	leaf, next := columns.Leaf(f.MetaData().Schema, datafile.Unchanged), int64(0)
	return f.Groups(func(g *file.RowGroupReader) (failed error) {
		position := next
		if next += g.NumRows(); leaf < 0 || !wanted(position, g.NumRows()) || allNull(g, leaf) {
			return nil
		}
		err := datafile.Walk(g, leaf, func(_, _ int16, text []byte) {
			if text != nil && failed == nil {
				failed = visit(position, text)
			}
			position++
		})
		if err != nil {
			return err
		}
		return failed
	})
}

// eachLineage is readLineages for the rows at some positions.
func (s Files) eachLineage(ctx context.Context, positions Positions, visit func(at place, text []byte) error) error {
	for i, e := range s.Files {
		wanted := positions[e.Location]
		if wanted == nil {
			continue
		}
		err := withinMemory(ctx, e.File, func() error {
			f, err := s.Open(ctx, e.File)
			if err != nil {
				return err
			}
			return readLineages(f, s.Columns, func(first, n int64) bool { return wanted.IntersectsWithInterval(uint64(first), uint64(first+n)) },
				func(position int64, text []byte) error {
					if !wanted.Contains(uint32(position)) {
						return nil
					}
					return visit(place{int32(i), uint32(position)}, text)
				})
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func allGroups(_, _ int64) bool { return true }

// allNull reports whether the footer shows that a column chunk has no value.
func allNull(g *file.RowGroupReader, leaf int) bool {
	nulls, all := countNulls(g.MetaData(), leaf)
	return nulls == all
}

// countNulls returns the nulls of a column chunk, or -1 if the footer does not say, and the number of all its values.
func countNulls(g *metadata.RowGroupMetaData, leaf int) (nulls, all int64) {
	if leaf < 0 {
		return -1, 0
	}
	chunk, err := g.ColumnChunk(leaf)
	if err != nil {
		return -1, 0
	}
	stats, err := chunk.Statistics()
	if err != nil || stats == nil || !stats.HasNullCount() {
		return -1, 0
	}
	return stats.NullCount(), chunk.NumValues()
}
