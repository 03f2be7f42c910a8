package tablefeed

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/driver"
	"github.com/stream-arrow/twgd/sources/internal/filerows"
	"github.com/stream-arrow/twgd/sources/sourcetest"
)

// memory is a table whose files are named after their values.
type memory struct {
	services sourcetest.Services
	opt      Options

	mu      sync.Mutex
	changes []Change
	fail    map[string]error // after the first row of a file, or for "" in Next
}

func newMemory(shards int) *memory {
	return &memory{opt: Options{Shards: shards, Poll: time.Second}, fail: map[string]error{}}
}

func (m *memory) New(*testing.T) sources.Source {
	return New(m, sources.Traits{Kind: "memory", Replayable: true}, m.opt, m.services.Deps())
}

func (m *memory) Append(_ *testing.T, records ...sources.Record) {
	for _, r := range records {
		m.commit("", string(r.Value))
	}
}

// commit adds files, each given as values with spaces between them, which is also its name.
func (m *memory) commit(gap string, files ...string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := Change{Position: fmt.Append(nil, len(m.changes)+1), Gap: gap}
	for _, f := range files {
		c.Files = append(c.Files, File{Name: f, Rows: int64(len(strings.Fields(f)))})
	}
	m.changes = append(m.changes, c)
}

func (m *memory) setFailure(name string, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.fail[name] = err
}

func (m *memory) Next(_ context.Context, position json.RawMessage) (*Change, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if n, _ := strconv.Atoi(string(position)); n < len(m.changes) {
		return &m.changes[n], nil
	}
	return nil, m.fail[""]
}

func (m *memory) Open(_ context.Context, _ *Change, f *File, skip int64) (Rows, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return &values{strings.Fields(f.Name), skip, m.fail[f.Name]}, nil
}

func (m *memory) Close() error { return nil }

type values struct {
	all  []string
	done int64
	err  error
}

func (v *values) Schema() string { return "" }
func (v *values) Close()         {}
func (v *values) Next(row *filerows.Row) error {
	if v.done > 0 && v.err != nil {
		return v.err
	} else if int(v.done) == len(v.all) {
		return io.EOF
	}
	v.done++
	*row = filerows.Row{Value: []byte(v.all[v.done-1]), Number: v.done}
	return nil
}

// expect reads for a minute, and checks the sorted values, the gaps and why partitions are held.
func expect(t *testing.T, s sources.Source, gate *sourcetest.Gate, want, gap, held string) {
	t.Helper()
	r := sourcetest.Read(t, s, gate)
	defer r.Close()
	r.For(time.Minute)
	got := strings.Join(slices.Sorted(slices.Values(slices.Concat(slices.Collect(maps.Values(r.Values))...))), " ")
	gaps, reasons := strings.Join(r.Gaps, "\n"), strings.Join(slices.Collect(maps.Values(r.Held)), "\n")
	has := func(text, part string) bool { return strings.Contains(text, part) && (part != "" || text == "") }
	if got != want || !has(gaps, gap) || len(r.Gaps) > 1 || !has(reasons, held) {
		t.Fatalf("read %q, want %q; gaps %q, want %q; held %q, want %q", got, want, gaps, gap, reasons, held)
	}
}

func TestConformance(t *testing.T) {
	for _, c := range sourcetest.NumberedCases(true) {
		t.Run(c.Name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { c.Run(t, newMemory(1)) }) })
	}
}

func TestShardsChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, gate := newMemory(3), sourcetest.NewGate()
		m.commit("", "a b", "c", "", "d", "e")
		m.commit("lost", "f")
		expect(t, m.New(t), gate, "a b c d e f", "lost", "")
		m.opt.Shards = 5
		m.commit("", "g", "h", "i", "j", "k", "l")
		expect(t, m.New(t), gate, "g h i j k l", "", "")
		m.opt.Shards = 1
		m.commit("", "m", "n")
		expect(t, m.New(t), sourcetest.NewGate(), "a b c d e f g h i j k l m n", "lost", "")
	})
}

func TestUnreadableFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, gate := newMemory(1), sourcetest.NewGate()
		m.commit("", "a b", "c d", "e f", "g")
		m.setFailure("a b", errors.New("timeout"))
		m.setFailure("c d", filerows.ContentError{Err: errors.New("bad page")})
		m.setFailure("", driver.Blocked(errors.New("rows were deleted")))
		m.opt.OnError = "skip"
		expect(t, m.New(t), gate, "a", "", "reading a b: timeout")
		m.setFailure("a b", nil)
		m.opt.OnError = "stop"
		expect(t, m.New(t), gate, "b c", "", "cannot read c d: bad page")
		m.setFailure("e f", errors.New("timeout"))
		m.opt.OnError = "skip"
		expect(t, m.New(t), gate, "e", "skipped c d after row 1: bad page", "timeout")
		m.setFailure("e f", ErrGone)
		m.opt.OnError = "stop"
		expect(t, m.New(t), gate, "g", "e f after row 1 could not be read", "rows were deleted")
	})
}

// fill commits enough changes for pruning, and returns the values in order.
func (m *memory) fill() (want []string) {
	for i := range 3 * keep {
		want = append(want, fmt.Sprintf("%03d", i))
		m.commit("", want[i])
	}
	return want
}

func TestPruning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, gate, ctx := newMemory(1), sourcetest.NewGate(), t.Context()
		want, store := m.fill(), planStore{&m.services}
		m.setFailure("000", errors.New("timeout"))
		expect(t, m.New(t), gate, "000", "", "timeout")
		if all, _ := store.sequences(ctx); len(all) != 3*keep {
			t.Fatalf("%d steps are left although none was read", len(all))
		}
		m.setFailure("000", nil)
		expect(t, m.New(t), gate, strings.Join(want[1:], " "), "", "")
		p, err := store.load(ctx, nil)
		if all, _ := store.sequences(ctx); err != nil || len(all) != keep {
			t.Fatalf("%d steps are left: %v", len(all), err)
		}
		// A slow node creates a step under a name that was deleted.
		stale := plan{}.following(Change{Files: []File{{Name: "stale"}}}, 1)
		stale.Plan, stale.Sequence = p[0].Plan, p[0].Sequence-1
		if err := store.add(ctx, stepName(stale.Sequence), stale); err != nil {
			t.Fatal(err)
		}
		expect(t, m.New(t), gate, "", "", "")
		expect(t, m.New(t), sourcetest.NewGate(), strings.Join(want[2*keep:], " "), "no longer listed", "")
	})
}

func TestNodesAgree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemory(1)
		want := m.fill()
		var nodes sync.WaitGroup
		for range 3 {
			nodes.Go(func() {
				if err := newOrigin(m, m.opt, m.services.Deps()).poll(t.Context()); err != nil {
					t.Error(err)
				}
			})
		}
		nodes.Wait()
		expect(t, m.New(t), sourcetest.NewGate(), strings.Join(want, " "), "", "")
	})
}

func TestCorruptPlan(t *testing.T) {
	for want, damaged := range map[string][]uint64{"02 is missing": {2}, "01: ": {1}, "not listed": {1, 2, 3}} {
		synctest.Test(t, func(t *testing.T) {
			m, gate := newMemory(1), sourcetest.NewGate()
			m.Append(t, sources.Record{Value: []byte("a")}, sources.Record{Value: []byte("b")}, sources.Record{Value: []byte("c")})
			expect(t, m.New(t), gate, "a b c", "", "")
			body, _ := m.services.Read(t.Context(), stepName(1))
			for _, n := range damaged {
				m.services.Delete(t.Context(), stepName(n))
			}
			if want == "01: " {
				body[len(body)/2] ^= 1
				m.services.Create(t.Context(), stepName(1), body)
			}
			expect(t, m.New(t), gate, "", "", want)
		})
	}
}

func FuzzStep(f *testing.F) {
	seed, _ := json.Marshal(plan{}.following(Change{Gap: "g", Files: make([]File, 4)}, 3))
	f.Add(seed)
	f.Fuzz(func(t *testing.T, text []byte) {
		s, err := parseStep(text)
		if err != nil {
			return
		}
		files := map[*File]bool{}
		for shard := range s.Before {
			for n := s.start(shard); n < s.end(shard); n++ {
				if _, f := (plan{s}).item(shard, n); f != nil {
					files[f] = true
				}
			}
		}
		if len(files) != len(s.Files) {
			t.Fatalf("the shards have %d of %d files", len(files), len(s.Files))
		}
	})
}
