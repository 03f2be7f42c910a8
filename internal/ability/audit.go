package ability

import (
	"context"
	"iter"

	"github.com/stream-arrow/twgd/internal/change/filememo"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// Examiner is implemented by a sink that can check its destination without raw.
type Examiner interface {
	// Examine checks the tables or folders of these partitions. Unless thorough is set, it reads few rows, and may
	// count too few foreign ones. A read-only file sink answers later calls from the listing that Examine has made.
	Examine(ctx context.Context, partitions []sinks.Partition, thorough bool) (Examination, error)
}

// Examination is the result of Examine.
type Examination struct {
	Damage       []Damage
	ForeignRows  int64 // that no stream has written
	Uncounted    bool  // a table may have more ForeignRows
	LacksIDs     bool  // a table that other programs may have written has no record ids, so ForeignRows omits rows at covered offsets
	ForeignFiles int64 // whose rows name no record
	SkippedFiles int   // that could not be listed, and are left to later audits
	AddsColumns  bool  // the sink gives each field a column, so a missing one was dropped

	// ReadMemory estimates, by topic, the bytes of memory for reading any rows of its table. Topics may be missing.
	ReadMemory map[string]int64
}

// Damage is an entry of Condition.Damage, with its table.
type Damage struct {
	Topic string // one of the table's topics; empty if the damage may concern any table
	Text  string
}

// Examine returns the zero value for a sink that is no Examiner.
func Examine(ctx context.Context, s sinks.Sink, partitions []sinks.Partition, thorough bool) (Examination, error) {
	if e, ok := s.(Examiner); ok {
		return e.Examine(ctx, partitions, thorough)
	}
	return Examination{}, nil
}

// FileMemoizer is implemented by a sink whose data files mix the rows of several partitions.
type FileMemoizer interface {
	// UseFileMemo makes a read-only sink skip the files that a memo excludes, and add those that it reads to the memo.
	// It is called while no other method runs.
	UseFileMemo(*filememo.Memo)
}

// FileMemoizerOf returns nil for a sink that needs no memo.
func FileMemoizerOf(s sinks.Sink) FileMemoizer {
	memoizer, _ := s.(FileMemoizer)
	return memoizer
}

// Seeker is implemented by a database sink, whose Count and ReadRows may scan a whole table.
type Seeker interface {
	// Lookup returns how rows of a topic can be found without the scan of a large table.
	Lookup(ctx context.Context, topic string) (Lookup, error)
	// SeekRows is ReadRows for the rows with these record ids.
	SeekRows(ctx context.Context, p sinks.Partition, within sinks.Span, ids []record.ID) iter.Seq2[sinks.StoredRow, error]
}

// Lookup is a way to find rows.
type Lookup int

// The lookups.
const (
	ByOffset Lookup = iota // the table is small, or has an index on the offset
	ByID                   // only with SeekRows
	ByScan                 // there is no cheap way
)

// SeekerOf returns nil for a sink that always finds rows by offset.
func SeekerOf(s sinks.Sink) Seeker {
	seeker, _ := s.(Seeker)
	return seeker
}

// SuspectReporter is implemented by a sink whose maintenance reads old files.
type SuspectReporter interface {
	// ReportSuspects is called at most once, before the sink is opened. The sink then calls suspect with the name of a table
	// in which it has met a missing or corrupt file. suspect does not block.
	ReportSuspects(suspect func(table string))
}
