package cluster

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"github.com/stream-arrow/twgd/backup"
	"github.com/stream-arrow/twgd/cluster/membership"
	"github.com/stream-arrow/twgd/fsm"
	"github.com/stream-arrow/twgd/fsm/members"
	"github.com/stream-arrow/twgd/fsm/settings"
)

// planName is the file that says what the first leader on this disk has to write into the log. It
// survives a crash during a founding or a restore. The leader removes it when the log holds
// everything.
const planName = "begin.json"

// startPlan is the content of that file. docs/internals/formats/node-files.md draws it.
type startPlan struct {
	Version     int               `json:"version"`
	ClusterID   members.ClusterID `json:"cluster_id,omitzero"` // zero: keep the tables' own
	Incarnation uint64            `json:"incarnation"`         // 0: one more than the tables say
	Provisional bool              `json:"provisional"`         // the cluster yields to any that is confirmed
	Load        bool              `json:"load"`                // the newest backup that verifies is to be loaded first
	Level       int               `json:"level,omitempty"`     // feature level of a new cluster

	// Format 1 had these names for ClusterID and Provisional.
	Founding    members.ClusterID `json:"founding,omitzero"`
	Presumptive bool              `json:"presumptive,omitempty"`
}

func (o *Options) planPath() string { return filepath.Join(o.Dir, planName) }

func readStartPlan(path string) (startPlan, bool, error) {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return startPlan{}, false, nil
	}
	var b startPlan
	if err == nil {
		err = json.Unmarshal(data, &b)
	}
	if err == nil && b.Version != 1 {
		err = fmt.Errorf("version %d", b.Version)
	}
	if err != nil {
		return startPlan{}, false, fmt.Errorf("cluster: reading %s: %w", path, err)
	}
	b.ClusterID, b.Provisional = cmp.Or(b.ClusterID, b.Founding), b.Provisional || b.Presumptive
	return b, true, nil
}

// found founds a cluster of this node alone.
func (n *Node) found(ctx context.Context, m membership.Action) error {
	b := startPlan{Version: 1, Incarnation: max(m.Incarnation, 1), Provisional: m.Provisional, Level: n.foundingLevel()}
	if n.backupState != nil {
		b.ClusterID = n.backupState.clusterID()
	}
	if b.ClusterID == (members.ClusterID{}) {
		b.ClusterID = newClusterID()
	}
	n.log.Info(m.Text, "cluster_id", b.ClusterID, "provisional", m.Provisional)
	return n.bootstrap(ctx, b)
}

// restore begins the next incarnation from the store.
func (n *Node) restore(ctx context.Context, m membership.Action) error {
	stored, won, err := n.backupState.claimIncarnation(ctx, m.Incarnation)
	if err != nil || !won {
		return nil // the next look at the store shows who has the claim
	}
	n.log.Warn(m.Text, "incarnation", m.Incarnation)
	return n.bootstrap(ctx, startPlan{Version: 1, ClusterID: stored.ClusterID, Incarnation: m.Incarnation, Load: true})
}

