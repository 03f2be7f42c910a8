package sourcetable

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/audit/internal/compare"
	jsoncodec "github.com/stream-arrow/twgd/pipeline/codec/json"
	"github.com/stream-arrow/twgd/pipeline/forget"
	"github.com/stream-arrow/twgd/pipeline/schema"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sources"
)

// item is a row of the table (id, n, large). Updates do not carry large.
type item struct {
	ID    int    `json:"id"`
	N     int    `json:"n"`
	Large string `json:"large"`
}

func (i item) values() []datum.Value {
	return []datum.Value{datum.OfInt(int64(i.ID)), datum.OfInt(int64(i.N)), datum.OfText(i.Large)}
}

var partition = record.Partition{Topic: "items"}

// world is a source table, its log in raw and its replica, each at its own offset.
type world struct {
	sinks.Sink
	log    []record.Record
	states []map[int]item // before each offset
	halves []int64        // the offsets of the creates that complete a change of the key

	genesis, replicated, stored, snapshot int64
	source, replica                       map[int]item
	uncopied, ignoresDeletes              bool
	behind                                error // of Await
	erased                                forget.Erased
}

func (w *world) change(op string, before, after *item, header string) {
	state := maps.Clone(w.states[len(w.log)])
	switch op {
	case "t":
		clear(state)
	case "d":
		delete(state, before.ID)
	default:
		if state[after.ID] = *after; op == "u" || header != "" {
			after = &item{after.ID, after.N, schema.DefaultPlaceholder}
		}
	}
	value, _ := json.Marshal(map[string]any{"op": op, "before": before, "after": after})
	r := record.Record{Offset: int64(len(w.log)), Value: value}
	if header != "" {
		r.Headers = []record.Header{{Key: header, Value: []byte("{}")}}
	}
	w.log, w.states = append(w.log, r), append(w.states, state)
}

// newWorld returns a random history of a few keys. All parts are at its end.
func newWorld(random *rand.Rand, truncates bool) *world {
	w := &world{states: []map[int]item{{}}}
	for len(w.log) < 40 {
		state, id, other := w.states[len(w.log)], random.IntN(6), random.IntN(6)
		row, exists := state[id]
		_, taken := state[other]
		switch n := random.IntN(20); {
		case n == 0 && truncates:
			w.change("t", nil, nil, "")
		case !exists:
			w.change("c", nil, &item{id, 0, fmt.Sprint("large ", len(w.log))}, "")
		case n < 4:
			w.change("d", &item{ID: id}, nil, "")
		case n < 12 && !taken:
			w.change("d", &item{ID: id}, nil, newKeyHeader)
			w.halves = append(w.halves, int64(len(w.log)))
			w.change("c", nil, &item{other, row.N, row.Large}, oldKeyHeader)
		default:
			w.change("u", nil, &item{id, row.N + 1, row.Large}, "")
		}
	}
	end := int64(len(w.log))
	w.place(end, end, end)
	return w
}

func (w *world) place(replicated, stored, snapshot int64) {
	w.replicated, w.stored, w.snapshot = replicated, stored, snapshot
	w.source, w.replica = maps.Clone(w.states[snapshot]), maps.Clone(w.states[replicated])
}

func (w *world) Partitions(context.Context) ([]record.Partition, error) {
	return []record.Partition{partition}, nil
}

func (w *world) Head(context.Context, record.Partition) (sinks.Head, error) {
	return sinks.Head{Genesis: w.genesis, Next: w.stored}, nil
}

func (w *world) Read(_ context.Context, _ record.Partition, s record.Span, f func(*record.Batch) error) error {
	return f(&record.Batch{Records: w.log[s.From:s.To]})
}

func (w *world) CapturedTables(context.Context, sources.Store) ([]sources.Table, error) {
	return []sources.Table{{Topic: "items", Uncopied: w.uncopied, Columns: []sources.TableColumn{
		{Name: "id", Kind: datum.Number, Key: true}, {Name: "n", Kind: datum.Number}, {Name: "large", Kind: datum.Text}}}}, nil
}

