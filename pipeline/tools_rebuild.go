package pipeline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/migration"
	"github.com/stream-arrow/twgd/pipeline/internal/rebuild"
	"github.com/stream-arrow/twgd/pipeline/tables"
	"github.com/stream-arrow/twgd/sinks"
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

// Rebuild makes a sink equal to a fresh load of raw, even if it is damaged or was written with other options. Nodes may
// be running. It returns a *RequestError if it refuses to start or has to yield, and can be repeated after any error.
func (s *RawReader) Rebuild(ctx context.Context, sink string, o RebuildOptions) (RebuildResult, error) {
	return s.rebuildAndSettle(ctx, sink, rebuildRequest{RebuildOptions: o, Token: o.ConfigHash, InPlace: true})
}

// rebuildRequest describes the rebuild of one sink.
type rebuildRequest struct {
	RebuildOptions
	// Spans is nil for all offsets. Those that the sink has lost are added. Like From and To, it is ignored if the
	// damage or the change concerns all rows.
	Spans     rebuild.Offsets
	Retyped   []string // columns whose stored type was changed
	Rekeyed   bool     // as in ability.Goal
	KeepPlans bool     // records keep the queries that applied to them
	InPlace   bool     // replace a table only if necessary
	InNode    bool     // it gives way to commands
	Migrates  bool     // it is that of a migrator
	Token     string   // as ConfigHash
}

func (s *RawReader) rebuildSink(ctx context.Context, sink string, q rebuildRequest) (RebuildResult, error) {
	r, err := s.newRebuilder(ctx, sink, q, false)
	if err != nil {
		return RebuildResult{}, q.yielded(err)
	}
	defer r.close()
	found, err := r.inspect(ctx)
	if err == nil {
		r.result.Problems, err = q.admit(r.sink, found)
	}
	if err == nil {
		err = r.run(ctx, found)
	}
	if err != nil && !errors.As(err, new(*RequestError)) {
		err = fmt.Errorf("sink %s: %w", sink, err)
	}
	return r.result, err
}

// admit refuses a rebuild that is impossible, or that would lose or skip rows without permission.
func (o RebuildOptions) admit(sink *SinkConfig, found rebuild.Inspection) (problems []string, _ error) {
	var next string
	switch {
	case !found.Supported:
		return nil, fmt.Errorf("a %s sink cannot be rebuilt, because it cannot replace what it has sent", sink.Kind)
	case found.Refusal != "":
		problems, next = []string{found.Refusal}, "resolve the listed problem"
	case len(found.Losses) > 0 && !o.AllowLoss:
		problems, next = slices.Clone(found.Losses), "use --allow-loss to discard these rows"
	case len(found.Obstacles) > 0 && !o.Partial:
		problems, next = slices.Clone(found.Obstacles), "resolve the listed problems, or use --partial to rebuild everything else"
	default:
		return nil, nil
	}
	for i, text := range problems {
		problems[i] = "sink " + sink.Name + ": " + text
	}
	return problems, &RequestError{Unsafe: true, Text: "nothing was changed; " + next}
}

func (r *rebuilder) run(ctx context.Context, found rebuild.Inspection) (err error) {
	acquire := rebuild.Acquire
	if r.opt.InNode {
		acquire = rebuild.AcquireForNode
	}
	lease, err := acquire(ctx, r.Bucket, r.Config.Name, r.erasures...)
	if err != nil {
		return r.opt.yielded(err)
	}
	defer func() { err = errors.Join(r.opt.yielded(err), lease.Release(ctx)) }()
	if now, err := rebuild.ErasuresBeside(ctx, r.Bucket, r.Config.Name, r.partitions); err != nil {
		return err
	} else if len(now) != len(r.erasures) { // the reader's caches may hold erased records
		return rebuild.ErrForgetting
	}
	if err := r.noteRewrite(ctx, true); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.noteRewrite(ctx, false)) }()
	if migrated, err := r.pendingTopics(ctx); err != nil || len(migrated) > 0 { // by a node, since the inspection
		return cmp.Or(err, rebuild.ErrLeaseLost)
	}
	if err := lease.During(ctx, func(ctx context.Context) error { return r.prepare(ctx, found) }); err != nil {
		return err
	}
	r.opt.SyncCounts(ctx)
	defer r.opt.SyncCounts(ctx)
	done, err := r.job.Run(ctx, lease)
	if r.result.Sinks = []RebuiltSink{done}; err != nil {
		return err
	}
	if err := r.resume(ctx, found); err != nil {
		return err
	}
	if err := r.confirmPlan(ctx); err != nil {
		return err
	}
	for _, text := range r.manual {
		r.result.Problems = append(r.result.Problems, "sink "+r.sink.Name+": "+text)
	}
	for _, topic := range r.migrating {
		if r.opt.Topic == "" || r.opt.Topic == topic {
			r.result.Problems = append(r.result.Problems, fmt.Sprintf("sink %s: topic %s was left out: %v", r.sink.Name, topic, migration.ErrPending))
		}
	}
	r.result.Complete = len(r.result.Problems)+len(done.Problems) == 0
	return nil
}

func (q rebuildRequest) yielded(err error) error {
	if q.InNode {
		return postponed(err)
	}
	return yielded(err)
}

func gaveWay(err error) bool {
	return errors.Is(err, rebuild.ErrForgetting) || errors.Is(err, rebuild.ErrLeaseLost)
}

// postponed is yielded for a change.Task.
func postponed(err error) error {
	if gaveWay(err) {
		return fmt.Errorf("%w: %w", change.ErrBusy, err)
	}
	return err
}

