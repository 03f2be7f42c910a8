package kafka

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/sources/sourcetest"
)

// process is the network of one process, which can be killed.
type process struct {
	mu    sync.Mutex
	dead  bool
	conns []net.Conn
}

func (p *process) kill() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.dead = true
	for _, c := range p.conns {
		c.Close()
	}
}

// start opens a source in a process of its own. It is a static member with a long session.
func (w *world) start(name string, change ...func(*Options)) (*sourcetest.Reader, *process) {
	w.Helper()
	o, p := w.options(), &process{}
	o.StaticMember, o.Client, o.Member, o.SessionTimeout = true, name, name+".orders", config.Duration(5*time.Minute)
	dial := o.Dial
	o.Dial = func(ctx context.Context, network, to string) (net.Conn, error) {
		c, err := dial(ctx, network, to)
		p.mu.Lock()
		defer p.mu.Unlock()
		switch {
		case err != nil:
			return nil, err
		case p.dead:
			return nil, errors.Join(errors.New("killed"), c.Close())
		}
		p.conns = append(p.conns, c)
		return c, nil
	}
	for _, f := range change {
		f(&o)
	}
	r := sourcetest.Read(w.T, must(New(o)), w.gate)
	w.closing = append(w.closing, func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		if err := r.Source.Close(ctx); err != nil && !p.dead {
			w.Error(err)
		}
	})
	return r, p
}

// members returns the names of the group's members; empty ones are those of dynamic members.
func (w *world) members() (names []string) {
	w.Helper()
	req := kmsg.NewPtrDescribeGroupsRequest()
	req.Groups = []string{"g"}
	resp, err := req.RequestWith(w.ctx, w.client())
	w.check(err)
	for _, m := range resp.Groups[0].Members {
		name := ""
		if m.InstanceID != nil {
			name = *m.InstanceID
		}
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

// together reads with both until cond is true, and returns how long that took.
func together(a, b *sourcetest.Reader, cond func() bool) time.Duration {
	a.T.Helper()
	begin := time.Now()
	for !cond() {
		a.Step(time.Second / 10)
		b.Step(time.Second / 10)
		if time.Since(begin) > 10*time.Minute {
			a.T.Fatalf("did not come about: %v and %v", a.Log, b.Log)
		}
	}
	return time.Since(begin)
}

// Kafka gives a restarted member the assignment of a rebalance that its predecessor did not finish. The fake broker
// would rebalance instead, so the test takes the partition out of the first assignment.
func TestStaticMemberHasAnUnassignedPartitionAssigned(t *testing.T) {
	bubble(t, func(w *world) {
		var once sync.Once
		w.cluster.ControlKey(int16(kmsg.SyncGroup), func(req kmsg.Request) (kmsg.Response, error, bool) {
			once.Do(func() {
				part := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: "orders", Partitions: []int32{0, 1}}}}
				req.(*kmsg.SyncGroupRequest).GroupAssignment[0].MemberAssignment = part.AppendTo(nil)
			})
			return nil, nil, false
		})
		a, _ := w.start("a")
		a.Until("the incomplete assignment", func() bool { return len(a.Assigned) == 2 })
		a.Until("the last partition", func() bool { return len(a.Assigned) == 3 })
	}, kfake.SeedTopics(3, "orders"))
}

// A process that is killed and started again has its partitions back at once. Nothing moves.
func TestKilledNodeGetsItsPartitionsBack(t *testing.T) {
	bubble(t, func(w *world) {
		a, killed := w.start("a")
		b, _ := w.start("b")
		together(a, b, func() bool { return len(a.Assigned) == 2 && len(b.Assigned) == 2 })
		a.For(10 * time.Second)
		before, log := slices.Collect(maps.Keys(a.Assigned)), len(b.Log)
		killed.kill()
		b.For(20 * time.Second)
		a, _ = w.start("a")
		if took := together(a, b, func() bool { return len(a.Assigned) == 2 }); took > 10*time.Second {
			t.Errorf("the partitions came back after %v", took)
		}
		for _, p := range before {
			if _, ok := a.Assigned[p]; !ok {
				t.Errorf("%v has not come back", p)
			}
		}
		if len(b.Log) != log {
			t.Errorf("the other node was interrupted: %v", b.Log[log:])
		}
	}, kfake.SeedTopics(4, "orders"))
}

