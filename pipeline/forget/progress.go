package forget

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/guard"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/pathmask"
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
	Matched []int         `json:"matched,omitempty"` // the keys that had a match, numbered from 1

	Untraced  bool     `json:"untraced,omitempty"`   // the records that the last batch has replaced are not known yet
	Traced    []string `json:"traced,omitempty"`     // the keys under which they were found
	EarlierIn []string `json:"earlier_in,omitempty"` // the paths of the partitions that have such records
	ByRows    bool     `json:"by_rows,omitempty"`    // records below Older are found by the values of their rows
	NextRow   int64    `json:"next_row,omitempty"`   // where that search continues

	// Located counts, by sink, those of Rows that belonged to the records of the batches.
	Located map[string]int64 `json:"located,omitempty"`
	// LocatedOlder counts those of Located whose records had expired from raw.
	LocatedOlder map[string]int64 `json:"located_older,omitempty"`
	// Searched has, by sink, those of Rows that it has found by their key or time, as far as their offsets are known.
	Searched map[string]searchedRows `json:"searched,omitempty"`
	// Manual has, by sink, the selected rows older than raw in other programs' files, which the user must remove.
	Manual map[string]searchedRows `json:"manual,omitempty"`
	// Credited has, by sink, those of Rows that were counted before their removal, and that it has not reported yet.
	Credited map[string]int64 `json:"credited,omitempty"`

	corrupt bool // the stored object is
}

// hasRowsToSearch reports whether the next batch comes from the sinks, because raw has no further one.
func (is *Progress) hasRowsToSearch() bool {
	return is.ByRows && is.Next == is.End && is.NextRow < is.Older
}

// Totals say what was removed, and what is left to the operator.
type Totals struct {
	Records    int64            `json:"records"`          // in raw
	Rows       map[string]int64 `json:"rows,omitempty"`   // by sink
	Others     []string         `json:"others,omitempty"` // files with such rows that twgd may not change
	Unsearched []Unsearched     `json:"unsearched,omitempty"`
	// Keyless counts the records in raw that a selection by key cannot match, because they have none.
	Keyless int64 `json:"keyless,omitempty"`
	// Tombstones counts those in raw whose key is the value of a condition. They have no field to match it.
	Tombstones int64 `json:"tombstones,omitempty"`
	// Rekeyed is the position of a selected change event that has updated the key of its row, whose other events may not match.
	Rekeyed string `json:"rekeyed,omitempty"`
	// RestoresUnchecked names the sinks that were not searched completely for the rows of earlier erasures.
	RestoresUnchecked []string `json:"restores_unchecked,omitempty"`

	// The following are set when the request ends.
	Versioned []string `json:"versioned,omitempty"` // stores that keep old versions: raw, quarantine, sink NAME
	Keys      int      `json:"keys,omitempty"`      // in the request
	Unmatched []int    `json:"unmatched,omitempty"` // the keys without a match, numbered from 1
	NoMatch   bool     `json:"no_match,omitempty"`  // a key, or the conditions, matched nothing
	// Earlier counts the records that stay in raw, although conditions have selected the latest record of their key.
	Earlier int64 `json:"earlier,omitempty"`
	// EarlierUnchecked says that such records may have been missed, because the keys of some records or old rows are unknown.
	EarlierUnchecked bool `json:"earlier_unchecked,omitempty"`
	// Unanswered names the processes for which the request has waited in vain. A suspended one may still finish a write.
	Unanswered []string `json:"unanswered,omitempty"`
	// Foreign names the sinks whose tables have rows of other programs, which were not searched.
	Foreign []string `json:"foreign,omitempty"`
	// ForeignUnchecked names those that may have such rows, because they are large or could not be read.
	ForeignUnchecked []string `json:"foreign_unchecked,omitempty"`
	// ForeignHistory names further sinks, whose files may still store such rows after they were deleted.
	ForeignHistory []string `json:"foreign_history,omitempty"`
	// WithoutIDs names the sinks in which such a row would count as that of the record whose offset it has.
	WithoutIDs []string `json:"without_ids,omitempty"`
}

