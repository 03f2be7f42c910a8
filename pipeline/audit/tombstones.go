package audit

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/objstore/asof"
	"github.com/stream-arrow/twgd/internal/process/extsort"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/audit/internal/compare"
	"github.com/stream-arrow/twgd/pipeline/audit/internal/origin"
	"github.com/stream-arrow/twgd/sinks"
)

// This file finds the rows of a replica whose tombstones twgd has missed. Compaction removes a record only in favor of a
// later one of its key. If the source has neither, that later record was a tombstone, which has been removed too.

// undeletedRows is the result for one partition in one replica.
type undeletedRows struct {
	sink      string
	partition record.Partition
	doubted   record.Span // includes the offsets of the open findings
	err       error       // why the other fields are unknown

	deleted rowTally // the source has deleted their keys
	keys    []string // of the first of them, unless values are hidden
	older   rowTally // their records precede the source's log, so nothing is known of their keys
}

// rowTally counts rows. span includes their offsets.
type rowTally struct {
	count int64
	span  record.Span
}

func (t *rowTally) add(offset int64) {
	t.count++
	t.span = t.span.Hull(only(offset))
}

// doubtsDeletes reports whether a finding is about the missed tombstones of a partition in a sink.
func doubtsDeletes(f change.Finding, sink string, p record.Partition) bool {
	return f.Kind == change.TombstonesMissed && f.Sink == sink && f.Topic == p.Topic && (f.Partition == nil || *f.Partition == p.Number)
}

// findUndeletedRows compares the replicas that may have missed tombstones with the source, in a full end-to-end audit.
func (a *auditor) findUndeletedRows(ctx context.Context) {
	if a.first != nil {
		a.facts.undeleted = a.first.facts.undeleted
		return
	}
	if !a.EndToEnd || a.Source.Read == nil || a.Incremental || a.Sample != (Sample{}) || !a.Since.IsZero() {
		return
	}
	ctx = asof.Now(ctx)
	for i := range a.Sinks {
		byTopic := a.doubtedPartitions(i)
		for _, topic := range slices.Sorted(maps.Keys(byTopic)) {
			err := a.searchTopic(ctx, i, topic, byTopic[topic])
			if err == nil && a.erasing(ctx) {
				err = errors.New("a forget request is in progress, so audit again when it has finished")
			}
			for _, u := range byTopic[topic] {
				u.err = cmp.Or(u.err, err)
				a.facts.undeleted = append(a.facts.undeleted, u)
			}
		}
	}
}

// doubtedPartitions returns an empty result for each partition of which sink i may have missed tombstones, by topic.
func (a *auditor) doubtedPartitions(i int) map[string][]*undeletedRows {
	byTopic := map[string][]*undeletedRows{}
	for _, f := range a.chains() {
		u := &undeletedRows{sink: a.Sinks[i].Name, partition: f.Partition}
		for _, open := range a.Open {
			if doubtsDeletes(open, u.sink, f.Partition) {
				u.doubted = u.doubted.Hull(*cmp.Or(open.Span, &record.Span{To: f.Chain.Next}))
			}
		}
		if !u.doubted.Empty() {
			byTopic[f.Partition.Topic] = append(byTopic[f.Partition.Topic], u)
		}
	}
	return byTopic
}

