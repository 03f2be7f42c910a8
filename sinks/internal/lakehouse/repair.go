package lakehouse

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change/remedy"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

// repair is the comparison of one table with a goal.
type repair struct {
	shared     *Shared
	goal       ability.Goal
	table      Table
	partitions []record.Partition // those of the goal that the table stores

	survey         *Survey // nil if the table does not exist
	unloadable     *Unloadable
	layout         Layout
	lost, lostKeys []string // data files, in ascending order
	foreignDelete  string
	replacing      bool            // it is decided that the table is replaced
	staging        bool            // its replacement has begun
	swapping       []Place         // replacements that may have committed only their deleted keys
	abandoned      []Place         // the other earlier replacements
	older          tablesink.Spans // the offsets before raw; nil unless a replacement carries their rows
}

// repairs returns one for each table of a goal. They have read nothing yet.
func (s *Shared) repairs(g ability.Goal) (all []*repair) {
	byTable := map[Table]*repair{}
	for _, p := range g.Partitions {
		t := s.tableOf(p.Topic)
		if byTable[t] == nil {
			byTable[t] = &repair{shared: s, goal: g, table: t}
			all = append(all, byTable[t])
		}
		byTable[t].partitions = append(byTable[t].partitions, p)
	}
	return all
}

// read surveys the table, and plans its layout.
func (r *repair) read(ctx context.Context) (err error) {
	r.survey, err = r.table.Survey(ctx)
	if r.unloadable, _ = errors.AsType[*Unloadable](err); r.unloadable != nil {
		return nil
	}
	if r.survey == nil || err != nil {
		return err
	}
	r.layout, err = r.planLayout(ctx)
	if err != nil || r.staging { // the carried rows are chosen once
		return err
	}
	return r.planCarry(ctx)
}

// examine is read, and also looks for damage.
func (r *repair) examine(ctx context.Context) (err error) {
	if err := r.read(ctx); r.survey == nil || err != nil {
		return err
	}
	if r.goal.TrustsListing {
		err = r.findUnlisted(ctx)
	} else {
		err = r.findLost(ctx, false)
	}
	if err != nil {
		return err
	}
	if err := r.findEarlierStages(ctx); err != nil {
		return err
	}
	commit, err := r.survey.ForeignDelete(ctx)
	if commit == "" || err != nil {
		return err
	}
	lacks, err := r.mayLackRows(ctx)
	if lacks {
		r.foreignDelete = commit
	}
	return err
}

// mayLackRows is false if each covered offset that raw has also has a row.
func (r *repair) mayLackRows(ctx context.Context) (bool, error) {
	if err := guard.ClaimAll(ctx); err != nil {
		return false, err
	}
	for _, p := range r.partitions {
		inRaw, err := r.goal.InRaw(ctx, p)
		if err != nil {
			return false, err
		}
		wanted := r.survey.Covered[p].Intersection(inRaw)
		found, err := r.survey.Rows.Offsets(ctx, datafile.OriginOf(p), wanted)
		if isArchived(err) { // only an audit of the restored file can tell
			continue
		}
		if err != nil && !isLost(err) {
			return false, err
		}
		if found.Len() < wanted.Len() || wanted.Len() > 0 && r.shared.deps.Indexed {
			return true, nil
		}
	}
	return false, nil
}

func (r *repair) findLost(ctx context.Context, verify bool) (err error) {
	if r.survey == nil {
		return nil
	}
	var rewritten *reach
	if verify {
		rewritten = new(reach)
		if *rewritten, err = r.reach(ctx); err != nil {
			return err
		}
	}
	if r.lost, err = r.survey.findLost(ctx, rewritten); r.survey.Keys != nil && err == nil {
		r.lostKeys, err = r.survey.Keys.findLost(ctx, rewritten)
	}
	return err
}

