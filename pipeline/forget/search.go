package forget

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/tablecopy"
	"github.com/stream-arrow/twgd/internal/table/tabledef"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/schema"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// matcher is a compiled Selection.
type matcher struct {
	filter         sinks.Filter
	where          []condition
	file           string
	records        map[string]record.SpanSet // by the path of the partition; empty for all offsets
	ofKey, ofValue []condition               // where, divided for streams that decode keys
	ofEither       []condition               // taken out of ofKey: only some records have their columns in the key
	exact, framed  map[string][]int          // the numbers of the keys with these bytes

	times sinks.Filter // filter without its keys

	conditions []Condition
	byTopic    sync.Map // of *matcher, for Options.Definitions
	columns    sync.Map // of []*column.Shape, by the folder of the topic
	erased     sync.Map // of record.SpanSet, by partition; see erasedEarlier
	shared     []string // see Selection.SharedTopics

	// passedOver, if set, sees the records in raw that fail the filter.
	passedOver func(*record.Record)
}

func newMatcher(s *Selection, synonyms ...[]string) *matcher {
	m := &matcher{filter: s.Filter(), file: s.File, conditions: s.Where, shared: s.SharedTopics, exact: map[string][]int{}, framed: map[string][]int{}}
	m.records = map[string]record.SpanSet{}
	for path, spans := range s.Records {
		m.records[path] = record.NewSpanSet(spans...)
	}
	m.times = (&Selection{From: s.From, To: s.To}).Filter()
	for _, c := range s.Where {
		if field, ok := strings.CutPrefix(c.Field, column.Key+"."); ok {
			m.ofKey = append(m.ofKey, Condition{field, c.Value}.compile(synonyms...))
		} else {
			m.ofValue = append(m.ofValue, c.compile(synonyms...))
		}
	}
	index := func(in map[string][]int, number int, forms ...[]byte) {
		for _, f := range forms {
			in[string(f)] = append(in[string(f)], number)
		}
	}
	for i, k := range s.Keys {
		index(m.exact, i+1, k)
	}
	for i, k := range s.Encoded {
		index(m.exact, len(s.Keys)+i+1, k.Exact...)
		index(m.framed, len(s.Keys)+i+1, k.Framed...)
	}
	for _, c := range s.Where {
		m.where = append(m.where, c.compile(synonyms...))
	}
	return m
}

// needsRecords reports whether the filter alone, which is all that sinks can apply, selects too much.
func (m *matcher) needsRecords() bool { return len(m.where) > 0 || m.file != "" || len(m.records) > 0 }

func (m *matcher) hasOffset(p record.Partition, offset int64) bool {
	return len(m.records) == 0 || m.records[p.Path()].Overlaps(only(offset))
}

// narrow returns the part of a span in which records may match.
func (m *matcher) narrow(p record.Partition, span record.Span) record.Span {
	if len(m.records) == 0 || span.Empty() {
		return span
	}
	selected := m.records[p.Path()].Within(span)
	if selected.Len() == 0 {
		return record.Span{}
	}
	return hull(selected)
}

// otherFile reports whether a file is selected, and r is not from it.
func (m *matcher) otherFile(r *record.Record) bool {
	if m.file == "" {
		return false
	}
	origin := r.Header(record.HeaderOrigin)
	return string(origin[:max(bytes.LastIndexByte(origin, ':'), 0)]) != m.file
}

// keyUpdate returns the position of a selected record if it updates the key of its row, and a person is being selected.
func (m *matcher) keyUpdate(p record.Partition, r *record.Record) string {
	updates := r.Header(tabledef.RekeyedHeader) != nil || r.Header("__debezium.oldkey") != nil || r.Header("__debezium.newkey") != nil
	if !updates || len(m.where)+len(m.filter.Keys) == 0 {
		return ""
	}
	return fmt.Sprintf("%v@%d", p, r.Offset)
}

