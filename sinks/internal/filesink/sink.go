// Package filesink is the common part of the sinks that write files. One commit stores one contiguous span of
// one partition: as one file, or with partition_by as one file per day or hour. A file changes only if
// records are erased or the sink is rebuilt. A Format encodes and reads the files.
// docs/internals/formats/parquet.md describes their names.
package filesink

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change/removal"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/complete"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/metacol"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

// SampleSize is the number of objects that are listed in one folder to find a file.
const SampleSize = 100

// Options configure a sink.
type Options struct {
	Kind   string // for Traits
	Target string // for Traits
	Bucket objstore.Bucket
	Stream string // the first folder of every key
	Suffix string // of every file, such as .parquet
	// Typed writes a column for each field of the decoded values instead of their bytes.
	Typed bool
	// Indexed typed rows have the column _twg_index, and a record may have several.
	Indexed bool
	// Volatile rows may differ each time a range is written. An existing file then stays, whatever rows it has.
	Volatile bool
	// Schemaless files have no columns unless they have rows, so some readers refuse an empty one.
	Schemaless bool
	// Retain is how long files are kept; 0 means for ever.
	Retain time.Duration
	// ReadOnly keeps Open from creating markers.
	ReadOnly bool
	Log      *slog.Logger // may be nil
	By       Partitioning
	// SpoolDir holds the rows of spans with several periods, once they exceed SpillMemory.
	SpoolDir    string
	SpillMemory int64
}

// RollConfig says when a file is closed.
type RollConfig struct {
	Bytes config.Size     `yaml:"bytes" reload:"live" default:"128MiB" min:"64KiB" max:"16GiB" doc:"File size."`
	Rows  int             `yaml:"rows" reload:"live" default:"1000000" min:"1" doc:"Number of rows."`
	Age   config.Duration `yaml:"age" reload:"live" default:"1m" min:"1s" max:"1d" doc:"Time since the first record."`
}

// Sink writes files below <stream>/ of a bucket. It closes the bucket.
type Sink struct {
	// Resumes is as in sinks.Deps, and may be nil. Set it before Open.
	Resumes func(context.Context) (bool, error)
	// Name is that of the sink, for messages.
	Name string
	// Cataloged means that a catalog has the partitioning too, so that it cannot be converted.
	Cataloged bool

	options Options
	format  Format
	by      Partitioning
	policy  metacol.Policy

	// conversion is nil unless this process converts the folder. It has the files of each range, in any form.
	conversion *sync.Map // record.Partition → map[record.Span][]Entry
	// mask is the id of the ability.Mask that this process applies, or 0. All files that it writes have the id.
	mask int64

	listing atomic.Pointer[listing] // see Examine

	mu     guard.LongLock
	probed bool

	layouts struct {
		sync.Mutex
		metadata metacol.Layout // Open selects it
		of       map[*column.Shape]Layout
	}
}

// Store is what a Sink offers to a stream.
type Store interface {
	sinks.Sink
	sinks.Spot
	ability.Tailer
	sinks.Expirer
	sinks.Eraser
	sinks.CopyFinder
	ability.CopySearcher
	sinks.FileRewriter
	ability.Repairer
	ability.Converter
	ability.Examiner
	ability.ParallelFiles
	ability.IDOmitter
	complete.Store
	sinks.RowReader
	sinks.ParallelReader
	sinks.Inventory
	removal.Lister
	Versioned(ctx context.Context) bool
}

// New creates a sink. It does no I/O.
func New(o Options, f Format) *Sink {
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	s := &Sink{options: o, format: f, by: o.By}
	s.layouts.of = map[*column.Shape]Layout{}
	return s
}

// Traits implements sinks.Sink.
func (s *Sink) Traits() sinks.Traits {
	return sinks.Traits{Kind: s.options.Kind, Files: true, Target: s.options.Target}
}

// WorksInParallel implements ability.ParallelFiles.
func (*Sink) WorksInParallel() {}

