package apply

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/change/standing"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/gaps"
	"github.com/stream-arrow/twgd/pipeline/internal/missed"
	"github.com/stream-arrow/twgd/pipeline/internal/rebuild"
	"github.com/stream-arrow/twgd/pipeline/internal/rowstate"
	"github.com/stream-arrow/twgd/pipeline/internal/unresolved"
	"github.com/stream-arrow/twgd/sinks"
)

// This file records the loss of rows that are older than raw. That precedes the refill of their table, after which
// a replica would look sound.

// aboutOldRows returns a finding that no audit can disprove. It has offsets, so that its acceptance stays.
func aboutOldRows(kind, sink string, p record.Partition, span record.Span) change.Finding {
	return change.Finding{Kind: kind, Sink: sink, Topic: p.Topic, Partition: &p.Number, Span: &span,
		Depth: change.Unprovable, Detector: change.AnApply, At: time.Now().UTC()}
}

func isAbout(f change.Finding, p record.Partition) bool {
	return (f.Topic == "" || f.Topic == p.Topic) && (f.Partition == nil || *f.Partition == p.Number)
}

func hull(set record.SpanSet) (all record.Span) {
	if spans := set.Spans(); len(spans) > 0 {
		all = record.Span{From: spans[0].From, To: spans[len(spans)-1].To}
	}
	return all
}

// oldLoss is what one sink has lost before raw.
type oldLoss struct {
	offsets rebuild.Offsets // that get markers
	found   []change.Finding
}

// RecordDropped is called by a lane whose open table has lost the beginning of its noted coverage of a partition. It records
// the loss of the rows older than raw, and returns their offsets.
func (s *Reader) RecordDropped(ctx context.Context, sink string, table sinks.Sink, p record.Partition, noted record.SpanSet) (record.SpanSet, error) {
	head, err := s.Raw.Head(ctx, p)
	old := missed.Offsets(record.SpanSet{}, noted, head.Genesis)
	if old.Len() == 0 || err != nil {
		return record.SpanSet{}, err
	}
	if kept, err := mayHaveRow(ctx, table, p, head.Genesis); kept || err != nil { // it has lost only its coverage
		return record.SpanSet{}, err
	}
	c := &s.Config.Sinks[slices.Index(s.Config.sinkNames(), sink)]
	loss, err := s.assessLoss(ctx, c, rebuild.Offsets{p: old}, nil)
	if err != nil {
		return record.SpanSet{}, err
	}
	for i := range loss.found {
		loss.found[i].Detector = change.AnInspection
	}
	_, err = s.recordLoss(ctx, sink, loss)
	return loss.offsets[p], err
}

// recordLostRows is RecordDropped for a rebuild, which also knows of lost files and emptied tables.
func (r *rebuilder) recordLostRows(ctx context.Context, found rebuild.Inspection) error {
	if !found.Older || r.opt.Migrates {
		return nil
	}
	gutted, err := r.emptiedPartitions(ctx, found)
	if err != nil {
		return err
	}
	// With the losses that a plan lists, a user has accepted that an appended table lacks those rows.
	if sinks.KeepsLatest(r.sink.Options) || len(found.Losses) == 0 {
		gutted = append(gutted, found.Gutted...)
	}
	ofVacant, vacantErr := r.writtenBeforeRaw(ctx, found.Vacant, found)
	ofGutted, guttedErr := r.writtenBeforeRaw(ctx, gutted, found)
	if len(ofVacant)+len(ofGutted) == 0 || vacantErr != nil || guttedErr != nil {
		return errors.Join(vacantErr, guttedErr)
	}
	loss, err := r.assessLoss(ctx, r.sink, ofVacant, ofGutted)
	if err != nil {
		return err
	}
	r.lostRows = loss.offsets
	r.result.unreached, err = r.recordLoss(ctx, r.sink.Name, loss)
	return err
}

