package fileranges

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/format/avrofile"
	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks/raw"
)

func all(s state) []record.Span {
	out, _ := s.missing()
	return out
}

func sp(from, to int64) record.Span { return record.Span{From: from, To: to} }

// Each step is an operation and the state after it, as it is stored.
func TestState(t *testing.T) {
	type step struct {
		do    func(state) (state, bool)
		want  string
		taken bool // it is reserved otherwise
	}
	reserve := func(from, to int64) func(state) (state, bool) {
		return func(s state) (state, bool) { return s.reserve(sp(from, to), 50) }
	}
	written := func(spans ...record.Span) func(state) (state, bool) {
		return func(s state) (state, bool) { return s.written(record.NewSpanSet(spans...)), true }
	}
	handOver := func(to int64) func(state) (state, bool) {
		return func(s state) (state, bool) { return s.handOver(to, 50), true }
	}
	giveUp := func(below int64) func(state) (state, bool) {
		return func(s state) (state, bool) { return s.giveUp(below), true }
	}
	expire := func(below int64) func(state) (state, bool) {
		return func(s state) (state, bool) { return s.expire(below), true }
	}
	s, err := parse("", 40)
	if err != nil {
		t.Fatal(err)
	}
	for i, step := range []step{
		{reserve(40, 60), "40-60 40-60", false},
		{reserve(40, 60), "40-60 40-60", false}, // once more, after a lost answer
		{reserve(40, 70), "40-60 40-60", true},  // by another writer
		{written(sp(40, 59)), "40-60 40-60", false},
		{written(sp(40, 60)), "40-60", false},
		{reserve(40, 60), "40-60", true}, // it is there
		{reserve(70, 75), "40-75 60-70/50 70-75", false},
		{handOver(75), "40-75 60-70/50 70-75/75", false},
		{handOver(230), "40-230 60-70/50 70-75/75 75-230/50", false},
		{written(sp(70, 75), sp(100, 150)), "40-230 60-70/50 75-100/50 150-230/50", false},
		{written(sp(200, 229)), "40-230 60-70/50 75-100/50 150-230/50", false},
		{written(sp(200, 230), sp(60, 70)), "40-230 75-100/50 150-200/50", false},
		{expire(60), "60-230 75-100/50 150-200/50", false},
		{expire(50), "60-230 75-100/50 150-200/50", false},
		{expire(160), "75-230 75-100/50 150-200/50", false}, // what is missing is still to be written
		{giveUp(100), "75-230 150-200/50", false},
		{written(sp(0, 300)), "75-230", false},
		{giveUp(300), "75-300", false}, // raw has deleted more than was reserved
		{expire(400), "300-300", false},
		{reserve(300, 310), "300-310 300-310", false},
	} {
		next, ok := step.do(s)
		if next.String() != step.want || ok == step.taken {
			t.Fatalf("step %d: %s, %v, want %s", i, next, ok, step.want)
		}
		again, err := parse(next.String(), 0)
		if err != nil || again.String() != next.String() {
			t.Fatalf("step %d: %s is read as %s, %v", i, next, again, err)
		}
		s = next
	}
}

func TestReservedFilesAreBegunAndCellsAreNot(t *testing.T) {
	s, _ := state{}.reserve(sp(70, 75), 50)
	for _, s := range []state{s, s.handOver(230, 50)} {
		if got := s.begun(); !slices.Equal(got, []record.Span{sp(70, 75)}) {
			t.Errorf("%s has the begun files %v", s, got)
		}
	}
}

func TestDamagedStates(t *testing.T) {
	for _, text := range []string{"x", "1", "2-1", "-1-2", "0-10 5", "0-10 5-12", "0-10 5-7 6-8", "0-10 5-5", "0-10 5-7/0", "0-10 5-7/x", "0-10  5-7"} {
		if s, err := parse(text, 0); !errors.Is(err, avrofile.ErrDamaged) {
			t.Errorf("%q is read as %v, %v", text, s, err)
		}
	}
}

// Random reservations and files: a file that is missing is always one that was missing before, so
// everybody writes the same files.
func TestFilesNeverMove(t *testing.T) {
	for seed := range uint64(500) {
		rng := rand.New(rand.NewPCG(seed, 1))
		s, files := state{}, map[record.Span]bool{}
		for range 60 {
			switch end := s.reserved.To; rng.IntN(3) {
			case 0:
				from := end + rng.Int64N(3)*rng.Int64N(9)
				s, _ = s.reserve(sp(from, from+1+rng.Int64N(9)), 1+rng.Int64N(5))
			case 1:
				s = s.handOver(end+rng.Int64N(20), 1+rng.Int64N(5))
			default:
				var there record.SpanSet
				for _, f := range all(s) {
					if rng.IntN(3) == 0 {
						there.Add(f)
					}
				}
				s = s.written(there)
				for _, f := range all(s) {
					if !files[f] {
						t.Fatalf("seed %d: %v is a new file after others were written: %s", seed, f, s)
					}
				}
			}
			covered := s.covered()
			for _, f := range all(s) {
				if files[f] = true; covered.Overlaps(f) {
					t.Fatalf("seed %d: %v is missing and covered: %s", seed, f, s)
				}
				covered.Add(f)
			}
			if !covered.Covers(s.reserved) {
				t.Fatalf("seed %d: %s has %v", seed, s, covered)
			}
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("40-230 60-70/50 75-100/50 150-230/50")
	f.Add("")
	f.Fuzz(func(t *testing.T, text string) {
		s, err := parse(text, 0)
		if err != nil {
			return
		}
		again, err := parse(s.String(), 0)
		if err != nil || fmt.Sprint(again) != fmt.Sprint(s) {
			t.Errorf("%q is %s, which is read as %s, %v", text, s, again, err)
		}
		if strings.Count(text, " ") != len(s.open) {
			t.Errorf("%q has %d open ranges", text, len(s.open))
		}
	})
}

// A sink that was away while raw deleted its beginning goes on behind that. One that has written nothing
// deletes nothing: the files that are there are of another sink.
func TestRawWasTrimmed(t *testing.T) {
	bucket := storetest.NewFaultBucket()
	store, err := raw.Open(t.Context(), raw.Options{Bucket: bucket, Stream: "s", Codec: "null", Fold: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	p := record.Partition{Cluster: "c", Topic: "t"}
	if _, err := store.Begin(t.Context(), p, func(context.Context) (int64, error) { return 100, nil }); err != nil {
		t.Fatal(err)
	}
	was := New(Options{Raw: store, Bucket: bucket, Stream: "s", Sink: "lake", Cell: 50})
	if first, err := was.Expire(t.Context(), p, 1000); first != 0 || err != nil {
		t.Errorf("without a state it deletes files below %d, %v", first, err)
	}
	if _, err := store.SetSinkState(t.Context(), p, "lake", 0, func(string) (string, bool) { return "0-60 40-60", true }); err != nil {
		t.Fatal(err)
	}
	if ok, err := was.Reserve(t.Context(), p, sp(120, 130), 0); !ok || err != nil {
		t.Fatalf("%v, %v", ok, err)
	}
	if state, err := was.State(t.Context(), p); err != nil || fmt.Sprint(state.Missing) != fmt.Sprint([]record.Span{sp(100, 120), sp(120, 130)}) {
		t.Errorf("files are missing for %v, %v", state.Missing, err)
	}
}
