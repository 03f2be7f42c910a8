package kafka

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/process/liveness"
	"github.com/stream-arrow/twgd/sources/sourcetest"
)

// pair is a group of two nodes, of which b hears the cluster's verdict on a.
type pair struct {
	a, b   *sourcetest.Reader
	ofA    *process
	state  atomic.Value // liveness.State of a; Unknown stands for a lost quorum
	leaves atomic.Int32 // LeaveGroup requests
	log    bytes.Buffer // of b
}

func (w *world) pair(static bool) *pair {
	p, peers := &pair{}, new(liveness.View)
	p.state.Store(liveness.Alive)
	ctx, stop := context.WithCancel(w.ctx)
	w.closing = append(w.closing, stop)
	go func() {
		for i := 0; sleep(ctx, time.Second, nil) == nil; i++ {
			restarting := liveness.Process{Node: "c", Instance: "1", State: []liveness.State{liveness.Alive, liveness.Left}[i/10%2]}
			if s := p.state.Load().(liveness.State); s != liveness.Unknown {
				peers.Update(time.Now(), []liveness.Process{{Node: "a", Instance: "1", Nonce: 1, State: s}, restarting})
			}
		}
	}()
	w.cluster.ControlKey(int16(kmsg.LeaveGroup), func(kmsg.Request) (kmsg.Response, error, bool) {
		p.leaves.Add(1)
		return nil, nil, false
	})
	p.a, p.ofA = w.start("a", func(o *Options) {
		o.Client, o.StaticMember, o.SessionTimeout = "a~1", static, config.Duration(time.Minute)
	})
	p.b, _ = w.start("b", func(o *Options) {
		o.Client, o.Peers, o.Log = "b~1", peers, slog.New(slog.NewTextHandler(&p.log, nil))
	})
	together(p.a, p.b, p.even)
	return p
}

func (p *pair) even() bool { return len(p.a.Assigned) == 2 && len(p.b.Assigned) == 2 }

// kill ends a, and returns how long b takes to get all partitions.
func (p *pair) kill(verdict liveness.State) time.Duration {
	p.ofA.kill()
	p.state.Store(verdict)
	begin := time.Now()
	p.b.Until("all partitions", func() bool { return len(p.b.Assigned) == 4 })
	return time.Since(begin)
}

// run reads with both nodes for a time.
func (p *pair) run(d time.Duration) {
	end := time.Now().Add(d)
	together(p.a, p.b, func() bool { return time.Now().After(end) })
}

func TestPartitionsMoveAtTheVerdict(t *testing.T) {
	for name, c := range map[string]struct {
		static      bool
		verdict     liveness.State
		least, most time.Duration
	}{
		"a static member failed":  {true, liveness.Failed, liveness.Confirm, 5 * time.Second},
		"a dynamic member failed": {false, liveness.Failed, liveness.Confirm, 5 * time.Second},
		"a member left silently":  {true, liveness.Left, 0, 3 * time.Second},
		"no quorum":               {true, liveness.Unknown, 55 * time.Second, 65 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(w *world) {
				if took := w.pair(c.static).kill(c.verdict); took < c.least || took > c.most {
					t.Errorf("the partitions moved after %v, want %v to %v", took, c.least, c.most)
				}
			}, kfake.SeedTopics(4, "orders"))
		})
	}
}

func TestTheEventOfAnEvictionNamesTheRemovedNode(t *testing.T) {
	bubble(t, func(w *world) {
		p := w.pair(true)
		p.kill(liveness.Failed)
		if n := strings.Count(p.log.String(), `msg="removed node a from the consumer group"`); n != 1 {
			t.Errorf("%d events, want 1:\n%s", n, &p.log)
		}
	}, kfake.SeedTopics(4, "orders"))
}

func TestEvictionIsRetried(t *testing.T) {
	bubble(t, func(w *world) {
		p, until := w.pair(true), time.Now().Add(20*time.Second)
		w.cluster.ControlKey(int16(kmsg.DescribeGroups), func(kmsg.Request) (kmsg.Response, error, bool) {
			w.cluster.KeepControl()
			if time.Now().After(until) {
				return nil, nil, false
			}
			return nil, errors.New("cut"), true
		})
		if took := p.kill(liveness.Failed); took < 20*time.Second || took > 30*time.Second {
			t.Errorf("the partitions moved after %v, want soon after 20s", took)
		}
	}, kfake.SeedTopics(4, "orders"))
}

// A node that reaches Kafka but not its cluster rejoins, and is then left alone.
func TestWronglyRemovedMemberRejoinsAndStays(t *testing.T) {
	for name, silence := range map[string]int{"cut off": 120, "flapping": 8} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(w *world) {
				p := w.pair(true)
				for range 120 / silence {
					p.state.Store(liveness.Failed)
					p.run(time.Duration(silence) * time.Second)
					p.state.Store(liveness.Alive)
					p.run(3 * time.Second)
				}
				if n := p.leaves.Load(); n != 1 || !p.even() || p.a.Noticed("member_replaced") {
					t.Errorf("%d removals, want 1; assignments %v and %v, notices %v", n, p.a.Log, p.b.Log, p.a.Notices)
				}
			}, kfake.SeedTopics(4, "orders"))
		})
	}
}

func TestDeniedEvictionWarnsOnceAndWaitsForTheTimeout(t *testing.T) {
	var p *pair
	bubble(t, func(w *world) {
		p = w.pair(true)
		w.cluster.ControlKey(int16(kmsg.DescribeGroups), func(req kmsg.Request) (kmsg.Response, error, bool) {
			w.cluster.KeepControl()
			resp := req.ResponseKind().(*kmsg.DescribeGroupsResponse)
			resp.Groups = []kmsg.DescribeGroupsResponseGroup{{Group: "g", ErrorCode: kerr.GroupAuthorizationFailed.Code}}
			return resp, nil, true
		})
		if took := p.kill(liveness.Failed); took < 55*time.Second {
			t.Errorf("the partitions moved after %v", took)
		}
	}, kfake.SeedTopics(4, "orders"))
	if n := strings.Count(p.log.String(), "cannot remove failed nodes"); n != 1 {
		t.Errorf("%d warnings, want 1:\n%s", n, &p.log)
	}
}