// Unsearched are rows that are older than raw, and whose columns do not show whether they match.
// With a Cause, they are records or rows that were not searched for another reason.
type Unsearched struct {
	Sink      string      `json:"sink"`
	Partition string      `json:"partition"`
	Offsets   record.Span `json:"offsets"`
	Cause     Cause       `json:"cause,omitempty"`
	Count     int64       `json:"count,omitempty"`  // affected offsets within Offsets, if known
	Object    string      `json:"object,omitempty"` // the archived segment, former place, corrupt object, or undecodable record with a match
}

// Cause says why records or rows were not searched.
type Cause string

// Causes. With Archived, Undecodable, SharedTopic and corrupt objects, Unsearched.Sink is empty.
const (
	NoColumns    Cause = ""              // older than raw, and without identifying columns
	NoEraser     Cause = "no_eraser"     // the sink cannot delete rows
	FormerSink   Cause = "former_sink"   // the sink is no longer configured
	MissingFiles Cause = "missing_files" // the sink's files were moved or deleted
	NoValues     Cause = "no_values"     // older than raw, and no sink has the fields of the conditions
	Archived     Cause = "archived"      // the raw segment must be restored
	Undecodable  Cause = "undecodable"   // conditions cannot be evaluated for the value
	SharedTopic  Cause = "shared_topic"  // Partition is a topic that has records of the selected table and of another
	FormerPlace  Cause = "former_place"  // the sink has written to another location or table
	CorruptState Cause = "corrupt_state" // an object of the request cannot be read

	// LaggingReplica means that a replica never got erased records, which may have replaced rows that are older than raw.
	LaggingReplica Cause = "lagging_replica"
	// CorruptQuarantine means that Object is a file of the quarantine that cannot be read.
	CorruptQuarantine Cause = "corrupt_quarantine"
	// ForeignRows means that matching rows may be those of another program, which has given them the offsets of records.
	ForeignRows Cause = "foreign_rows"
)

func (u Unsearched) String() string {
	return "{" + strings.TrimSpace(fmt.Sprintf("%s %s %v %s", u.Sink, u.Partition, u.Offsets, u.Cause)) + "}"
}

// skip adds u, merging it with an entry for the same place and cause.
func (t *Totals) skip(u Unsearched) {
	for i := range t.Unsearched {
		if e := &t.Unsearched[i]; e.Sink == u.Sink && e.Partition == u.Partition && e.Cause == u.Cause && e.Object == u.Object {
			e.Offsets, e.Count = e.Offsets.Hull(u.Offsets), e.Count+u.Count
			return
		}
	}
	t.Unsearched = append(t.Unsearched, u)
}

// Empty reports whether neither raw nor a sink had a match.
func (t *Totals) Empty() bool { return t.Records+t.AllRows() == 0 }

// AllRows returns the sum of Rows.
func (t *Totals) AllRows() (n int64) {
	for _, rows := range t.Rows {
		n += rows
	}
	return n
}

// Incomplete reports whether sinks may have rows that twgd cannot remove.
func (t *Totals) Incomplete() bool { return len(t.Unsearched)+len(t.Others)+len(t.Versioned) > 0 }

func (t *Totals) add(more Totals) {
	t.Records += more.Records
	t.Tombstones += more.Tombstones
	t.Keyless += more.Keyless
	t.Rekeyed = cmp.Or(t.Rekeyed, more.Rekeyed)
	t.EarlierUnchecked = t.EarlierUnchecked || more.EarlierUnchecked
	for sink, n := range more.Rows {
		if t.Rows == nil {
			t.Rows = map[string]int64{}
		}
		t.Rows[sink] += n
	}
	t.RestoresUnchecked = slices.Compact(slices.Sorted(slices.Values(slices.Concat(t.RestoresUnchecked, more.RestoresUnchecked))))
	t.Others = append(t.Others, more.Others...)
	slices.Sort(t.Others)
	t.Others = slices.Compact(t.Others)
	t.Unsearched = append(t.Unsearched, more.Unsearched...)
}