func (w *world) ReadTables(_ context.Context, _ sources.Store, reads []sources.TableRead) (_ sources.TablePosition, err error) {
	for _, row := range w.source {
		err = errors.Join(err, reads[0].Row(row.values(), nil))
	}
	return w, err
}

func (w *world) StaleTables(context.Context, sources.Store) ([]string, error) { return nil, nil }

func (w *world) String() string                 { return fmt.Sprint(w.snapshot) }
func (w *world) Includes(r *record.Record) bool { return r.Offset < w.snapshot }

func (w *world) Await(context.Context, string, func() (string, error)) error {
	if w.behind == nil {
		w.stored = max(w.stored, w.snapshot)
	}
	return w.behind
}

func (w *world) Snapshot(_ context.Context, f func(sinks.Snapshot) error) error { return f(w) }

func (w *world) Coverage(context.Context, record.Partition) (record.SpanSet, error) {
	return record.NewSpanSet(record.Span{To: w.replicated}), nil
}

func (w *world) Keying() sinks.Keying {
	return sinks.Keying{Typed: true, IgnoreDeletes: w.ignoresDeletes}
}

func (w *world) DeletedAfter(record.Partition, *record.Record, ...string) bool { return false }

func (w *world) ReadRows(context.Context, record.Partition, record.SpanSet) iter.Seq2[sinks.StoredRow, error] {
	layout := &sinks.RowLayout{Typed: true, Columns: []sinks.StoredColumn{{Name: "id"}, {Name: "n"}, {Name: "large"}}}
	return func(yield func(sinks.StoredRow, error) bool) {
		for _, row := range w.replica {
			if !yield(sinks.StoredRow{Layout: layout, Values: row.values()}, nil) {
				return
			}
		}
	}
}

func (w *world) Schema(context.Context, schema.Ref) (schema.Schema, error) {
	return schema.Schema{Encoding: schema.JSON}, nil
}

func (w *world) compare(t *testing.T, hide bool) (replica, raw *Result) {
	t.Helper()
	values := &schema.Values{Bucket: objstore.Overlay(nil), Source: w, Others: jsoncodec.Infer, Unwrap: schema.Unwrapping{Debezium: true, Placeholder: schema.DefaultPlaceholder}}
	results, err := Compare(t.Context(), Options{Source: w, Raw: w, Replicas: []Replica{{"db", w}}, WithRaw: true, Progress: func(string) {},
		Comparer: compare.New(values.ForReplica(nil), hide), Erased: func(record.Partition) (forget.Erased, error) { return w.erased, nil }})
	if err != nil {
		t.Fatal(err)
	}
	return results[0], results[1]
}

func TestExactlyThePlantedDifferenceIsFoundWhereverTheReplicaAndRawAre(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		w := newWorld(random, true)
		snapshot := random.Int64N(w.stored) + 1
		replicated := random.Int64N(snapshot + 1)
		w.place(replicated, replicated+random.Int64N(w.stored-replicated+1), snapshot)
		var want []Difference
		id := random.IntN(12)
		key := fmt.Sprint("id=", id)
		switch row, exists := w.source[id]; {
		case id >= 6:
		case !exists:
			w.source[id], want = item{ID: id}, []Difference{{Kind: Missing, Key: key}}
		case seed%3 == 0:
			delete(w.source, id)
			want = []Difference{{Kind: Extra, Key: key}}
		default:
			w.source[id], want = item{id, row.N, "other"}, []Difference{{Changed, key, "large", `"other"`, `"` + row.Large + `"`}}
		}
		planted := w.states[snapshot]
		if slices.ContainsFunc(w.states[w.stored:max(snapshot, w.stored)], func(s map[int]item) bool { return maps.Equal(s, w.source) }) {
			w.source, want = planted, nil // raw, which is behind, would equal the source
		}
		replica, raw := w.compare(t, false)
		for _, r := range []*Result{replica, raw} {
			inMove := r == replica && slices.Contains(w.halves, replicated) && r.Unknown == 1
			retry := r.Err != nil && want != nil && snapshot < int64(len(w.log)) && len(w.states[snapshot+1]) == 0
			if !inMove && !retry && (r.Err != nil || !slices.Equal(r.Named, want) || r.Rows != int64(len(w.source)) || r.Unknown > 0) {
				t.Errorf("seed %d: %+v, want %v", seed, *r, want)
			}
		}
	}
}

