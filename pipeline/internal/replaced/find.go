package replaced

import (
	"context"
	"errors"
	"math"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// Key is one definition of which records share a row. Without Columns, the bytes of the record's key decide.
type Key struct {
	sinks.Keying
	// Identify returns a text that is equal for the records of one row, or "" if the record cannot have a row.
	Identify func(context.Context, record.Partition, *record.Record) (row string, deletes bool, err error)
	// IdentifyRow is the same for a stored row, given its fields by name. It is nil if rows cannot show the key.
	IdentifyRow func(field func(string) sinks.Value) string
}

// ErrUntraceable is wrapped by an error of Key.Identify that another attempt would not resolve.
var ErrUntraceable = errors.New("the key cannot be computed")

// Write is a record with the results of Key.Identify.
type Write struct {
	Offset, Timestamp int64
	Row               string
	Deletes           bool
}

// Search describes the records of one topic that are about to be erased.
type Search struct {
	Partitions []record.Partition // all of the topic, since a key can be in several
	Erased     map[record.Partition]record.SpanSet
	Rejected   map[record.Partition]record.SpanSet // these records have replaced nothing
	Read       func(context.Context, record.Partition, record.Span, func(*record.Record) error) error
	// ReadOlder, if set, visits the records that raw no longer has, in any order and at least once.
	ReadOlder func(context.Context, Key, record.Partition, record.Span, func(Write)) error

	// Unordered is set by Find if an erased record without a timestamp has the key of a kept one in another partition.
	Unordered bool
}

// position orders the records of a row as replicas do.
type position struct {
	partition         *record.Partition
	offset, timestamp int64
}

// after reports whether a replaces b. The zero value replaces nothing, and any other replaces it.
func (a position) after(b position) bool {
	switch {
	case a.partition == nil || b.partition == nil:
		return a.partition != nil
	case a.partition == b.partition:
		return a.offset > b.offset
	case a.timestamp != b.timestamp:
		return a.timestamp > b.timestamp
	}
	return a.partition.Compare(*b.partition) > 0
}

// undatedBeside reports whether a lacks the timestamp that would order it and b.
func (a position) undatedBeside(b position) bool {
	return a.partition != nil && a.partition != b.partition && a.timestamp < 0
}

func (a *position) advance(to position) {
	if to.after(*a) {
		*a = to
	}
}

// history has the latest records of a row, by their kind.
type history struct{ erasedWrite, erasedDelete, erasedReject, keptWrite position }

// listOf returns the list to which a kept record of the row belongs, or "". If a kept record follows the erased ones,
// the row stays, and may need unchanged values of the earlier records.
func (h *history) listOf(at position, name string) string {
	switch {
	case h.erasedWrite.after(h.keptWrite) && h.erasedWrite.after(at):
		return name
	case h.erasedDelete.after(h.keptWrite) && h.erasedDelete.after(at):
		return name + byDelete
	case h.erasedReject.after(h.keptWrite) && h.erasedReject.after(at):
		return name + ByReject
	}
	return ""
}

// Find adds the records that the erased ones have replaced to found. It reads the erased records, then the
// whole topic for their successors, and then their predecessors. Its memory grows only with the erased records and the
// result.
func (s *Search) Find(ctx context.Context, key Key, found map[record.Partition]Lists) error {
	f := &finder{Search: s, key: key, rows: map[string]*history{}, earlier: map[record.Partition]record.Span{}, found: found}
	for _, pass := range []func(context.Context, *record.Partition) error{f.readErased, f.readKept, f.listEarlier} {
		for i := range s.Partitions {
			if err := pass(ctx, &s.Partitions[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

// finder is the search for one Key.
type finder struct {
	*Search
	key     Key
	rows    map[string]*history              // of the erased records
	earlier map[record.Partition]record.Span // bounds the kept records that may be replaced
	found   map[record.Partition]Lists
}

func only(offset int64) record.Span { return record.Span{From: offset, To: offset + 1} }

func (f *finder) readErased(ctx context.Context, p *record.Partition) error {
	erased := f.Erased[*p]
	spans := erased.Spans()
	if len(spans) == 0 {
		return nil
	}
	isErased := func(offset int64) bool { return erased.Overlaps(only(offset)) }
	return f.eachWrite(ctx, *p, spans[0].Hull(spans[len(spans)-1]), isErased, nil, func(w Write) {
		if f.rows[w.Row] == nil {
			f.rows[w.Row] = &history{}
		}
		latest := &f.rows[w.Row].erasedWrite
		if f.Rejected[*p].Overlaps(only(w.Offset)) {
			latest = &f.rows[w.Row].erasedReject
		} else if w.Deletes {
			latest = &f.rows[w.Row].erasedDelete
		}
		latest.advance(position{p, w.Offset, w.Timestamp})
	})
}

func (f *finder) readKept(ctx context.Context, p *record.Partition) error {
	return f.eachKept(ctx, p, record.Span{To: math.MaxInt64}, func(h *history, at position) {
		if !f.Rejected[*p].Overlaps(only(at.offset)) {
			h.keptWrite.advance(at)
		}
		f.Unordered = f.Unordered || h.erasedWrite.undatedBeside(at) || h.erasedDelete.undatedBeside(at)
		if h.erasedWrite.after(at) || h.erasedDelete.after(at) || h.erasedReject.after(at) {
			f.earlier[*p] = f.earlier[*p].Hull(only(at.offset))
		}
	})
}

func (f *finder) listEarlier(ctx context.Context, p *record.Partition) error {
	name := NameOf(f.key.Keying)
	return f.eachKept(ctx, p, f.earlier[*p], func(h *history, at position) {
		list := h.listOf(at, name)
		if list == "" {
			return
		}
		if f.found[*p] == nil {
			f.found[*p] = Lists{}
		}
		set := f.found[*p][list]
		set.Add(only(at.offset))
		f.found[*p][list] = set
	})
}

// eachKept visits the records that stay in raw and write one of the rows. Deletes cannot bring a row back.
func (f *finder) eachKept(ctx context.Context, p *record.Partition, span record.Span, visit func(*history, position)) error {
	if len(f.rows) == 0 || span.Empty() {
		return nil
	}
	erased := f.Erased[*p]
	isKept := func(offset int64) bool { return !erased.Overlaps(only(offset)) }
	return f.eachWrite(ctx, *p, span, isKept, f.rows, func(w Write) {
		if !w.Deletes && f.rows[w.Row] != nil {
			visit(f.rows[w.Row], position{p, w.Offset, w.Timestamp})
		}
	})
}

// eachWrite visits the selected records that have a row. Unless rows is nil, it may skip those of other rows. Raw is read
// first, so that a record that expires meanwhile is not missed.
func (f *finder) eachWrite(ctx context.Context, p record.Partition, span record.Span, selected func(int64) bool, rows map[string]*history, visit func(Write)) error {
	err := f.Read(ctx, p, span, func(r *record.Record) error {
		otherKey := len(f.key.Columns) == 0 && (r.Key == nil || rows != nil && rows[RowOfBytes(r.Key)] == nil)
		if otherKey || !selected(r.Offset) {
			return nil
		}
		row, deletes, err := f.key.Identify(ctx, p, r)
		if row != "" && err == nil {
			visit(Write{r.Offset, r.Timestamp, row, deletes})
		}
		return err
	})
	if err != nil || f.ReadOlder == nil {
		return err
	}
	return f.ReadOlder(ctx, f.key, p, span, func(w Write) {
		if w.Row != "" && selected(w.Offset) {
			visit(w)
		}
	})
}

// RowOfBytes returns the row that a Key without Columns must give to a record's key.
func RowOfBytes(key []byte) string { return "=" + string(key) }
