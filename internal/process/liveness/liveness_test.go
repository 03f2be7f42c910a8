package liveness

import (
	"testing"
	"testing/synctest"
	"time"
)

// report repeats a report once a second, and returns how many absences of n1~a began meanwhile.
func report(v *View, seconds int, list ...Process) (absences int) {
	for range seconds {
		time.Sleep(time.Second)
		v.Update(time.Now(), list)
		if got := v.Of("n1~a"); got.Gone() && got.Since.Equal(time.Now()) {
			absences++
		}
	}
	return absences
}

func n1(s State) Process { return Process{Node: "n1", Instance: "a", Nonce: 1, State: s} }

func TestVerdicts(t *testing.T) {
	type phase struct {
		seconds int
		list    []Process
	}
	alive, failed := phase{1, []Process{n1(Alive)}}, phase{3, []Process{n1(Failed)}}
	unnamed := phase{3, []Process{{Node: "n1", State: Failed}}}
	newDisk := Process{Node: "n1", Instance: "b", Nonce: 2, State: Alive}
	for name, c := range map[string]struct {
		phases       []phase
		client, node State
	}{
		"never listed":                       {[]phase{{1, nil}}, Unknown, Unknown},
		"a short silence":                    {[]phase{alive, {2, failed.list}}, Alive, Alive},
		"a confirmed silence":                {[]phase{alive, failed}, Failed, Failed},
		"an exit counts at once":             {[]phase{alive, {1, []Process{n1(Left)}}}, Left, Left},
		"a return":                           {[]phase{alive, failed, alive}, Alive, Alive},
		"a new leader has not heard of it":   {[]phase{alive, {9, nil}}, Unknown, Unknown},
		"a new leader knows only its name":   {[]phase{alive, unnamed}, Failed, Failed},
		"the leader has forgotten it":        {[]phase{failed, {600, nil}}, Failed, Failed},
		"forgotten long ago":                 {[]phase{failed, {3601, nil}}, Unknown, Unknown},
		"a return, then a new leader":        {[]phase{unnamed, alive, {1, nil}}, Unknown, Unknown},
		"a new data directory":               {[]phase{alive, {3, []Process{n1(Failed), newDisk}}}, Failed, Alive},
		"a new data directory, a new leader": {[]phase{{3, []Process{unnamed.list[0], newDisk}}}, Failed, Alive},
		"a new Raft directory":               {[]phase{{3, []Process{n1(Alive), n1(Failed)}}}, Alive, Alive},
		"a release that sends no instance":   {[]phase{failed, {1, []Process{{Node: "n1", Nonce: 2, State: Alive}}}}, Alive, Alive},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				v := new(View)
				for _, p := range c.phases {
					report(v, p.seconds, p.list...)
				}
				if client, node := v.Of("n1~a").State, v.Of("n1").State; client != c.client || node != c.node {
					t.Errorf("the process is %v and the node %v, want %v and %v", client, node, c.client, c.node)
				}
			})
		})
	}
}

func TestVerdictsNeedAQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := new(View)
		report(v, 3, n1(Failed))
		first := v.Of("n1~a")
		time.Sleep(currentFor + time.Second)
		if got := v.Of("n1~a"); got != (Verdict{}) {
			t.Errorf("without reports: %v", got)
		}
		changed := v.Changed()
		report(v, 1, Process{Node: "n1", State: Failed})
		if got := v.Of("n1~a"); got != first || !got.Gone() {
			t.Errorf("under the next leader: %v, want the same absence, %v", got, first)
		}
		select {
		case <-changed:
		default:
			t.Error("waiters were not woken when the verdict became known again")
		}
		report(v, 2, Process{Node: "n1", State: Failed})
		changed = v.Changed()
		report(v, 5, Process{Node: "n1", State: Failed})
		select {
		case <-changed:
			t.Error("waiters were woken without a change")
		default:
		}
	})
	var none *View
	if none.Of("n1~a").State != Unknown || none.Changed() != nil {
		t.Error("a nil View has a verdict")
	}
}

