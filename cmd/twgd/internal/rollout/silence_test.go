package rollout

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/change/control"
	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/pipeline"
)

// member is a node that runs a stream with a real session, and restarts it when the control log says so.
type member struct {
	t       *testing.T
	id      string // of the process
	store   control.Store
	files   control.Files
	restart context.CancelFunc
}

func (m *member) Loaded() control.Files       { return m.files }
func (m *member) Files() control.Files        { return m.files }
func (m *member) Reload(string)               {}
func (m *member) Restart()                    { m.restart() }
func (m *member) Restarting() bool            { return true }
func (m *member) Execute(control.State) error { return nil }

// join opens a run of the stream on the node a.
func (m *member) join() *control.Session {
	session, err := control.Join(m.t.Context(), control.Options{Store: m.store, Host: m, Node: "a", ID: m.id, Shared: true, Clustered: true,
		Changed: func(context.Context) {}, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		m.t.Error(err)
	}
	return session
}

// run follows the control log until the test ends.
func (m *member) run() {
	var running sync.WaitGroup
	m.t.Cleanup(running.Wait)
	running.Go(func() {
		for m.t.Context().Err() == nil {
			var ctx context.Context
			ctx, m.restart = context.WithCancel(m.t.Context())
			m.join().Run(ctx)
		}
	})
}

func newMember(t *testing.T, stream, release string) *member {
	return &member{t: t, id: "a~1", store: control.Store{Bucket: storetest.NewFaultBucket(), Stream: stream},
		files: control.Files{Release: release, Sections: map[string]string{"tables": "new"}}}
}

// missedFor returns the stream of a command whose cluster has not heard from the member for some time.
func (m *member) missedFor(silence time.Duration) *Stream {
	silences := func(context.Context, []string) map[string]time.Duration {
		return map[string]time.Duration{"a~1": silence}
	}
	return &Stream{Config: &pipeline.Config{Name: m.store.Stream}, Files: control.Files{Release: "1.0", Sections: m.files.Sections},
		raw: &pipeline.RawReader{Bucket: m.store.Bucket}, store: m.store, absent: map[string]int64{},
		Local: Local{SyncCounts: func(context.Context) {}, Silences: silences}, Progress: func(string) {}}
}

// callAndRestart does what each apply does with the nodes, and returns how long that took, in whole seconds.
func callAndRestart(t *testing.T, s *Stream) (time.Duration, error) {
	began := time.Now()
	err := s.Holding(t.Context(), "a test", func(ctx context.Context) error {
		if err := s.callToApply(ctx); err != nil {
			return err
		}
		return s.Restart(ctx)
	})
	return time.Since(began).Truncate(time.Second), err
}

func TestEarlierSilenceShortensTheWaitForAnAnswerButNotTheFence(t *testing.T) {
	for silence, want := range map[time.Duration]time.Duration{
		0:                45*time.Second + control.TrustFor,
		20 * time.Second: 25*time.Second + control.TrustFor,
		5 * time.Minute:  control.TrustFor,
	} {
		synctest.Test(t, func(t *testing.T) {
			m := newMember(t, "s", "1.0")
			suspended := m.join()
			s := m.missedFor(silence)
			took, err := callAndRestart(t, s)
			if err != nil || took != want {
				t.Errorf("after a silence of %v: took %v, want %v: %v", silence, took, want, err)
			}
			if _, err := suspended.Enter(t.Context(), "lake"); !errors.Is(err, control.ErrFenced) {
				t.Errorf("after a silence of %v: a commit gets %v", silence, err)
			}
			note := "stream s: node a did not answer in time; if it returns with other files, update them"
			if !slices.Equal(s.Notes, []string{note}) {
				t.Errorf("after a silence of %v: got the notes %q", silence, s.Notes)
			}
		})
	}
}

func TestAReplacedProcessIsFencedWithoutANoteAboutItsNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		former := newMember(t, "s", "1.0")
		killed := former.join()
		successor := *former
		successor.id = "a~2"
		successor.run()
		synctest.Wait()
		s := former.missedFor(5 * time.Minute)
		if _, err := callAndRestart(t, s); err != nil || len(s.Notes) > 0 {
			t.Errorf("got the notes %q and the error %v", s.Notes, err)
		}
		if _, err := killed.Enter(t.Context(), "lake"); !errors.Is(err, control.ErrFenced) {
			t.Errorf("a commit of the former process gets %v, want %v", err, control.ErrFenced)
		}
	})
}

func TestANodeThatIsSuspendedJustAfterOpeningItsNewRunIsFenced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMember(t, "s", "1.0")
		var firstRun context.Context
		firstRun, m.restart = context.WithCancel(t.Context())
		first := m.join()
		suspended := make(chan *control.Session, 1)
		go func() {
			first.Run(firstRun)
			suspended <- m.join()
		}()
		if _, err := callAndRestart(t, m.missedFor(0)); err != nil {
			t.Fatal(err)
		}
		if _, err := (<-suspended).Enter(t.Context(), "lake"); !errors.Is(err, control.ErrFenced) {
			t.Errorf("a commit gets %v, want %v", err, control.ErrFenced)
		}
	})
}

func TestACutOffNodeThatReachesTheBucketTakesPart(t *testing.T) {
	for _, sincePoll := range []time.Duration{time.Second, 15 * time.Second, 29 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			m := newMember(t, "s", "1.0")
			m.run()
			time.Sleep(time.Minute + sincePoll)
			s := m.missedFor(5 * time.Minute)
			took, err := callAndRestart(t, s)
			if err != nil || took < control.TrustFor || took > control.TrustFor+2*time.Second {
				t.Errorf("%v after its poll: took %v: %v", sincePoll, took, err)
			}
			if len(s.present) != 1 || len(s.Notes) > 0 {
				t.Errorf("%v after its poll: present are %+v, with the notes %q", sincePoll, s.present, s.Notes)
			}
		})
	}
}

func TestACutOffNodeWithOtherFilesStopsAnApplyBeforeItIsStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMember(t, "s", "0.9")
		m.run()
		time.Sleep(time.Second)
		s := m.missedFor(5 * time.Minute)
		s.Plan = new(change.Plan)
		a := Apply{Streams: []*Stream{s}, NoWait: true, Check: func(context.Context) error { return nil }}
		if err := a.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "node a runs twgd 0.9") {
			t.Errorf("got %v", err)
		}
		state, err := m.store.Load(t.Context())
		if err != nil || state.Request != nil || state.Confirmed != "" {
			t.Errorf("got the state %+v: %v", state, err)
		}
	})
}

func TestTheStreamsOfAnApplyShareTheWaitForTheFence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := Apply{NoWait: true, Check: func(context.Context) error { return nil }}
		for _, name := range []string{"s1", "s2", "s3"} {
			m := newMember(t, name, "1.0")
			m.join()
			s := m.missedFor(5 * time.Minute)
			s.Plan = new(change.Plan)
			a.Streams = append(a.Streams, s)
		}
		began := time.Now()
		err := a.Run(t.Context())
		if took := time.Since(began); err != nil || took != control.TrustFor {
			t.Errorf("took %v: %v", took, err)
		}
	})
}
