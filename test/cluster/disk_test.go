//go:build linux && e2e

package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/test/fleet"
	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/netlab"
)

func TestLeaderWithAHangingDiskIsReplaced(t *testing.T) {
	t.Parallel()
	f := fleet.New(t, fleet.Options{Program: suite.Program, Nodes: 3})
	disks := volumes(f)
	f.Form()
	leader := f.Leader(5 * time.Second)
	harness.Must(t, disks[leader].Freeze())
	began := time.Now()
	other := f.Node(others(f, leader)[0])
	if code, out := other.Ask("tune", "recovery.share=0.5"); code != 0 || time.Since(began) > 10*time.Second {
		t.Errorf("after %v tune ends with code %d:\n%s", time.Since(began), code, out)
	}
	other.Until("to see another leader", time.Second, func(v fleet.View) bool { return v.Leader != "" && v.Leader != leader.Name })
	leader.Until("to say that its disk does not answer", 10*time.Second, func(v fleet.View) bool {
		return strings.Contains(strings.Join(v.Alarms, " "), "disk_hangs") && v.Leader != leader.Name
	})
	t.Logf("another leads, and a command was answered, after %v", time.Since(began))
	harness.Must(t, disks[leader].Thaw())
	f.Rest(30*time.Second, 1, 2, 3)
	f.SameSums(30 * time.Second)
}

// volumes gives each node a volume for its data.
func volumes(f *fleet.Fleet) map[*fleet.Node]*netlab.Volume {
	f.Helper()
	all := map[*fleet.Node]*netlab.Volume{}
	for _, n := range f.Nodes {
		v, err := netlab.NewVolume(64 << 20)
		harness.Must(f, err)
		f.Cleanup(func() {
			harness.Must(f, v.Thaw()) // a process that waits for a frozen disk cannot be killed
			if n.Running() {
				n.Kill()
			}
			harness.Must(f, v.Close())
		})
		n.Data, all[n] = v.Dir+"/data", v
	}
	return all
}

// Only the Raft directory of one node lies on the disk that fails.
func TestFailedRaftDirectoryCostsOnlyTheVote(t *testing.T) {
	t.Parallel()
	topic := newTopic(t)
	f := fleet.New(t, fleet.Options{Program: suite.Program, Nodes: 3, Forward: []string{topic.broker}, Streams: []any{topic.stream(t.TempDir())}})
	volume, err := netlab.NewVolume(64 << 20)
	harness.Must(t, err)
	n := f.Node(1) // it founds, and leads
	t.Cleanup(func() { harness.Must(t, volume.Close()) })
	harness.Must(t, errors.Join(os.Mkdir(n.Data, 0o755), os.Mkdir(volume.Dir+"/raft", 0o700), os.Symlink(volume.Dir+"/raft", n.Data+"/raft")))
	f.Form()
	was, err := n.View()
	harness.Must(t, err)
	y := f.Tenancy()
	harness.Must(t, volume.Fail())

	without := func() {
		t.Helper()
		f.Serves(y, 10*time.Second)
		n.Until("to say that its directory fails", 20*time.Second, func(v fleet.View) bool {
			return strings.Contains(strings.Join(v.Alarms, " "), "disk_failed: "+n.Data+"/raft") && v.Leader != n.Name
		})
		topic.flows(n)
	}
	without()
	f.Leader(5*time.Second).Until("to count one vote less", 20*time.Second, func(v fleet.View) bool {
		return v.State == "degraded" && v.Tolerance != nil && *v.Tolerance == 0
	})
	n.Kill()
	n.Start()
	without()
	harness.Must(t, volume.Repair())
	f.Rest(60*time.Second, 1, 2, 3)
	n.Until("to be the server that it was, without an alarm", 20*time.Second, func(v fleet.View) bool {
		return v.ServerID == was.ServerID && !strings.Contains(strings.Join(v.Alarms, " "), "disk_")
	})
	f.SameSums(30 * time.Second)
	f.Stop()
}

// topic has a partition for each of three nodes, on a broker in memory.
type topic struct {
	t      *testing.T
	broker string
	client *kgo.Client
}

func newTopic(t *testing.T) *topic {
	t.Helper()
	c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(3, "orders"))
	harness.Must(t, err)
	t.Cleanup(c.Close)
	p := &topic{t: t, broker: c.ListenAddrs()[0]}
	p.client, err = kgo.NewClient(kgo.SeedBrokers(p.broker), kgo.DefaultProduceTopic("orders"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	harness.Must(t, err)
	t.Cleanup(p.client.Close)
	return p
}

// stream takes the topic into a directory that all nodes share.
func (p *topic) stream(dir string) any {
	return map[string]any{"name": "orders",
		"source": map[string]any{"kafka": map[string]any{"brokers": []string{p.broker}, "topics": []string{"orders"}, "group": "orders", "session_timeout": "6s"}},
		"raw":    map[string]any{"to": "file://" + dir, "shared": true}}
}

// flows sends records to each partition, and waits until the node has stored those of its own.
func (p *topic) flows(n *fleet.Node) {
	p.t.Helper()
	stored := func() (sum int64, seen string) {
		_, body, err := n.Get("/status")
		var s struct {
			Streams []struct {
				Partitions []struct {
					Next *int64 `json:"raw_next"`
				}
			}
		}
		if err == nil {
			err = json.Unmarshal(body, &s)
		}
		if err != nil || len(s.Streams) == 0 {
			return 0, fmt.Sprint(err)
		}
		for _, x := range s.Streams[0].Partitions {
			if x.Next != nil {
				sum += *x.Next
			}
		}
		return sum, fmt.Sprintf("%.2000s", body)
	}
	begin, _ := stored()
	harness.Await(p.t, "records to flow through "+n.Name, 40*time.Second, func() (string, bool) {
		for range 3 {
			harness.Must(p.t, p.client.ProduceSync(p.t.Context(), kgo.StringRecord("{}")).FirstErr())
		}
		now, seen := stored()
		return seen, now >= begin+10
	})
}
