package filesink

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

var _ sinks.FileRewriter = (*Sink)(nil)

// StoredFiles implements sinks.FileRewriter.
func (s *Sink) StoredFiles(ctx context.Context, p record.Partition) (own []record.Span, foreign []string, err error) {
	if s.conversion != nil {
		own, err = s.listForConversion(ctx, p)
		return own, nil, err
	}
	files, others, err := s.Files(ctx, p)
	for _, f := range files {
		own = append(own, f.Span)
	}
	own = slices.Compact(own) // with partition_by, a range has several files
	for _, f := range others {
		foreign = append(foreign, f.Key)
	}
	return own, foreign, err
}

// RewriteFile implements sinks.FileRewriter. With partition_by it replaces the files of the range one at a
// time; a row never moves between them. The files may be corrupt, and some may be missing.
func (s *Sink) RewriteFile(ctx context.Context, p record.Partition, span record.Span) (w sinks.Writer, rows record.SpanSet, err error) {
	files, listed, err := s.remains(ctx, p, span)
	if err != nil {
		return nil, rows, err
	}
	var old oldRows
	erased := map[Period]int64{}
	timestamps := map[string]int64{}
	for _, e := range files {
		n, err := old.read(ctx, s, e)
		if err != nil {
			return nil, rows, Classify("read "+e.Key, err)
		}
		if at, current := s.periodOf(p, e); current {
			erased[at] = n
			if at != undated {
				timestamps[e.Key] = (at+1)*int64(s.by) - 1
			}
		} else {
			old.formerKeys = append(old.formerKeys, e.Key)
		}
	}
	if w, err = s.Begin(); err != nil || len(files) == 0 && !listed {
		return w, rows, err
	}
	slices.SortFunc(old.ids, func(a, b storedID) int { return cmp.Compare(a.offset, b.offset) })
	for _, row := range old.ids {
		rows.Add(record.Span{From: row.offset, To: row.offset + 1})
	}
	switch l := w.(type) {
	case *periodLoad:
		l.replaces = erased
	case *load:
		l.erased, w = erased[undated], &replacement{l}
	}
	return &rewrite{Writer: w, old: old, files: files, sink: s, timestamps: timestamps}, rows, nil
}

// remains returns the files that a range still has, and whether it has a manifest.
func (s *Sink) remains(ctx context.Context, p record.Partition, span record.Span) (files []Entry, listed bool, err error) {
	if s.conversion != nil {
		listed, _ := s.conversion.Load(p)
		bySpan, _ := listed.(map[record.Span][]Entry)
		return bySpan[span], false, nil
	}
	whole, err := s.rangeFiles(ctx, p, span)
	if s.by == 0 || len(whole) > 0 {
		return slices.Collect(maps.Values(whole)), false, err
	}
	// The manifest may be corrupt, or a file missing.
	if _, listed, err = s.lookUp(ctx, s.manifestKey(p, span), span); err != nil {
		return nil, false, err
	}
	files, _, err = s.Files(ctx, p)
	return slices.DeleteFunc(files, func(e Entry) bool { return e.Span != span }), listed, err
}

// periodOf returns the period of a file, and false if the sink would give it another key.
func (s *Sink) periodOf(p record.Partition, e Entry) (Period, bool) {
	if s.by == 0 {
		return undated, e.Key == s.key(p, e.Span)
	}
	at, _ := s.by.ParseFolder(strings.TrimPrefix(path.Dir(e.Key)+"/", s.TopicFolder(p)))
	return at, e.Key == s.periodKey(p, e.Span, at)
}

// storedID identifies the record of a row.
type storedID struct {
	offset int64
	id     record.ID
}

func (s storedID) unknown() bool { return s.id == record.ID{} }

// oldRows is what can be read of the files that a rewrite replaces.
type oldRows struct {
	ids                 []storedID // by offset; the id is zero in a file without ids
	unreadable, foreign bool
	formerKeys          []string // of files with another format or partitioning
	maskedKeys          []string // of files that already have the sink's mask
}

// read adds the rows of a file, and returns the number of its erased rows. Only the store can make it fail.
func (o *oldRows) read(ctx context.Context, s *Sink, e Entry) (erased int64, _ error) {
	before := *o
	f, err := s.open(ctx, e)
	if err == nil {
		if footer, _ := f.Footer(); footer != nil { // a program that rewrites the file drops it
			erased = footer.Erased
			if s.mask != 0 && footer.Mask == s.mask {
				o.maskedKeys = append(o.maskedKeys, e.Key)
			}
		}
		err = f.Groups(func(g Group) error { o.add(g); return nil })
		if added := o.ids[len(before.ids):]; slices.ContainsFunc(added, storedID.unknown) { // twgd gives ids to all rows of a file, or to none
			o.foreign = o.foreign || slices.ContainsFunc(added, func(row storedID) bool { return !row.unknown() })
		}
	}
	if Unreadable(err) { // a checksum at the end may have disproved the rows
		o.ids, o.unreadable, o.foreign, err = before.ids, true, before.foreign, nil
	}
	return erased, err
}

