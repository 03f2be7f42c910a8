package apply

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/change/period"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/forget"
	"github.com/stream-arrow/twgd/pipeline/internal/pause"
	"github.com/stream-arrow/twgd/pipeline/internal/rebuild"
	"github.com/stream-arrow/twgd/pipeline/tables"
	"github.com/stream-arrow/twgd/sinks"
)

// stepFinders find the steps that change.Decide does not derive itself. They change nothing.
var stepFinders = []func(*Reader, context.Context, *change.Options) ([]change.Step, error){(*Reader).renameSteps, (*Reader).kafkaSteps, (*Reader).migrationSteps, (*Reader).retrySteps}

func (s *Reader) renameSteps(ctx context.Context, _ *change.Options) ([]change.Step, error) {
	return s.Config.Renames(ctx, s)
}

// Plan compares the configuration with the stored state, the destinations and the findings of audits. It changes
// nothing until its steps are run. Closing the plan closes the reader.
func (s *Reader) Plan(ctx context.Context, o change.Options) (_ *change.Plan, err error) {
	if o.Progress == nil {
		o.Progress = func(string) {}
	}
	a := &executor{Reader: s, opt: &o, policy: policy{declare: s.Config.Redeclare}}
	derived, err := s.Config.OpenTables(s.Bucket, s.Raw, true)
	if err != nil {
		return nil, err
	}
	defer derived.Close()
	a.facts, err = s.gatherFacts(ctx, derived, &o)
	if err != nil {
		return nil, err
	}
	if err := a.readRevisions(ctx, derived); err != nil {
		return nil, err
	}
	if err := a.decide(ctx); err != nil {
		return nil, err
	}
	erasures := sync.OnceValues(func() ([]forget.Request, error) { return forget.List(ctx, s.Bucket, s.Config.Name) })
	for i := range a.steps {
		step := &a.steps[i]
		step.InFolder = slices.ContainsFunc(s.Config.Sinks, func(c SinkConfig) bool { return c.Name == step.Sink && strings.HasPrefix(c.Place, "file:") })
		if err := a.warnOfErasures(step, erasures); err != nil {
			return nil, err
		}
		if err := a.noteRenames(ctx, step, derived.Tap(step.Sink)); err != nil {
			return nil, err
		}
		if err := a.warnOfUnmasking(ctx, step, derived.Tap(step.Sink)); err != nil {
			return nil, err
		}
		if err := a.warnOfRetention(ctx, step); err != nil {
			return nil, err
		}
		a.warnOfKeys(step)
		if step.Run == nil {
			step.Run = func(ctx context.Context) (string, error) { return a.run(ctx, step) }
		}
	}
	notes, err := a.notes(ctx)
	if err != nil {
		return nil, err
	}
	doubts, err := a.checkQueries(ctx, derived)
	if err != nil {
		return nil, err
	}
	notes = append(notes, doubts...)
	found, err := a.CurrentFindings(ctx)
	return &change.Plan{Stream: s.Config.Label, Steps: a.steps, Notes: notes, Findings: found, Hooks: a}, err
}

// warnOfErasures adds a warning to a step that loads a replica whose key an erasure did not know.
func (a *executor) warnOfErasures(step *change.Step, erasures func() ([]forget.Request, error)) error {
	i := slices.Index(a.Config.sinkNames(), step.Sink)
	if i < 0 || a.Config.Sinks[i].Replaced == nil || step.Kind != change.Fill && step.Kind != change.Rewrite {
		return nil
	}
	lists := a.Config.Sinks[i].Replaced.Flatten(record.TopicNames(slices.Collect(maps.Keys(a.facts.Raw))))
	requests, err := erasures()
	if text := forget.UntracedWarning(requests, lists); text != "" {
		step.Warn(text)
	}
	return err
}

