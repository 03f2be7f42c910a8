package apply

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/forget"
	"github.com/stream-arrow/twgd/pipeline/internal/diagnosis"
	"github.com/stream-arrow/twgd/pipeline/internal/proof"
	"github.com/stream-arrow/twgd/pipeline/internal/rebuild"
)

// This file turns the inspection that a plan makes into findings, for nodes and for `twgd wait`.

// Detection is the result of Detect.
type Detection struct {
	Found []change.Finding
	// Doubts has findings that count only if no damage explains them.
	Doubts []change.Finding
	// Details describes the damage, and may name files.
	Details []string
	// Suspect means that rows may be missing, which only an audit can confirm.
	Suspect bool
	// Lacking describes a table that has lost committed offsets, which its lane writes again. It may be empty.
	Lacking string
	// Unsettled says why only a later inspection can tell whether the tables are sound. It may be empty.
	Unsettled string
	// Unchecked says why tables were left out, because of missing permissions or an edit that is not applied.
	Unchecked []string
	// Limit says what no inspection of these tables can notice, if a user would expect it to. It may be empty.
	Limit string

	topics []string // of the damaged tables
	// causes has the details of each finding about a whole table.
	causes map[change.Subject][]string
}

// Search says where and how Detect looks for damage.
type Search struct {
	Sink     string
	Selected func(topic string) bool
	// Quick means that files are only listed, so that the requests do not grow with their number.
	Quick bool
}

const notInspected = "a table could not be inspected"

// Fail notes an error of an inspection. It leaves the tables unsettled, unless the user has not permitted the inspection.
func (d *Detection) Fail(what string, err error) {
	text := what + ": " + ReasonOf(err)
	if diagnosis.IsDenied(err) || errors.As(err, new(*change.RequestError)) {
		d.Unchecked = append(d.Unchecked, text)
		return
	}
	d.Unsettled = cmp.Or(d.Unsettled, text)
}

// Detect looks for damage in the tables of some topics, without reading their rows. It changes nothing. Damage counts only
// if a second look confirms it, because maintenance may delete the files of the version that was read.
func (s *Reader) Detect(ctx context.Context, search Search) (d Detection) {
	before, err := s.proofs().Load(ctx, search.Sink)
	if err == nil {
		d, err = s.dryRun().lookForDamage(ctx, search)
	}
	if len(d.Found) > 0 {
		return s.confirm(ctx, search, d, before)
	}
	if err != nil {
		d.Fail(notInspected, err)
	}
	return d
}

// confirm looks again at the tables in which a first look has found damage. before is the sink's checkpoint from before
// that look. Damage that cannot be confirmed leaves the tables unsettled, unless the second look has disproved it.
func (s *Reader) confirm(ctx context.Context, search Search, first Detection, before proof.Checkpoint) Detection {
	search.Selected = func(topic string) bool { return slices.Contains(first.topics, topic) }
	second, lookErr := s.lookAgain(ctx, search)
	rewritten, proofErr := s.proofs().RewrittenSince(ctx, search.Sink, before)
	erasing, erasingErr := forget.Pending(ctx, s.Bucket, s.Config.Name)
	seen := "a table looks damaged (" + strings.Join(first.Details[:min(len(first.Details), 1)], "") + ")"
	if err := cmp.Or(lookErr, proofErr, erasingErr); err != nil {
		return Detection{Unsettled: seen + ", and could not be inspected again: " + ReasonOf(err)}
	}
	second.Found = missingInBoth(first.Found, second.Found)
	count := len(second.Found)
	switch {
	case rewritten:
		second.Found = nil
	case erasing: // it can delete other files during each look, but none that the next version still has
		second.Found = slices.DeleteFunc(second.Found, func(f change.Finding) bool { return !first.sharesCause(&second, f) })
	}
	if len(second.Found) < count {
		second.Unsettled = seen + ", but an apply or an erasure may be changing it; if that does not end, run `twgd plan -c FILE`"
	}
	second.Suspect = second.Suspect || first.Suspect
	second.Lacking = cmp.Or(first.Lacking, second.Lacking)
	second.Unsettled = cmp.Or(first.Unsettled, second.Unsettled)
	second.Limit = cmp.Or(first.Limit, second.Limit)
	second.Unchecked = append(first.Unchecked, second.Unchecked...)
	return second
}

// sharesCause reports whether two looks have found the same damage in the table of a finding.
func (d *Detection) sharesCause(other *Detection, f change.Finding) bool {
	return slices.ContainsFunc(d.causes[f.Subject()], func(cause string) bool { return slices.Contains(other.causes[f.Subject()], cause) })
}

func (s *Reader) proofs() proof.Store { return proof.Store{Bucket: s.Bucket, Stream: s.Config.Name} }

// missingInBoth reduces the findings of a second look that have offsets to those that the first one has missed too. A sink's
// retention can delete other files during each look, but the next look no longer expects them.
func missingInBoth(first, second []change.Finding) (confirmed []change.Finding) {
	for _, f := range second {
		if f.Span == nil {
			confirmed = append(confirmed, f)
			continue
		}
		for _, earlier := range first {
			if earlier.Span != nil && earlier.Topic == f.Topic && *earlier.Partition == *f.Partition && earlier.Span.Overlaps(*f.Span) {
				both := f
				both.Span = new(f.Span.Intersect(*earlier.Span))
				confirmed = append(confirmed, both)
			}
		}
	}
	return confirmed
}

// lookAgain opens raw again, because retention may have moved since the first look.
func (s *Reader) lookAgain(ctx context.Context, search Search) (_ Detection, err error) {
	fresh, err := s.Config.Open(ctx)
	if err != nil {
		return Detection{}, err
	}
	defer func() { err = errors.Join(err, fresh.Close()) }()
	return fresh.dryRun().lookForDamage(ctx, search)
}