// Open checks that the store refuses to overwrite, and that the files which are there have the form of
// those to come. It does so once, and again after a commit was blocked. It also selects the column
// types, so it must succeed before Begin is called.
func (s *Sink) Open(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.probed {
		return nil
	}
	if err := s.options.Bucket.Probe(ctx); err != nil {
		return Classify("probe the store", err)
	}
	if err := objstore.CheckMigration(ctx, s.options.Bucket, s.options.Stream); err != nil {
		return Classify("look for a migration", err)
	}
	if err := s.adoptFolder(ctx); err != nil {
		return err
	}
	s.probed = true
	return nil
}

// adoptFolder compares the folder with the options, and creates its markers.
func (s *Sink) adoptFolder(ctx context.Context) error {
	if _, err := s.checkFormat(ctx); err != nil {
		return err
	}
	marked, err := s.checkPartitioning(ctx)
	if err != nil {
		return err
	}
	if err := s.compareForm(ctx); err != nil {
		return err
	}
	if err := s.format.Prepare(ctx); err != nil {
		return err
	}
	s.forgetLayouts()
	if s.by != 0 && !marked {
		return Mark(ctx, s, s.options.Stream+"/"+partitionMarker+s.by.String(), s.checkPartitioning)
	}
	return nil
}

// compareForm looks at one file of the stream: readers could not read the columns of both forms
// together. What a damaged file means is not decided here.
func (s *Sink) compareForm(ctx context.Context) error {
	if s.Converting() {
		return nil
	}
	compare := func(e objstore.Entry) (bool, error) {
		more, err := s.compareFile(ctx, e)
		if errors.Is(err, objstore.ErrArchived) {
			return false, s.compareNewest(ctx)
		}
		return more, err
	}
	if s.by != 0 { // manifests would fill the sample
		return s.sampleTopics(ctx, compare)
	}
	listed, err := s.options.Bucket.List(ctx, s.options.Stream+"/", "", SampleSize)
	if err != nil {
		return Classify("list the files", err)
	}
	for _, e := range listed {
		if more, err := compare(e); !more {
			return err
		}
	}
	return nil
}

// compareFile compares the form of a file with the options. more means that the file does not show one.
func (s *Sink) compareFile(ctx context.Context, e objstore.Entry) (more bool, _ error) {
	span, ok := s.SpanOf(e.Key)
	if !ok {
		return true, nil
	}
	form, err := s.formOf(ctx, Entry{e.Key, span, e.Size})
	if err != nil && sinks.KindOf(err) != sinks.Blocked {
		return false, Classify("read "+e.Key, err)
	}
	if forms := map[bool]string{false: "bytes", true: "typed"}; err == nil && !form.Unknown && form.Typed != s.options.Typed {
		return false, Differs("the existing files use rows: %s, not %s", forms[form.Typed], forms[s.options.Typed])
	}
	if err != nil || !form.Unknown && form.Indexed == s.options.Indexed {
		return false, nil
	}
	if form.Empty { // it may have been written before the columns were known
		return true, nil
	}
	return false, Differs("the rows of the existing files are identified by %s, not %s, because unnest was added or removed",
		sinks.RowKey(form.Indexed), sinks.RowKey(s.options.Indexed))
}

// compareNewest compares the newest file. If even that is archived, the markers must suffice.
func (s *Sink) compareNewest(ctx context.Context) error {
	var newest objstore.Entry
	err := s.each(ctx, s.options.Stream+"/", func(e objstore.Entry) error {
		if _, own := s.SpanOf(e.Key); own && !e.Time.Before(newest.Time) {
			newest = e
		}
		return nil
	})
	if err == nil {
		_, err = s.compareFile(ctx, newest)
	}
	if errors.Is(err, objstore.ErrArchived) {
		return nil
	}
	return err
}

func (s *Sink) formOf(ctx context.Context, e Entry) (Form, error) {
	f, err := s.format.Open(ctx, e)
	if err != nil {
		return Form{}, err
	}
	return f.Form()
}

// SpanOf returns the span in the name of a file, or false if the name has another form.
func (s *Sink) SpanOf(key string) (record.Span, bool) {
	if s.by == 0 {
		return s.parseName(path.Base(key))
	}
	_, span, ok := s.parseKey(s.by, key)
	return span, ok
}