// damage leaves out a dropped or rolled-back table, which the caller knows by its coverage.
func (r *repair) damage() []string {
	if r.unloadable != nil {
		return []string{r.unloadable.Error()}
	}
	if r.survey == nil {
		return nil
	}
	all := slices.Concat(r.survey.damage(), DescribeLost("data file", r.lost), DescribeLost("deleted-keys file", r.lostKeys))
	for _, text := range cmp.Or(r.survey.Keys, &Survey{}).damage() {
		all = append(all, "in the table of deleted keys, "+text)
	}
	if len(r.swapping) > 0 {
		all = append(all, "a replacement has not finished, so the deleted keys may not match the rows")
	}
	if r.foreignDelete != "" {
		all = append(all, "another program has deleted rows in "+r.foreignDelete)
	}
	return all
}

// needsReplacement reports whether the table cannot be rewritten in place.
func (r *repair) needsReplacement() bool {
	return r.survey != nil && (len(r.layout.required) > 0 || r.survey.Ruined || r.survey.Keys != nil && r.survey.Keys.Ruined)
}

// prefersReplacement reports whether the table should be replaced if that loses nothing.
func (r *repair) prefersReplacement() bool {
	return r.goal.Whole && r.survey != nil && r.survey.Written || len(r.damage())+len(r.layout.optional) > 0
}

// stake returns what a replacement would discard. Its count of rows is only a lower bound.
func (r *repair) stake(ctx context.Context) (s stake, _ error) {
	if r.survey == nil {
		return s, nil
	}
	in, err := r.reach(ctx)
	if err != nil {
		return s, err
	}
	return r.readableLosses(ctx, in, false)
}

// losses describes what a replacement would discard, or else what Mend would.
func (r *repair) losses(ctx context.Context, replace bool) ([]string, error) {
	if r.unloadable != nil && r.unloadable.MayHaveFiles {
		return []string{"the files in its folder may have rows that raw cannot reproduce"}, nil
	}
	if r.survey == nil || !replace && len(r.lost) == 0 && !r.survey.Unlisted {
		return nil, nil
	}
	in, err := r.reach(ctx)
	var readable stake
	if replace && err == nil {
		readable, err = r.readableLosses(ctx, in, true)
	}
	if err != nil {
		return nil, err
	}
	copied, err := r.copiedLosses(ctx, in)
	losses := readable.texts()
	if readable.rows > 0 && r.layout.carries && len(r.layout.converted) > 0 {
		losses[0] += "; to avoid that, " + remedy.NewColumn(r.layout.converted[0].Name)
	}
	return slices.Concat(losses, r.unreadableLosses(in), copied), err
}

// checkLosses fails if there are losses that the goal does not allow.
func (r *repair) checkLosses(ctx context.Context, replace bool) error {
	if r.goal.AllowLoss && r.goal.Mask == nil { // with a mask, the user has only allowed the loss of its original values
		return nil
	}
	losses, err := r.losses(ctx, replace)
	if len(losses) == 0 || err != nil {
		return err
	}
	if r.goal.Mask != nil {
		return fmt.Errorf("raw has deleted records that were still needed, or %w", ErrStale)
	}
	return tablesink.Blocked("it was left as it is, because %s; to discard those, run `twgd apply --allow-loss`", strings.Join(losses, ", and "))
}

// check returns why the table cannot follow the goal.
func (r *repair) check(ctx context.Context, replace bool) error {
	switch {
	case !replace && !r.prefersReplacement():
		return nil
	case r.survey == nil && !r.shared.Encoder.Alters:
		return tablesink.Blocked("it does not exist; create it, or set create: true")
	case r.survey == nil:
		return nil
	case r.layout.unfit != nil && len(r.layout.required) > 0 && !r.shared.Encoder.Alters:
		return tablesink.Blocked("%s, and the sink may not alter it; set create: true", r.layout.required[0])
	case r.layout.unfit != nil:
		return r.layout.unfit
	}
	return r.survey.Check(ctx, r.layout)
}

// mendsPartitioning reports whether a rewrite in place changes the partitioning.
func (r *repair) mendsPartitioning() bool {
	return r.layout.Repartition && r.survey.MixesPartitions && r.goal.Whole
}

