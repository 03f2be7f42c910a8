package audit

import (
	"context"
	"encoding/json"
	"errors"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/forget"
	"github.com/stream-arrow/twgd/pipeline/internal/proof"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// storeErasure stores an ended request that has removed one row from the sink db.
func (w *world) storeErasure(id string, progress forget.Progress) {
	progress.Step = forget.Done
	progress.Rows = map[string]int64{"db": 1}
	request := forget.Request{Version: 2, Created: w.wrote, Ended: w.wrote.Add(time.Hour), Totals: progress.Totals}
	for key, object := range map[string]any{"ended/" + id: request, "progress/" + id + "/" + part.Path(): progress} {
		body, err := json.Marshal(object)
		w.check(err)
		w.check(w.bucket.Replace(context.Background(), "orders/_forget/"+key+".json", body))
	}
}

func TestErasureExcusesOnlyRowsOfItsOwnRange(t *testing.T) {
	w := newWorld(t, "file://"+t.TempDir())
	w.lake(except(44))
	w.opt.Sinks[0].Name = "db"
	w.change(func(s *raw.Store) error { _, err := s.Drop(context.Background(), part, 50); return err })
	rows, err := w.opt.Sinks[0].Sink.Count(t.Context(), part, []record.Span{{From: 20, To: 50}})
	w.check(err)
	count := proof.Count{Span: record.Span{From: 20, To: 50}, Counted: w.wrote, Rows: map[string]int64{"db": rows[0] + 1}}
	w.check(proof.Store{Bucket: w.bucket, Stream: "orders"}.AddCount(t.Context(), part, nil, count))
	const missing = "unaccounted; old_rows_missing [20, 50)"
	w.storeErasure("a", forget.Progress{Older: 50, Located: map[string]int64{"db": 1}})
	w.wants("the erased record was in raw", nil, missing)
	w.storeErasure("b", forget.Progress{Older: 20})
	w.wants("the erased row was before the span", nil, missing)
	w.storeErasure("c", forget.Progress{Older: 50})
	w.wants("it may have been in the span", nil, "accounted")
}

func TestErasedRowIsUsedOnceInARotation(t *testing.T) {
	w := newWorld(t, "file://"+t.TempDir())
	const size = proof.SmallCount
	w.storeErasure("a", forget.Progress{Older: 2 * size})
	w.opt.Incremental = true
	w.opt.Sinks = []Sink{{Name: "db", Sink: &scripted{rows: func(record.Span) int64 { return size - 1 }}}}
	a := &auditor{Options: w.opt}
	a.facts.Sinks = []SinkFacts{{Name: "db"}}
	a.readForgotten(t.Context())
	rows := map[string]int64{"db": size}
	counts := []proof.Count{{Span: record.Span{To: size}, Rows: rows}, {Span: record.Span{From: size, To: 2 * size}, Rows: rows}}
	f := &PartitionFacts{Partition: part, Sinks: []Holding{{Coverage: set(0, 2*size)}}}
	for audit, missing := range []int64{0, 1, 1} {
		f.Sinks[0].expired = expiredFacts{}
		a.compareCounts(t.Context(), f, 0, counts)
		if e := f.Sinks[0].expired; e.missing != missing || e.erased != 1 || e.counted != size || e.err != nil {
			t.Errorf("audit %d: %+v, want %d missing", audit, e, missing)
		}
	}
}

func TestCountFromBeforeAQueryExpectsNoRowOfARejectedRecord(t *testing.T) {
	w := newWorld(t, "file://"+t.TempDir())
	const records = 10
	counts := []proof.Count{{Span: record.Span{To: records}, Counted: w.wrote, Rows: map[string]int64{"db": records}}}
	w.opt.Rows = true
	for _, c := range []struct {
		name          string
		reshaped      time.Time
		rows, missing int64
	}{
		{"the query is younger than the count", w.wrote.Add(time.Hour), records - 1, 0},
		{"a further row is lost", w.wrote.Add(time.Hour), records - 2, 1},
		{"the count is of the query's rows", w.wrote.Add(-time.Hour), records - 1, 1},
	} {
		w.opt.Sinks = []Sink{{Name: "db", Table: new(Table), Sink: &scripted{rows: func(record.Span) int64 { return c.rows }}}}
		a := &auditor{Options: w.opt, checkpoints: []proof.Checkpoint{{Reshaped: c.reshaped}}}
		a.facts.Sinks = []SinkFacts{{Name: "db"}}
		a.readForgotten(t.Context())
		f := &PartitionFacts{Partition: part, Sinks: []Holding{{Coverage: set(0, records), Trail: map[string]record.SpanSet{"decode": set(3, 4)}}}}
		a.compareCounts(t.Context(), f, 0, counts)
		if e := f.Sinks[0].expired; e.missing != c.missing || e.counted != records || e.err != nil {
			t.Errorf("%s: %+v, want %d missing", c.name, e, c.missing)
		}
	}
}

// growingCount is a stream whose sink db lacks a row in the last of its counts, which retention still extends.
type growingCount struct {
	*auditor
	w      *world
	counts []proof.Count
}

// newGrowingCount returns a stream whose first audit has found the loss.
func newGrowingCount(t *testing.T) *growingCount {
	const size, lost = proof.SmallCount, proof.SmallCount + 1
	w := newWorld(t, "file://"+t.TempDir())
	w.opt.Incremental = true
	w.opt.Sinks = []Sink{{Name: "db", Sink: &scripted{rows: func(s record.Span) int64 { return s.Len() - set(lost, lost+1).Within(s).Len() }}}}
	g := &growingCount{auditor: &auditor{Options: w.opt, checkpoints: make([]proof.Checkpoint, 1)}, w: w}
	g.facts.Sinks = []SinkFacts{{Name: "db"}}
	g.facts.Partitions = []PartitionFacts{{Partition: part, Chain: new(Chain), Sinks: []Holding{{Coverage: set(0, 2*size)}}}}
	g.readForgotten(t.Context())
	g.counts = []proof.Count{{Span: record.Span{To: size}, Counted: w.wrote, Rows: map[string]int64{"db": size}}}
	if e := g.audit(t, size+10, size+10); e.missing != 1 {
		t.Fatalf("the first audit: %+v, want 1 missing row", e)
	}
	return g
}

// audit counts the old rows after retention has counted them up to counted. Raw began at genesis when the audit started.
func (g *growingCount) audit(t *testing.T, genesis, counted int64) expiredFacts {
	last := proof.Count{Span: record.Span{From: proof.SmallCount, To: counted}, Counted: g.w.wrote}
	last.Rows = map[string]int64{"db": last.Len()}
	g.w.check(g.proofs().AddCount(t.Context(), part, g.counts, last))
	f := &g.facts.Partitions[0]
	f.Chain.Genesis = genesis
	g.countExpired(t.Context())
	return f.Sinks[0].expired
}

func TestALossIsFoundAgainAfterItsCountHasGrown(t *testing.T) {
	const end = proof.SmallCount + 20
	if e := newGrowingCount(t).audit(t, end, end); e.missing != 1 {
		t.Errorf("%+v, want 1 missing row", e)
	}
}

func TestAnAuditIsIncompleteIfItCannotRecountAKnownLoss(t *testing.T) {
	const end = proof.SmallCount + 20
	g := newGrowingCount(t)
	if e := g.audit(t, end-10, end); !errors.Is(e.err, errCountGrew) {
		t.Errorf("during retention: %+v, want %v", e, errCountGrew)
	}
	if e := g.audit(t, end, end); e.missing != 1 || e.err != nil {
		t.Errorf("after retention: %+v, want 1 missing row", e)
	}
	g.checkpoints[0].LossAccepted = g.w.wrote.Add(time.Hour)
	if e := g.audit(t, end, end+10); e.missing != 0 || e.err != nil {
		t.Errorf("after the loss was accepted: %+v, want no finding", e)
	}
}

func TestAnAuditOfAllRowsIsIncompleteIfItSkipsTheNewestCount_Slow(t *testing.T) {
	for _, c := range []struct {
		name    string
		counts  []record.Span // raw begins at 50
		rows    bool
		verdict Verdict
		counted bool
	}{
		{"all counts apply", []record.Span{{From: 20, To: 50}}, true, Accounted, true},
		{"a further count was added", []record.Span{{From: 20, To: 50}, {From: 50, To: 60}}, true, Accounted, true},
		{"the newest count was extended", []record.Span{{From: 20, To: 30}, {From: 30, To: 60}}, true, Incomplete, false},
		{"a plain audit", []record.Span{{From: 20, To: 50}}, false, Accounted, false},
		{"a plain audit during retention", []record.Span{{From: 20, To: 60}}, false, Accounted, false},
	} {
		w := newWorld(t, "file://"+t.TempDir())
		w.lake(except())
		w.opt.Rows, w.opt.Values = c.rows, false
		w.change(func(s *raw.Store) error { _, err := s.Drop(context.Background(), part, 50); return err })
		sink := w.opt.Sinks[0]
		rows, err := sink.Sink.Count(t.Context(), part, c.counts)
		w.check(err)
		var stored []proof.Count
		for i, span := range c.counts {
			count := proof.Count{Span: span, Counted: w.wrote, Rows: map[string]int64{sink.Name: rows[i]}}
			w.check(proof.Store{Bucket: w.bucket, Stream: "orders"}.AddCount(t.Context(), part, stored, count))
			stored = append(stored, count)
		}
		r := w.run(nil)
		named := len(r.Unchecked) == 1 && r.Unchecked[0].Sink == sink.Name
		if r.Verdict != c.verdict || named != (c.verdict == Incomplete) || r.Sinks[0].OldRowsCounted != c.counted {
			t.Errorf("%s: %s with %+v and unchecked %+v; want %s, and counted = %v", c.name, r.Verdict, r.Sinks[0], r.Unchecked, c.verdict, c.counted)
		}
	}
}

// corruptAt is a sink with a row at each offset, which cannot count a span that includes one offset.
type corruptAt struct {
	scripted
	offset int64
}

func (c *corruptAt) Count(ctx context.Context, p record.Partition, spans []record.Span) ([]int64, error) {
	if record.NewSpanSet(spans...).Overlaps(only(c.offset)) {
		return nil, ability.CorruptFile("a.parquet", errors.New("no footer"))
	}
	return c.scripted.Count(ctx, p, spans)
}

func TestACorruptFileHidesOnlyTheRowsOfItsOwnCount(t *testing.T) {
	w := newWorld(t, "file://"+t.TempDir())
	w.opt.Rows = true
	w.opt.Sinks = []Sink{{Name: "db", Sink: &corruptAt{scripted{rows: record.Span.Len}, 35}}}
	a := &auditor{Options: w.opt, checkpoints: make([]proof.Checkpoint, 1)}
	a.facts.Sinks = []SinkFacts{{Name: "db"}}
	a.facts.Partitions = []PartitionFacts{{Partition: part, Sinks: []Holding{{Coverage: set(0, 70)}}}}
	a.readForgotten(t.Context())
	var counts []proof.Count
	for from := int64(0); from < 70; from += 10 {
		counts = append(counts, proof.Count{Span: record.Span{From: from, To: from + 10}, Rows: map[string]int64{"db": 10}})
	}
	f := &a.facts.Partitions[0]
	a.compareCounts(t.Context(), f, 0, counts)
	if e := f.Sinks[0].expired; e.missing != 10 || e.span != counts[3].Span || e.corrupt == nil || e.err != nil {
		t.Errorf("%+v, want 10 unreadable rows in %v", e, counts[3].Span)
	}

	f.Sinks[0] = Holding{Coverage: set(0, 70), corruptFrom: new(int64(70))}
	a.compareCounts(t.Context(), f, 0, counts)
	if e := f.Sinks[0].expired; e.missing != 0 || !ability.IsCorruptFile(e.err) {
		t.Errorf("if the file also hides rows of raw: %+v, want only an error", e)
	}
}