// yielded converts the error of a rebuild that gave way to other work into a *RequestError.
func yielded(err error) error {
	if gaveWay(err) {
		return &RequestError{Unsafe: true, Text: err.Error()}
	}
	return err
}

// prepare does all that precedes the rows. If their form changes, nodes then restart the stream, so that none writes
// rows of the earlier form behind the rebuild.
func (r *rebuilder) prepare(ctx context.Context, found rebuild.Inspection) error {
	if found.Reshapes() || r.formerTable { // an unreachable node must stop it before anything changes
		if err := r.opt.Reopen(ctx); err != nil {
			return err
		}
	}
	if err := r.job.Start(ctx, found); err != nil {
		return err
	}
	r.result.Found = slices.Concat(found.Damage, found.Changes)
	if !found.Replace {
		if err := r.mend(ctx, found); err != nil {
			return err
		}
	}
	if err := r.replan(ctx); err != nil || !r.replans() && !r.formerTable && len(found.Changes) == 0 {
		return err
	}
	return r.opt.Reopen(ctx)
}

// mend opens the sink for a rewrite in place, and gives the columns of its tables their types.
func (r *rebuilder) mend(ctx context.Context, found rebuild.Inspection) error {
	if repairer := ability.Of(r.job.Sink).Repairer; repairer != nil && (found.Unsound || found.Reshapes()) {
		if err := repairer.Mend(ctx, r.job.Goal); err != nil {
			return err
		}
	}
	if err := r.job.Sink.Open(ctx); err != nil {
		return err
	}
	return r.alterColumns(ctx)
}

// alterAhead alters the tables of a sink for types that only s, a dry run, has stored. This may fail, and nodes that
// already had the types would then write values that the columns cannot hold.
func (s *RawReader) alterAhead(ctx context.Context, sink string, q rebuildRequest) (statements []string, _ error) {
	r, err := s.newRebuilder(ctx, sink, q, false)
	if err != nil {
		return nil, yielded(err)
	}
	defer r.close()
	if err := r.alterInPlace(ctx); err != nil {
		return r.result.Statements, fmt.Errorf("sink %s: %w", sink, err)
	}
	return r.result.Statements, nil
}

// alterInPlace leaves a table to the rebuild if it must be replaced, or is blocked until it is repaired.
func (r *rebuilder) alterInPlace(ctx context.Context) error {
	can := ability.Of(r.job.Sink)
	if can.TableRewriter == nil || can.BulkRewriter != nil {
		return nil
	}
	if err := r.describeRows(ctx); err != nil {
		return err
	}
	var found ability.Condition
	var err error
	if can.Repairer != nil {
		if found, err = can.Repairer.Inspect(ctx, r.job.Goal); err != nil || found.Replace {
			return err
		}
	}
	if err = r.job.Sink.Open(ctx); err == nil {
		err = r.eachRetyped(ctx, func(retypedColumn) error { return nil }) // opens the table of each topic
	}
	if err == nil {
		return r.alterColumns(ctx)
	}
	if sinks.KindOf(err) == sinks.Blocked && len(found.Damage)+len(found.Changes) > 0 {
		return nil
	}
	return err
}

func (r *rebuilder) alterColumns(ctx context.Context) error {
	return r.eachRetyped(ctx, func(c retypedColumn) error {
		r.opt.Progress("altering the table of sink " + r.sink.Name)
		convert, err := r.converterFor(c.Field)
		if err != nil {
			return err
		}
		statement, err := c.table.Retype(ability.WithConverter(ctx, convert), c.Field)
		if statement != "" {
			r.result.Statements = append(r.result.Statements, statement)
		}
		return err
	})
}

// resume makes running nodes open the sink again. After a mere repair they would do so anyway, only later.
func (r *rebuilder) resume(ctx context.Context, found rebuild.Inspection) error {
	if found.Reshapes() {
		return r.opt.Reopen(ctx)
	}
	if len(found.Damage) > 0 {
		if err := r.opt.Reopen(ctx); err != nil {
			r.opt.Log.Info("a blocked sink resumes at its next retry", "sink", r.sink.Name, "error", err)
		}
	}
	return nil
}

func (r *rebuilder) replans() bool { return r.job.Table.Derives() && !r.opt.KeepPlans }

// replan gives the configured plan to the records that are rebuilt.
func (r *rebuilder) replan(ctx context.Context) (err error) {
	j := r.job
	if r.formerTable {
		return tables.DropPlans(ctx, r.Bucket, r.Config.Name, j.Name)
	}
	if !r.replans() {
		return nil
	}
	r.replanned = rebuild.Offsets{}
	for _, p := range j.Partitions {
		r.replanned[p] = record.NewSpanSet(rebuild.Everything)
	}
	if j.Spans != nil {
		if r.replanned, err = j.Extent(ctx); err != nil {
			return err
		}
	}
	for p, set := range r.replanned {
		for _, span := range set.Spans() {
			if err := j.Table.ReplanSpan(ctx, p, span); err != nil {
				return err
			}
		}
	}
	return nil
}

// confirmPlan reports a node that has put its own plan back into effect.
func (r *rebuilder) confirmPlan(ctx context.Context) error {
	for p, set := range r.replanned {
		outdated, _, err := r.job.Table.Outdated(ctx, p)
		if err != nil {
			return err
		}
		if spans := outdated.Intersection(set).Spans(); len(spans) > 0 {
			r.result.Problems = append(r.result.Problems, fmt.Sprintf("sink %s: a running node applies another query to %v from offset %d; "+
				"run `twgd reload` on every node, and rebuild again", r.sink.Name, p, spans[0].From))
			return nil
		}
	}
	return nil
}
