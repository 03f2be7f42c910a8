// Package liveness tells streams which processes of the cluster have failed or left, so that they
// can take over their work without waiting for a timeout.
//
// A verdict is a hint. A process that cannot reach the leader counts as failed although it runs, so
// every takeover must be fenced, and must not be repeated in quick succession.
package liveness

import (
	"context"
	"sync"
	"time"
)

// State is what the cluster knows of a process.
type State uint8

// The states.
const (
	Unknown State = iota // there is no quorum, or the cluster does not know the process
	Alive                // it runs, or is still stopping its streams
	Failed               // it has fallen silent
	Left                 // it has stopped its streams and exited
)

func (s State) String() string { return [...]string{"unknown", "alive", "failed", "left"}[s] }

// Verdict is the state of a process after damping.
type Verdict struct {
	State State
	// Since is when this node learned that the process is gone. It identifies one absence: it
	// changes only after the process has been seen alive again.
	Since time.Time
	// Silent is when reports began to call the process failed, or zero if it has left without that. The nodes
	// can confirm a failure about a second apart. Unless reports are delayed, this time precedes the verdict of any of them.
	Silent time.Time
}

// Gone reports whether the work of the process should be taken over.
func (v Verdict) Gone() bool { return v.State == Failed || v.State == Left }

// Process is one entry of the leader's report.
type Process struct {
	Node     string
	Instance string // empty if the leader does not know it
	Nonce    uint64 // differs after each restart; 0 if the leader does not know it
	State    State
	Draining bool // it is Alive, and exits once its streams have stopped
}

// currentFor is how long a report counts. The leader sends one every second.
const currentFor = 3 * time.Second

// View holds the current verdicts. The zero value is ready, and a nil View knows nothing. All
// methods are safe for concurrent use.
type View struct {
	mu      sync.Mutex
	history history
	changed chan struct{}
}

// Update takes a report that a leader with a quorum made at now.
func (v *View) Update(now time.Time, report []Process) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.history.update(now, report) && v.changed != nil {
		close(v.changed)
		v.changed = nil
	}
}

// Of returns the verdict on a client id, <node>~<instance>. A node's name alone stands for all of
// its processes: it is alive if one of them is.
func (v *View) Of(client string) Verdict {
	if v == nil {
		return Verdict{}
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.history.verdict(time.Now(), client)
}

// Forgotten reports whether a node is no member of the cluster. It is false while that is unknown.
func (v *View) Forgotten(node string) bool {
	if v == nil {
		return false
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.history.forgotten(time.Now(), node)
}

// Draining reports whether a process of a node is draining its streams. Such a node runs, but may no longer report its status.
func (v *View) Draining(node string) bool {
	if v == nil {
		return false
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.history.draining(time.Now(), node)
}

// Changed returns a channel that is closed when the next report changes a verdict, or begins to call
// a process failed. Call it before Of, so that no change is missed. Verdicts that become Unknown for
// lack of reports do not close it.
func (v *View) Changed() <-chan struct{} {
	if v == nil {
		return nil
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.changed == nil {
		v.changed = make(chan struct{})
	}
	return v.changed
}

// OnFailure calls f with the client id of each process that fails, once per absence, until ctx
// ends. It leaves out processes whose instance this node has never learned.
func (v *View) OnFailure(ctx context.Context, f func(client string)) {
	var handled map[string]time.Time
	for {
		changed := v.Changed()
		v.mu.Lock()
		failed := v.history.failed()
		v.mu.Unlock()
		for client, since := range failed {
			if !handled[client].Equal(since) && v.Of(client).Gone() {
				f(client)
			}
		}
		handled = failed
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}
