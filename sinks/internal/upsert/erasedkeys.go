package upsert

import (
	"context"
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks/internal/keyed"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

// ErasedKeys collects the keys of a table whose latest record was erased. Raw cannot tell them, so a replacement of the
// table would otherwise get the rows of their earlier records.
type ErasedKeys struct {
	Deletions []Deletion // valid for a table with the same Key

	offsets  map[log]record.SpanSet
	versions map[key][]keyed.Version // by the key of the record
}

// NewErasedKeys returns an empty collection for the records at some offsets.
func NewErasedKeys(erased tablesink.Spans) *ErasedKeys {
	e := &ErasedKeys{offsets: map[log]record.SpanSet{}, versions: map[key][]keyed.Version{}}
	for p, set := range erased {
		e.offsets[logFor(p)] = set
	}
	return e
}

// AddDeleted reads a file of the table of deleted keys.
func (e *ErasedKeys) AddDeleted(ctx context.Context, v tablesink.Finder, in tablesink.File) error {
	return eachState(ctx, v, in, func(_ int64, row *state) {
		if !row.partial {
			e.add(row)
		}
	})
}

// AddRows reads a file of rows, which an unfinished erasure may not have reached. hidden must ascend.
func (e *ErasedKeys) AddRows(ctx context.Context, v tablesink.Finder, in tablesink.File, hidden []int64) error {
	return eachState(ctx, v, in, func(position int64, row *state) {
		if _, gone := slices.BinarySearch(hidden, position); !gone {
			e.add(row)
		}
	})
}

func (e *ErasedKeys) add(row *state) {
	if v := &row.version; row.key != (key{}) && e.offsets[logOf(v)].Overlaps(offsetOf(v)) {
		e.Deletions = append(e.Deletions, Deletion{Key: row.key.hash(), Version: *v})
		e.versions[recordKeyOf(v)] = append(e.versions[recordKeyOf(v)], *v)
	}
}

// successor returns the latest erased record that follows another and has the same bytes as its key, or nil.
func (e *ErasedKeys) successor(of *keyed.Version) (last *keyed.Version) {
	same := e.versions[recordKeyOf(of)]
	for i := range same {
		if same[i].After(of) {
			last = later(last, &same[i])
		}
	}
	return last
}

// Replaced is a tablesink.Selector for the rows, under any Key, of the records that the erased ones had replaced. It is
// valid only if the collected table takes its Key from the keys of the records.
func (e *ErasedKeys) Replaced(ctx context.Context, v tablesink.Finder, in tablesink.File, _ bool) (found []int64, err error) {
	err = eachState(ctx, v, in, func(position int64, row *state) {
		if e.successor(&row.version) != nil {
			found = append(found, position)
		}
	})
	return found, err
}

// Attribute gives the deletions of rows that Replaced has selected the versions of the erased records, by which the
// next replacement recognizes them.
func (e *ErasedKeys) Attribute(deletions []Deletion) {
	for i := range deletions {
		d := &deletions[i]
		d.Version = *later(&d.Version, e.successor(&d.Version))
	}
}

func eachState(ctx context.Context, v tablesink.Finder, in tablesink.File, visit func(position int64, row *state)) error {
	f, err := v.Open(ctx, in)
	if err != nil {
		return err
	}
	var position int64
	return readStates(f, v.Columns, func(row *state) {
		visit(position, row)
		position++
	})
}
