package push

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/internal/pushtest"
	"github.com/stream-arrow/twgd/sources/sourcetest"
)

// idleServer accepts no connections. Tests fill the inbox themselves.
type idleServer chan struct{}

func (s idleServer) Serve(l net.Listener) error { <-s; return l.Close() }
func (s idleServer) Stop()                      { close(s) }

func options(window Window, serving func(*Inbox)) Options {
	return Options{Description: Describe("test", "", Access{}), Listen: "127.0.0.1:0", Buffer: 64 << 10, Window: window,
		NewServer: func(_ sources.Deps, inbox *Inbox, _ *tls.Config) Server { serving(inbox); return make(idleServer) }}
}

type rig struct {
	pushtest.Raw
	t      *testing.T
	window Window
	inbox  atomic.Pointer[Inbox]
	stop   func()
}

func bubble(t *testing.T, window Window, f func(*testing.T, *rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &rig{t: t, window: window, stop: func() {}}
		r.restart()
		f(t, r)
	})
}

var wide = Window{Identities: 100, Records: 100}

func (r *rig) restart() {
	r.stop()
	r.stop = r.Run(r.t, func(deps sources.Deps) (sources.Source, error) {
		return New(options(r.window, r.inbox.Store), deps), nil
	})
	synctest.Wait()
}

// submit sends one record for each key. A key that begins with "e" is also the record's identity.
func (r *rig) submit(id, keys string) *Request {
	r.t.Helper()
	request := r.inbox.Load().Begin()
	for _, key := range strings.Fields(keys) {
		record := sources.Record{Key: []byte(key), Value: []byte(key)}
		if key[0] == 'e' {
			record.Headers = []sources.Header{RecordIdentity("source", key)}
		}
		if err := request.Add(record); err != nil {
			r.t.Fatal(err)
		}
	}
	if err := request.Submit(id); err != nil {
		r.t.Fatal(err)
	}
	synctest.Wait()
	return request
}

func (r *rig) expect(request *Request, want Result, wantErr error) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), time.Minute)
	defer cancel()
	if got, err := request.Wait(ctx); got != want || !errors.Is(err, wantErr) {
		r.t.Fatalf("got %+v and %v, want %+v and %v", got, err, want, wantErr)
	}
}

func (r *rig) holds(keys string) {
	r.t.Helper()
	if got := r.Keys(); got != keys {
		r.t.Errorf("raw has %q, want %q", got, keys)
	}
	if used := r.inbox.Load().used; used != 0 {
		r.t.Errorf("%d bytes of the buffer are still in use", used)
	}
}

func TestARetryWaitsForItsFirstAttempt(t *testing.T) {
	bubble(t, wide, func(t *testing.T, r *rig) {
		r.Stall()
		first, retry := r.submit("k", "a b"), r.submit("k", "a b")
		select {
		case <-first.done:
			t.Fatal("acknowledged before raw was durable")
		case <-retry.done:
			t.Fatal("the retry was acknowledged before raw was durable")
		case <-time.After(time.Hour):
		}
		r.Resume()
		r.expect(first, Result{Stored: 2}, nil)
		r.expect(retry, Result{Duplicates: 2}, nil)
		r.expect(r.submit("k", "a c"), Result{}, ErrReused)
		r.holds("a b")
	})
}

func TestRawDecidesAfterAnUnconfirmedWrite(t *testing.T) {
	for stored, want := range map[bool]Result{true: {Duplicates: 2}, false: {Stored: 2}} {
		bubble(t, wide, func(t *testing.T, r *rig) {
			r.Stall()
			first, retry := r.submit("k", "a b"), r.submit("k", "a b")
			r.Fail(stored)
			r.expect(first, Result{}, ErrUnknown)
			r.expect(retry, Result{}, ErrUnknown)
			r.expect(r.submit("k", "a b"), want, nil)
			r.holds("a b")
		})
	}
}