// searchTopic fills in the results for some partitions of a topic in sink i.
func (a *auditor) searchTopic(ctx context.Context, i int, topic string, results []*undeletedRows) error {
	if a.facts.Broker != "" || !a.facts.Sinks[i].readable() {
		return errors.New("the source or the sink cannot be read")
	}
	sink, err := sinks.ForTopic(ctx, a.Sinks[i].Sink, topic)
	if err != nil {
		return err
	}
	replica := ability.Of(sink).Snapshotter
	if replica == nil || !sinks.KeepsLatest(a.Sinks[i].Sink) {
		return errors.New("the sink is no replica whose rows can be read back")
	}
	return replica.Snapshot(ctx, func(s sinks.Snapshot) error {
		t := &latestTable{auditor: a, sink: i, team: a.replicaTeam(i), snapshot: s, keying: s.Keying()}
		covered, wanted := offsets{}, offsets{}
		for _, u := range results {
			set, err := s.Coverage(ctx, u.partition)
			if err != nil {
				return err
			}
			covered[u.partition] = set
			if set.Len() > 0 {
				wanted[u.partition] = record.NewSpanSet(hull(set))
			}
		}
		return t.readRows(ctx, wanted, func(rows rowSource) error {
			for _, u := range results {
				search := keySearch{table: t, result: u, covered: covered[u.partition]}
				u.err = search.run(ctx, rows)
			}
			return nil
		})
	})
}

// keySearch fills in one undeletedRows.
type keySearch struct {
	table   *latestTable
	result  *undeletedRows
	covered record.SpanSet // by the snapshot
	erased  record.SpanSet // rows that must not exist for another reason, and whose keys must not be shown

	// events has an entry for each row whose record the source lacks, and for each later record without a row. The first
	// of those rows is at the offset from, which is Never while there is none.
	events extsort.Sorter
	from   int64
}

func (s *keySearch) run(ctx context.Context, rows rowSource) (err error) {
	t, p := s.table, s.result.partition
	defer s.events.Close()
	s.from = Never
	if err := s.checkCoverage(); err != nil || s.covered.Len() == 0 {
		return err
	}
	s.erased, err = t.erasures.Forbidden(ctx, p, t.Replaced[s.result.sink])
	if err != nil {
		return err
	}
	log, err := s.log(ctx)
	if err != nil {
		return err
	}
	if err := s.pairRows(ctx, log, rows(ctx, p, record.NewSpanSet(hull(s.covered)))); err != nil || s.from == Never {
		return err
	}
	if err := s.addLaterRecords(ctx, log.To); err != nil {
		return err
	}
	return s.conclude(ctx, log)
}

// checkCoverage fails if the replica has yet to write records whose tombstones may have been missed.
func (s *keySearch) checkCoverage() error {
	f := s.table.partition(s.result.partition)
	due := record.NewSpanSet(record.Span{From: f.Chain.Genesis, To: min(f.Chain.Next, s.result.doubted.To)})
	if due.Difference(s.covered).Difference(f.Sinks[s.table.sink].excused().All()).Len() > 0 {
		return errors.New("the sink is behind, so audit again when it has caught up")
	}
	return nil
}

// log returns the offsets that the source has now.
func (s *keySearch) log(ctx context.Context) (record.Span, error) {
	log, listed := s.table.logs(ctx)[s.result.partition]
	if !listed || log.To < hull(s.covered).To {
		return log, errors.New("the source does not have the log that the rows came from")
	}
	return log, nil
}

// readSource fails if the source deletes a part of the span meanwhile.
func (s *keySearch) readSource(ctx context.Context, span record.Span, f func(*record.Batch) error) error {
	read := s.table.reporting(s.table.Source.Read, "comparing the source with sink "+s.result.sink)
	return read(ctx, s.result.partition, span, func(b *record.Batch) error {
		if b.Gap != "" {
			return fmt.Errorf("the source deleted offsets %v during the audit", b.Span())
		}
		return f(b)
	})
}

// pairRows merges the rows with the source's log by offset, and adds the events.
func (s *keySearch) pairRows(ctx context.Context, log record.Span, rows iter.Seq2[sinks.StoredRow, error]) error {
	next, stop := iter.Pull2(rows)
	defer stop()
	row, failure, more := next()
	// hasRow passes the rows up to the offset of a record.
	hasRow := func(offset int64) (found bool) {
		for more && failure == nil && row.Offset <= offset {
			if row.Offset == offset {
				found = true
			} else {
				failure = s.addRow(row)
			}
			if failure == nil {
				row, failure, more = next()
			}
		}
		return found
	}
	err := s.readSource(ctx, log, func(b *record.Batch) error {
		var rowless []record.Record
		for _, r := range b.Records {
			if !hasRow(r.Offset) && r.Offset > s.from {
				rowless = append(rowless, r)
			}
		}
		if failure != nil {
			return failure
		}
		return s.addRecords(ctx, rowless)
	})
	if err != nil {
		return err
	}
	hasRow(Never)
	return failure
}

