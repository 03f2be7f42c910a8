package quorum

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// A leader whose disk does not answer gives way. Raft sends heartbeats beside its main loop, which
// waits for the disk.
func TestLeaderWithAHangingDiskStepsDown(t *testing.T) {
	for what, write := range map[string]func(l, other *node){
		"an entry": func(l, _ *node) { _ = l.set("a", "2") },
		"a term": func(l, other *node) {
			to := raft.ServerID(l.id)
			req := &raft.RequestVoteRequest{RPCHeader: other.q.transport.header(), Term: l.q.State().Term + 1, LeadershipTransfer: true}
			_ = other.q.transport.RequestVote(to, raft.ServerAddress(to), req, &raft.RequestVoteResponse{})
		},
	} {
		t.Run(what, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				_, nodes := three(t)
				var f faults
				nodes[0].tamper = f.on
				grow(t, 3, nodes...)
				l := nodes[0]
				l.mustSet("a", "1")
				agree(t, l, nodes...)
				release := f.hang()
				defer release()
				began := time.Now()
				go write(l, nodes[1])
				w := leaderOf(t, others(nodes, l)...)
				if d := time.Since(began); d > 10*time.Second {
					t.Errorf("another leads after %v", d)
				}
				w.mustSet("a", "3")
				if s := l.q.State(); !s.DiskHangs || s.Leader || s.LeaderID == l.id {
					t.Fatalf("the state is %+v", s)
				}
				refused(t, l.set("a", "4"), ErrDiskHangs)
				release()
				within(t, 5*time.Second, "it follows", func() bool { return l.get("a") == "3" && l.q.State().LeaderID == w.id })
				if l.q.State().DiskHangs {
					t.Fatal("it still says that its disk does not answer")
				}
			})
		})
	}
}

// The only voter goes on after its disk hung, and waiting callers get an answer before that.
func TestSoleVoterRecoversFromAHangingDisk(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNode(t, newMesh(), "n1")
		var f faults
		n.tamper = f.on
		n.start()
		ok(t, n.q.Bootstrap(t.Context()))
		n.mustSet("a", "1")
		term := n.q.State().Term
		release := f.hang()
		defer release()
		refused(t, n.set("a", "2"), ErrUnknown)
		time.Sleep(time.Minute)
		release()
		leaderOf(t, n).mustSet("b", "1")
		if s := n.q.State(); s.Term != term || n.get("a") != "2" {
			t.Fatalf("the setting is %q, the state %+v", n.get("a"), s)
		}
	})
}