func TestWaitersAreWokenByASilenceBeforeItIsConfirmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := new(View)
		report(v, 1, n1(Alive))
		changed := v.Changed()
		report(v, 1, n1(Failed))
		silent := time.Now()
		select {
		case <-changed:
		default:
			t.Error("waiters were not woken")
		}
		if got := v.Of("n1~a"); got != (Verdict{State: Alive}) {
			t.Errorf("before the confirmation: %v", got)
		}
		report(v, 2, n1(Failed))
		if got, want := v.Of("n1~a"), (Verdict{State: Failed, Since: silent.Add(Confirm), Silent: silent}); got != want {
			t.Errorf("after the confirmation: %v, want %v", got, want)
		}
	})
}

func TestAFlappingProcessIsDeclaredFailedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v, absences := new(View), 0
		for range 200 {
			absences += report(v, 5, n1(Alive)) + report(v, 12, n1(Failed))
		}
		if absences != 1 {
			t.Errorf("%d absences, want 1", absences)
		}
		if report(v, 4, n1(Failed)) != 1 {
			t.Error("a longer silence brought no verdict")
		}
		report(v, 601, n1(Alive))
		if report(v, 3, n1(Failed)) != 1 {
			t.Error("wrong verdicts still count after ten steady minutes")
		}
	})
}

func TestARestartIsNoWrongVerdict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := new(View)
		for nonce := range uint64(5) {
			p := Process{Node: "n1", Instance: "a", Nonce: nonce + 1, State: Alive}
			report(v, 5, p)
			if p.State = Failed; report(v, 3, p) != 1 {
				t.Fatalf("crash %d brought no verdict", nonce+1)
			}
		}
	})
}

func TestOnFailureCallsOncePerAbsence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v, calls := new(View), make(chan string, 10)
		go v.OnFailure(t.Context(), func(client string) { calls <- client })
		for absence := range 2 {
			report(v, 1, n1(Alive))
			report(v, 20, Process{Node: "n1", State: Failed})
			report(v, 5, n1(Failed), Process{Node: "n2", Instance: "b", State: Left})
			synctest.Wait()
			if n := len(calls); n != 1 || <-calls != "n1~a" {
				t.Errorf("absence %d: %d calls, want one for n1~a", absence+1, n)
			}
		}
	})
}

func TestANodeIsForgottenOnlyAfterUnbrokenReportsWithoutIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := new(View)
		expect := func(when string, want bool) {
			t.Helper()
			if got := v.Forgotten("n1"); got != want {
				t.Errorf("%s: got %v, want %v", when, got, want)
			}
		}
		report(v, 5)
		expect("just after the first reports", false)
		report(v, 60, n1(Failed))
		expect("while it is listed as failed", false)
		report(v, 5)
		expect("while a new leader has not heard of it", false)
		report(v, 15)
		expect("after that", true)
		time.Sleep(time.Minute)
		expect("without a quorum", false)
		report(v, 5)
		expect("just after the quorum has returned", false)
	})
}

func TestANodeDrainsOnlyWhileCurrentReportsSaySo(t *testing.T) {
	draining := n1(Alive)
	draining.Draining = true
	for name, end := range map[string]func(*View){
		"it exits":          func(v *View) { report(v, 1, n1(Left)) },
		"it is killed":      func(v *View) { report(v, 1, n1(Failed)) },
		"it restarts":       func(v *View) { report(v, 1, Process{Node: "n1", Instance: "b", Nonce: 2, State: Alive}) },
		"the reports cease": func(*View) { time.Sleep(currentFor + time.Second) },
	} {
		synctest.Test(t, func(t *testing.T) {
			var v View
			report(&v, 1, draining)
			if !v.Draining("n1") || v.Draining("n2") {
				t.Errorf("n1 drains: %v, n2 drains: %v", v.Draining("n1"), v.Draining("n2"))
			}
			end(&v)
			if v.Draining("n1") {
				t.Errorf("n1 still drains after %s", name)
			}
		})
	}
}
