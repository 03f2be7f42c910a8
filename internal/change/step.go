// Package change decides what makes the sinks of a stream follow its configuration, and stores what that decision needs.
//
// Package pipeline gathers the Facts, Decide turns them into steps without any I/O, and pipeline runs the steps.
// docs/formats/changes.md describes the stored objects.
package change

import (
	"context"
	"log/slog"
	"time"

	"github.com/stream-arrow/twgd/internal/period"
	"github.com/stream-arrow/twgd/internal/record"
)

// The kinds of steps that Decide makes. A step of another kind brings its own Run.
const (
	Retype  = "retype"  // store a column's declared type
	Rewrite = "rewrite" // write the rows of a sink again, in one pass
	Keep    = "keep"    // accept that the existing rows of a sink do not follow an edit
	Fill    = "fill"    // write the records that a sink has never had
	Reload  = "reload"  // put the files into effect on the running nodes
)

// Phase orders the steps of a stream.
type Phase int

// The phases, in the order in which they run.
const (
	BeforeReload Phase = iota - 1
	Sinks
	AfterSinks
)

// Step is one line of a plan.
type Step struct {
	Kind    string   `json:"kind"`
	Sink    string   `json:"sink,omitempty"`
	Text    string   `json:"text"`
	Reasons []string `json:"reasons,omitempty"`
	Records int64    `json:"records,omitempty"` // the offsets of raw that it reads

	Blocked  string   `json:"blocked,omitempty"`  // why it cannot run, and what to do
	Loss     []string `json:"loss,omitempty"`     // what it discards that raw cannot reproduce
	Optional bool     `json:"optional,omitempty"` // it runs with each apply, and does not count as pending

	Outcome string `json:"outcome,omitempty"` // set once it has run

	Phase Phase `json:"-"`
	// Spans limits a Rewrite. If it is nil, all offsets are rewritten.
	Spans map[record.Partition]record.SpanSet `json:"-"`
	// Run must be safe to repeat.
	Run func(context.Context) (outcome string, err error) `json:"-"`
}

// Options are the choices and the surroundings of one plan.
type Options struct {
	Range       period.Range // of the records that are rewritten
	NewRowsOnly bool
	AllowLoss   bool

	Nodes    Nodes
	Findings []Finding // set while the facts are gathered
	SpoolDir string
	Progress func(text string)
	Log      *slog.Logger
}

// Nodes reaches the nodes that run a stream. Its functions do nothing if there are none.
type Nodes struct {
	Running bool     // a node runs the stream, or will after a reload
	Stale   []string // nodes that have the files, and have not loaded them
	Refusal string   // why the nodes prevent all changes

	Reload     func(context.Context) error
	Reopen     func(context.Context) error // restarts the stream
	SyncCounts func(context.Context)
}

// Finding is what is stored of an audit's finding. It has no keys or values.
type Finding struct {
	Kind      string       `json:"kind"`
	Sink      string       `json:"sink,omitempty"`
	Topic     string       `json:"topic,omitempty"`
	Partition *int32       `json:"partition,omitempty"`
	Span      *record.Span `json:"span,omitempty"`
	At        time.Time    `json:"at"` // when the audit began
}
