package node

import (
	"encoding/json"
	"fmt"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/pipeline"
)

// These types are the arguments and responses of the socket commands and HTTP views.

// Status is the answer of /status. Unknown values are null, never 0.
type Status struct {
	Version string            `json:"version"`
	Node    ProcessStatus     `json:"node"`
	Cluster json.RawMessage   `json:"cluster"` // null at cluster.size 0
	Streams []pipeline.Status `json:"streams"`
}

// ProcessStatus is the part of a Status that describes the node itself.
type ProcessStatus struct {
	ID     string   `json:"id"`
	Mode   string   `json:"mode"`     // ingest, both, recovery
	Roles  []string `json:"roles"`    // worker, recovery, voter, standby
	Uptime int64    `json:"uptime_s"` // seconds
	Flow   *string  `json:"flow"`     // nil while pressure is not measured

	Memory *MemoryStatus `json:"memory,omitempty"` // nil without a limit

	// Waiting are keys of the configuration whose changes wait for a restart.
	Waiting []string `json:"waiting_for_restart,omitempty"`

	// Unapplied says why the configuration files are not in effect.
	Unapplied string `json:"config_unapplied,omitempty"`
}

// MemoryStatus is the memory of a node with a limit.
type MemoryStatus struct {
	Used  int64   `json:"used_bytes"`
	Limit int64   `json:"limit_bytes"`
	Scale float64 `json:"scale"` // applied to budgets and queues

	Growth float64 `json:"growth"` // applied to those that are unset
}

func (m *MemoryStatus) String() string {
	text := fmt.Sprintf("memory: %d of %d MiB", m.Used>>20, m.Limit>>20)
	if m.Scale < 1 {
		text += fmt.Sprintf("; budgets and queues are scaled to %.1f%%", 100*m.Scale)
	}
	if m.Growth > 1 {
		text += fmt.Sprintf("; unset budgets and queues have grown to %.0f%%", 100*m.Growth)
	}
	return text
}

// Overview is the answer of /overview: the status of this node, with the streams as all nodes see them.
type Overview struct {
	Status
	Nodes []Summary `json:"nodes"`
}

// Summary describes one node of an Overview.
type Summary struct {
	ID      string   `json:"id"`
	Version string   `json:"version,omitempty"`
	Mode    string   `json:"mode,omitempty"`
	Uptime  int64    `json:"uptime_s,omitempty"`
	Error   string   `json:"error,omitempty"` // why it did not answer
	Waiting []string `json:"waiting_for_restart,omitempty"`

	Config    string `json:"config,omitempty"` // ConfigSame, ConfigDifferent or ConfigUnknown; empty for the node that was asked
	Unapplied string `json:"config_unapplied,omitempty"`
}

// statusAnswer answers askStatus.
type statusAnswer struct {
	Status
	Digests *digests `json:"digests,omitempty"` // nil up to release 0.3.0
}

// ReloadResult is the outcome of a reload.
type ReloadResult struct {
	Changes   []Change      `json:"changes"`
	Waiting   []string      `json:"waiting"`             // keys that wait for a restart, from earlier reloads too
	Restarted []string      `json:"restarted,omitempty"` // streams that had stopped and are running again
	Failed    []FailedStart `json:"failed,omitempty"`
	Warnings  []string      `json:"warnings,omitempty"` // such as edits that wait for an apply

	// unlogged has those of the Warnings that concern a stream during an apply. An apply reloads the nodes before its
	// other steps, so the events would advise an apply long after it has finished.
	unlogged []string
}

// FailedStart is a stream that is not running after a reload.
type FailedStart struct {
	Stream string `json:"stream"`
	Error  string `json:"error"`
}

// Change is a changed option, and when it takes effect.
type Change struct {
	config.Change
	Effect effect `json:"effect"`
}

// LeaveArgs are the arguments of `twgd leave`.
type LeaveArgs struct {
	Node string `json:"node"`
	Drop bool   `json:"drop"`
	Wait bool   `json:"wait"`
}

// TuneArgs set one value. If the key is empty, the settings are only read.
type TuneArgs struct {
	Key   string `json:"key"`
	Value string `json:"value"`
}

// StopArgs are the arguments of `twgd stop`.
type StopArgs struct {
	Wait bool `json:"wait"` // respond once the node has left its cluster, with the outcome
}

// StreamCommand is the socket command that takes a StreamAction, and the first word of the question between nodes:
// "stream <action> <token> <name>".
const StreamCommand = "stream"

// The actions of a StreamAction.
const (
	ActionPing   = "ping"   // only respond
	ActionSync   = "sync"   // store and reload the counts of misfits and rejects
	ActionErase  = "erase"  // look for new erasure requests
	ActionReopen = "reopen" // restart the stream, so that its decoders read the columns again
	ActionPauses = "pauses" // apply the pause markers; the node is busy until its paused sinks have stopped writing
)

// StreamAction asks all nodes to apply an action to a stream.
type StreamAction struct {
	Stream string `json:"stream"`
	Action string `json:"action"`
}

// streamAnswer is one node's answer to an action.
type streamAnswer struct {
	Runs bool `json:"runs"` // the stream is configured on the node
	Busy bool `json:"busy"` // ask again with the same token

	Queries string `json:"queries,omitempty"` // see QueriesDigest
	Follows bool   `json:"follows,omitempty"` // the control log; false up to release 0.4.0
}

// StreamReport sums up the answers of all nodes.
type StreamReport struct {
	Cluster     bool     `json:"cluster"`
	Runs        bool     `json:"runs"` // on at least one node
	Unreachable []string `json:"unreachable"`

	Queries   map[string]string `json:"queries,omitempty"`   // by node that runs the stream
	Followers int               `json:"followers,omitempty"` // how many of those follow the control log
}
