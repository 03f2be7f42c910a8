package pipeline

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/forget"
	"github.com/stream-arrow/twgd/pipeline/internal/rebuild"
	"github.com/stream-arrow/twgd/pipeline/schema"
	"github.com/stream-arrow/twgd/pipeline/tables"
	"github.com/stream-arrow/twgd/sinks"
)

// RebuildOptions control RawReader.Rebuild and RawReader.Retype.
type RebuildOptions struct {
	Topic        string // empty for all topics
	Partial      bool   // start even if some rows cannot be rebuilt
	AllowRejects bool   // remove rows whose records are now rejected
	SpoolDir     string // for files that await upload; empty for the system's temporary directory

	// Progress receives a description of the current step. SyncCounts calls Stream.SyncCounts on the
	// running nodes. Both may be nil.
	Progress   func(step string)
	SyncCounts func(context.Context)

	// Log gets the warnings of sinks. It may be nil.
	Log *slog.Logger

	// Reopen is like RetypeRequest.Reopen. Rebuild calls it after it has recorded the plan of a derived
	// table. It may be nil if no node is running.
	Reopen func(context.Context) error
}

// RebuiltSink describes the rebuild of one sink.
type RebuiltSink = rebuild.Result

// RebuildResult describes what was changed. It is also valid after an error.
type RebuildResult struct {
	Complete   bool            `json:"complete"`
	Columns    []RetypedColumn `json:"columns,omitempty"`
	Statements []string        `json:"statements,omitempty"` // that altered tables
	Sinks      []RebuiltSink   `json:"sinks,omitempty"`
	Problems   []string        `json:"problems,omitempty"` // in addition to those of the sinks
}

// Rebuild rewrites the rows of a sink from raw, in place. Nodes may be running. It returns a
// *RequestError if it refuses to start or has to yield, and can be repeated after any error.
func (s *RawReader) Rebuild(ctx context.Context, sink string, o RebuildOptions) (RebuildResult, error) {
	i := slices.Index(s.Config.SinkNames(), sink)
	if i < 0 {
		return RebuildResult{}, &RequestError{Text: fmt.Sprintf("stream %s has no sink %q; it has %s", s.Config.Name, sink, strings.Join(s.Config.SinkNames(), ", "))}
	}
	r, err := s.newRebuilder(ctx, o)
	if err != nil {
		return RebuildResult{}, err
	}
	defer r.close()
	if err := r.open(ctx, &s.Config.Sinks[i]); err != nil {
		return r.result, err
	}
	if err := r.check(ctx); err != nil {
		return r.result, err
	}
	r.replans = r.jobs[0].Table.Derives()
	if err = r.run(ctx); err == nil && r.replans {
		err = r.confirmPlan(ctx, r.jobs[0])
	}
	return r.result, err
}

// rebuilder rebuilds some sinks of a stream.
type rebuilder struct {
	*RawReader
	opt        RebuildOptions
	partitions []record.Partition // of all topics
	requests   int                // to forget records, before raw was first read
	jobs       []*rebuild.Job
	derived    *derivation
	replans    bool // the configured plans replace the recorded ones
	result     RebuildResult
}

func (s *RawReader) newRebuilder(ctx context.Context, o RebuildOptions) (r *rebuilder, err error) {
	if o.Progress == nil {
		o.Progress = func(string) {}
	}
	if o.SyncCounts == nil {
		o.SyncCounts = func(context.Context) {}
	}
	r = &rebuilder{RawReader: s, opt: o}
	if r.requests, err = r.finishedRequests(ctx); err != nil {
		return nil, yielded(err)
	}
	r.partitions, err = s.Raw.Partitions(ctx)
	slices.SortFunc(r.partitions, record.Partition.Compare)
	if err == nil && o.Topic != "" && len(r.selected()) == 0 {
		err = &RequestError{Text: fmt.Sprintf("stream %s has no topic %q; `twgd raw ls` lists its topics", s.Config.Name, o.Topic)}
	}
	if err == nil {
		r.derived, err = s.Config.openTables(s.Bucket, s.Raw, false)
	}
	return r, err
}

