package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"time"

	"github.com/stream-arrow/twgd/backup"
	"github.com/stream-arrow/twgd/cluster"
	"github.com/stream-arrow/twgd/cluster/rpc"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
	"github.com/stream-arrow/twgd/fsm/settings"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/process/liveness"
	"github.com/stream-arrow/twgd/internal/process/notice"
	"github.com/stream-arrow/twgd/internal/table/committer"
	"github.com/stream-arrow/twgd/pipeline"
)

// clusterNode connects the cluster node to the streams and commands of this process. It is nil at
// cluster.size 0.
type clusterNode struct {
	node  *cluster.Node
	store objstore.Bucket // backups; nil if none are configured
	peers liveness.View

	commits  committer.Router
	notices  *notice.Board
	balancer pipeline.Balancer
}

// openCluster creates the cluster node. It listens, but takes no part before run. At cluster.size 0
// it returns nil.
func openCluster(n *Node) (_ *clusterNode, err error) {
	if n.cfg.Cluster.Size == 0 {
		return nil, nil
	}
	p := &clusterNode{}
	defer func() {
		if err != nil {
			err = errors.Join(err, p.close())
		}
	}()
	o := ClusterOptions(n.cfg, n.log)
	o.Instance, o.Found, o.Joining, o.Registerer = n.random(), n.options.Found, n.options.Join, n.registry
	o.Answer = n.answer
	o.Commit = p.commits.Serve
	p.commits.Call, p.commits.MaxBody = p.callCommitter, rpc.MaxBody
	o.Digest = n.agreement.ownSummary
	o.Observe = func(list []cluster.ProcessStatus) {
		n.agreement.processes.Store(&list)
		p.observe(list)
	}
	p.notices = notice.NewBoard(func(topic string) { p.node.Notify(topic) })
	o.Noticed = func(d cluster.Notices) { p.notices.Receive(notice.Delivery(d)) }
	o.Stop = func(reason error) { n.log.Info("node shutting down", "reason", reason); n.end() }
	if o.Backups, p.store, err = BackupPlace(n.cfg, n.log); err != nil {
		return nil, err
	}
	if adjust := n.options.AdjustCluster; adjust != nil {
		adjust(&o)
	}
	if p.node, err = cluster.New(o); err != nil {
		return nil, err
	}
	return p, nil
}

// run takes part in the cluster until ctx ends, and calls end when that is over. The caller calls
// wait when its streams have drained; wait returns when the node has handed over its duties.
func (p *clusterNode) run(ctx context.Context, end func()) (wait func() error) {
	if p == nil {
		return func() error { return nil }
	}
	drained, ended := make(chan struct{}), make(chan error, 1)
	go func() {
		err := p.node.Run(ctx, drained)
		end()
		ended <- err
	}()
	return func() error {
		close(drained)
		return errors.Join(<-ended, p.close())
	}
}

// abandon releases a cluster node that will not be run.
func (p *clusterNode) abandon() error {
	if p == nil {
		return nil
	}
	return errors.Join(p.node.Close(), p.close())
}

func (p *clusterNode) close() error {
	if p == nil || p.store == nil {
		return nil
	}
	return p.store.Close()
}

// ClusterOptions makes the options that the configuration file determines, for a running node and
// for commands on a stopped one.
func ClusterOptions(cfg *nodeconfig.Config, log *slog.Logger) cluster.Options {
	return cluster.Options{Config: cfg.Cluster, Node: cfg.Node.ID, Ordinal: ordinal(cfg), Mode: cfg.Node.Mode, Dir: cfg.Node.DataDir,
		Grace: time.Duration(cfg.Node.ShutdownGrace), Log: log}
}

// ordinal returns the node's number. A node of mode recovery has one only if node.ordinal sets it,
// because such nodes come and go with the work.
func ordinal(cfg *nodeconfig.Config) int {
	if cfg.Node.Mode == nodeconfig.ModeRecovery && cfg.Node.Ordinal == (cluster.Ordinal{}) {
		return -1
	}
	return cfg.Node.Ordinal.Of(cfg.Node.ID)
}

// BackupPlace opens the configured backup store. It returns nil if there is none.
func BackupPlace(cfg *nodeconfig.Config, log *slog.Logger) (*backup.Place, objstore.Bucket, error) {
	if cfg.Cluster.Backup.To == "" {
		return nil, nil, nil
	}
	spool, err := cfg.SpoolDir()
	if err != nil {
		return nil, nil, err
	}
	place, bucket, err := openBackups(context.Background(), &cfg.Cluster, spool, log)
	if err != nil {
		return nil, nil, fmt.Errorf("opening cluster.backup.to: %w", err)
	}
	return place, bucket, nil
}

// status returns the cluster's part of /status: null at cluster.size 0.
func (p *clusterNode) status() (json.RawMessage, error) {
	if p == nil {
		return nil, nil
	}
	return json.Marshal(p.node.Status())
}

// coordinate lets streams share their work with other nodes, through the cluster's leases and dedup
// set.
func (p *clusterNode) coordinate(o *pipeline.Options) {
	o.Leases, o.Shared, o.RecoveryShare = p.node.Leases(), true, p.recoveryShare
	o.Peers, o.Notices, o.Balancer = &p.peers, p.notices, &p.balancer
	o.Commits = &p.commits
	o.Dedup = &pipeline.DedupSet{Proposer: p.node.Dedup(), Key: p.node.DedupKey, Stats: p.node.DedupStats, Starting: p.node.Starting, Leader: p.node.DedupLeader()}
}

// callCommitter implements committer.Router.Call.
func (p *clusterNode) callCommitter(ctx context.Context, node string, body []byte) ([]byte, error) {
	answer, err := p.node.CallCommit(ctx, node, body)
	if errors.Is(err, cluster.ErrNotCalled) {
		err = errors.Join(err, committer.ErrNotDelivered)
	}
	return answer, err
}

var processStates = map[cluster.ProcessState]liveness.State{
	cluster.ProcessRunning: liveness.Alive, cluster.ProcessSilent: liveness.Failed, cluster.ProcessExited: liveness.Left,
}

// observe passes the leader's list of processes to the streams.
func (p *clusterNode) observe(list []cluster.ProcessStatus) {
	report := make([]liveness.Process, len(list))
	for i, x := range list {
		report[i] = liveness.Process{Node: x.Node, Instance: x.Instance, Nonce: x.Nonce, State: processStates[x.State], Draining: x.Draining}
	}
	p.peers.Update(time.Now(), report)
}

// stopsInOrder reports whether another node is draining its streams, or has exited after that.
func (p *clusterNode) stopsInOrder(node string) bool {
	return p != nil && (p.peers.Draining(node) || p.peers.Of(node).State == liveness.Left)
}

// recoveryShare returns the part of its time that recovery may use, as `twgd tune recovery.share`
// sets it for all nodes.
func (p *clusterNode) recoveryShare() float64 {
	share, err := strconv.ParseFloat(p.node.Settings()[settings.Share], 64)
	if err != nil {
		return 1
	}
	return share
}
