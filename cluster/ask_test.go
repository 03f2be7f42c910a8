package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func TestAsk(t *testing.T) {
	bubble(t, func(l *lab) {
		for i := range 3 {
			name := fmt.Sprintf("n%d", i+1)
			l.run(name, func(o *Options) {
				o.Answer = func(_ context.Context, question string) ([]byte, error) {
					if question == "refuse" {
						return nil, errors.New(name + " refuses")
					}
					return []byte(name + " " + strings.Repeat(question, 1<<20)), nil
				}
			})
		}
		l.until(time.Minute, "three voters", func() bool { return l.all("n1 n2 n3") })
		f := func(question, want string) {
			t.Helper()
			got := ""
			for _, r := range l.procs["n2"].n.Ask(l.ctx, question) {
				text := "nothing"
				if r.Err == nil {
					text = string(r.Body[:4]) + fmt.Sprint(len(r.Body))
				} else if strings.HasSuffix(r.Err.Error(), "refuses") {
					text = "refuses"
				}
				got += r.Node + ": " + text + "; "
			}
			if got != want {
				t.Errorf("%s: %s, want %s", question, got, want)
			}
		}
		f("xyz", "n2: n2 x3145731; n1: n1 x3145731; n3: n3 x3145731; ")
		f("refuse", "n2: refuses; n1: refuses; n3: refuses; ")
		l.procs["n3"].kill()
		begin := time.Now()
		f("x", "n2: n2 x1048579; n1: n1 x1048579; n3: nothing; ")
		if took := time.Since(begin); took > askFor {
			t.Errorf("it took %s", took)
		}
	})
}

func TestAskReportsANodeAsDownOnlyIfTheLeaderDoes(t *testing.T) {
	bubble(t, func(l *lab) {
		l.three()
		down := func(want string) {
			t.Helper()
			var names []string
			for _, r := range l.procs["n1"].n.Ask(l.ctx, "any") {
				if r.Down {
					names = append(names, r.Node)
				}
			}
			if got := strings.Join(names, " "); got != want {
				t.Errorf("the nodes %q are down, want %q", got, want)
			}
		}
		down("") // all refuse the question
		l.procs["n3"].term()
		down("n3") // it is still listed as terminating
		l.run("n3")
		l.until(time.Minute, "n3 is back", func() bool { return l.procs["n1"].state() == "ok" })
		l.procs["n3"].kill()
		down("") // the leader has not noticed yet
		time.Sleep(6 * time.Second)
		down("n3")
		l.net.Isolate("n1")
		time.Sleep(10 * time.Second)
		down("") // n2 may be running with a quorum
	})
}

func TestAskPeersNeedsNoLeader(t *testing.T) {
	bubble(t, func(l *lab) {
		for _, name := range []string{"n1", "n2"} { // n3 is silent, so no cluster is founded
			l.run(name, func(o *Options) {
				o.Answer = func(context.Context, string) ([]byte, error) { return []byte(name), nil }
			})
		}
		if got := fmt.Sprintf("%s", l.procs["n2"].n.AskPeers(l.ctx, "name")); !strings.Contains(got, "n1") {
			t.Errorf("the answers are %s", got)
		}
	})
}

func TestDigestsReachAllNodes(t *testing.T) {
	bubble(t, func(l *lab) {
		var digest, seen atomic.Value
		digest.Store("")
		l.run("n1", func(*Options) {})
		l.run("n2", func(o *Options) { o.Digest = func() string { return digest.Load().(string) } })
		l.run("n3", func(o *Options) {
			o.Observe = func(list []ProcessStatus) {
				text := ""
				for _, p := range list {
					text += p.Node + "=" + p.Digest + " "
				}
				seen.Store(text)
			}
		})
		for _, d := range []string{"first", "second"} {
			digest.Store(d)
			l.until(time.Minute, "n3 has the digest of n2", func() bool { return seen.Load() == "n1= n2="+d+" n3= " })
		}
	})
}
