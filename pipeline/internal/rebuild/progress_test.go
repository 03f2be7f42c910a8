package rebuild

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
)

// interruptAt runs the job until it has read some offsets.
func (f *fixture) interruptAt(offsets int64) {
	f.t.Helper()
	ctx, cancel := context.WithCancel(f.t.Context())
	defer cancel()
	f.Progress = func(done, _ int64) {
		if done >= offsets {
			cancel()
		}
	}
	if _, err := f.try(ctx); !errors.Is(err, context.Canceled) {
		f.t.Fatalf("an interrupted rebuild returns %v", err)
	}
}

func TestInterruptedRebuildContinues(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile func(*fixture)
		wantRead  int
	}{
		"same job":         {func(*fixture) {}, 6},
		"narrower range":   {func(f *fixture) { f.Spans = Offsets{} }, 6},
		"another token":    {func(f *fixture) { f.Token = "edited" }, 20},
		"corrupt progress": {func(f *fixture) { must(f.t, f.Bucket.Replace(f.t.Context(), f.progressKey(), []byte("{"))) }, 20},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			for i := range int64(20) {
				f.add(10+i, "a", "x")
			}
			f.Sink, f.Token = serial{Sink: f.lake}, "first"
			f.interruptAt(15)
			c.meanwhile(f)
			before, err := f.Inspect(t.Context())
			must(t, err)
			read := 0
			f.Progress = func(_, _ int64) { read++ }
			r := f.rebuild("a" + strings.Repeat(" a", 19))
			after, err := f.Inspect(t.Context())
			if must(t, err); read != c.wantRead || r.Rows != 20 || !before.Unfinished || after.Unfinished {
				t.Errorf("read %d files, want %d; %d rows; unfinished before: %t, after: %t", read, c.wantRead, r.Rows, before.Unfinished, after.Unfinished)
			}
		})
	}
}

func TestRangeIsWidenedToFilesAndIgnoresOlderOnes(t *testing.T) {
	f := newFixture(t)
	f.add(8, "", "old old")
	f.add(10, "a b", "x x")
	f.add(12, "c d", "x x")
	f.Spans = Offsets{orders: record.NewSpanSet(only(13))}
	f.rebuild("old old x x c d")
}

func TestOnlyOffsetsWithRecordsCanLackAFile(t *testing.T) {
	f := newFixture(t)
	f.add(10, "- -", "- -")
	f.add(12, "a", "x")
	f.add(13, "b", "-")
	found, err := f.Inspect(t.Context())
	if must(t, err); found.Missing[orders].String() != only(13).String() {
		t.Errorf("missing: %v, want offset 13", found.Missing)
	}
	f.Spans = found.Missing
	f.rebuild("x b")
}