func (r *rebuilder) writtenBeforeRaw(ctx context.Context, partitions []record.Partition, found rebuild.Inspection) (rebuild.Offsets, error) {
	all := rebuild.Offsets{}
	for _, p := range partitions {
		old, err := r.job.WrittenBeforeRaw(ctx, p, found)
		if err != nil {
			return nil, err
		}
		addOffsets(all, p, old)
	}
	return all, nil
}

// emptiedPartitions returns the partitions of the tables that have their coverage, and were emptied: they lack rows of raw,
// and have no earlier row. Neither proves it alone, because updates and deletes remove the old rows of a sound replica.
func (r *rebuilder) emptiedPartitions(ctx context.Context, found rebuild.Inspection) (emptied []record.Partition, _ error) {
	if r.job.Ranges != nil {
		return nil, nil
	}
	known, err := r.Config.Findings(r.Bucket).Load(ctx)
	if err != nil {
		return nil, err
	}
	tables := r.job.SeparateTables()
	if tables == nil {
		tables = []rebuild.Table{{Partitions: r.partitions}}
	}
	lacksRows := sync.OnceValue(func() bool { return found.Emptied || r.Config.Emptied(ctx, r.Reader, r.sink.Name) })
	for _, t := range tables {
		if slices.Contains(found.Vacant, t.Partitions[0]) || slices.Contains(found.Gutted, t.Partitions[0]) {
			continue
		}
		missing := slices.DeleteFunc(known.Repairable(r.sink.Name), func(f change.Finding) bool {
			return f.Kind != change.RowsMissing || !slices.ContainsFunc(t.Partitions, func(p record.Partition) bool { return isAbout(f, p) })
		})
		// A rewrite of all rows has not looked for an empty table.
		if len(missing) == 0 && !found.Emptied && found.Uncertain == 0 && !(found.Opened && r.job.Spans == nil) {
			continue
		}
		kept, err := r.hasEarlierRow(ctx, t, missing, found)
		if err != nil {
			return nil, err
		}
		if !kept && (len(missing) > 0 || lacksRows()) {
			emptied = append(emptied, t.Partitions...)
		}
	}
	return emptied, ctx.Err()
}

// hasEarlierRow reports whether a table may have a row that precedes raw, or a row that is known to be missing. If no
// damage is known, any row counts.
func (r *rebuilder) hasEarlierRow(ctx context.Context, t rebuild.Table, missing []change.Finding, found rebuild.Inspection) (bool, error) {
	if err := r.job.Sink.Open(ctx); err != nil {
		return true, IgnoreBlocked(IgnoreNotCreated(err))
	}
	for _, p := range t.Partitions {
		head, err := r.Raw.Head(ctx, p)
		if err != nil {
			return false, err
		}
		end := head.Next
		if len(missing) > 0 || found.Unsound {
			end = head.Genesis
		}
		if len(missing) == 1 && missing[0].Span != nil && isAbout(missing[0], p) {
			end = max(end, missing[0].Span.From)
		}
		if has, err := mayHaveRow(ctx, r.job.Sink, p, end); has || err != nil {
			return has, err
		}
	}
	return false, nil
}

// mayHaveRow reports whether an open table has a row before an offset, or cannot show that it has none.
func mayHaveRow(ctx context.Context, table sinks.Sink, p record.Partition, end int64) (bool, error) {
	reader := ability.Of(table).RowReader
	if reader == nil || end == 0 {
		return reader == nil, nil
	}
	const near = 1000 // as in hasRow
	for _, span := range []record.Span{{From: max(end-near, 0), To: end}, {To: end - near}} {
		if span.Empty() {
			continue
		}
		for _, err := range reader.ReadRows(ctx, p, record.NewSpanSet(span)) {
			if errors.Is(err, sinks.ErrNotCreated) {
				return false, nil
			}
			if err == nil || errors.Is(err, objstore.ErrArchived) {
				return true, nil
			}
			return true, IgnoreBlocked(err)
		}
	}
	return false, nil
}

