package audit

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// flawed is a table whose rows are wrong, missing or repeated at some offsets.
type flawed struct {
	scripted
	reads atomic.Int64
}

const flawedOffsets = 120

func flawedRecord(offset int64) record.Record {
	return record.Record{Offset: offset, Value: fmt.Append(nil, offset), Headers: []record.Header{{Key: "h", Value: []byte{byte(offset)}}}}
}

func flawedRows(p record.Partition, offsets record.SpanSet) (rows []sinks.StoredRow) {
	ids := record.NewHasher(p)
	for offset := range int64(flawedOffsets) {
		r, copies := flawedRecord(offset), 1
		id := ids.ID(&r)
		switch (offset + int64(p.Number)) % 13 {
		case 3:
			r.Value = nil
		case 5:
			r.Headers[0].Value[0]++
		case 7:
			copies = 0
		case 11:
			copies = 2
		}
		if offsets.Overlaps(only(offset)) {
			rows = append(rows, slices.Repeat([]sinks.StoredRow{sinks.RecordRow(p, id, &r)}, copies)...)
		}
	}
	return rows
}

func (s *flawed) ReadRows(_ context.Context, p record.Partition, offsets record.SpanSet) iter.Seq2[sinks.StoredRow, error] {
	s.reads.Add(1)
	return func(yield func(sinks.StoredRow, error) bool) {
		for _, row := range flawedRows(p, offsets) {
			if !yield(row, nil) {
				return
			}
		}
	}
}

type flawedInParallel struct{ *flawed }

func (flawedInParallel) ReadsInParallel() {}

// flawedInFiles has the later offsets in its first part, and three files in each part whose offsets alternate.
type flawedInFiles struct {
	*flawed
	err error // of each scan
}

func (flawedInFiles) Divide(_ context.Context, offsets map[record.Partition]record.SpanSet, _, _ int64) ([]map[record.Partition]record.SpanSet, error) {
	parts := []map[record.Partition]record.SpanSet{{}, {}}
	for p, all := range offsets {
		parts[0][p], parts[1][p] = all.Within(record.Span{From: 50, To: Never}), all.Within(record.Span{To: 50})
	}
	return parts, nil
}

func (s flawedInFiles) ScanRows(_ context.Context, offsets map[record.Partition]record.SpanSet) iter.Seq2[sinks.RowGroup, error] {
	return func(yield func(sinks.RowGroup, error) bool) {
		for file := range int64(3) {
			if !yield(func(take func(record.Partition, sinks.StoredRow) error) (err error) {
				for p, set := range offsets {
					for _, row := range flawedRows(p, set) {
						if row.Offset%3 == file && err == nil {
							err = take(p, row)
						}
					}
				}
				return errors.Join(err, s.err)
			}, nil) {
				return
			}
		}
	}
}

func TestFindingsDoNotDependOnCoresOrFiles(t *testing.T) {
	w := &world{T: t}
	bucket, err := objstore.Open(t.Context(), fmt.Sprintf("mem://%x", objstore.NewNonce()), objstore.Options{})
	w.check(err)
	store, err := raw.Open(t.Context(), raw.Options{Bucket: bucket, Stream: "orders", Codec: "null"})
	w.check(err)
	defer func() { w.check(errors.Join(store.Close(), bucket.Close())) }()
	for p := part; p.Number < 3; p.Number++ {
		b := &record.Batch{Partition: p, Next: flawedOffsets, LeaderEpoch: -1}
		for offset := range b.Next {
			b.Records = append(b.Records, flawedRecord(offset))
		}
		_, err := store.Begin(t.Context(), p, func(context.Context) (int64, error) { return 0, nil })
		w.check(err)
		_, err = store.Append(t.Context(), p, []*record.Batch{b})
		w.check(err)
	}
	table := &flawed{scripted: scripted{coverage: set(0, flawedOffsets)}}
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	audit := func(cores int, sink sinks.Sink) string {
		runtime.GOMAXPROCS(cores)
		table.reads.Store(0)
		r, err := Run(t.Context(), Options{Stream: "orders", Raw: store, Bucket: bucket, SkipSource: true, Values: true, Sinks: []Sink{{Name: "db", Deadline: time.Minute, Sink: sink}}})
		w.check(err)
		if len(r.Findings) != 3*4 {
			t.Errorf("findings: %+v", r.Findings)
		}
		findings, err := json.Marshal(r.Findings)
		w.check(err)
		return fmt.Sprint(*r.Values, string(findings))
	}
	want := audit(1, table)
	for name, c := range map[string]struct {
		sink  sinks.Sink
		reads int64
	}{
		"one partition at a time": {table, 3},
		"partitions in parallel":  {flawedInParallel{table}, 3},
		"shared files":            {flawedInFiles{table, nil}, 0},
		"a scan that fails":       {flawedInFiles{table, errors.New("no room")}, 6},
	} {
		if got := audit(4, c.sink); got != want || table.reads.Load() != c.reads {
			t.Errorf("%s, with %d reads:\n got %s\nwant %s", name, table.reads.Load(), got, want)
		}
	}
}