// The others get the partitions of a node that stops, long before its session ends.
func TestStaticMemberLeaves(t *testing.T) {
	bubble(t, func(w *world) {
		a, _ := w.start("a")
		b, _ := w.start("b")
		together(a, b, func() bool { return len(a.Assigned) == 2 && len(b.Assigned) == 2 })
		a.Close()
		begin := time.Now()
		b.Until("all partitions", func() bool { return len(b.Assigned) == 4 })
		if took := time.Since(begin); took > 10*time.Second {
			t.Errorf("it took %v", took)
		}
		log := len(b.Log)
		b.Source.Rejoin()
		b.Until("them again", func() bool { return len(b.Log) == log+8 })
		if names := w.members(); len(names) != 1 || names[0] == "" {
			t.Errorf("members are %q", names)
		}
	}, kfake.SeedTopics(4, "orders"))
}

// A node that has never joined, because its topic does not exist, stops without an error.
func TestStaticMemberThatNeverJoinedLeaves(t *testing.T) {
	bubble(t, func(w *world) {
		a, _ := w.start("a", func(o *Options) { o.Topics = []string{"bills"} })
		a.For(time.Minute)
		a.Close()
	}, kfake.SeedTopics(1, "orders"))
}

// Two processes with one data directory, one of which is a copy, do not throw each other out.
func TestCopiedStaticMember(t *testing.T) {
	bubble(t, func(w *world) {
		a, _ := w.start("a")
		a.Until("all partitions", func() bool { return len(a.Assigned) == 4 })
		b, _ := w.start("a")
		together(a, b, func() bool { return len(a.Assigned) == 2 && len(b.Assigned) == 2 })
		log := len(a.Log) + len(b.Log)
		a.For(10 * time.Minute)
		b.For(10 * time.Minute)
		if !a.Noticed("member_replaced") || b.Noticed("member_replaced") || len(a.Log)+len(b.Log) != log {
			t.Errorf("notices %v and %v, assignments %v and %v", a.Notices, b.Notices, a.Log, b.Log)
		}
		if names := w.members(); len(names) != 2 || names[0] != "" || names[1] == "" {
			t.Errorf("members are %q", names)
		}
	}, kfake.SeedTopics(4, "orders"))
}

// A node that is started again with other topics gets those, not its former partitions.
func TestStaticMemberWithOtherTopics(t *testing.T) {
	bubble(t, func(w *world) {
		a, killed := w.start("a")
		a.Until("a partition", func() bool { return len(a.Assigned) == 1 })
		killed.kill()
		a, _ = w.start("a", func(o *Options) { o.Topics = []string{"bills"} })
		if p := a.Only(); p.Topic != "bills" {
			t.Errorf("assigned is %v", p)
		}
	}, kfake.SeedTopics(1, "orders", "bills"))
}

// Brokers that cannot let a static member leave get a dynamic one.
func TestStaticMemberNeedsNewBrokers(t *testing.T) {
	f := func(v *kversion.Versions, static bool) {
		t.Helper()
		bubble(t, func(w *world) {
			w.restart(t.TempDir(), v)
			a, _ := w.start("a")
			a.Until("both partitions", func() bool { return len(a.Assigned) == 2 })
			if names := w.members(); len(names) != 1 || names[0] != "" != static {
				t.Errorf("members are %q, want static %v", names, static)
			}
		})
	}
	f(kversion.V2_3_0(), false)
	f(kversion.V2_4_0(), true)
}

// A node that waits for the partitions of a killed one says so.
func TestWaitingToJoinTheGroupIsReported(t *testing.T) {
	bubble(t, func(w *world) {
		dynamic := func(o *Options) { o.StaticMember = false }
		a, killed := w.start("a", dynamic)
		a.Until("its partitions", func() bool { return len(a.Assigned) == 2 })
		killed.kill()
		b, _ := w.start("b", dynamic)
		b.Until("a word", func() bool { return b.Away() != "" })
		if want := "waiting to join group g: a rebalance waits up to 5m0s for dead members"; b.Away() != want {
			t.Fatalf("it says %q, want %q", b.Away(), want)
		}
		b.Until("the partitions", func() bool { return len(b.Assigned) == 2 && b.Away() == "" })
	}, kfake.SeedTopics(2, "orders"))
}