// describe adds the table's findings to a condition whose Replace is decided.
func (r *repair) describe(ctx context.Context, c *ability.Condition, prefix string) error {
	r.replacing = c.Replace
	if err := r.planCarry(ctx); err != nil {
		return err
	}
	losses, err := r.losses(ctx, c.Replace)
	if err != nil {
		return err
	}
	add := func(to *[]string, texts ...string) {
		for _, text := range texts {
			*to = append(*to, prefix+text)
		}
	}
	r.describeMask(c, losses)
	if err := r.describeOldRows(ctx, c); err != nil {
		return err
	}
	add(&c.Losses, losses...)
	add(&c.Damage, r.damage()...)
	if r.foreignDelete != "" {
		c.Uncertain++
	}
	if c.Replace {
		add(&c.Changes, slices.Concat(r.layout.required, r.layout.optional)...)
		for _, p := range r.partitions {
			c.Covered[p] = cmp.Or(r.survey, &Survey{}).Covered[p]
		}
	} else if r.mendsPartitioning() {
		add(&c.Changes, repartitioned)
	}
	if !c.Replace && len(r.abandoned) > 0 {
		add(&c.Chores, "the files of an abandoned replacement are deleted")
	}
	if c.Replace && r.older != nil {
		staying := tablesink.Spans{}
		for p, offsets := range r.older {
			staying[p] = r.goal.Unexpired(p, offsets)
		}
		rows, err := r.countCarried(ctx, r.survey, staying, math.MaxInt64)
		if err != nil {
			return err
		}
		c.Carried += rows
	}
	return r.check(ctx, c.Replace)
}

// describeOldRows adds the table's partitions to those lists of a condition that concern the rows older than raw.
func (r *repair) describeOldRows(ctx context.Context, c *ability.Condition) error {
	switch {
	case r.unloadable != nil:
		c.Gutted = append(c.Gutted, r.partitions...)
		return nil
	case r.survey == nil || !r.survey.Written && len(r.survey.Rows.Files) == 0 && len(r.survey.Covered) == 0:
		c.Vacant = append(c.Vacant, r.partitions...)
		return nil
	case r.survey.Undone:
		c.Undone = append(c.Undone, r.partitions...)
	}
	if len(r.lost) == 0 && !r.survey.Unlisted {
		return nil
	}
	in, err := r.reach(ctx)
	if err == nil && len(r.unreadableLosses(in)) > 0 {
		c.Gutted = append(c.Gutted, r.partitions...)
	}
	return err
}

// forEach calls f for each repair, until it fails.
func forEach(repairs []*repair, doing string, f func(*repair) error) error {
	for _, r := range repairs {
		if err := f(r); err != nil {
			return r.table.Failure(doing, err)
		}
	}
	return nil
}

// forEachAtOnce is forEach for work that changes nothing, on several tables at a time. f calls guard.Claim before it
// reads much. With one table, that applies to the caller's budget.
func forEachAtOnce(ctx context.Context, repairs []*repair, doing string, f func(*repair, context.Context) error) error {
	work := func(ctx context.Context, r *repair) error { return Failure(r.table, doing, f(r, ctx)) }
	if len(repairs) == 1 {
		return work(ctx, repairs[0])
	}
	return guard.ForEach(ctx, guard.Requests, repairs, work)
}

const rebuilding = "rebuild"

// replaces decides between a replacement and a rewrite in place, which keeps the rows that raw cannot reproduce.
func replaces(ctx context.Context, repairs []*repair) (bool, error) {
	if slices.ContainsFunc(repairs, (*repair).needsReplacement) {
		return true, nil
	}
	if !slices.ContainsFunc(repairs, (*repair).prefersReplacement) {
		return false, nil
	}
	keeps := false
	for _, r := range repairs {
		s, err := r.stake(ctx)
		if err != nil || len(s.columns) > 0 { // a rewrite in place would stop at those
			return true, Failure(r.table, rebuilding, err)
		}
		keeps = keeps || s.rows > 0 || r.survey != nil && len(r.survey.Others) > 0 // which may commit rows at any time
	}
	return !keeps, nil
}