func (s *Reader) gatherFacts(ctx context.Context, derived Tables, o *change.Options) (*change.Facts, error) {
	f, ofRaw, err := s.Config.StoredFacts(ctx, s.Bucket, derived)
	if err != nil {
		return nil, err
	}
	o.Findings = ofRaw
	if err := s.addFindings(ctx, f); err != nil {
		return nil, err
	}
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
	if f.Raw, err = s.Extents(ctx); err != nil {
		return nil, err
	}
	redeclared := s.dryRun()
	if f.Columns, err = s.Config.Redeclare(ctx, redeclared.Bucket); err != nil {
		return nil, err
	}
	f.Clears = o.AllowLoss && !o.NewRowsOnly && o.Range == period.Range{}
	if f.Undeclares() {
		f.Undeclared, err = s.Config.dropUndeclared(ctx, redeclared.Bucket)
		if err != nil {
			return nil, err
		}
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
		err := s.readSchedules(ctx, f, k, derived.Tap(k.Name))
		if err == nil {
			err = redeclared.readDestinationOrMask(ctx, s, f, i, o)
		}
		if err == nil {
			err = s.findRelocations(ctx, f, i)
		}
		if err == nil && k.ShortensRetention() && o.Task == nil && !f.IsNew(k) {
			k.Expiring = s.previewExpiry(ctx, i, f.Raw)
		}
		if err != nil {
			k.Unreachable = ReasonOf(err)
		}
	}
	if o.Task == nil {
		s.compareTables(ctx, f, paused)
	}
	return f, ctx.Err()
}