// finishedRequests counts the requests to forget records, and fails if one is open.
func (r *rebuilder) finishedRequests(ctx context.Context) (int, error) {
	all, err := forget.List(ctx, r.Bucket, r.Config.Name)
	if slices.ContainsFunc(all, func(q forget.Request) bool { return q.Ended.IsZero() }) {
		return 0, rebuild.ErrForgetting
	}
	return len(all), err
}

// selected returns the partitions of the chosen topic.
func (r *rebuilder) selected() []record.Partition {
	return slices.DeleteFunc(slices.Clone(r.partitions), func(p record.Partition) bool { return r.opt.Topic != "" && p.Topic != r.opt.Topic })
}

// open connects to a sink and adds its job.
func (r *rebuilder) open(ctx context.Context, c *SinkConfig) error {
	stream := r.Config.Name
	if why, err := r.Config.refuseFormerTable(ctx, r.Bucket, c); err != nil {
		return err
	} else if why != "" {
		return &RequestError{Unsafe: true, Text: why}
	}
	r.opt.Progress("opening sink " + c.Name)
	sink, err := r.Config.newSink(ctx, r.Bucket, c, sinkUse{spoolDir: r.opt.SpoolDir, queue: int64(c.Queue), log: r.opt.Log})
	if err != nil {
		return fmt.Errorf("sink %s: %w", c.Name, err)
	}
	job := &rebuild.Job{Stream: stream, Name: c.Name, Bucket: r.Bucket, Raw: r.Raw, Sink: sink, Ranges: r.Config.ranges(r.Bucket, r.Raw, sink, c.Name),
		MaxRecord: int64(c.MaxRecord), Window: int64(r.Config.Recovery.Window), Topic: r.opt.Topic, Partitions: r.selected(), Partial: r.opt.Partial, AllowRejects: r.opt.AllowRejects,
		Progress: func(done, total int64) {
			r.opt.Progress(fmt.Sprintf("rebuilding sink %s: %d of %d offsets", c.Name, done, total))
		}}
	if c.Options.Typed() {
		job.Values, job.Table = r.Config.valuesFor(r.Bucket, c), r.derived.tap(c.Name)
	}
	r.jobs = append(r.jobs, job)
	if err := sink.Open(ctx); err != nil {
		return fmt.Errorf("sink %s: %w", c.Name, err)
	}
	return nil
}

func (r *rebuilder) close() {
	for _, j := range r.jobs {
		_ = j.Sink.Close() // everything is committed or discarded
	}
	_ = r.derived.close() // it only frees memory and connections
}

// check refuses a rebuild that is known to be incomplete, unless that is allowed.
func (r *rebuilder) check(ctx context.Context) error {
	for _, j := range r.jobs {
		if !j.Supported() {
			return fmt.Errorf("sink %s: a %s sink cannot be rebuilt; a sink with a new name and a new destination is filled from all of raw", j.Name, j.Sink.Traits().Kind)
		}
		if r.opt.Partial {
			continue
		}
		r.opt.Progress("comparing sink " + j.Name + " with raw")
		obstacles, err := j.Obstacles(ctx)
		if err != nil {
			return fmt.Errorf("sink %s: %w", j.Name, err)
		}
		for _, text := range obstacles {
			r.result.Problems = append(r.result.Problems, "sink "+j.Name+": "+text)
		}
	}
	if len(r.result.Problems) > 0 {
		return &RequestError{Unsafe: true, Text: "nothing was changed; resolve the listed problems, or use --partial to rebuild everything else"}
	}
	return nil
}