// assessLoss decides what it means that a sink lacks the rows at some old offsets. The vacant ones have no coverage
// either, which an edit of the sink's destination also explains.
func (s *Reader) assessLoss(ctx context.Context, c *SinkConfig, vacant, gutted rebuild.Offsets) (loss oldLoss, _ error) {
	moved, err := s.hasMoved(ctx, c)
	if err != nil {
		return loss, err
	}
	erasures, err := rowstate.LoadErasures(ctx, s.Bucket, s.Config.Name)
	if err != nil {
		return loss, err
	}
	loss.offsets = rebuild.Offsets{}
	all := rebuild.Offsets{}
	for _, offsets := range []rebuild.Offsets{vacant, gutted} {
		for p, set := range offsets {
			deleted, err := s.deletedBefore(ctx, p, hull(set).To)
			if err != nil {
				return loss, err
			}
			addOffsets(all, p, set.Within(deleted)) // the coverage of an ordered table also has the offsets before those
		}
	}
	for _, p := range slices.SortedFunc(maps.Keys(all), record.Partition.Compare) {
		erased, err := erasures.In(ctx, p)
		if err != nil {
			return loss, err
		}
		isNew, replica := moved && gutted[p].Len() == 0, sinks.KeepsLatest(c.Options)
		switch {
		case all[p].Difference(erased.Offsets).Len() == 0, isNew && !replica:
		case isNew:
			loss.found = append(loss.found, aboutOldRows(change.StartedLate, c.Name, p, hull(all[p])))
		case replica:
			addOffsets(loss.offsets, p, all[p])
			loss.found = append(loss.found, aboutOldRows(change.OldRowsMissing, c.Name, p, hull(all[p])))
		default:
			if err := s.addAppended(ctx, &loss, c, p, all[p], erased.Offsets); err != nil {
				return loss, err
			}
		}
	}
	return loss, nil
}

// HasMoved is hasMoved for a sink with an id.
func (s *Reader) HasMoved(ctx context.Context, sink string) (bool, error) {
	return s.hasMoved(ctx, &s.Config.Sinks[slices.Index(s.Config.sinkNames(), sink)])
}

// hasMoved reports whether a sink has had another location or table, or if its rename_topic was edited since the last apply.
func (s *Reader) hasMoved(ctx context.Context, c *SinkConfig) (bool, error) {
	former, err := s.Config.Changes(s.Bucket).FormerPlaces(ctx, c.Name, cmp.Or(c.Place, c.Table))
	if len(former) > 0 || err != nil {
		return err == nil, err
	}
	derived, err := s.Config.OpenTables(s.Bucket, s.Raw, true)
	if err != nil {
		return false, err
	}
	defer derived.Close()
	f, _, err := s.Config.StoredFacts(ctx, s.Bucket, derived)
	isRenaming := func(path string) bool { return strings.HasPrefix(path, "sinks."+c.Name+".rename_topic") }
	return slices.ContainsFunc(f.Forward.Written, func(old change.Settings) bool {
		return slices.ContainsFunc(f.Forward.Settings.Differences(old), isRenaming)
	}), err
}

