package pipeline

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/guard"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/period"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/pause"
	"github.com/stream-arrow/twgd/pipeline/tables"
	"github.com/stream-arrow/twgd/sinks"
)

// stepFinders find the steps that change.Decide does not derive itself. They change nothing.
var stepFinders = []func(*RawReader, context.Context, *change.Options) ([]change.Step, error){(*RawReader).renameSteps, (*RawReader).kafkaSteps, (*RawReader).migrationSteps, (*RawReader).retrySteps}

// Plan compares the configuration with the stored state, the destinations and the findings of audits. It changes
// nothing until its steps are run. The caller closes the plan.
func (s *Config) Plan(ctx context.Context, o change.Options) (*change.Plan, error) {
	if o.Progress == nil {
		o.Progress = func(string) {}
	}
	r, err := s.openOrEmpty(ctx)
	if err != nil {
		return nil, err
	}
	a := &applier{RawReader: r, opt: &o, began: time.Now()}
	if a.facts, err = r.gatherFacts(ctx, &o); err != nil {
		return nil, errors.Join(err, r.Close())
	}
	if err := a.decide(ctx); err != nil {
		return nil, errors.Join(err, r.Close())
	}
	for i := range a.steps {
		if step := &a.steps[i]; step.Run == nil {
			step.Run = func(ctx context.Context) (string, error) { return a.run(ctx, step) }
		}
	}
	return &change.Plan{Stream: s.DisplayName(), Steps: a.steps, Hooks: a}, nil
}

// openOrEmpty is OpenRaw, with an empty store in place of a directory that does not exist yet.
func (s *Config) openOrEmpty(ctx context.Context) (*RawReader, error) {
	if !errors.Is(MustExist(s.Raw.To, "raw"), fs.ErrNotExist) {
		return OpenRaw(ctx, s)
	}
	empty := *s
	empty.Raw.To = "mem://empty"
	r, err := OpenRaw(ctx, &empty)
	if err == nil {
		r.Config = s
	}
	return r, err
}

func (s *RawReader) gatherFacts(ctx context.Context, o *change.Options) (*change.Facts, error) {
	derived, err := s.Config.openTables(s.Bucket, s.Raw, true)
	if err != nil {
		return nil, err
	}
	defer derived.close()
	f, ofRaw, err := s.Config.storedFacts(ctx, s.Bucket, derived)
	if err != nil {
		return nil, err
	}
	o.Findings = ofRaw
	finders := stepFinders
	if o.Task != nil {
		finders, f.Found = nil, slices.Clone(o.Task.Found)
	}
	for _, find := range finders {
		steps, err := find(s, ctx, o)
		if err != nil {
			return nil, err
		}
		f.Found = append(f.Found, steps...)
		if slices.ContainsFunc(steps, func(s change.Step) bool { return s.Prerequisite }) {
			return &change.Facts{Found: f.Found}, nil
		}
	}
	if f.Raw, err = s.extents(ctx); err != nil {
		return nil, err
	}
	redeclared := s.dryRun()
	if f.Columns, err = s.Config.redeclare(ctx, redeclared.Bucket); err != nil {
		return nil, err
	}
	paused, err := pause.List(ctx, s.Bucket, s.Config.Name)
	if err != nil {
		return nil, err
	}
	for i := 0; i < len(f.Sinks) && len(f.Raw) > 0; i++ {
		k := &f.Sinks[i]
		if o.Task != nil && o.Task.Sink != k.Name {
			continue
		}
		o.Progress("inspecting sink " + k.Name)
		_, k.Paused = paused[k.Name]
		err := s.readSchedules(ctx, f, k, derived.tap(k.Name))
		if err == nil {
			err = redeclared.readDestination(ctx, f, i, o)
		}
		if err == nil {
			err = s.findRelocations(ctx, f, i)
		}
		if err != nil {
			k.Unreachable = reasonOf(err)
		}
	}
	return f, ctx.Err()
}

// reasonOf describes an error without the text of a driver, which a sink's reason already includes.
func reasonOf(err error) string {
	if fault, ok := errors.AsType[*sinks.Error](err); ok && fault.Reason != "" {
		return fault.Reason
	}
	return objstore.Describe(err)
}