// block makes the next Open check the store again.
func (s *Sink) block() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.probed = false
}

// Begin implements sinks.Sink.
func (s *Sink) Begin() (sinks.Writer, error) {
	l := &load{sink: s, spool: parquetfile.NewSpool(s.options.Bucket)}
	if !s.options.Typed {
		if err := l.start(nil); err != nil {
			return nil, err
		}
	}
	if s.by != 0 {
		return &periodLoad{load: l}, nil
	}
	return l, nil
}

// Close closes the bucket. All loads must have been discarded.
func (s *Sink) Close() error {
	return s.options.Bucket.Close()
}

// Classify makes what the store said an error of the seam. What a person must mend blocks: rights,
// a bucket that is not there, a read-only file system, a store that ignores create-only. All else
// is worth another try, an unknown outcome too: the next Publish finds the object or does not.
func Classify(doing string, err error) *sinks.Error {
	var e *sinks.Error
	if errors.As(err, &e) {
		return e
	}
	kind := sinks.Retry
	if errors.Is(err, objstore.ErrPermission) {
		kind = sinks.Blocked
	}
	reason := objstore.Describe(err)
	if said := (*objstore.Error)(nil); !errors.As(err, &said) { // it names the operation itself
		reason = doing + ": " + reason
	}
	return &sinks.Error{Kind: kind, Reason: reason, Err: err}
}

// Blocked returns an error that stays until an operator acts.
func Blocked(reason string) *sinks.Error { return &sinks.Error{Kind: sinks.Blocked, Reason: reason} }

// Entry is one file of a partition, as listed.
type Entry struct {
	Key  string
	Span record.Span
	Size int64
}

func (s *Sink) folder(p record.Partition) string { return s.options.Stream + "/" + p.Path() + "/" }

func (s *Sink) key(p record.Partition, span record.Span) string {
	return s.folder(p) + spanName(span) + s.options.Suffix
}

func spanName(span record.Span) string {
	return objstore.NumberName(span.From) + "-" + objstore.NumberName(span.To)
}

// parseName reads the span from a file's name. It returns false if the name has another form.
func (s *Sink) parseName(name string) (record.Span, bool) { return parseSpan(name, s.options.Suffix) }

func parseSpan(name, extension string) (record.Span, bool) {
	first, next, ok := strings.Cut(strings.TrimSuffix(name, extension), "-")
	if !ok || !strings.HasSuffix(name, extension) {
		return record.Span{}, false
	}
	from, err1 := objstore.ParseNumber(first)
	to, err2 := objstore.ParseNumber(next)
	span := record.Span{From: from, To: to}
	return span, err1 == nil && err2 == nil && !span.Empty()
}

// Files lists the files of p, ordered by first offset. others are files of the format with names of another
// form.
func (s *Sink) Files(ctx context.Context, p record.Partition) (files, others []Entry, err error) {
	if files, others, ok := s.listedFiles(p); ok {
		return files, others, nil
	}
	if s.by != 0 {
		return s.periodFiles(ctx, p)
	}
	folder := s.folder(p)
	listed, err := s.options.Bucket.List(ctx, folder, "", 0)
	if err != nil {
		return nil, nil, Classify("list "+folder, err)
	}
	for _, e := range listed {
		if span, ok := s.parseName(strings.TrimPrefix(e.Key, folder)); ok {
			files = append(files, Entry{e.Key, span, e.Size})
		} else if strings.HasSuffix(e.Key, s.options.Suffix) {
			others = append(others, Entry{Key: e.Key, Size: e.Size})
		}
	}
	if len(listed) == 0 { // an audit does not call Open, and would report the files of other folders as lost
		_, err = s.checkPartitioning(ctx)
	} else if len(files) == 0 {
		_, err = s.checkFormat(ctx)
	}
	return files, others, err
}

