package ability

import (
	"context"
	"errors"
	"slices"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
)

// Repairer is implemented by a sink that can be rebuilt even if its destination is damaged, or was written with
// other options. Its methods do not need Open.
type Repairer interface {
	// Inspect compares the destination with the sink's options and the goal. It changes nothing. The result is zero
	// for a destination that is sound or was never written. An error means that it could not be examined.
	Inspect(context.Context, Goal) (Condition, error)

	// Mend prepares a rewrite in place, so that Open succeeds. It is called if Inspect has found damage, changes or chores,
	// and has not asked for a replacement. It can be repeated.
	Mend(context.Context, Goal) error
}

// Goal describes the rows that a rebuild will write.
type Goal struct {
	// Partitions has all partitions of the tables that the rebuild concerns. No other table may be changed.
	Partitions []sinks.Partition
	// OtherTables means that the sink has further tables, so the texts of a Condition should name their table.
	OtherTables bool
	// Sought names the fields about which Condition.LacksSought is asked.
	Sought []string
	// Columns has the columns of each topic by name, after queries and new types. It is empty for rows of bytes,
	// and lacks the columns that decoding adds, such as column.Key.
	Columns map[string]*column.Shape
	// Retyped names the columns that must get exactly their type in Columns. For a derived table, all must.
	Retyped []string
	// Former has the types that retyped columns have had. A type that is not known is zero.
	Former map[string]column.Type
	// Unconverted means that no earlier attempt can have converted a row, so that all still have their Former types.
	Unconverted bool
	// Convert returns what gives stored values the type of a field. If it is nil, rows older than raw are not converted.
	Convert func(column.Field) (ValueConverter, error)
	// Cleared names the columns whose values must be removed from all rows, including those older than raw.
	Cleared []string
	// Filled names the newly declared columns, which rows older than raw get from their column _extra. Former has them too.
	Filled []string
	// Mask, if not nil, must be applied to stored rows by Mend or by a replacement, unless Inspect sets Condition.Unmaskable.
	Mask *Mask
	// Obsolete names the fields that the sink has stored before it took a query, and that the query lacks.
	Obsolete []string
	// Reshaped means that from or unnest was added or removed.
	Reshaped bool
	// Edited, if not nil, reports whether the edit concerns a partition. Other tables are only repaired.
	Edited func(sinks.Partition) bool
	// Rekeyed means that keep: latest takes its keys from elsewhere, even if their columns are the same.
	Rekeyed bool
	// RekeyedTopics, unless it is empty, limits Rekeyed to the tables of these topics. It is sorted, and set only for a sink
	// with Overridable options.
	RekeyedTopics []string
	// InRaw returns the offsets whose rows raw can reproduce. Raw grows, so call it after reading the destination.
	// It is safe for concurrent use.
	InRaw func(context.Context, sinks.Partition) (sinks.SpanSet, error)
	// Expired returns the offset below which the option retain deletes the sink's own rows. Those that are left are no
	// loss. It may be nil, and is safe for concurrent use.
	Expired func(sinks.Partition) int64
	// AllowLoss permits discarding what Condition.Losses lists.
	AllowLoss bool
	// Whole means that all rows will be rewritten for an edit, so a replacement costs no more.
	Whole bool
	// Recomputed means that a query may have changed, so a stored value need not convert to the new type of its column.
	Recomputed bool
	// Verify means that a rebuild follows, so Inspect may read rows.
	Verify bool
	// TrustsListing means that Inspect need not open the files that a listing shows with their size.
	TrustsListing bool
	// Erased returns the offsets whose records were erased. A replacement with keep: latest must not get the rows that
	// those had replaced, although raw still has their records. It may be nil.
	Erased func(context.Context, sinks.Partition) (sinks.SpanSet, error)
	// Migration, if not nil, demands the replacement of the one table that has the partitions.
	Migration *Migration

	// Scratch is raw's bucket, in which a Replacer may store objects below ScratchPrefix.
	Scratch       objstore.Bucket
	ScratchPrefix string
}

// Edits reports whether the edit concerns the table that has these partitions.
func (g *Goal) Edits(partitions []sinks.Partition) bool {
	return g.Edited == nil || slices.ContainsFunc(partitions, g.Edited)
}

// IgnoreQuery removes what an edited query demands, for a table whose rows that edit does not change.
func (g *Goal) IgnoreQuery() {
	g.Reshaped = false
	g.Recomputed = false
	g.Obsolete = nil
	g.Retyped = nil
	g.Former = nil
}

// Rekeys reports whether Rekeyed applies to the table that has these partitions.
func (g *Goal) Rekeys(partitions []sinks.Partition) bool {
	listed := func(p sinks.Partition) bool {
		_, found := slices.BinarySearch(g.RekeyedTopics, p.Topic)
		return found
	}
	return g.Rekeyed && (len(g.RekeyedTopics) == 0 || slices.ContainsFunc(partitions, listed))
}

// Unexpired returns some offsets of a partition without those below Expired.
func (g *Goal) Unexpired(p sinks.Partition, offsets sinks.SpanSet) sinks.SpanSet {
	if g.Expired == nil {
		return offsets
	}
	return offsets.Difference(record.NewSpanSet(record.Span{To: g.Expired(p)}))
}

