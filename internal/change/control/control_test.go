package control

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/objstore/storetest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newStore() Store { return Store{storetest.NewFaultBucket(), "s"} }

func update(t *testing.T, s Store, edit func(*State)) State {
	t.Helper()
	state, err := s.Update(t.Context(), func(state *State) error { edit(state); return nil })
	must(t, err)
	return state
}

func fence(s *State) { s.Restart, s.Fence = s.Number, s.Number }

// host counts what a session asks of it.
type host struct {
	restarts, executions atomic.Int64
	refusal              error // the result of Execute
}

func (*host) Loaded() Files         { return Files{} }
func (*host) Files() Files          { return Files{} }
func (*host) Reload(string)         {}
func (*host) Restarting() bool      { return false }
func (h *host) Restart()            { h.restarts.Add(1) }
func (h *host) Execute(State) error { h.executions.Add(1); return h.refusal }

func join(t *testing.T, store Store, h *host) *Session {
	s, err := Join(t.Context(), Options{Store: store, Host: h, Node: "a", ID: "a~1", Shared: true, Changed: func(context.Context) {}, Log: slog.New(slog.DiscardHandler)})
	must(t, err)
	return s
}

func TestConcurrentUpdatesAreAllKept(t *testing.T) {
	store := newStore()
	var writers sync.WaitGroup
	for range 20 {
		writers.Go(func() { update(t, store, func(s *State) { s.Confirmed += "x" }) })
	}
	writers.Wait()
	if got := update(t, store, func(*State) {}); got.Number != 20 || len(got.Confirmed) != 20 {
		t.Errorf("got %+v", got)
	}
}

func FuzzADamagedEntryKeepsTheLogUsable(f *testing.F) {
	for _, seed := range []string{"", "{", "null", `{"version":1,"sinks":7}`, `{"version":2}`, `{"version":1,"request":{}}`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		store := newStore()
		update(t, store, func(s *State) { s.Confirmed = "first" })
		must(t, store.Bucket.Create(t.Context(), store.entryKey(2), body))
		must(t, store.Bucket.Create(t.Context(), store.logFolder()+"0.txt", body))
		got, err := store.Load(t.Context())
		if !json.Valid(body) && (err != nil || got.Confirmed != "first") || got.Number != 2 {
			t.Errorf("got %+v and %v", got, err)
		}
	})
}

func TestOnlyAReplacedRevisionIsHeldAgainstANode(t *testing.T) {
	masked := Revisions{}.Apply("masked", []string{"clear"}, []string{"a"})
	reverted := masked.Apply("clear", nil, []string{"b"})
	for name, c := range map[string][2]Standing{
		"the applied one":              {masked.StandingOf("masked", "b", true), Current},
		"a new edit":                   {masked.StandingOf("hashed", "b", true), Current},
		"a member that was away":       {masked.StandingOf("clear", "b", true), Missed},
		"a member that took part":      {masked.StandingOf("clear", "a", true), RolledBack},
		"a standalone node":            {masked.StandingOf("clear", "b", false), RolledBack},
		"an applied revert":            {reverted.StandingOf("clear", "a", true), Current},
		"a member that missed that":    {reverted.StandingOf("masked", "a", true), Missed},
		"a repair without that member": {masked.Apply("masked", nil, nil).StandingOf("clear", "a", true), RolledBack},
		"a repair of applied rows":     {masked.Apply("masked", []string{"masked"}, nil).StandingOf("clear", "a", true), RolledBack},
		"an undo without that member":  {masked.Apply("masked", []string{"masked", "hashed"}, nil).StandingOf("hashed", "a", true), Missed},
	} {
		if c[0] != c[1] {
			t.Errorf("%s: got %v, want %v", name, c[0], c[1])
		}
	}
}

func TestAFencedRunCommitsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newStore()
		old := join(t, store, new(host))
		update(t, store, fence)
		time.Sleep(TrustFor)
		if _, err := old.Enter(t.Context(), "db"); !errors.Is(err, ErrFenced) {
			t.Errorf("got %v, want %v", err, ErrFenced)
		}
		_, err := join(t, store, new(host)).Enter(t.Context(), "db")
		must(t, err)
	})
}

// unreadable fails all reads of single objects.
type unreadable struct{ objstore.Bucket }

func (unreadable) Read(context.Context, string) ([]byte, error) { return nil, storetest.ErrFault }