// dryRun returns a reader that keeps new columns and plans in memory. It is not closed.
func (s *RawReader) dryRun() *RawReader {
	return &RawReader{Config: s.Config, Bucket: dryBucket{objstore.Overlay(s.Bucket), s.Bucket}, Raw: s.Raw}
}

// dryBucket is an overlay that supports all ways of reading its base.
type dryBucket struct {
	objstore.Bucket
	base objstore.Bucket
}

func (b dryBucket) Dirs(ctx context.Context, prefix string) ([]string, error) {
	return b.base.Dirs(ctx, prefix)
}

func (b dryBucket) ReadRange(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	return b.base.ReadRange(ctx, key, offset, length)
}

// extents returns the offsets that raw has.
func (s *RawReader) extents(ctx context.Context) (map[record.Partition]record.Span, error) {
	partitions, err := s.Raw.Partitions(ctx)
	all := map[record.Partition]record.Span{}
	if err := guard.Metered(ctx, guard.Requests, partitions, s.Raw.Head, func(p record.Partition, head sinks.Head) error {
		all[p] = record.Span{From: head.Genesis, To: head.Next}
		return nil
	}); err != nil {
		return nil, err
	}
	return all, err
}

func (s *RawReader) readSchedules(ctx context.Context, f *change.Facts, k *change.Sink, tap *tables.Tap) (err error) {
	if !tap.Derives() {
		k.Reshaped, err = tables.HasPlans(ctx, s.Bucket, s.Config.Name, k.Name)
		return err
	}
	for p, span := range f.Raw {
		offsets, reshaped, err := tap.Outdated(ctx, p)
		if err != nil {
			return err
		}
		k.OtherQuery, k.Reshaped = k.OtherQuery || offsets.Overlaps(span), k.Reshaped || reshaped
	}
	return nil
}

func appendOnly(sink sinks.Sink) bool {
	can := ability.Of(sink)
	return can.FileRewriter == nil && can.TableRewriter == nil
}

// readDestination sets the Destination of sink i.
func (s *RawReader) readDestination(ctx context.Context, f *change.Facts, i int, o *change.Options) error {
	k := &f.Sinks[i]
	edit := f.EditOf(k)
	if f.NoRaw && !edit.Pending() || k.Paused && !edit.Pending() {
		return nil
	}
	q := requestFor(edit, o)
	q.Topic = "" // damage in any topic is of interest
	if o.Range != (period.Range{}) {
		q.Spans = change.Spans{}
	} else if !edit.Pending() && !edit.Rekeyed && len(edit.Retyped) == 0 {
		q.Spans = f.Suspect(k)
	}
	in, err := s.inspectSink(ctx, k.Name, q)
	if err != nil {
		return err
	}
	k.Destination = change.Destination{AppendOnly: !in.Supported, Paused: k.Paused, Damage: in.Damage, Changes: in.Changes, Losses: in.Losses,
		Obstacles: in.Obstacles, Refusal: in.Refusal, Unfinished: in.Unfinished, Offsets: in.Offsets}
	if f.NoRaw {
		return nil
	}
	if in.Opened {
		for p, span := range f.Raw {
			k.Lacks += span.Len() - in.Covered[p].Within(span).Len()
		}
	} else {
		k.Lacks, err = s.lacks(ctx, i, f.Raw)
	}
	k.Stuck = k.Lacks > 0 && o.Task == nil && o.Nodes.Running && o.Nodes.Blocked(ctx, []string{k.Name}) != ""
	if explained := edit.Pending() || edit.Rekeyed || len(edit.Retyped) > 0 || in.Unfinished || in.Refusal != "" || len(slices.Concat(in.Damage, in.Changes))+len(k.Findings) > 0; explained {
		return nil
	}
	return err
}

// findRelocations adds the steps for an edit of the option to of sink i, which also explains its missing rows.
func (s *RawReader) findRelocations(ctx context.Context, f *change.Facts, i int) error {
	k, place := &f.Sinks[i], s.Config.Sinks[i].place()
	if place == "" {
		return nil
	}
	steps, err := s.Config.changes(s.Bucket).Relocations(ctx, k.Name, place)
	if len(steps) > 0 && len(k.Damage) > 0 {
		k.Damage = []string{"the new location lacks rows"}
	}
	f.Found = append(f.Found, steps...)
	return err
}