// Condition is the result of an inspection. Its texts are clauses for users, such as "2 files are missing".
type Condition struct {
	Damage  []string // accidents
	Changes []string // differences from the configuration; they concern all rows
	Losses  []string // rows that the rebuild would or might discard, and that raw cannot reproduce
	Refusal string   // why the destination cannot follow, and what to do

	// Uncertain counts the entries of Damage that may have removed no row of raw, such as another program's delete.
	Uncertain int

	// Vacant has the partitions of which the destination has neither rows nor coverage, as after a table was dropped.
	Vacant []sinks.Partition
	// Gutted has the partitions whose table covers offsets older than raw, and has lost data that may have had their rows.
	Gutted []sinks.Partition
	// Undone has the partitions whose table was rolled back to before its last Mend or Swap. Damage says so too.
	Undone []sinks.Partition

	// Replace means that the rows cannot be rewritten in place. The sink must be a Replacer.
	Replace bool
	// Covered is the destination's coverage, as far as it is readable. It is needed only with Replace.
	Covered map[sinks.Partition]sinks.SpanSet
	// Carried counts the rows that a replacement converts from their stored values, because raw cannot reproduce them.
	Carried int64

	// Unmaskable says why Goal.Mask cannot reach all rows.
	Unmaskable string
	// Masked means that some rows may already have Goal.Mask.
	Masked bool

	// LacksSought means that no row can have a value of a field in Goal.Sought, and that no column has to change.
	// It is false if the sink cannot prove that.
	LacksSought bool

	// Chores is work for Mend that changes no rows, such as deleting an abandoned replacement.
	Chores []string
	// Notes says what else an edit means for the destination's owner and readers.
	Notes []string

	// Try returns those of some rows that the destination would reject after the rebuild. It changes nothing. A Blocked
	// error means that the rebuild would fail. Try may be nil.
	Try func(context.Context, []*sinks.Batch) ([]sinks.Reject, error)
	// Dependents describes the values that raw never had, and that would be deleted with some rows. Its
	// texts have no counts, so that they are equal in each plan. It may be nil.
	Dependents func(context.Context, sinks.Partition, Leaving) ([]string, error)
	// MergedInto returns a file outside the stream's folder that has rows at some of these offsets, or "". It may be nil.
	MergedInto func(context.Context, map[sinks.Partition]sinks.SpanSet) (string, error)
}

// Leaving selects the rows of some records of one partition.
type Leaving struct {
	Records []sinks.Erased
	Except  map[int64][]int32 // by offset, the indexes of unnested rows that stay
}

// AddUnnested adds the records of some unnested rows, except for those rows themselves. Other rows add nothing.
func (l *Leaving) AddUnnested(rows *sinks.Batch) {
	index := rows.Index()
	for i := range index {
		offset := rows.Records[i].Offset
		if l.Except == nil {
			l.Except = map[int64][]int32{}
		}
		if l.Except[offset] == nil {
			l.Records = append(l.Records, sinks.Erased{Offset: offset, ID: rows.IDs[i]})
		}
		l.Except[offset] = append(l.Except[offset], index[i])
	}
}

// ErrLoss is wrapped by the error of a Swap that would lose more than its goal allows.
var ErrLoss = errors.New("the loss was not allowed")

// Replacer is implemented by a Repairer that can write a second copy of its tables, out of the sight of readers.
type Replacer interface {
	// Stage returns the replacement with this id, which is 32 hex digits. It keeps the commits of an earlier call
	// with the same id, and deletes the replacements with other ids. An erasure must delete all of them.
	Stage(ctx context.Context, g Goal, id string) (Staged, error)
}

// Staged is an unfinished replacement. It is loaded like a new sink: each partition in offset order, from the start
// of raw. It is valid until its Replacer is closed.
type Staged interface {
	Begin() (sinks.Writer, error)
	Coverage(context.Context, sinks.Partition) (sinks.SpanSet, error)

	// Swap gives each table the staged rows and coverage in one commit. It fails if that would now lose rows,
	// unless the goal allows it. If it returns a *BehindError, the caller should load the missing offsets, and must
	// call Swap again, which continues with that table.
	Swap(context.Context) error
}

// BehindError means that nodes have added rows to a table, which its replacement lacks. Swap returns it only a few
// times for each table, and then leaves it to the nodes to write those rows again.
type BehindError struct {
	// Covered has the table's coverage of the partitions that are concerned.
	Covered map[record.Partition]record.SpanSet
}

func (*BehindError) Error() string { return "the replacement lacks the table's newest rows" }

// Converter is implemented by a Repairer whose Mend, after Condition.Changes, closes the destination to other
// processes while it has rows of two forms.
type Converter interface {
	// EndConversion opens it again. It is called when all rows have been rewritten.
	EndConversion(context.Context) error
}

// Truncatable is implemented by a table whose coverage outlasts a TRUNCATE.
type Truncatable interface {
	// LooksTruncated reports, without a scan, whether the open table may have been emptied. oldest returns the id of
	// its oldest record, or nil.
	LooksTruncated(ctx context.Context, oldest func() (*record.ID, error)) (bool, error)
}