// addLaterRecords adds the records that the source has received since its log had an end, because compaction may have
// acted on them meanwhile. It also adds those of raw that the replica has yet to apply, which the source may have removed.
func (s *keySearch) addLaterRecords(ctx context.Context, end int64) error {
	t, p := s.table, s.result.partition
	add := func(b *record.Batch) error { return s.addRecords(ctx, b.Records) }
	log, err := s.log(ctx)
	if err != nil {
		return err
	}
	if err := s.readSource(ctx, record.Span{From: end, To: log.To}, add); err != nil || t.facts.Sole {
		return err
	}
	head, err := t.Raw.Head(ctx, p)
	if err != nil {
		return fmt.Errorf("read raw: %w", err)
	}
	for _, span := range s.covered.Missing(record.Span{From: max(head.Genesis, s.from), To: head.Next}) {
		if err := t.Raw.Read(ctx, p, span, add); err != nil {
			return fmt.Errorf("read raw: %w", err)
		}
	}
	return nil
}

func (s *keySearch) addRow(row sinks.StoredRow) error {
	if s.erased.Overlaps(only(row.Offset)) {
		return nil
	}
	key := compare.RowKey(row, s.table.keying)
	if key == "" {
		return fmt.Errorf("the row of offset %d has no key", row.Offset)
	}
	s.from = min(s.from, row.Offset)
	return s.events.Add(encodeEvent(key, row.Offset, "="+compare.ShowKey(row, s.table.keying)))
}

func (s *keySearch) addRecords(ctx context.Context, records []record.Record) error {
	return s.table.team.Identify(ctx, s.result.partition, records, s.table.keying, func(r *record.Record, id compare.Identity, _ error) error {
		for _, key := range []string{id.Row, id.Vacated} { // an undecodable key replaces no row
			if key == "" {
				continue
			}
			if err := s.events.Add(encodeEvent(key, r.Offset, "")); err != nil {
				return err
			}
		}
		return nil
	})
}

// encodeEvent returns an entry of keySearch.events. Entries sort by key, and then from the latest to the earliest. suffix
// is empty for a record. For a row, it is "=" and the key as users see it.
func encodeEvent(key string, offset int64, suffix string) []byte {
	entry := append(binary.BigEndian.AppendUint32(nil, uint32(len(key))), key...)
	return append(binary.BigEndian.AppendUint64(entry, ^uint64(offset)), suffix...)
}

func parseEvent(entry []byte) (key []byte, offset int64, suffix []byte) {
	end := 4 + int(binary.BigEndian.Uint32(entry))
	return entry[:end], int64(^binary.BigEndian.Uint64(entry[end:])), entry[end+8:]
}

// conclude counts the rows that are the latest events of their keys.
func (s *keySearch) conclude(ctx context.Context, log record.Span) error {
	u, c := s.result, s.events.Cursor(ctx)
	var previous []byte
	for c.Next() {
		key, offset, suffix := parseEvent(c.Entry())
		isLatest := !bytes.Equal(key, previous)
		previous = append(previous[:0], key...)
		switch {
		case !isLatest || len(suffix) == 0:
		case offset < log.From:
			u.older.add(offset)
		default:
			u.deleted.add(offset)
			if !s.table.HideValues && len(u.keys) < origin.MaxNamed {
				u.keys = append(u.keys, string(suffix[1:]))
			}
		}
	}
	slices.Sort(u.keys)
	return c.Err()
}
