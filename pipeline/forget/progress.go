package forget

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/change/pathmask"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// Step is the state of a request in one partition.
type Step string

// Steps, in their order. The first three are repeated for each batch.
const (
	Searching Step = "searching" // the next batch of records has not been found yet
	Found     Step = "found"     // the batch is stored, and raw still has its records
	Raw       Step = "raw"       // the batch is removed from raw, and is being removed from the sinks
	Sinks     Step = "sinks"     // all batches are removed from the sinks, but raw's logs may still have the records
	Done      Step = "done"      // no log has the records, and the rows that were written late are removed too
)

// Progress is the stored state of a request in one partition. Only the partition's owner writes it, after each step. It is
// kept after the request has ended, because audits use its counts to tell erased rows from lost ones.
type Progress struct {
	Version int  `json:"version"`
	Step    Step `json:"step"`
	// Totals has the results for this partition so far.
	Totals

	// End is the first offset that was stored after the request was made. The request applies to the offsets before it.
	End int64 `json:"end,omitempty"`
	// Next is the offset at which the search of raw continues. It equals End once that search is complete.
	Next int64 `json:"next,omitempty"`
	// Older is the end of the offsets whose records raw no longer has, because of retention or a restore. The rows below
	// it must be found in the sinks themselves. It is 0 if raw has all selected records.
	Older int64 `json:"older,omitempty"`
	// Batches is the number of stored batches. The steps Found and Raw refer to the last one.
	Batches int `json:"batches,omitempty"`
	// Left has, for each of raw's logs, the last object that may contain erased records. The step Sinks lasts until
	// those objects are deleted.
	Left raw.Leftovers `json:"left,omitempty"`
	// Erased names the sinks from which the last batch has been removed. It is empty outside the step Raw.
	Erased []string `json:"erased,omitempty"`
	// At is when the step Sinks began. The last removal waits a little longer, for writes that were in progress.
	At time.Time `json:"at,omitzero"`
	// Matched has the numbers of the request's keys that have matched a record or a row, counted from 1.
	Matched []int `json:"matched,omitempty"`

	// Untraced is set while the earlier records of the keys in the last batch have not been listed yet; see package
	// replaced. The batch stays in raw until they are.
	Untraced bool `json:"untraced,omitempty"`
	// Traced names the replica keys for which the earlier records of all batches have been listed.
	Traced []string `json:"traced,omitempty"`
	// EarlierIn has the paths of the partitions in which such records were found.
	EarlierIn []string `json:"earlier_in,omitempty"`

	// ByRows is set if the records below Older are found by the values in their rows. They form further batches, after
	// those from raw.
	ByRows bool `json:"by_rows,omitempty"`
	// NextRow is the offset at which that search continues. The search is complete once it reaches Older.
	NextRow int64 `json:"next_row,omitempty"`

	// The following maps are by sink. Located and Searched are disjoint parts of Rows. For any other removed rows, an
	// audit knows only that they were below Older.

	// Located counts the rows that were removed at the offsets of the batches. Releases up to 0.4.0 did not store it.
	Located map[string]int64 `json:"located,omitempty"`
	// LocatedOlder counts those of Located that were below Older.
	LocatedOlder map[string]int64 `json:"located_older,omitempty"`
	// Searched has the rows below Older that the sink has found by their key or time, if it has reported their offsets.
	Searched map[string]searchedRows `json:"searched,omitempty"`
	// Manual has the selected rows below Older that are in other programs' files. The user must remove them, so Rows does
	// not include them.
	Manual map[string]searchedRows `json:"manual,omitempty"`
	// Credited counts the rows below Older that were added to Rows before their removal, and that the sink has not
	// reported yet. Their number thus survives a crash between the sink's commit and the next write of the progress. The
	// entry is deleted when the sink has finished the batch.
	Credited map[string]int64 `json:"credited,omitempty"`

	// corrupt is set if the stored object cannot be decoded.
	corrupt bool
}

// hasRowsToSearch reports whether the next batch comes from the sinks, because raw has no further one.
func (is *Progress) hasRowsToSearch() bool {
	return is.ByRows && is.Next == is.End && is.NextRow < is.Older
}

