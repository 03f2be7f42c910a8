package dedupset

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

type deskLeader struct {
	d    *desk
	gone atomic.Bool
}

func (l *deskLeader) Present() bool { return !l.gone.Load() }

func (l *deskLeader) Stats(context.Context) ([]Stats, error) { return l.d.stats(), nil }

// waitingFilter returns a filter with a leader, in whose set record 1 holds content a.
func (d *desk) waitingFilter(t *testing.T, change ...func(*FilterOptions)) (*Filter, *deskLeader) {
	l := &deskLeader{d: d}
	f := d.filter(append(change, func(o *FilterOptions) { o.Leader = l })...)
	claim(t, f, "a1")
	return f, l
}

func TestCallsQueueForASlowLeader(t *testing.T) {
	bubble(t, func(t *testing.T, d *desk) {
		f, _ := d.waitingFilter(t, func(o *FilterOptions) { o.InFlight = 1 })
		d.does(fate{takes: 7 * time.Second})
		var all sync.WaitGroup
		for range 5 {
			all.Go(func() {
				if held, err := f.Claim(t.Context(), &d.key, rows("b2a3")); shown(held) != "1:1" {
					t.Error(held, err)
				}
			})
		}
		all.Wait()
	})
}

func TestSilentLeaderIsAwaitedOnce(t *testing.T) {
	bubble(t, func(t *testing.T, d *desk) {
		f, _ := d.waitingFilter(t)
		d.does(fate{lost: true})
		if got, took := reason(t, f, "b2"); got != ReasonTimeout || took < maxSilence || took > maxSilence+leaderPoll {
			t.Errorf("%q after %v", got, took)
		}
		time.Sleep(time.Minute)
		d.does(fate{takes: 3 * time.Second})
		time.AfterFunc(time.Second, func() {
			if f.Answering() {
				t.Error("the stream waits for a probe")
			}
		})
		if got := claim(t, f, "a2"); got != "0:1" || !f.Answering() {
			t.Errorf("a slow answer to a probe does not end the outage: %q", got)
		}
	})
}

func TestRecordsPassOnlyWhileThereIsNoLeader(t *testing.T) {
	bubble(t, func(t *testing.T, d *desk) {
		f, l := d.waitingFilter(t)
		d.does(fate{err: ErrNoLeader})
		time.AfterFunc(time.Second, func() { l.gone.Store(true) })
		if got, took := reason(t, f, "b2"); got != ReasonNoLeader || took > time.Second+leaderPoll {
			t.Errorf("%q after %v", got, took)
		}
		if got, took := reason(t, f, "b2"); got != ReasonCircuit || took > 0 {
			t.Errorf("%q after %v", got, took)
		}
		d.does(fate{})
		l.gone.Store(false)
		if got := claim(t, f, "a2"); got != "0:1" {
			t.Errorf("right after the election: %q", got)
		}
	})
}

// Record 2 takes a content, but gets no answer. Record 3 is dropped as its duplicate. The set loses
// the claim, and a delayed copy of record 3's command takes the content. Record 2 must still pass.
func TestLateAnswerCannotDropBothRecords(t *testing.T) {
	for name, change := range map[string]func(*FilterOptions){
		"expired": func(o *FilterOptions) { o.Window = 2 * time.Second },
		"evicted": func(o *FilterOptions) { o.Entries = 1000 },
	} {
		bubble(t, func(t *testing.T, d *desk) {
			f, _ := d.waitingFilter(t, change)
			apply := func(rows [][24]byte) {
				cmd, _ := Claim("s", checkOf(&d.key), rows)
				d.apply(cmd)
			}
			d.does(fate{mute: true})
			d.late.Go(func() {
				time.Sleep(time.Second)
				d.does(fate{lost: true})
				apply(rows("b3"))
				for i := range uint64(1000) {
					time.Sleep(5 * time.Millisecond)
					apply([][24]byte{row(1000+i, 9)})
				}
				apply(rows("b3"))
				d.does(fate{})
			})
			if got, _ := reason(t, f, "b2"); got != ReasonTimeout || !f.Answering() {
				t.Errorf("%s: %q", name, got)
			}
			if got := claim(t, f, "b2"); got != "0:3" {
				t.Errorf("%s: record 3 does not hold the content: %q", name, got)
			}
		})
	}
}