// maskPaths prepares totals for the store, which keeps them after the request has ended.
func (t *Totals) maskPaths(m *matcher) {
	if len(t.Others) == 0 {
		return
	}
	values := m.values()
	for i, file := range t.Others {
		hidden := pathmask.HideValues(pathmask.Hide(file), values)
		if hidden != file {
			t.Others[i] = hidden + " (a dry run shows the whole path)"
		}
	}
	slices.Sort(t.Others)
	t.Others = slices.Compact(t.Others)
}

// AddSink adds the result of one sink for one partition.
func (t *Totals) AddSink(sink string, p record.Partition, got sinks.EraseResult) {
	more := Totals{Rows: map[string]int64{sink: got.Rows}, Others: keysOf(got.Others)}
	if !got.Unsearched.Empty() {
		more.Unsearched = []Unsearched{{Sink: sink, Partition: p.String(), Offsets: got.Unsearched}}
	}
	t.add(more)
}

func progressKey(stream, request, partition string) string {
	return forgetDir(stream) + "progress/" + request + "/" + partition + suffix
}

// ProgressOf returns how far a request is in a partition.
func ProgressOf(ctx context.Context, bucket objstore.Bucket, stream, request string, p record.Partition) (out Progress, err error) {
	return readProgress(ctx, bucket.Read, stream, request, p.Path())
}

// readProgress returns the step Searching if the stored object is missing or corrupt.
func readProgress(ctx context.Context, read readFunc, stream, request, partition string) (out Progress, err error) {
	err = get(ctx, read, progressKey(stream, request, partition), &out)
	corrupt := isCorrupt(err) || err == nil && out.Step == ""
	if corrupt || errors.Is(err, objstore.ErrNotFound) {
		return Progress{Step: Searching, corrupt: corrupt}, nil
	}
	return out, err
}

// eachProgress reads the progress of several partitions at once, and calls f with each in order.
func eachProgress(ctx context.Context, bucket objstore.Bucket, stream, request string, partitions []record.Partition, f func(record.Partition, Progress) error) error {
	return guard.InOrder(ctx, guard.Window[record.Partition]{Items: guard.Requests}, partitions, func(ctx context.Context, p record.Partition) (Progress, error) {
		return ProgressOf(ctx, bucket, stream, request, p)
	}, f)
}

// Status returns the totals of a request so far, and the partitions at each step. For an ended
// request it reads nothing, and returns the totals of all partitions.
func (r *Request) Status(ctx context.Context, bucket objstore.Bucket, stream string, partitions []record.Partition) (sum Totals, steps map[Step][]string, err error) {
	if !r.Ended.IsZero() {
		return r.Totals, nil, nil
	}
	steps = map[Step][]string{}
	err = eachProgress(ctx, bucket, stream, r.ID, slices.SortedFunc(slices.Values(partitions), record.Partition.Compare), func(p record.Partition, is Progress) error {
		sum.add(is.Totals)
		steps[is.Step] = append(steps[is.Step], p.String())
		return nil
	})
	if err != nil {
		return sum, nil, err
	}
	return sum, steps, nil
}

// Unmatched returns the numbers of the keys of an open request that have had no match so far.
func (r *Request) Unmatched(ctx context.Context, bucket objstore.Bucket, stream string, partitions []record.Partition) ([]int, error) {
	if r.Select == nil || r.Version < version {
		return nil, nil
	}
	var matched []int
	err := eachProgress(ctx, bucket, stream, r.ID, partitions, func(_ record.Partition, is Progress) error {
		matched = append(matched, is.Matched...)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return r.Select.unmatched(matched), nil
}

// batch holds records that are removed together. It is stored until the request ends, because a
// sink without keys cannot find a late row in any other way.
type batch struct {
	Version int     `json:"version"`
	Found   []found `json:"found,omitempty"`

	// Written is what each file sink covered while raw still had the records. Later offsets may
	// rightly have no file, because none is written without rows.
	Written map[string][]record.Span `json:"written,omitempty"`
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