// Coverage returns the spans in the files' names, and the offsets in files that others have merged.
func (s *Sink) Coverage(ctx context.Context, p record.Partition) (set record.SpanSet, err error) {
	files, others, err := s.Files(ctx, p)
	if err != nil {
		return set, err
	}
	var remaining []int64
	if s.by == 0 {
		for _, f := range files {
			set.Add(f.Span)
		}
	} else if set, remaining, err = s.periodCoverage(ctx, p, files); err != nil {
		return set, err
	}
	merged, err := s.mergedOffsets(ctx, p, others)
	set.Union(setOf(append(remaining, merged...)))
	return set, err
}

var _ sinks.Spot = (*Sink)(nil)

// Holds implements sinks.Spot.
func (s *Sink) Holds(ctx context.Context, p record.Partition, span record.Span) (bool, error) {
	files, err := s.rangeFiles(ctx, p, span)
	return len(files) > 0, err
}

// rangeFiles returns the files of a range by period, or none if one is missing. Without partition_by
// there is one, which is undated.
func (s *Sink) rangeFiles(ctx context.Context, p record.Partition, span record.Span) (map[Period]Entry, error) {
	if s.by != 0 {
		return s.wholeRange(ctx, p, span)
	}
	e, found, err := s.lookUp(ctx, s.key(p, span), span)
	if !found {
		return nil, err
	}
	return map[Period]Entry{undated: e}, nil
}

// lookUp finds the file with this key.
func (s *Sink) lookUp(ctx context.Context, key string, span record.Span) (e Entry, found bool, err error) {
	listed, err := s.options.Bucket.List(ctx, key, "", 1)
	if err != nil {
		return e, false, Classify("look up "+key, err)
	}
	if len(listed) == 0 || listed[0].Key != key {
		return e, false, nil
	}
	return Entry{key, span, listed[0].Size}, true, nil
}

// First implements sinks.Spot.
func (s *Sink) First(ctx context.Context, p record.Partition) (record.Span, error) {
	folder, extension := s.rangeNames(p)
	listed, err := s.options.Bucket.List(ctx, folder, "", 100)
	if err != nil {
		return record.Span{}, Classify("list "+folder, err)
	}
	for _, e := range listed {
		if span, ok := parseSpan(strings.TrimPrefix(e.Key, folder), extension); ok {
			return span, nil
		}
	}
	return record.Span{}, nil
}

// Tail implements ability.Tailer.
func (s *Sink) Tail(ctx context.Context, p record.Partition, from int64) (files []record.Span, err error) {
	folder, extension := s.rangeNames(p)
	listed, err := s.options.Bucket.List(ctx, folder, folder+objstore.NumberName(from), 0)
	if err != nil {
		return nil, Classify("list "+folder, err)
	}
	for _, e := range listed {
		if span, ok := parseSpan(strings.TrimPrefix(e.Key, folder), extension); ok {
			files = append(files, span)
		}
	}
	return files, nil
}

var _ sinks.Expirer = (*Sink)(nil)

// Keeps implements sinks.Expirer.
func (s *Sink) Keeps() time.Duration { return s.options.Retain }

// WrittenBefore implements sinks.Expirer. A file that was written late, or again, is as old as those behind
// it. So it looks at some more after the first young one.
func (s *Sink) WrittenBefore(ctx context.Context, p record.Partition, t time.Time) (next int64, err error) {
	const enough = 1000
	young := 0
	err = s.oldest(ctx, p, func(e objstore.Entry, of record.Span) (bool, error) {
		if e.Time.Before(t) {
			next, young = max(next, of.To), 0
			return true, nil
		}
		young++
		return young < enough, nil
	})
	return next, err
}

// Drop implements sinks.Expirer. It leaves files alone that others have written.
func (s *Sink) Drop(ctx context.Context, p record.Partition, below int64) error {
	return s.oldest(ctx, p, func(e objstore.Entry, of record.Span) (bool, error) {
		if of.To > below {
			return false, nil
		}
		if s.by != 0 {
			if err := s.dropPeriods(ctx, p, of); err != nil {
				return false, err
			}
		}
		return true, s.options.Bucket.Delete(ctx, e.Key)
	})
}