// numbers adds the numbers of the keys that were seen to a sorted set.
func (m *matcher) numbers(set []int, seen map[string]bool) []int {
	for key := range seen {
		set = append(set, m.exact[key]...)
		if payload, ok := sinks.Unframe([]byte(key)); ok {
			set = append(set, m.framed[string(payload)]...)
		}
	}
	slices.Sort(set)
	return slices.Compact(set)
}

// unmatched returns the numbers of the keys that are not in matched, which it sorts.
func (s *Selection) unmatched(matched []int) (out []int) {
	slices.Sort(matched)
	for i := range len(s.Keys) + len(s.Encoded) {
		if _, ok := slices.BinarySearch(matched, i+1); !ok {
			out = append(out, i+1)
		}
	}
	return out
}

// scan calls f with the matching records in [is.Next, is.End). It adds their keys, and what it
// cannot search, to is.
func (w *Worker) scan(ctx context.Context, m *matcher, p record.Partition, is *Progress, f func(*record.Record) error) error {
	for _, topic := range m.shared {
		is.skip(Unsearched{Partition: topic, Cause: SharedTopic})
	}
	seen := map[string]bool{}
	defer func() { is.Matched = m.numbers(is.Matched, seen) }()
	var undecoded undecodables
	values := m.values()
	err := w.readAvailable(ctx, p, m.narrow(p, record.Span{From: is.Next, To: is.End}), &is.Totals, func(r *record.Record) error {
		if !m.hasOffset(p, r.Offset) {
			return nil
		}
		if _, endsCopy := tablecopy.KeepsFrom(p, r); endsCopy || tablecopy.IsSweep(r) || m.otherFile(r) || record.IsTruncate(r) { // without its truncate, a snapshot would no longer replace earlier rows
			return nil
		}
		if !m.filter.Matches(r) {
			if r.Key == nil && r.Header(record.HeaderInvalid) != nil && m.times.Matches(r) {
				undecoded.add(r.Offset, searchBytes(r, values)) // its source could not find the key
			} else if r.Key == nil && !w.opt.Changes && m.times.Matches(r) {
				is.Keyless++
			}
			if m.passedOver != nil {
				m.passedOver(r)
			}
			return nil
		}
		ok, err := w.valueMatches(ctx, m, p, r)
		if errors.Is(err, errUndecodable) {
			undecoded.add(r.Offset, searchBytes(r, values))
			return nil
		}
		if !ok {
			if r.Value == nil && slices.ContainsFunc(m.conditions, func(c Condition) bool { return c.Value == string(r.Key) }) {
				is.Tombstones++
			}
			return err
		}
		if len(m.filter.Keys) > 0 && !seen[string(r.Key)] {
			seen[string(r.Key)] = true
		}
		is.Rekeyed = cmp.Or(is.Rekeyed, m.keyUpdate(p, r))
		return f(r)
	})
	return cmp.Or(w.reportUndecodable(ctx, p, &undecoded, &is.Totals), err)
}

// readAvailable reads a span, and lists and skips archived segments.
func (w *Worker) readAvailable(ctx context.Context, p record.Partition, span record.Span, t *Totals, f func(*record.Record) error) error {
	for {
		err := w.opt.Raw.Read(ctx, p, span, func(b *record.Batch) error {
			w.calling.Lock()
			defer w.calling.Unlock()
			for i := range b.Records {
				if err := f(&b.Records[i]); err != nil {
					return err
				}
			}
			return nil
		})
		var archived *raw.ArchivedError
		if !errors.As(err, &archived) {
			return err
		}
		t.skip(Unsearched{Partition: p.String(), Offsets: archived.Span, Cause: Archived, Object: archived.Key})
		span.From = archived.Span.To
	}
}

