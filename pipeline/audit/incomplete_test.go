package audit

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sources"
)

type failingBroker struct{ err error }

func (b failingBroker) Ranges(context.Context) (map[record.Partition]record.Span, error) {
	return nil, b.err
}

// prints checks that the text of a report contains each of the parts, and returns it.
func prints(t *testing.T, r Report, parts ...string) string {
	t.Helper()
	var b strings.Builder
	if err := r.WriteText(&b); err != nil {
		t.Fatal(err)
	}
	for _, want := range parts {
		if !strings.Contains(b.String(), want) {
			t.Errorf("the report lacks %q:\n%s", want, b.String())
		}
	}
	return b.String()
}

func TestUnreachableSourceIsIncomplete(t *testing.T) {
	w := newWorld(t, "file://"+t.TempDir())
	w.opt.Broker = failingBroker{errors.New("connection refused")}
	for _, strict := range []bool{false, true} {
		r := w.run(func(o *Options) { o.Rules.Strict = strict })
		text := prints(t, r, "stream orders: INCOMPLETE", "connection refused", "--skip-source")
		if r.Verdict != Incomplete || r.Complete || strings.Contains(text, "accounted for") {
			t.Errorf("strict %v: %+v", strict, r)
		}
	}
	r := w.run(func(o *Options) { o.SkipSource = true })
	if prints(t, r, "every offset is accounted for (source skipped)"); !r.Complete {
		t.Errorf("%+v", r)
	}
	w.sink.coverage = set(0, 50)
	prints(t, w.run(nil), "NOT everything is accounted for; INCOMPLETE")
}

func TestUnreadableTopicIsAFinding(t *testing.T) {
	w := newWorld(t, "file://"+t.TempDir())
	denied := &sources.TopicError{Topic: "payments", Denied: true, Err: errors.New("TOPIC_AUTHORIZATION_FAILED")}
	for unchecked, other := range []error{nil, errors.New("timeout")} {
		w.opt.Broker = failingBroker{fmt.Errorf("kafka: %w", errors.Join(denied, other))}
		r := w.run(nil)
		if inShort(r) != "unaccounted; topic" || r.Findings[0].Topic != "payments" || r.Complete || len(r.Unchecked) != unchecked {
			t.Errorf("%+v", r)
		}
	}
}

func TestRepairedRejectsCountAsWritten(t *testing.T) {
	w := newWorld(t, "file://"+t.TempDir())
	for _, o := range []int64{3, 4, 5, 60} {
		w.reject("lake", o)
	}
	w.opt.Rules.Strict = true
	w.without(4)
	w.wants("one is still rejected", nil, "unaccounted; rejected")
	prints(t, w.run(rows), "89 of 89", "sink 1")
	w.without()
	w.wants("all are repaired", nil, "accounted")
	if s := w.run(rows).Partitions[0].Sinks[0]; s.Rows.String() != "90 of 90" || s.Repaired != 4 || s.Covered != 100 {
		t.Errorf("%+v with rows %v", s, s.Rows)
	}
	w.without(7)
	w.wants("a repaired row does not hide a lost one", rows, "unaccounted; rows_missing [0, 20)")
}

func TestRejectsOfAnUnreachableSinkAreNoFinding(t *testing.T) {
	for away, want := range map[string]Verdict{"": Unaccounted, "connection refused": Incomplete} {
		facts := whole(func(f *Facts, _ *PartitionFacts, h *Holding) {
			f.Sinks[0].Away, h.Trail = away, map[string]record.SpanSet{"sink": set(7, 8)}
		})
		r := Judge(facts, Rules{Strict: true})
		if prints(t, r, "has rejected 1 record"); r.Verdict != want {
			t.Errorf("%q: got %s, want %s", away, r.Verdict, want)
		}
	}
}

// archive is a bucket in which some objects are listed but cannot be read.
type archive struct {
	objstore.Bucket
	keys map[string]bool
}

func (a archive) Read(ctx context.Context, key string) ([]byte, error) {
	if a.keys[key] {
		return nil, fmt.Errorf("%s: %w", key, objstore.ErrArchived)
	}
	return a.Bucket.Read(ctx, key)
}

func (a archive) ReadRange(ctx context.Context, key string, off, n int64) ([]byte, error) {
	if a.keys[key] {
		return a.Read(ctx, key)
	}
	return a.Bucket.ReadRange(ctx, key, off, n)
}

func TestArchivedSegmentsAreListed(t *testing.T) {
	w := newWorld(t, fmt.Sprintf("mem://%x", objstore.NewNonce()))
	look := w.look()
	defer look.Close()
	segments, err := look.Segments(t.Context(), part)
	w.check(err)
	keys := map[string]bool{segments[0].Key: true, segments[5].Key: true}
	w.bucket = archive{w.bucket, keys}
	w.wants("first", nil, "incomplete")
	w.wants("no checkpoint hides them", nil, "incomplete")
	prints(t, w.run(rows), "INCOMPLETE", "offsets [0, 10)", segments[0].Key, "offsets [50, 60)", segments[5].Key, "72 of 72")
	w.without(41, 85)
	w.wants("the rest is checked", rows, "unaccounted; rows_missing [40, 50); rows_missing [80, 100)")
	w.sink.coverage = set(0, 50, 60, 100)
	w.wants("archived offsets are not pending", nil, "unaccounted; missing [50, 60)")
	w.sink.coverage = set(0, 100)
	for _, s := range segments {
		keys[s.Key] = true
	}
	w.wants("all are archived", rows, "incomplete")
	clear(keys)
	w.wants("restored", nil, "accounted")
}

func TestAuditWithoutRawSuggestsNoRefusedFlag(t *testing.T) {
	r := Judge(Facts{Sole: true, Rows: true, Broker: "timeout", Sinks: []SinkFacts{{Name: "copy", WriteOnly: true}}}, Rules{})
	prints(t, r, "audit without --rows")
	prints(t, r, "the source was not compared with the sink: timeout\n")
}

func TestForgetNoteClaimsNothingAboutSinks(t *testing.T) {
	for want, request := range map[string]Forgotten{
		": 2 records removed from raw\n":  {Records: 2},
		"rows may be left":                {Records: 2, Incomplete: true},
		"sinks may still have their rows": {Waits: true},
		"no records matched":              {},
	} {
		prints(t, Judge(Facts{Forgotten: []Forgotten{request}}, Rules{}), want)
	}
}

func TestEndedErasuresShareOneNote(t *testing.T) {
	at := time.Date(2026, 3, 4, 0, 0, 0, 0, time.UTC)
	r := Judge(Facts{Forgotten: []Forgotten{
		{Records: 2, ended: true},
		{At: at, Reason: "ticket 7", Records: 1, Waits: true},
		{Records: 3, Incomplete: true, ended: true},
		{ended: true},
	}}, Rules{})
	want := []string{
		"forget request of 2026-03-04 (ticket 7): in progress, 1 record removed from raw so far; sinks may still have their rows",
		"3 forget requests have ended: 5 records removed from raw; rows may be left in sinks, see `twgd forget`",
	}
	if !slices.Equal(r.Notes, want) {
		t.Errorf("got the notes %q, want %q", r.Notes, want)
	}
}