// dryRun returns a reader that keeps new columns and plans in memory. It is not closed.
func (s *Reader) dryRun() *Reader {
	return &Reader{Config: s.Config, Bucket: dryBucket{objstore.Overlay(s.Bucket), s.Bucket}, Raw: s.Raw, RejectLog: s.RejectLog}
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

// Extents returns the offsets that raw has.
func (s *Reader) Extents(ctx context.Context) (map[record.Partition]record.Span, error) {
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

func (s *Reader) readSchedules(ctx context.Context, f *change.Facts, k *change.Sink, tap *tables.Tap) (err error) {
	if !tap.Derives() {
		k.Reshaped, err = tables.HasPlans(ctx, s.Bucket, s.Config.Name, k.Name)
		if err != nil {
			return err
		}
		return findRequeried(ctx, f, k, tap.OrPlain(s.Bucket, s.Config.Name, k.Name), nil)
	}
	var outdated []string
	for p, span := range f.Raw {
		offsets, reshaped, err := tap.Outdated(ctx, p)
		if err != nil {
			return err
		}
		k.OtherQuery, k.Reshaped = k.OtherQuery || offsets.Overlaps(span), k.Reshaped || reshaped
		if offsets.Len() > 0 {
			outdated = append(outdated, p.Topic)
		}
	}
	return findRequeried(ctx, f, k, tap, outdated)
}

// AppendOnly reports whether the rows of a sink cannot be rewritten.
func AppendOnly(sink sinks.Sink) bool {
	can := ability.Of(sink)
	return can.FileRewriter == nil && can.TableRewriter == nil
}

// readDestinationOrMask is readDestination. With --allow-loss, it first tries to mask the rows that an earlier apply has left.
func (s *Reader) readDestinationOrMask(ctx context.Context, stored *Reader, f *change.Facts, i int, o *change.Options) error {
	k := &f.Sinks[i]
	k.Remasks = f.Clears && !o.Partial && o.Task == nil && len(k.Remains.Edits) > 0 && !k.Paused && !f.EditOf(k).Pending()
	err := s.readDestination(ctx, stored, f, i, o)
	if err != nil || !k.Remasks || k.Masking != nil {
		return err
	}
	tried := k.Left
	k.Remasks = false
	err = s.readDestination(ctx, stored, f, i, o)
	if tried != nil && k.Left != nil {
		k.Left.Unmaskable = tried.Unmaskable
	}
	return err
}

// readDestination sets the Destination of sink i. s is a dry run of stored that has the declared columns.
func (s *Reader) readDestination(ctx context.Context, stored *Reader, f *change.Facts, i int, o *change.Options) error {
	k := &f.Sinks[i]
	edit := f.EditOf(k)
	if edit.NewRows {
		edit = change.Edit{}
	}
	if f.NoRaw && !edit.Pending() || k.Paused && !edit.Pending() {
		return nil
	}
	q := previewRequest(f, k, edit, o)
	r, in, err := s.describeDestination(ctx, k, q)
	if err != nil {
		return err
	}
	// What was found decides between some and all offsets, and the plan must show the obstacles and losses of that choice.
	if again := previewRequest(f, k, edit, o); (again.Spans == nil) != (q.Spans == nil) {
		r.close()
		if r, in, err = s.describeDestination(ctx, k, again); err != nil {
			return err
		}
	}
	defer r.close()
	if edit.Pending() && o.Task == nil {
		k.Added, err = r.describeAdded(ctx, stored, f, k)
		if err != nil {
			return err
		}
	}
	if f.NoRaw {
		return nil
	}
	if err := r.describeLeft(ctx, k, edit, in, o); err != nil { // before the trial replaces the schedules of the dry run
		return err
	}
	if edit.Pending() && len(r.groups) > 0 && in.Supported && in.Refusal == "" && o.Task == nil && !o.NewRowsOnly {
		g := r.groups[0] // an edit has no other
		if g.found.Opened {
			g.found.Covered = in.Covered
		}
		if err := g.tryEdit(ctx, stored, k, g.found, cmp.Or(o.Range, edit.Range)); err != nil {
			return err
		}
	}
	if in.Opened {
		for p, span := range inspectedExtents(f.Raw, k) {
			k.Lacks += span.Len() - in.Covered[p].Within(span).Len()
		}
	} else {
		k.Lacks, err = s.lacks(ctx, i, inspectedExtents(f.Raw, k))
	}
	k.Stuck = k.Lacks > 0 && o.Task == nil && o.Nodes.Running && o.Nodes.Blocked(ctx, []string{k.Name}) != ""
	if explained := edit.Pending() || edit.Rekeyed || len(edit.Retyped) > 0 || in.Unfinished || in.Refusal != "" || len(slices.Concat(in.Damage, in.Changes))+len(k.Findings) > 0; explained {
		return nil
	}
	return err
}

// previewRequest returns the request with which a plan inspects a sink, given what is known of it so far.
func previewRequest(f *change.Facts, k *change.Sink, edit change.Edit, o *change.Options) Request {
	q := requestFor(edit, o)
	q.Topic = "" // damage in any topic is of interest
	q.Reaches = edit.Pending() && !o.NewRowsOnly && cmp.Or(o.Range, edit.Range) == period.Range{}
	q.Masks = q.Reaches && !o.Partial
	switch {
	case o.Range != period.Range{}:
		q.Spans = change.Spans{}
	case edit.Pending() && edit.Narrow:
		q.Narrow = true
		q.Columns = edit.Columns
		q.Spans = f.Requested(k)
	case !edit.Pending() && !edit.Rekeyed && len(edit.Retyped) == 0 && !k.RestartsRewrite():
		q.Spans = f.Suspect(k)
	}
	return q
}

// describeDestination inspects a sink, and sets its Destination. Unless it fails, the caller closes the rebuilder.
func (s *Reader) describeDestination(ctx context.Context, k *change.Sink, q Request) (*rebuilder, rebuild.Inspection, error) {
	r, err := s.newRebuilder(ctx, k.Name, q, true)
	if err != nil {
		return nil, rebuild.Inspection{}, err
	}
	in, err := r.preview(ctx)
	if err != nil {
		r.close()
		return nil, in, err
	}
	k.Destination = change.Destination{AppendOnly: !in.Supported, Paused: k.Paused, Damage: in.Damage, Changes: in.Changes, Losses: in.Losses,
		Obstacles: in.Obstacles, Refusal: in.Refusal, Unfinished: in.Unfinished, Offsets: in.Offsets, Chores: in.Chores, Notes: in.Notes, Older: in.Older,
		Limit: in.Limit, Tables: r.tableNames(), Affected: r.affectedTables(), LeftOut: r.leftOut}
	return r, in, nil
}

// findRelocations adds the steps for an edit of the option to of sink i, which also explains its missing rows.
func (s *Reader) findRelocations(ctx context.Context, f *change.Facts, i int) error {
	k := &f.Sinks[i]
	steps, err := s.relocations(ctx, i)
	if len(steps) > 0 && len(k.Damage) > 0 {
		k.Damage = []string{"the new location lacks rows"}
	}
	f.Found = append(f.Found, steps...)
	return err
}

// relocations returns a step for each edit of the option to of sink i that has not been applied.
func (s *Reader) relocations(ctx context.Context, i int) ([]change.Step, error) {
	c := &s.Config.Sinks[i]
	if c.Place == "" {
		return nil, nil
	}
	return s.Config.Changes(s.Bucket).Relocations(ctx, c.Name, c.Place)
}

// StoredSteps is a plan that reads only raw's bucket. Its steps cannot be run.
func (s *Config) StoredSteps(ctx context.Context, bucket objstore.Bucket, derived Tables) (_ []change.Step, err error) {
	a := &executor{Reader: &Reader{Config: s, Bucket: bucket}}
	a.facts, _, err = s.StoredFacts(ctx, bucket, derived)
	if err == nil {
		a.facts.Columns, err = s.Redeclare(ctx, objstore.Overlay(bucket))
	}
	if err == nil {
		err = a.readRevisions(ctx, derived)
	}
	a.steps = change.Decide(a.facts, &change.Options{})
	a.planRevisions()
	return a.steps, err
}