func TestDifferencesDoNotCountWhileRawIsBehind(t *testing.T) {
	w := newWorld(rand.New(rand.NewPCG(1, 0)), false)
	w.place(5, 10, w.snapshot)
	w.behind = errors.New("behind")
	if replica, raw := w.compare(t, false); replica.Err != w.behind || raw.Err != w.behind || replica.Keys+raw.Keys > 0 {
		t.Errorf("%+v and %+v, want only the error", *replica, *raw)
	}
}

func TestReplicaIsComparedAfterRawHasExpired(t *testing.T) {
	w := newWorld(rand.New(rand.NewPCG(1, 0)), false)
	w.genesis = w.stored
	w.source[100], w.replica[100] = item{100, 1, "a"}, item{100, 1, "b"}
	replica, raw := w.compare(t, true)
	if want := []Difference{{Changed, "id=***", "large", "***", "***"}}; !slices.Equal(replica.Named, want) || replica.Rows != int64(len(w.source)) {
		t.Errorf("the replica gives %+v, want %v", *replica, want)
	}
	if raw.Expired != int64(len(w.source)) || raw.Rows+raw.Keys > 0 {
		t.Errorf("raw gives %+v, want all rows expired", *raw)
	}
}

func TestRowsThatTheConfigurationExplainsAreCounted(t *testing.T) {
	w := newWorld(rand.New(rand.NewPCG(1, 0)), false)
	w.uncopied, w.ignoresDeletes = true, true
	w.source[100], w.replica[101] = item{ID: 100}, item{ID: 101}
	if r, _ := w.compare(t, false); r.Uncopied != 1 || r.Kept != 1 || r.Keys > 0 {
		t.Errorf("%+v, want one row that was never copied and one that was kept", *r)
	}
}

func TestKeysAndValuesThatMayBeErasedAreCountedButNotShown(t *testing.T) {
	w := newWorld(rand.New(rand.NewPCG(1, 0)), false)
	w.source[100], w.source[101], w.replica[101] = item{ID: 100}, item{101, 1, "private"}, item{101, 1, "b"}
	w.erased.Offsets = record.NewSpanSet(record.Span{To: 1})
	r, _ := w.compare(t, false)
	if want := []Difference{{Changed, "id=101", "large", possiblyErased, `"b"`}}; !slices.Equal(r.Named, want) || r.Keys != 2 || r.Counts[Class{Kind: Missing}] != 1 {
		t.Errorf("%+v, want a missing key without a name, and %v", *r, want)
	}

	w.erased.InReplica = map[string]record.SpanSet{"db": w.erased.Offsets}
	if r, _ = w.compare(t, false); len(r.Named) != 2 || r.MayBeErased != 0 {
		t.Errorf("%+v, want both keys named, since the replica would remember an erased one", *r)
	}
}

func TestReplicaWithoutUsableRowsIsNotReportedAsCompared(t *testing.T) {
	w := newWorld(rand.New(rand.NewPCG(1, 0)), false)
	truncate := int64(len(w.log))
	w.change("t", nil, nil, "")
	w.change("c", nil, &item{ID: 100}, "")
	for replicated, want := range map[int64]string{0: "any of its records", truncate: "its latest truncate or copy", truncate + 1: ""} {
		w.place(replicated, truncate+2, truncate+2)
		if replica, raw := w.compare(t, false); replica.Unapplied != want || raw.Unapplied != "" || replica.Keys > 0 {
			t.Errorf("at offset %d: %+v and %+v, want the replica to lack %q", replicated, *replica, *raw, want)
		}
	}
}