// Totals say what was removed, and what is left to the operator.
type Totals struct {
	// Records counts the records that were found in raw.
	Records int64 `json:"records"`
	// Rows counts the removed rows by sink, including those that were older than raw.
	Rows map[string]int64 `json:"rows,omitempty"`
	// Others lists the files that have or may have selected rows, and that twgd may not change.
	Others []string `json:"others,omitempty"`
	// Unsearched lists the places that may have selected records or rows, and that could not be searched.
	Unsearched []Unsearched `json:"unsearched,omitempty"`
	// Keyless counts the records in raw that have no key, and that a selection by key therefore cannot match.
	Keyless int64 `json:"keyless,omitempty"`
	// Tombstones counts the tombstones in raw whose key equals the value of a condition. They have no fields, so they do
	// not match and are kept.
	Tombstones int64 `json:"tombstones,omitempty"`
	// Rekeyed is the position of a selected change event that has updated the key of its row. The row's other events have
	// another key, and may not match.
	Rekeyed string `json:"rekeyed,omitempty"`
	// RestoresUnchecked names the sinks that were not searched completely for rows that earlier requests had erased, and
	// that a backup may have brought back.
	RestoresUnchecked []string `json:"restores_unchecked,omitempty"`

	// The following fields are set when the request ends.

	// Versioned names the stores that keep old versions of objects, and so still have the data: raw, quarantine or sink NAME.
	Versioned []string `json:"versioned,omitempty"`
	// Keys is the number of keys in the selection.
	Keys int `json:"keys,omitempty"`
	// Unmatched has the numbers of the keys that have matched nothing, counted from 1.
	Unmatched []int `json:"unmatched,omitempty"`
	// NoMatch is set if a key has matched nothing, or if a selection by conditions, file or offsets has.
	NoMatch bool `json:"no_match,omitempty"`
	// Earlier counts the records that stay in raw, although conditions have selected the latest record of their key.
	Earlier int64 `json:"earlier,omitempty"`
	// EarlierUnchecked says that such records may have been missed, because the keys of some records or old rows are unknown.
	EarlierUnchecked bool `json:"earlier_unchecked,omitempty"`
	// Unanswered names the processes that had neither answered nor exited when the request ended. A suspended one may
	// still finish a write.
	Unanswered []string `json:"unanswered,omitempty"`
	// Foreign names the sinks whose tables have rows of other programs. Those rows were not searched.
	Foreign []string `json:"foreign,omitempty"`
	// ForeignUnchecked names the sinks that may have such rows, because their tables are large or could not be read.
	ForeignUnchecked []string `json:"foreign_unchecked,omitempty"`
	// ForeignHistory names further sinks, whose old files may still store such rows after they were deleted.
	ForeignHistory []string `json:"foreign_history,omitempty"`
	// WithoutIDs names the sinks that store no record ids. There, another program's row counts as a row of the record
	// whose offset it has.
	WithoutIDs []string `json:"without_ids,omitempty"`
}

// Unsearched describes records or rows that may match a request, and that were not searched.
type Unsearched struct {
	Sink      string      `json:"sink"`      // empty unless the cause concerns one sink
	Partition string      `json:"partition"` // as users see it, such as orders/0
	Offsets   record.Span `json:"offsets"`   // includes all affected offsets, and possibly others
	Cause     Cause       `json:"cause,omitempty"`
	Count     int64       `json:"count,omitempty"`  // the number of affected offsets, or 0 if it is unknown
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
	// RestoredRaw means that one offset may stand for different records, so a match in one sink says nothing about the others.
	RestoredRaw Cause = "restored_raw"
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

// ProgressOf returns the progress of a request in a partition.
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

// batch is a stored list of records that are removed together. It is kept until the request ends, because a sink without
// keys has no other way to find a row that was written late.
type batch struct {
	Version int     `json:"version"`
	Found   []found `json:"found,omitempty"` // in the order of their offsets

	// Written has the offsets that each file sink had written while raw still had the records. Only those must have
	// files: a range that is written after the erasure gets no file if it has no rows left.
	Written map[string][]record.Span `json:"written,omitempty"`
}

// found identifies a record of a batch.
type found struct {
	Offset int64  `json:"offset"`
	ID     string `json:"id"` // a record.ID, which tells the record from others with this offset
}

func batchDir(stream, request string) string { return stream + "/_forget/found/" + request + "/" }

func batchKey(stream, request string, p record.Partition, n int) string {
	return fmt.Sprintf("%s%s/%d%s", batchDir(stream, request), p.Path(), n, suffix)
}
