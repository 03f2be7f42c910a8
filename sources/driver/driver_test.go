package driver_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/driver"
	"github.com/stream-arrow/twgd/sources/sourcetest"
)

func TestConformance(t *testing.T) {
	for _, c := range sourcetest.NumberedCases(true) {
		t.Run(c.Name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { c.Run(t, &memory{}) }) })
	}
}

// reading runs f with a reader of an origin that has n records.
func reading(t *testing.T, n int, opt driver.Options, deps sources.Deps, f func(*testing.T, *memory, *sourcetest.Reader)) {
	synctest.Test(t, func(t *testing.T) {
		m := &memory{}
		m.add(n)
		r := sourcetest.Read(t, m.source(opt, deps), sourcetest.NewGate())
		defer r.Close()
		f(t, m, r)
	})
}

func TestAcknowledgesOnlyWhatWasCommitted(t *testing.T) {
	reading(t, 0, driver.Options{}, sources.Deps{}, func(t *testing.T, m *memory, r *sourcetest.Reader) {
		p := r.Only()
		r.Source.Pause()
		m.add(15)
		r.For(time.Second)
		if err := r.Source.Commit(t.Context(), []sources.Position{{Partition: p, Next: 9}}); err != nil {
			t.Fatal(err)
		}
		r.Close()
		if want := []string{"5 true", "10 false", "15 false"}; !slices.Equal(m.acks, want) {
			t.Errorf("got %v, want %v", m.acks, want)
		}
	})
}

func TestReconnectsAtTheLastCursor(t *testing.T) {
	reading(t, 10, driver.Options{}, sources.Deps{}, func(t *testing.T, m *memory, r *sourcetest.Reader) {
		p := r.Only()
		r.Until("all", func() bool { return r.Total() == 10 })
		m.with(func() { m.fail = errOutage })
		r.Until("a hold", func() bool { return r.Held[p] == errOutage.Error() })
		m.add(3)
		r.For(time.Minute)
		if r.Away() != errOutage.Error() {
			t.Errorf("the failed listing is reported as %q", r.Away())
		}
		m.with(func() { m.fail = nil })
		r.Until("the rest", func() bool { return r.Total() == 13 && len(r.Held) == 0 })
		m.with(func() {
			if !slices.Equal(m.opened, []string{"", "10"}) || len(r.Log) != 1 || r.Values[p][12] != "12" {
				t.Errorf("opened at %q, assignments %v, values %v", m.opened, r.Log, r.Values[p])
			}
		})
	})
}

func TestLogIsBehindUntilItsNewReaderReachesTheEnd(t *testing.T) {
	reading(t, 0, driver.Options{}, sources.Deps{}, func(t *testing.T, m *memory, r *sourcetest.Reader) {
		p := r.Only()
		r.Source.Pause() // so that the records are not stored, and the new Reader must wait
		m.add(3)
		r.Until("the end", func() bool { return r.Ends[p] == 3 })
		m.with(func() { m.reopen = true })
		r.For(time.Minute)
		if r.Ends[p] != 4 || len(r.Held) > 0 {
			t.Errorf("without a Reader, the end is %d and the holds are %v; want a lag of one, and no hold", r.Ends[p], r.Held)
		}
		r.Source.Resume()
		r.Until("the true end", func() bool { return r.Total() == 3 && r.Ends[p] == 3 })
	})
}

func TestReadAheadIsBounded(t *testing.T) {
	const limit = 2000
	reading(t, 0, driver.Options{}, sources.Deps{Ahead: func() int64 { return limit }}, func(t *testing.T, m *memory, r *sourcetest.Reader) {
		r.Only()
		r.Source.Pause()
		m.add(1000)
		r.For(time.Minute)
		if n := r.Source.Buffered(); n < limit || n > limit+5*150 {
			t.Errorf("%d bytes are buffered", n)
		}
		r.Source.Resume()
		r.Until("all", func() bool { return r.Total() == 1000 })
	})
}

func TestRateLimit(t *testing.T) {
	reading(t, 1000, driver.Options{Rate: 50}, sources.Deps{}, func(t *testing.T, _ *memory, r *sourcetest.Reader) {
		r.For(10 * time.Second)
		if n := r.Total(); n < 495 || n > 505 {
			t.Errorf("%d records in ten seconds", n)
		}
	})
}

func TestGapsAndBareCursorsTakeOneOffset(t *testing.T) {
	reading(t, 0, driver.Options{}, sources.Deps{}, func(t *testing.T, m *memory, r *sourcetest.Reader) {
		p := r.Only()
		r.For(time.Second)
		m.with(func() { m.edit = func(piece *driver.Piece) { piece.Records = nil } })
		m.add(1)
		r.Until("the cursor", func() bool { return r.Next[p] == 1 })
		m.with(func() { m.edit = func(piece *driver.Piece) { piece.Gap = "expired" } })
		m.add(1)
		r.Until("the record", func() bool { return r.Total() == 1 })
		if !slices.Equal(r.Gaps, []string{"t/0 [1, 2) expired"}) || r.Records[p][0].Offset != 2 {
			t.Errorf("gaps %v, offsets %v", r.Gaps, r.Offsets(p))
		}
	})
}

func TestOversizedCursorBlocksTheLog(t *testing.T) {
	reading(t, 0, driver.Options{}, sources.Deps{}, func(t *testing.T, m *memory, r *sourcetest.Reader) {
		p := r.Only()
		m.with(func() { m.edit = func(piece *driver.Piece) { piece.Cursor = strings.Repeat("1", driver.MaxCursor+1) } })
		m.add(1)
		r.Until("a hold", func() bool { return strings.Contains(r.Held[p], "the limit is 1024") })
		if r.Total() > 0 {
			t.Error("records were delivered without their cursor")
		}
	})
}

func TestOnceStopsAtTheEnd(t *testing.T) {
	reading(t, 12, driver.Options{}, sources.Deps{Once: true}, func(t *testing.T, m *memory, r *sourcetest.Reader) {
		p := r.Only()
		r.For(time.Second)
		m.add(5)
		r.For(time.Minute)
		if ends, finished := r.Source.(sources.Finite).Finished(); !finished || ends[p] != 12 || r.Total() != 12 {
			t.Errorf("ends %v, finished %v, %d records", ends, finished, r.Total())
		}
	})
}

func TestTopicIDComesFromTheFirstStart(t *testing.T) {
	first := sources.Partition{Cluster: "memory:test", Topic: "older", TopicID: [16]byte{7}}
	deps := sources.Deps{FirstStart: func(context.Context, string, map[sources.Partition]int64) (map[sources.Partition]int64, error) {
		return map[sources.Partition]int64{first: 0}, nil
	}}
	reading(t, 0, driver.Options{}, deps, func(t *testing.T, _ *memory, r *sourcetest.Reader) {
		if p := r.Only(); p.TopicID != first.TopicID || p.Cluster != first.Cluster {
			t.Errorf("got %+v", p)
		}
	})
}
