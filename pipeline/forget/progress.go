package forget

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// Step is how far the work on a partition is.
type Step string

// Steps, in their order. The first three are repeated for each batch.
const (
	Searching Step = "searching" // the next batch of records is not known yet
	Found     Step = "found"     // the records are known
	Raw       Step = "raw"       // no reader gets them from raw any more
	Sinks     Step = "sinks"     // neither does one of a sink
	Done      Step = "done"      // no object has them any more
)

// Progress is how far a request is in one partition.
type Progress struct {
	Version int  `json:"version"`
	Step    Step `json:"step"`
	Totals
	End     int64         `json:"end,omitempty"`     // the first offset that is newer than the request
	Next    int64         `json:"next,omitempty"`    // where the search of raw continues
	Older   int64         `json:"older,omitempty"`   // offsets below it are searched in the sinks
	Batches int           `json:"batches,omitempty"` // how many are stored
	Left    raw.Leftovers `json:"left,omitempty"`    // objects of logs that may hold the records
	Erased  []string      `json:"erased,omitempty"`  // sinks that have nothing of the last batch
	At      time.Time     `json:"at,omitzero"`       // when no sink had any of the records
}

// Totals say what was removed, and what is left to the operator.
type Totals struct {
	Records    int64            `json:"records"`          // in raw
	Rows       map[string]int64 `json:"rows,omitempty"`   // by sink
	Others     []string         `json:"others,omitempty"` // files of other programs with such rows
	Unsearched []Unsearched     `json:"unsearched,omitempty"`
}

// Unsearched are rows that are older than raw, and whose columns do not show whether they match.
type Unsearched struct {
	Sink      string      `json:"sink"`
	Partition string      `json:"partition"`
	Offsets   record.Span `json:"offsets"`
}

// Incomplete reports whether sinks may have rows that twgd cannot remove.
func (t *Totals) Incomplete() bool { return len(t.Unsearched)+len(t.Others) > 0 }

func (t *Totals) add(more Totals) {
	t.Records += more.Records
	for sink, n := range more.Rows {
		if t.Rows == nil {
			t.Rows = map[string]int64{}
		}
		t.Rows[sink] += n
	}
	t.Others = append(t.Others, more.Others...)
	slices.Sort(t.Others)
	t.Others = slices.Compact(t.Others)
	t.Unsearched = append(t.Unsearched, more.Unsearched...)
}

// AddSink adds the result of one sink for one partition.
func (t *Totals) AddSink(sink string, p record.Partition, got sinks.EraseResult) {
	more := Totals{Rows: map[string]int64{sink: got.Rows}}
	for _, o := range got.Others {
		more.Others = append(more.Others, o.Key)
	}
	if !got.Unsearched.Empty() {
		more.Unsearched = []Unsearched{{sink, p.String(), got.Unsearched}}
	}
	t.add(more)
}

func progressKey(stream, request string, p record.Partition) string {
	return stream + "/_forget/progress/" + request + "/" + p.Path() + suffix
}

// ProgressOf returns how far a request is in a partition.
func ProgressOf(ctx context.Context, bucket objstore.Bucket, stream, request string, p record.Partition) (out Progress, err error) {
	err = get(ctx, bucket, progressKey(stream, request, p), &out)
	if errors.Is(err, objstore.ErrNotFound) {
		return Progress{Step: Searching}, nil
	}
	return out, err
}

// Status returns the totals of a request so far, and the partitions at each step. For an ended
// request it reads nothing, and returns the totals of all partitions.
func (r *Request) Status(ctx context.Context, bucket objstore.Bucket, stream string, partitions []record.Partition) (sum Totals, steps map[Step][]string, err error) {
	if !r.Ended.IsZero() {
		return r.Totals, nil, nil
	}
	steps = map[Step][]string{}
	for _, p := range slices.SortedFunc(slices.Values(partitions), record.Partition.Compare) {
		is, err := ProgressOf(ctx, bucket, stream, r.ID, p)
		if err != nil {
			return sum, nil, err
		}
		sum.add(is.Totals)
		steps[is.Step] = append(steps[is.Step], p.String())
	}
	return sum, steps, nil
}

// batch holds records that are removed together. It is stored until the request ends, because a
// sink without keys cannot find a late row in any other way.
type batch struct {
	Version int     `json:"version"`
	Found   []found `json:"found,omitempty"`
}

// found is a record that is removed.
type found struct {
	Offset int64  `json:"offset"`
	ID     string `json:"id"`
}

func batchDir(stream, request string) string { return stream + "/_forget/found/" + request + "/" }

func batchKey(stream, request string, p record.Partition, n int) string {
	return fmt.Sprintf("%s%s/%d%s", batchDir(stream, request), p.Path(), n, suffix)
}