// since is RawStore.Since, but treats archived segments as older than t.
func (w *Worker) since(ctx context.Context, p record.Partition, t time.Time) (int64, error) {
	end, err := w.opt.Raw.Since(ctx, p, t)
	store, ok := w.opt.Raw.(sinks.Raw)
	if !ok || !errors.Is(err, objstore.ErrArchived) {
		return end, err
	}
	head, err := w.opt.Raw.Head(ctx, p)
	low, high := head.Genesis, head.Next
	for low < high {
		middle := low + (high-low)/2
		at, _, err := store.Written(ctx, p, middle)
		switch {
		case errors.Is(err, objstore.ErrArchived), err == nil && at.Before(t):
			low = middle + 1
		case err != nil:
			return 0, err
		default:
			high = middle
		}
	}
	return low, err
}

// valueMatches evaluates the conditions. Errors other than errUndecodable say nothing about r.
func (w *Worker) valueMatches(ctx context.Context, m *matcher, p record.Partition, r *record.Record) (ok bool, err error) {
	if m.otherFile(r) { // a row of the quarantine, which has no headers
		return false, errUndecodable
	}
	if m, err = w.withFormerNames(ctx, m, p.Topic); err != nil {
		return false, err
	}
	ofKey, ofValue := []condition(nil), m.where
	if w.opt.DecodeKey != nil {
		ofKey, ofValue = m.ofKey, m.ofValue
	}
	if len(ofValue) > 0 {
		if ok, err = satisfies(ctx, ofValue, r.Value, w.opt.Decode, p.Topic, r); !ok {
			return false, err
		}
	}
	if ok, err = w.eitherMatches(ctx, m, p.Topic, r); !ok {
		return false, err
	}
	if len(ofKey) > 0 {
		return satisfies(ctx, ofKey, r.Key, w.opt.DecodeKey, p.Topic, r)
	}
	return true, nil
}

// satisfies evaluates conditions for the key or value of r. decode may be nil.
func satisfies(ctx context.Context, where []condition, value []byte, decode func(context.Context, string, *record.Record) ([]byte, error), topic string, r *record.Record) (_ bool, err error) {
	if len(value) == 0 {
		return false, nil
	}
	if decode != nil {
		value, err = decode(ctx, topic, r)
	}
	if _, refused := errors.AsType[*schema.Refusal](err); refused {
		return false, errUndecodable
	}
	if err != nil {
		return false, err
	}
	return holds(where, value)
}

// searchOlder counts or removes the rows that are older than raw. Sinks cannot evaluate conditions,
// so with conditions the rows that pass the filter are only reported, unless searchRows has read them. A replica is
// asked even then, because it may have rows from before it was taken over.
func (s Sink) searchOlder(ctx context.Context, p record.Partition, m *matcher, is *Progress, erase bool) error {
	wasRead := is.ByRows && s.Rows != nil
	if is.Older == 0 || s.Eraser == nil || wasRead && !s.Rows.Replica {
		return nil
	}
	got, err := s.call(ctx, &call{partition: p, query: &sinks.Query{Filter: m.filter, Below: is.Older, Erase: erase && !m.needsRecords()}})
	if !m.needsRecords() {
		is.Matched = m.numbers(is.Matched, got.Keys)
		is.addManual(s.Name, got.Left)
	}
	if err != nil {
		return &sinkError{s.Name, err}
	}
	is.Unsearched = slices.DeleteFunc(is.Unsearched, func(u Unsearched) bool {
		return u.Sink == s.Name && (u.Cause == NoColumns || !wasRead && (u.Cause == NoValues || u.Cause == RestoredRaw))
	})
	if wasRead {
		got.Rows = 0
	}
	if m.needsRecords() && got.Rows > 0 {
		left := Unsearched{Sink: s.Name, Partition: p.String(), Offsets: record.Span{To: is.Older}, Cause: NoValues, Count: got.Rows}
		if s.Rows != nil && m.file == "" { // only a clash keeps searchRows from reading this sink
			left.Cause, left.Count = RestoredRaw, 0 // got.Rows includes rows whose records raw has
		}
		is.skip(left)
		got.Rows = 0
	}
	if erase && got.Rows > 0 {
		got.Offsets = s.vacated(ctx, p, got.Offsets)
	}
	is.addSearched(s.Name, p, got)
	return nil
}