// oldest calls f for the files or manifests of p in the order of their offsets, until it returns false. It lists them
// in pages, since f mostly wants a few of many.
func (s *Sink) oldest(ctx context.Context, p record.Partition, f func(e objstore.Entry, of record.Span) (bool, error)) error {
	const page = 1000
	folder, extension := s.rangeNames(p)
	for after := ""; ; {
		listed, err := s.options.Bucket.List(ctx, folder, after, page)
		if err != nil {
			return Classify("list "+folder, err)
		}
		for _, e := range listed {
			if of, ok := parseSpan(strings.TrimPrefix(e.Key, folder), extension); ok {
				if more, err := f(e, of); err != nil {
					return Classify("delete "+e.Key, err)
				} else if !more {
					return nil
				}
			}
		}
		if len(listed) < page {
			return nil
		}
		after = listed[len(listed)-1].Key
	}
}

// Count counts the rows in the footers of the files. If a file has none, lies only partly in a span, or others
// have merged it, Count reads its offset column.
func (s *Sink) Count(ctx context.Context, p record.Partition, spans []record.Span) ([]int64, error) {
	counts := make([]int64, len(spans))
	files, others, err := s.Files(ctx, p)
	if err != nil {
		return nil, err
	}
	merged, err := s.mergedOffsets(ctx, p, others)
	if err != nil {
		return nil, err
	}
	for i, span := range spans {
		counts[i] += within(merged, span)
	}
	files = slices.DeleteFunc(files, func(f Entry) bool { return !slices.ContainsFunc(spans, f.Span.Overlaps) })
	err = guard.Metered(ctx, guard.Requests, files, func(ctx context.Context, f Entry) ([]int64, error) {
		rows := make([]int64, len(spans))
		if err := s.countFile(ctx, f, spans, rows); err != nil {
			return nil, Classify("count "+f.Key, err)
		}
		return rows, nil
	}, func(_ Entry, rows []int64) error {
		for i, n := range rows {
			counts[i] += n
		}
		return nil
	})
	if err != nil {
		return nil, Classify("count the rows of "+p.String(), err)
	}
	return counts, nil
}

// countFile adds the rows of f to the counts of the spans that overlap it. It opens the file at
// most once.
func (s *Sink) countFile(ctx context.Context, f Entry, spans []record.Span, counts []int64) error {
	var r *ownFile
	var offsets []int64
	for i, span := range spans {
		if !span.Overlaps(f.Span) {
			continue
		}
		if r == nil {
			var err error
			if r, err = s.openFile(ctx, f); err != nil {
				return err
			}
		}
		if span.Intersect(f.Span) == f.Span {
			counts[i] += r.footer.Rows
			continue
		}
		if offsets == nil {
			var err error
			if offsets, err = r.offsets(); err != nil {
				return err
			}
		}
		counts[i] += within(offsets, span)
	}
	return nil
}

func within(offsets []int64, span record.Span) (n int64) {
	for _, o := range offsets {
		if o >= span.From && o < span.To {
			n++
		}
	}
	return n
}

// check is called if the file exists already. That is fine if it has the same span and number of
// rows: recovery, a stale lane, or our own request whose answer was lost has written it. Otherwise
// the error is Blocked. It returns the file's size.
func (s *Sink) check(ctx context.Context, key string, want Footer) (int64, error) {
	e, found, err := s.lookUp(ctx, key, want.Span)
	if err != nil {
		return 0, err
	}
	if !found {
		return 0, Classify("look up "+key, fmt.Errorf("the store reported that %s exists but does not list it", key))
	}
	r, err := s.openFile(ctx, e)
	if err != nil {
		return 0, Classify("read the footer of "+key, err)
	}
	if s.by != 0 && r.footer.Rows > want.Rows {
		// An interrupted writer stored this file before records were erased from raw. Forget removes their
		// rows only after the range is complete.
		want.Rows = r.footer.Rows
	}
	if s.options.Volatile {
		want.Rows = r.footer.Rows
	}
	if !r.footer.standsFor(want) {
		return 0, Blocked(fmt.Sprintf("%s already exists with different content: found %s; expected %s; %s", key, r.footer, want, s.rebuildAdvice(want.Partition, want.Span)))
	}
	return e.Size, nil
}
