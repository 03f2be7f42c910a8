package audit

import (
	"context"
	"errors"
	"iter"
	"slices"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/text/plural"
	"github.com/stream-arrow/twgd/pipeline/internal/diagnosis"
	"github.com/stream-arrow/twgd/sinks"
)

const (
	probedOffsets = 100 // at either end of a partition
	idsPerSeek    = 5000
)

var errNeedsIndex = errors.New("that would scan a large table; create an index on (__kafka_partition, __kafka_offset), or run `twgd audit --values`")

// probes reports whether the audit only looks up a few rows of each table.
func (a *auditor) probes() bool { return !a.Rows && !a.Values }

// readsAll reports whether the audit reads all rows.
func (a *auditor) readsAll() bool {
	return a.Rows || a.Values && !a.Incremental && a.Since.IsZero() && a.Sample == Sample{}
}

func (a *auditor) avoidsScans() bool { return a.Budget > 0 || a.probes() }

// examine has each sink look for missing files and foreign rows.
func (a *auditor) examine(ctx context.Context) {
	var partitions []record.Partition
	for _, f := range a.chains() {
		partitions = append(partitions, f.Partition)
	}
	for i, s := range a.Sinks {
		if f := &a.facts.Sinks[i]; (f.readable() || f.Refuse != "") && f.Fresh == "" {
			a.Progress("examining sink " + s.Name)
			found, err := ability.Examine(ctx, s.Sink, partitions, a.readsAll())
			f.examination, f.unexamined = &found, err
		}
	}
}

func (j *judge) examinations() {
	for _, s := range j.facts.Sinks {
		if s.examination == nil {
			continue
		}
		switch err := s.unexamined; {
		case err == nil || !s.answers():
		case diagnosis.IsDenied(err) && !j.Strict: // a role that only writes can still audit the coverage
			j.note("sink %s was not searched for missing files and foreign rows: %s", s.Name, reason(err))
		default:
			j.unchecked(Finding{Kind: "sink", Sink: s.Name}, "sink %s was not searched for missing files and foreign rows: %s", s.Name, reason(err))
		}
		if n := s.examination.SkippedFiles; n > 0 {
			j.note("sink %s may not list its files, so %s left to later audits; `twgd audit` checks that all exist", s.Name, plural.Phrase(n, "file was", "files were"))
		}
		for _, d := range s.examination.Damage {
			j.report.Findings = append(j.report.Findings, Finding{Kind: "unreadable", Sink: s.Name, Topic: d.Topic, Text: "sink " + s.Name + ": " + d.Text})
		}
		if n := s.examination.ForeignRows; n > 0 {
			j.strictly(Finding{Kind: "foreign", Sink: s.Name, Count: n}, "sink %s has %s that twgd has not written", s.Name, plural.Count(n, "row"))
		}
		if n := s.examination.ForeignFiles; n > 0 {
			j.strictly(Finding{Kind: "foreign", Sink: s.Name, Count: n}, "sink %s has %s that twgd has not written, and cannot match with records", s.Name, plural.Count(n, "file"))
		}
	}
}

// probe selects both ends of each table's largest partition, which shows an emptied or restored table. A second look
// probes all partitions.
func (s *sinkValues) probe(all []*PartitionFacts) []*PartitionFacts {
	table := func(f *PartitionFacts) string { return ability.TableName(s.Sinks[s.sink].Sink, f.Partition.Topic) }
	size := func(f *PartitionFacts) int64 {
		return f.Sinks[s.sink].Coverage.Within(f.Sinks[s.sink].expected(f.Chain)).Len()
	}
	largest := map[string]*PartitionFacts{}
	for _, f := range all {
		if other := largest[table(f)]; other == nil || size(f) > size(other) {
			largest[table(f)] = f
		}
	}
	return slices.DeleteFunc(all, func(f *PartitionFacts) bool { return largest[table(f)] != f && !s.suspect(s.sink) })
}

func ends(set record.SpanSet) record.SpanSet {
	out := first(set, probedOffsets)
	out.Union(last(set, probedOffsets))
	return out
}

// lookup returns how the audit finds the rows of a topic in sink i.
func (a *auditor) lookup(ctx context.Context, i int, topic string) (ability.Lookup, error) {
	seeker := ability.SeekerOf(a.Sinks[i].Sink)
	if seeker == nil || a.readsAll() || a.Sample != (Sample{}) {
		return ability.ByOffset, nil
	}
	return seeker.Lookup(ctx, topic)
}

// readRows is a rowSource that avoids the scan of a large table.
func (s *sinkValues) readRows(ctx context.Context, p record.Partition, set record.SpanSet) iter.Seq2[sinks.StoredRow, error] {
	return func(yield func(sinks.StoredRow, error) bool) {
		how, err := s.lookup(ctx, s.sink, p.Topic)
		switch {
		case err != nil:
		case how == ability.ByID && !s.facts.Sole: // a source cannot be read twice at once
			err = s.seek(ctx, p, set, yield)
		case how != ability.ByOffset && s.avoidsScans():
			err = errNeedsIndex
		default:
			s.reader.ReadRows(ctx, p, set)(yield)
		}
		if err != nil && !errors.Is(err, errJoinStopped) {
			yield(sinks.StoredRow{}, err)
		}
	}
}

// seek reads the rows with the ids of raw's records.
func (s *sinkValues) seek(ctx context.Context, p record.Partition, set record.SpanSet, yield func(sinks.StoredRow, error) bool) error {
	hasher, seeker := record.NewHasher(p), ability.SeekerOf(s.Sinks[s.sink].Sink)
	var ids []record.ID
	var within record.Span
	flush := func() error {
		for row, err := range seeker.SeekRows(ctx, p, within, ids) {
			if !yield(row, err) || err != nil {
				return errJoinStopped
			}
		}
		ids, within = ids[:0], record.Span{}
		return nil
	}
	take := func(b *record.Batch) error {
		for i := range b.Records {
			ids, within = append(ids, hasher.ID(&b.Records[i])), within.Hull(only(b.Records[i].Offset))
		}
		if len(ids) < idsPerSeek {
			return nil
		}
		return flush()
	}
	for _, span := range set.Spans() {
		if err := s.readAvailable(ctx, p, span, take, func(record.Span) {}); err != nil {
			return err
		}
	}
	return flush()
}