// bootstrap writes the plan and makes this server the only voter of a new quorum. After a crash in
// between, the disk has no state and the node starts over, or the first leader reads the file.
func (n *Node) bootstrap(ctx context.Context, b startPlan) error {
	if err := writeJSON(n.o.planPath(), b); err != nil {
		return fmt.Errorf("writing "+planName+": %w", err)
	}
	if err := n.openReplica(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, stepWithin)
	defer cancel()
	if err := n.current().q.Bootstrap(ctx); err != nil {
		return fmt.Errorf("bootstrapping: %w", err)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.hasState = true
	return nil
}

func newClusterID() (c members.ClusterID) {
	rand.Read(c[:]) // never fails
	return c
}

// writeFounding writes into the log what a founding or a restore has decided, as far as the log
// lacks it.
func (l *leader) writeFounding(ctx context.Context) error {
	b, pending, err := readStartPlan(l.options.planPath())
	if err != nil {
		return err
	}
	facts := l.tables.facts()
	if !pending && facts.ClusterID != (members.ClusterID{}) {
		return nil
	}
	if !pending { // crashed before the first command, and the file was lost or never was
		b = startPlan{Version: 1, Incarnation: 1, Provisional: len(l.options.Join) > 0}
	}
	if b.Load {
		if err := l.load(ctx, &b); err != nil {
			return err
		}
	}
	if err := l.writeFoundingFacts(ctx, &b); err != nil {
		return err
	}
	if pending {
		return errors.Join(os.Remove(l.options.planPath()), syncDir(l.options.Dir))
	}
	return nil
}

// writeFoundingFacts proposes the facts of a new cluster, or raises the incarnation of a restored
// one.
func (l *leader) writeFoundingFacts(ctx context.Context, b *startPlan) error {
	facts := l.tables.facts()
	if facts.ClusterID == (members.ClusterID{}) {
		return l.writeNewCluster(ctx, b)
	}
	if b.Incarnation == 0 {
		b.Incarnation = facts.Incarnation + 1
		if err := writeJSON(l.options.planPath(), b); err != nil { // so that a second try does not raise it again
			return fmt.Errorf("cluster: writing "+planName+": %w", err)
		}
	}
	if facts.Incarnation >= b.Incarnation {
		return nil
	}
	return l.change(ctx, members.Command{Op: members.OpIncarnation, Facts: members.Facts{Incarnation: b.Incarnation}})
}

func (l *leader) writeNewCluster(ctx context.Context, b *startPlan) error {
	f := members.Facts{Cluster: l.options.Name, ClusterID: b.ClusterID, Incarnation: max(b.Incarnation, 1), Confirmed: !b.Provisional}
	if f.ClusterID == (members.ClusterID{}) {
		f.ClusterID = newClusterID()
	}
	if l.store != nil && b.ClusterID == (members.ClusterID{}) {
		stored, won, err := l.store.claimIncarnation(ctx, f.Incarnation)
		if err != nil {
			return err
		}
		if !won {
			return fmt.Errorf("according to the backup store, %s claimed incarnation %d, not this node", stored.ServerID, f.Incarnation)
		}
		f.ClusterID = stored.ClusterID
	}
	if b.Level > 0 {
		if err := l.set(ctx, settings.FeatureLevel, strconv.Itoa(b.Level)); err != nil {
			return err
		}
	}
	rand.Read(f.DedupKey[:])
	return l.change(ctx, members.Command{Op: members.OpFound, Facts: f})
}

// load restores the newest backup that verifies, while this node is the only voter. If there is
// none, the tables stay empty.
func (l *leader) load(ctx context.Context, b *startPlan) error {
	info, r, err := l.options.Backups.Newest(ctx, verifySnapshot)
	for _, s := range info.Skipped {
		l.log.Warn("skipping an unreadable backup", "backup", s.Name, "error", s.Err)
	}
	switch {
	case errors.Is(err, backup.ErrNone):
		l.log.Warn("no restorable backup found; starting with empty cluster state")
	case err != nil:
		return fmt.Errorf("reading the newest backup: %w", err)
	default:
		defer r.Close()
		if err := l.q.Restore(ctx, r, info.Plain); err != nil {
			return fmt.Errorf("restoring %s: %w", info.Name, err)
		}
		l.log.Warn("restored from a backup; if the cluster state changed after it, those changes are lost", "backup", info.Name, "index", info.Index)
	}
	b.Load = false
	return writeJSON(l.options.planPath(), b)
}

func verifySnapshot(r io.Reader) error {
	_, err := fsm.Verify(r)
	return err
}

// confirm lets the leader confirm the cluster, so that it yields to no other of its name.
func (n *Node) confirm() {
	if l := n.leads(); l != nil {
		l.confirm.Store(true)
		wake(l.wake)
	}
}