func TestRecordIdentities(t *testing.T) {
	bubble(t, wide, func(t *testing.T, r *rig) {
		r.expect(r.submit("k", "e1 e2 e1"), Result{Stored: 2, Duplicates: 1}, nil)
		r.restart()
		r.expect(r.submit("", "e2 e3"), Result{Stored: 1, Duplicates: 1}, nil)
		r.expect(r.submit("k", "e4"), Result{}, ErrReused)
		r.holds("e1 e2 e3")
	})
}

func TestTheWindowIsTheSameAfterARestart(t *testing.T) {
	for _, window := range []Window{{Identities: 2, Records: 100}, {Identities: 100, Records: 3}} {
		for _, restart := range []bool{false, true} {
			bubble(t, window, func(t *testing.T, r *rig) {
				r.submit("old", "a")
				r.submit("oldest kept", "b c")
				r.submit("new", "d f")
				if restart {
					r.restart()
				}
				r.expect(r.submit("oldest kept", "b c"), Result{Duplicates: 2}, nil)
				r.expect(r.submit("old", "a"), Result{Stored: 1}, nil)
				r.holds("a b c d f a")
			})
		}
	}
}

func TestStartupReadsOnlyBackToTheOldestIdentity(t *testing.T) {
	bubble(t, wide, func(t *testing.T, r *rig) {
		r.submit("", "a b c")
		r.restart()
		r.submit("k", "d f")
		r.submit("", "g")
		if r.restart(); r.Scanned() != 4 {
			t.Errorf("read %d records, want 2, and the last one at each start", r.Scanned())
		}
	})
}

func TestTheBufferIsBounded(t *testing.T) {
	bubble(t, wide, func(t *testing.T, r *rig) {
		inbox, large := r.inbox.Load(), strings.Repeat("x", 20<<10)
		if err := inbox.Begin().Reserve(64 << 10); !errors.Is(err, ErrTooLarge) {
			t.Errorf("above the whole buffer: %v", err)
		}
		r.Stall()
		r.expect(r.submit("", large), Result{}, ErrUnknown) // the sender gives up, but the records still take memory
		if err := inbox.Begin().Reserve(30 << 10); !errors.Is(err, ErrFull) {
			t.Errorf("above the rest of the buffer: %v", err)
		}
		patient, _ := inbox.BeginWaiting(t.Context())
		time.AfterFunc(time.Hour, r.Resume)
		began := time.Now()
		if err := patient.Reserve(30 << 10); err != nil || time.Since(began) != time.Hour {
			t.Errorf("got %v after %v", err, time.Since(began))
		}
		patient.Discard()
		r.holds(large)
	})
}

func TestQueuedRequestsAreRefusedWithoutBeingStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &rig{t: t}
		r.inbox.Store(newInbox(64 << 10))
		r.expect(r.submit("", "a"), Result{}, ErrFull)
		queued := r.submit("", "b")
		r.inbox.Load().close()
		r.expect(queued, Result{}, ErrStopping)
		r.holds("")
	})
}

func TestAuthorized(t *testing.T) {
	for header, want := range map[string]bool{"Bearer s3": true, "bearer  s3": true, "Bearer s": false, "Basic s3": false, "s3": false, "": false} {
		if Authorized(header, "s3") != want || !Authorized(header, "") {
			t.Errorf("%q: want %v", header, want)
		}
	}
}

// sender implements sourcetest.Log.
type sender chan sources.Record

func (s sender) Append(_ *testing.T, records ...sources.Record) {
	for _, r := range records {
		s <- r
	}
}

func (s sender) New(t *testing.T) sources.Source {
	opt, stopped := options(wide, nil), make(idleServer)
	opt.Buffer = 1 << 20
	opt.NewServer = func(_ sources.Deps, inbox *Inbox, _ *tls.Config) Server {
		go func() {
			for {
				select {
				case <-stopped:
					return
				case r := <-s:
					request := inbox.Begin()
					if err := errors.Join(request.Add(r), request.Submit("")); err != nil {
						t.Error(err)
					}
				}
			}
		}()
		return stopped
	}
	return New(opt, new(sourcetest.Services).Deps())
}

func TestConformance(t *testing.T) {
	for _, c := range sourcetest.NumberedCases(false) {
		t.Run(c.Name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { c.Run(t, make(sender, 100)) }) })
	}
}