func (s *Reader) lookForDamage(ctx context.Context, search Search) (d Detection, _ error) {
	began := time.Now().UTC()
	d.causes = map[change.Subject][]string{}
	r, err := s.newRebuilder(ctx, search.Sink, Request{KeepPlans: true, Spans: rebuild.Offsets{}}, true)
	if err != nil {
		return d, err
	}
	defer r.close()
	tables := r.selectTables(search.Selected)
	if len(tables) == 0 || !r.job.Supported() {
		return d, nil
	}
	*r.job = *r.job.Only(tables) // in place, because its goal refers to it; the other tables then cost no request
	r.partitions = r.job.Partitions
	r.job.OnlyRepairs, r.job.Goal.TrustsListing = true, search.Quick
	if written, err := r.hasWritten(ctx); err != nil || !written && !r.lakeMayHaveRows(ctx) {
		return d, err
	}
	if err := r.prepareInspection(ctx); err != nil {
		return d, err
	}
	var written int64
	allFilled := true
	states, err := r.job.InspectTables(ctx, tables, nil)
	if err != nil {
		return d, err
	}
	for _, t := range states {
		if t.Err != nil {
			d.Fail(notInspected, t.Err)
			continue
		}
		if t.Unfinished {
			return Detection{Unsettled: "an apply or a rebuild has not finished"}, nil
		}
		if len(t.Undone) > 0 {
			err = d.addRollback(ctx, &t, r.job, began)
		} else {
			d.add(&t, r.job, began)
		}
		if err != nil {
			return d, err
		}
		written += t.Written
		allFilled = allFilled && t.Opened && len(t.Damage) == 0 // a table that its lane is refilling may be empty
	}
	if r.job.Ranges != nil && slices.ContainsFunc(d.Found, func(f change.Finding) bool { return f.Kind == change.Unsound }) {
		// A finding about an empty new location would outlast the return to the former one.
		moves, err := s.relocations(ctx, slices.Index(s.Config.sinkNames(), search.Sink))
		if err != nil || len(moves) > 0 {
			return Detection{Unsettled: "the sink's new location is empty; restore the option to, or run `twgd apply -c FILE`"}, err
		}
	}
	if allFilled && written > 0 && len(d.Found)+len(d.Unchecked) == 0 && d.Unsettled == "" {
		seen, err := r.suspectEmptiness(ctx)
		d.Suspect, d.Limit = d.Suspect || seen.damage != "", seen.limit
		if err == nil && seen != (suspicion{}) {
			d.Doubts, err = r.doubtOldRows(ctx, states)
		}
		if err != nil {
			d.Fail(notInspected, err)
		}
	}
	return d, ctx.Err()
}

// selectTables returns the tables that have a selected topic. All selected folders of a file sink count as one table.
func (r *rebuilder) selectTables(selected func(topic string) bool) []rebuild.Table {
	isSelected := func(p record.Partition) bool { return selected(p.Topic) }
	tables := r.job.SeparateTables()
	if tables == nil {
		tables = []rebuild.Table{{Partitions: slices.Clone(r.partitions)}}
	}
	if r.job.Ranges != nil {
		tables[0].Partitions = slices.DeleteFunc(tables[0].Partitions, func(p record.Partition) bool { return !isSelected(p) })
	}
	return slices.DeleteFunc(tables, func(t rebuild.Table) bool { return !slices.ContainsFunc(t.Partitions, isSelected) })
}

// add adds the damage of a table. Offsets that a table merely lacks are none, because its lane writes them again.
func (d *Detection) add(t *rebuild.TableState, j *rebuild.Job, began time.Time) {
	f := change.Finding{Sink: j.Name, Detector: change.AnInspection, At: began}
	count := len(d.Found)
	switch lacksOffsets := t.Opened || t.Missing != nil; {
	case lacksOffsets && j.Ranges != nil:
		for _, p := range t.Partitions {
			for _, span := range t.Missing[p].Spans() {
				f.Kind, f.Topic, f.Partition, f.Span = change.Lost, p.Topic, &p.Number, &span
				d.Found = append(d.Found, f)
			}
		}
	case lacksOffsets && len(t.Damage) > 0:
		d.Lacking = t.Damage[0]
	case lacksOffsets:
	case len(t.Damage) > t.Uncertain:
		f.Kind, f.Depth = change.Unsound, change.Values
		if t.Name != "" {
			f.Topic = t.Partitions[0].Topic
		}
		d.causes[f.Subject()] = t.Damage
		d.Found = append(d.Found, f)
	case len(t.Damage) > 0:
		d.Suspect = true
	case t.Refusal != "":
		d.Unchecked = append(d.Unchecked, t.Refusal)
	}
	if len(d.Found) > count {
		d.Details = append(d.Details, t.Damage...)
		d.topics = append(d.topics, record.TopicNames(t.Partitions)...)
	}
}

// addRollback adds the damage of a table whose last rebuild was undone. Each finding has the offsets that raw has now,
// because the table's lane may write those again, and their rows then follow the configuration.
func (d *Detection) addRollback(ctx context.Context, t *rebuild.TableState, j *rebuild.Job, began time.Time) error {
	for _, p := range t.Undone {
		head, err := j.Raw.Head(ctx, p)
		if err != nil {
			return err
		}
		d.Found = append(d.Found, change.Finding{Kind: change.RolledBack, Sink: j.Name, Topic: p.Topic, Partition: &p.Number,
			Span: &record.Span{From: head.Genesis, To: head.Next}, Depth: change.Unprovable, Detector: change.AnInspection, At: began})
	}
	d.Details = append(d.Details, t.Damage...)
	d.topics = append(d.topics, record.TopicNames(t.Undone)...)
	return nil
}