// Inspect implements ability.Repairer. For a sound table, it reads only metadata and footers.
func (f *Front) Inspect(ctx context.Context, g ability.Goal) (ability.Condition, error) {
	c, err := inspect(ctx, f.shared.repairs(withFixedRaw(g)), g.Verify)
	if err != nil && sinks.KindOf(err) == sinks.Blocked && !errors.Is(err, objstore.ErrPermission) {
		c.Refusal, err = err.Error(), nil
	}
	return c, err
}

// withFixedRaw returns a goal that asks raw once for each partition. Retention continues during an inspection, and a row
// that expired between two questions would count as neither carried nor written again. Of concurrent answers, all
// callers get the first.
func withFixedRaw(g ability.Goal) ability.Goal {
	ask := g.InRaw
	var answers sync.Map // a record.SpanSet by partition
	g.InRaw = func(ctx context.Context, p record.Partition) (record.SpanSet, error) {
		answer, known := answers.Load(p)
		if !known {
			set, err := ask(ctx, p)
			if err != nil {
				return set, err
			}
			answer, _ = answers.LoadOrStore(p, set)
		}
		return answer.(record.SpanSet).Clone(), nil
	}
	return g
}

func inspect(ctx context.Context, repairs []*repair, verify bool) (c ability.Condition, err error) {
	if err := forEachAtOnce(ctx, repairs, rebuilding, (*repair).examine); err != nil {
		return c, err
	}
	if c.Replace, err = replaces(ctx, repairs); verify && !c.Replace && err == nil {
		if err = forEach(repairs, rebuilding, func(r *repair) error { return r.findLost(ctx, true) }); err == nil {
			c.Replace, err = replaces(ctx, repairs)
		}
	}
	if err != nil {
		return c, err
	}
	if c.Replace {
		c.Covered = tablesink.Spans{}
	}
	if c.LacksSought, err = lackSought(ctx, repairs); err != nil {
		return c, err
	}
	err = forEach(repairs, rebuilding, func(r *repair) error {
		if len(repairs) == 1 && !r.goal.OtherTables {
			return r.describe(ctx, &c, "")
		}
		return r.describe(ctx, &c, fmt.Sprintf("table %s: ", r.table.Name()))
	})
	c.Notes = editNotes(&c, slices.ContainsFunc(repairs, func(r *repair) bool { return r.shared.Cataloged }))
	c.Try = func(_ context.Context, rows []*sinks.Batch) ([]sinks.Reject, error) {
		return tryRows(repairs, rows), nil
	}
	return c, err
}

// Mend implements ability.Repairer. It takes the unreadable files out of each table, and keeps all others.
func (f *Front) Mend(ctx context.Context, g ability.Goal) error {
	return forEach(f.shared.repairs(g), "repair", func(r *repair) error { return r.mend(ctx) })
}

func (r *repair) mend(ctx context.Context) error {
	if err := r.examine(ctx); err != nil {
		return err
	}
	if r.unloadable != nil {
		return r.create(ctx)
	}
	for _, p := range r.abandoned {
		if err := r.discard(ctx, p); err != nil {
			return err
		}
	}
	if err := r.findLost(ctx, true); err != nil || len(r.damage()) == 0 && !r.mendsPartitioning() {
		return err
	}
	if r.needsReplacement() {
		return ErrStale
	}
	if err := r.checkLosses(ctx, false); err != nil {
		return err
	}
	if keys := r.survey.Keys; keys != nil && len(r.lostKeys)+len(keys.damage()) > 0 {
		if err := keys.Mend(ctx, r.lostKeys, false); err != nil {
			return err
		}
	}
	for _, p := range r.swapping { // the rewrite adds the missing keys
		if err := r.discard(ctx, p); err != nil {
			return err
		}
	}
	return r.survey.Mend(ctx, r.lost, r.mendsPartitioning())
}

// create creates a table that is missing or unloadable.
func (r *repair) create(ctx context.Context) error {
	if err := r.checkLosses(ctx, true); err != nil {
		return err
	}
	return r.table.Create(ctx)
}
