package pipeline

import (
	"context"
	"errors"
	"log/slog"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/internal/apply"
	"github.com/stream-arrow/twgd/pipeline/internal/rebuild"
)

// RebuildOptions control RawReader.Rebuild and RawReader.Retype.
type RebuildOptions struct {
	Topic        string // empty for all topics
	Partial      bool   // start even if some rows cannot be rebuilt
	AllowRejects bool   // remove rows whose records are now rejected
	AllowLoss    bool   // discard rows that raw cannot reproduce, if they are in the way
	From, To     string // offsets or times that limit Rebuild; To is exclusive
	SpoolDir     string // for files that await upload; empty for the system's temporary directory

	// ConfigHash identifies the configuration. If it is set, an interrupted rebuild with the same one is continued.
	ConfigHash string

	// Progress receives a description of the current step. SyncCounts calls Stream.SyncCounts on the
	// running nodes. Both may be nil.
	Progress   func(step string)
	SyncCounts func(context.Context)

	// Log gets the warnings of sinks. It may be nil.
	Log *slog.Logger

	// Reopen is like RetypeRequest.Reopen. Rebuild calls it after it has recorded the plan of a derived
	// table, and when it has repaired or reshaped the destination. It may be nil if no node is running.
	Reopen func(context.Context) error
}

// RebuiltSink describes the rebuild of one sink.
type RebuiltSink = rebuild.Result

// RebuildResult describes what was changed. It is also valid after an error.
type RebuildResult struct {
	Complete   bool            `json:"complete"`
	Found      []string        `json:"found,omitempty"` // damage, and differences from the configuration
	Columns    []RetypedColumn `json:"columns,omitempty"`
	Statements []string        `json:"statements,omitempty"` // that altered tables
	Sinks      []RebuiltSink   `json:"sinks,omitempty"`
	Problems   []string        `json:"problems,omitempty"` // in addition to those of the sinks
}

// RetypeRequest names a top-level column and its new type.
type RetypeRequest struct {
	Column       string
	Type         column.Type // zero for the type in decode.value.columns
	AllowMisfits bool        // accept a type that most stored values do not fit

	// Reopen is called after the type is stored. It must not return nil while any process still writes
	// the stream's sinks with a decoder that was created before the call.
	Reopen func(context.Context) error
}

// RetypedColumn is the change of a column in one topic.
type RetypedColumn struct {
	Topic  string `json:"topic"`
	Column string `json:"column"`
	From   string `json:"from"`
	To     string `json:"to"`
}

// Rebuild makes a sink equal to a fresh load of raw, even if it is damaged or was written with other options. Nodes may
// be running. It returns a *RequestError if it refuses to start or has to yield, and can be repeated after any error.
func (s *RawReader) Rebuild(ctx context.Context, sink string, o RebuildOptions) (RebuildResult, error) {
	result, err := s.forApply().Rebuild(ctx, sink, o.request())
	return rebuildResult(result), exported(err)
}

// Retype changes the type of a column and rebuilds all typed sinks of the stream. See Rebuild.
func (s *RawReader) Retype(ctx context.Context, q RetypeRequest, o RebuildOptions) (RebuildResult, error) {
	o.Reopen = q.Reopen
	result, err := s.forApply().Retype(ctx, column.Field{Name: q.Column, Type: q.Type}, q.AllowMisfits || o.AllowRejects, o.request())
	return rebuildResult(result), exported(err)
}

func (o RebuildOptions) request() apply.Request {
	return apply.Request{Topic: o.Topic, From: o.From, To: o.To, Partial: o.Partial, AllowRejects: o.AllowRejects, AllowLoss: o.AllowLoss,
		RejectsRemedy: "use --allow-rejects", Token: o.ConfigHash,
		SpoolDir: o.SpoolDir, Progress: o.Progress, SyncCounts: o.SyncCounts, Reopen: o.Reopen, Log: o.Log}
}

func rebuildResult(r apply.Result) RebuildResult {
	out := RebuildResult{Complete: r.Complete, Found: r.Found, Statements: r.Statements, Sinks: r.Sinks, Problems: r.Problems}
	for _, c := range r.Columns {
		out.Columns = append(out.Columns, RetypedColumn{c.Topic, c.Name, c.From, c.To})
	}
	return out
}

// exported makes a refusal of the executor match *RequestError.
func exported(err error) error {
	if refused, ok := errors.AsType[*change.RequestError](err); ok {
		return &RequestError{Unsafe: refused.Unsafe, Text: err.Error()}
	}
	return err
}