func (r *rebuilder) run(ctx context.Context) (err error) {
	lease, err := rebuild.Acquire(ctx, r.Bucket, r.Config.Name)
	if err != nil {
		return yielded(err)
	}
	defer func() { err = errors.Join(yielded(err), lease.Release(ctx)) }()
	if n, err := r.finishedRequests(ctx); err != nil {
		return err
	} else if n != r.requests { // the reader's caches may hold erased records
		return rebuild.ErrForgetting
	}
	defer r.opt.SyncCounts(ctx)
	complete := len(r.result.Problems) == 0
	for _, j := range r.jobs {
		if r.replans {
			if err := r.replan(ctx, j); err != nil {
				return err
			}
		}
		r.opt.SyncCounts(ctx)
		done, err := j.Run(ctx, lease)
		r.result.Sinks = append(r.result.Sinks, done)
		if err != nil {
			return fmt.Errorf("sink %s: %w", j.Name, err)
		}
		complete = complete && len(done.Problems) == 0
	}
	r.result.Complete = complete
	return nil
}

// yielded converts the error of a rebuild that gave way to other work into a *RequestError.
func yielded(err error) error {
	if errors.Is(err, rebuild.ErrForgetting) || errors.Is(err, rebuild.ErrLeaseLost) {
		return &RequestError{Unsafe: true, Text: err.Error()}
	}
	return err
}

// replan gives the configured plan to all records of a job. Nodes then restart the stream, so that none
// writes rows of an earlier plan behind the rebuild.
func (r *rebuilder) replan(ctx context.Context, j *rebuild.Job) error {
	for _, p := range j.Partitions { // fails if the sink's rows have another key, or come from no table
		if _, _, err := j.Table.Switches(ctx, p); err != nil {
			return err
		}
	}
	if err := r.alterDerived(ctx, j); err != nil {
		return err
	}
	for _, p := range j.Partitions {
		if err := j.Table.Replan(ctx, p); err != nil {
			return err
		}
	}
	if r.opt.Reopen == nil {
		return nil
	}
	return r.opt.Reopen(ctx)
}

// alterDerived type-checks the configured plan, and gives the columns of a database table its types.
func (r *rebuilder) alterDerived(ctx context.Context, j *rebuild.Job) error {
	topics := topicsOf(j.Partitions)
	var shapes []*column.Shape
	for _, p := range topics {
		shape, _, err := schema.TopicColumns(ctx, r.Bucket, r.Config.Name, p)
		if err == nil && len(shape.Fields) > 0 {
			shape, err = j.Table.Shape(ctx, shape)
		}
		if errors.As(err, new(*tables.TableError)) {
			return &RequestError{Text: fmt.Sprintf("topic %s: %v", p.Topic, err)}
		} else if err != nil {
			return err
		}
		shapes = append(shapes, shape)
	}
	for i, p := range topics {
		sink, err := sinks.ForTopic(ctx, j.Sink, p.Topic)
		if errors.Is(err, sinks.ErrNotCreated) {
			continue
		} else if err != nil {
			return err
		}
		table := ability.Of(sink).TableRewriter
		for n := 0; table != nil && n < len(shapes[i].Fields); n++ {
			statement, err := table.Retype(ctx, shapes[i].Fields[n])
			if err != nil {
				return err
			}
			if statement != "" {
				r.result.Statements = append(r.result.Statements, statement)
			}
		}
	}
	return nil
}

// confirmPlan reports a node that has put its own plan back into effect.
func (r *rebuilder) confirmPlan(ctx context.Context, j *rebuild.Job) error {
	for _, p := range j.Partitions {
		switches, configured, err := j.Table.Switches(ctx, p)
		if err != nil {
			return err
		}
		if i := slices.IndexFunc(switches, func(s tables.Switch) bool { return s.Plan != configured }); i >= 0 {
			r.result.Complete = false
			r.result.Problems = append(r.result.Problems, fmt.Sprintf("sink %s: a running node applies another query to %v from offset %d; "+
				"run `twgd reload` on every node, and rebuild again", j.Name, p, switches[i].From))
			return nil
		}
	}
	return nil
}