// addAppended adds the loss of a table that appends rows, without those that were given up on purpose. Only the rows that
// retention has counted get a finding, because other offsets may never have had a row.
func (s *Reader) addAppended(ctx context.Context, loss *oldLoss, c *SinkConfig, p record.Partition, lost, erased record.SpanSet) error {
	proofs := s.proofs()
	counts, countsErr := proofs.Counts(ctx, p)
	checkpoint, checkpointErr := proofs.Load(ctx, c.Name)
	expiry, expiryErr := s.expiryOf(ctx, c)
	rejected, rejectsErr := unresolved.EverRejected(ctx, s.RejectLog, c.Name)
	if err := errors.Join(countsErr, checkpointErr, expiryErr, rejectsErr); err != nil {
		return err
	}
	rowless := erased.Clone()
	rowless.Union(rejected[p])
	lost = lost.Difference(record.NewSpanSet(record.Span{To: expiry.Floor(p)}))
	var counted record.SpanSet
	var total int64
	for _, count := range counts {
		rows, known := count.Rows[c.Name]
		rows -= rowless.Within(count.Span).Difference(record.NewSpanSet(count.Omitted...)).Len()
		givenUp := checkpoint.GaveUp(p, count) || c.ExpectRowsFor > 0 && time.Since(count.Stored) > c.ExpectRowsFor
		switch {
		case givenUp, known && rows <= 0:
			lost.Remove(count.Span)
		case known && lost.Covers(count.Span):
			counted.Add(count.Span)
			total += rows
		}
	}
	if c.ExpectRowsFor > 0 { // the age of the others is unknown
		lost = counted
	}
	addOffsets(loss.offsets, p, lost)
	if total > 0 {
		f := aboutOldRows(change.OldRowsMissing, c.Name, p, hull(counted))
		f.Depth, f.Count = change.Rows, total
		loss.found = append(loss.found, f)
	}
	return nil
}

// recordLoss stores the markers and the findings of a loss, and returns the damage that no user has accepted.
func (s *Reader) recordLoss(ctx context.Context, sink string, loss oldLoss) (damage []change.Finding, _ error) {
	var markers []gaps.Gap
	for p, offsets := range loss.offsets {
		markers = append(markers, gaps.OfAll(p, offsets, sink)...)
	}
	if err := s.Config.markers(s.Bucket).MarkNew(ctx, markers); err != nil || len(loss.found) == 0 {
		return nil, err
	}
	state, err := s.Config.Findings(s.Bucket).Record(ctx, standing.Check{Found: loss.found})
	return slices.DeleteFunc(loss.found, func(f change.Finding) bool { return f.Class() != change.Damage || state.Excuses(f) }), err
}

// acceptsLoss reports whether the user accepts that the sink lacks rows older than raw.
func (r *rebuilder) acceptsLoss() bool {
	return r.opt.AllowLoss && r.opt.Partial && r.job.Spans == nil && r.job.CoversSink()
}

// acceptLostRows accepts the sink's findings about missing old rows, and their markers.
func (r *rebuilder) acceptLostRows(ctx context.Context) error {
	isLoss := func(f change.Finding) bool { return f.Kind == change.OldRowsMissing && f.Sink == r.sink.Name }
	accepted, err := r.Config.Findings(r.Bucket).Accept(ctx, isLoss)
	if err != nil {
		return err
	}
	r.result.unreached = slices.DeleteFunc(r.result.unreached, isLoss)
	for p, offsets := range r.lostRows { // some have only a marker
		accepted = append(accepted, aboutOldRows(change.OldRowsMissing, r.sink.Name, p, hull(offsets)))
	}
	err = r.AcceptMarkers(ctx, accepted)
	r.lossAccepted = err == nil
	return err
}

// AcceptMarkers accepts the gap markers that stand for the same loss as some accepted findings.
func (s *Reader) AcceptMarkers(ctx context.Context, accepted []change.Finding) error {
	markers := s.Config.markers(s.Bucket)
	accepted = slices.DeleteFunc(slices.Clone(accepted), func(f change.Finding) bool { return f.Kind != change.OldRowsMissing || f.Span == nil })
	if markers == nil || len(accepted) == 0 {
		return nil
	}
	state, err := markers.Load(ctx)
	if err != nil {
		return err
	}
	for path, open := range state.Open {
		topic, _, number, _, _ := record.ParsePath(path) // the listing has parsed it
		for _, g := range open {
			isSame := func(f change.Finding) bool {
				return f.Sink == g.Sink && isAbout(f, record.Partition{Topic: topic, Number: number}) && f.Span.Overlaps(g.Span)
			}
			if slices.ContainsFunc(accepted, isSame) {
				err = errors.Join(err, markers.Accept(ctx, g))
			}
		}
	}
	return err
}