func TestARunThatCannotReadTheLogStopsCommitting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := join(t, Store{unreadable{storetest.NewFaultBucket()}, "s"}, new(host))
		for elapsed := time.Duration(0); elapsed < 2*TrustFor; elapsed += quickPoll / 2 {
			if _, err := s.Enter(t.Context(), "db"); (err == nil) != (elapsed < TrustFor) {
				t.Fatalf("after %v: %v", elapsed, err)
			}
			time.Sleep(quickPoll / 2)
		}
	})
}

func TestALateCommitIsReported(t *testing.T) {
	for _, fenced := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			store := newStore()
			s := join(t, store, new(host))
			leave, err := s.Enter(t.Context(), "db")
			must(t, err)
			if fenced {
				update(t, store, fence)
			}
			time.Sleep(TrustFor)
			leave(true)
			s.Leave(t.Context())
			sinks, err := change.Store(store).Load(t.Context(), map[string]change.Settings{"db": {}})
			must(t, err)
			request := update(t, store, func(*State) {}).Request
			if (request != nil) != fenced || (len(sinks["db"].Findings) > 0) != fenced {
				t.Errorf("fenced: %v; the request is %+v, and the findings are %v", fenced, request, sinks["db"].Findings)
			}
		})
	}
}

func TestANodeTakesARequestOnlyFromASilentHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, h := newStore(), new(host)
		s := join(t, store, h)
		go s.Run(t.Context())
		update(t, store, func(s *State) { s.Holder, s.Request = &Holder{ID: "x", Since: time.Now()}, new(Request) })
		for range 100 {
			must(t, store.Beat(t.Context(), "half done"))
			time.Sleep(10 * time.Second)
		}
		if h.executions.Load() > 0 || !strings.HasSuffix(s.Progress().Text, "half done") {
			t.Fatalf("%d executions; the status says %q", h.executions.Load(), s.Progress().Text)
		}
		time.Sleep(AbandonedAfter + applyingPoll)
		if h.executions.Load() == 0 || h.restarts.Load() > 0 {
			t.Errorf("%d executions and %d restarts", h.executions.Load(), h.restarts.Load())
		}
	})
}

func TestOnlyAnApplyThatContinuesCountsAsApplying(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newStore()
		s := join(t, store, new(host))
		go s.Run(t.Context())
		expect := func(want bool, q *Request) {
			t.Helper()
			update(t, store, func(s *State) { s.Request = q })
			s.Wake()
			synctest.Wait()
			got := s.Progress()
			if got.Applying != want || got.Stalled != (q != nil && !want) {
				t.Errorf("with the request %+v, the progress is %+v", q, got)
			}
		}
		later := time.Now().Add(time.Hour)
		expect(true, &Request{Attempts: 1, RetryAt: later})
		expect(false, &Request{Attempts: hopefulAttempts, RetryAt: later})
		expect(false, &Request{Stopped: true})
		update(t, store, func(s *State) { s.Holder = &Holder{ID: "x", Since: time.Now()} })
		expect(true, new(Request))
		expect(false, nil)
	})
}

func TestAnApplyThatWaitsForItsTurnIsNotStalled(t *testing.T) {
	for refusal, want := range map[error]Progress{
		ErrBusy:                        {Text: "an apply waits until node a has finished that of another stream", Applying: true},
		errors.New("its files differ"): {Text: "an apply is unfinished, and node a cannot run it: its files differ", Stalled: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			store := newStore()
			update(t, store, func(s *State) { s.Request = new(Request) })
			s := join(t, store, &host{refusal: refusal})
			go s.Run(t.Context())
			synctest.Wait()
			if got := s.Progress(); got != want {
				t.Errorf("the progress is %+v, want %+v", got, want)
			}
		})
	}
}

func TestAChangeIsShownBeforeTheFirstPollOfARestartedStream(t *testing.T) {
	for what, request := range map[string]*Request{"twgd apply": {}, "twgd sink rebuild": nil, "twgd forget": {Stopped: true}} {
		store := newStore()
		update(t, store, func(s *State) { s.Holder, s.Request = &Holder{ID: "x", What: what, Since: time.Now()}, request })
		got := join(t, store, new(host)).Progress()
		if !strings.Contains(got.Text, what) || got.Stalled || got.Applying != (what == "twgd apply") {
			t.Errorf("during %s, the progress is %+v", what, got)
		}
	}
}