func (o *oldRows) add(g Group) {
	offsets, noOffsets := g.Offsets()
	ids, noIDs := g.IDs()
	lacks := func(values int, err error) bool {
		return values != g.Len() && (err == nil || errors.Is(err, ErrNoColumn))
	}
	foreign := lacks(len(offsets), noOffsets)
	if ids == nil && noIDs == nil {
		ids = make([]record.ID, g.Len())
	} else {
		foreign = foreign || lacks(len(ids), noIDs) || noIDs == nil && slices.Contains(ids, record.ID{})
	}
	if noOffsets != nil || noIDs != nil || foreign {
		o.unreadable, o.foreign = true, o.foreign || foreign
		return
	}
	for i, offset := range offsets {
		o.ids = append(o.ids, storedID{offset, ids[i]})
	}
}

// rewrite is the Writer of a range that has been written before.
type rewrite struct {
	sinks.Writer
	old   oldRows
	files []Entry // that it replaces
	sink  *Sink
	// timestamps has a time within the period of each dated file, by its key. None is 0.
	timestamps map[string]int64
}

// ReplacedID returns the id of the row that it overwrites at an offset.
func (r *rewrite) ReplacedID(offset int64) (record.ID, bool) {
	i, found := slices.BinarySearchFunc(r.old.ids, offset, func(row storedID, offset int64) int { return cmp.Compare(row.offset, offset) })
	if !found || r.old.ids[i].unknown() {
		return record.ID{}, false
	}
	return r.old.ids[i].id, true
}

// Replaced reports whether it overwrites rows whose ids cannot be read, and rows that lack an offset, or an id that
// other rows of their file have.
func (r *rewrite) Replaced() (unreadable, foreign bool) {
	return r.old.unreadable || slices.ContainsFunc(r.old.ids, storedID.unknown), r.old.foreign
}

// IsMasked reports whether a file that it overwrites already has the mask that was given to Mend.
func (r *rewrite) IsMasked(key string) bool { return slices.Contains(r.old.maskedKeys, key) }

// ReplacedRows yields the rows that it overwrites at some offsets, in their order. With partition_by, the Timestamp of each
// is within the period of its file. A row without a timestamp column would otherwise move to another file, and an
// interruption between the two replacements would lose or double it.
func (r *rewrite) ReplacedRows(ctx context.Context, offsets record.SpanSet) iter.Seq2[sinks.StoredRow, error] {
	return func(yield func(sinks.StoredRow, error) bool) {
		err := r.sink.format.MergeRows(ctx, r.files, nil, nil, offsets, func(row sinks.StoredRow) bool {
			row.Timestamp = r.timestamps[row.Layout.File]
			return yield(row, nil)
		})
		if err != nil {
			yield(sinks.StoredRow{}, Classify("read the stored rows", err))
		}
	}
}

// Commit implements sinks.Writer.
func (r *rewrite) Commit(ctx context.Context, report sinks.Report) (sinks.Receipt, error) {
	receipt, err := r.Writer.Commit(ctx, report)
	if err != nil {
		return receipt, err
	}
	return receipt, deleteAll(ctx, r.sink.options.Bucket, r.old.formerKeys)
}

func deleteAll(ctx context.Context, bucket objstore.Bucket, keys []string) error {
	for _, key := range keys {
		if err := bucket.Delete(ctx, key); err != nil {
			return Classify("delete "+key, err)
		}
	}
	return nil
}

// replacement is a load that overwrites an existing file, even if it has no rows.
type replacement struct{ *load }

// Add implements sinks.Writer. A batch without rows also determines the columns.
func (r *replacement) Add(b *sinks.Batch) error {
	if err := r.assume(b); err != nil {
		return err
	}
	return r.load.Add(b)
}

// Commit implements sinks.Writer.
func (r *replacement) Commit(ctx context.Context, report sinks.Report) (sinks.Receipt, error) {
	if err := r.rejects.Report(ctx, report); err != nil {
		return sinks.Receipt{}, err
	}
	key := r.sink.key(r.partition, r.span)
	if err := r.seal(); err != nil {
		return sinks.Receipt{}, Blocked("encode " + key + ": " + err.Error())
	}
	if err := r.layout.Announce(ctx, r.partition, nil); err != nil {
		return sinks.Receipt{}, err
	}
	bytes, err := replaceFile(ctx, key, r.spool)
	if err != nil {
		return sinks.Receipt{}, err
	}
	return sinks.Receipt{Spans: r.Spans(), Rows: r.rows(), Bytes: bytes, Rejected: int64(len(r.rejects.List))}, nil
}

// replaceFile overwrites a file and returns its new size.
func replaceFile(ctx context.Context, key string, with *Spool) (int64, error) {
	stage, err := with.Staged(ctx)
	if err != nil {
		return 0, Classify("stage "+key, err)
	}
	if err := stage.Replace(ctx, key); err != nil {
		return 0, Classify("replace "+key, err)
	}
	return with.Tell(), nil
}