func TestARebuildIsShownWhileItsProcessLives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newStore()
		s := join(t, store, new(host))
		go s.Run(t.Context())
		update(t, store, func(s *State) { s.Holder = &Holder{ID: "x", What: "a rebuild", Since: time.Now()} })
		for range 100 {
			must(t, store.Beat(t.Context(), ""))
			time.Sleep(10 * time.Second)
		}
		during := s.Progress()
		time.Sleep(AbandonedAfter + 2*usualPoll)
		after := s.Progress()
		if !strings.Contains(during.Text, "a rebuild") || after != (Progress{}) {
			t.Errorf("the progress is %+v with heartbeats, and %+v without", during, after)
		}
	})
}

func TestARewriteIsShownFromTheDeathOfItsProcessUntilItHasFinished(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newStore()
		s := join(t, store, new(host))
		var begun atomic.Bool
		var lookups atomic.Int64
		s.opt.Unfinished = func(context.Context) ([]string, error) {
			lookups.Add(1)
			if begun.Load() {
				return []string{"lake"}, nil
			}
			return nil, nil
		}
		go s.Run(t.Context())
		time.Sleep(time.Hour)
		if s.Progress() != (Progress{}) || lookups.Load() != 1 {
			t.Errorf("an idle stream shows %+v after %d lookups", s.Progress(), lookups.Load())
		}
		update(t, store, func(s *State) { s.Holder = &Holder{ID: "x", What: "a rebuild", Since: time.Now()} })
		begun.Store(true)
		time.Sleep(AbandonedAfter + 2*usualPoll)
		if got := s.Progress(); !got.Stalled || !strings.Contains(got.Text, "sink lake has not finished") {
			t.Errorf("after the death of the holder, the progress is %+v", got)
		}
		begun.Store(false) // a node's repair adds no entry to the control log
		time.Sleep(2 * usualPoll)
		if got := s.Progress(); got != (Progress{}) {
			t.Errorf("after the rewrite, the progress is %+v", got)
		}
	})
}

func TestAnAbandonedRunReportsItsCommitAndRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, h := newStore(), new(host)
		opt := Options{Store: store, Host: h, Node: "a", ID: "a~1", Shared: true, Clustered: true, Changed: func(context.Context) {}, Log: slog.New(slog.DiscardHandler)}
		s, err := Join(t.Context(), opt)
		must(t, err)
		leave, err := s.Enter(t.Context(), "db")
		must(t, err)
		time.Sleep(2 * time.Minute)
		marked, err := store.Abandon(t.Context(), "a")
		if !marked || err != nil {
			t.Fatalf("marked: %v, %v", marked, err)
		}
		leave(true)
		if _, err := s.Enter(t.Context(), "db"); !errors.Is(err, ErrFenced) {
			t.Errorf("got %v, want %v", err, ErrFenced)
		}
		if abandoned, err := s.Abandoned(t.Context()); !abandoned || err != nil {
			t.Errorf("abandoned: %v, %v", abandoned, err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		s.Run(ctx)
		s.Leave(t.Context())
		request := update(t, store, func(*State) {}).Request
		if h.restarts.Load() == 0 || request == nil || !slices.Equal(request.Repair, []string{"db"}) {
			t.Errorf("%d restarts, and the request is %+v", h.restarts.Load(), request)
		}

		next, err := Join(t.Context(), opt)
		must(t, err)
		time.Sleep(2 * time.Minute)
		_, err = next.Enter(t.Context(), "db")
		must(t, err)
	})
}

func TestOnlyMembersThatLookForTheMarkAreAbandoned(t *testing.T) {
	store := newStore()
	for _, p := range []Presence{{ID: "new~1", Member: true}, {ID: "old~1"}, {ID: "both~1", Member: true}, {ID: "both~2"}} {
		must(t, store.publish(t.Context(), p))
	}
	must(t, store.MarkFenced(t.Context(), Presence{ID: "fenced~1", Member: true}))
	must(t, store.MarkFenced(t.Context(), Presence{ID: "fenced-old~1"}))
	for node, want := range map[string]bool{"new": true, "fenced": true, "old": false, "both": false, "fenced-old": false} {
		if got, err := store.Abandon(t.Context(), node); got != want || err != nil {
			t.Errorf("%s: got %v and %v, want %v", node, got, err, want)
		}
	}
	entries, err := store.Bucket.List(t.Context(), store.nodesFolder(), "", 0)
	must(t, err)
	var marks []string
	for _, e := range entries {
		if strings.HasSuffix(e.Key, abandonedSuffix) {
			marks = append(marks, e.Key)
		}
	}
	if want := []string{store.abandonedKey("fenced~1"), store.abandonedKey("new~1")}; !slices.Equal(marks, want) {
		t.Errorf("got %q, want %q", marks, want)
	}
}
