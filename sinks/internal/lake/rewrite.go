package lake

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

var _ sinks.FileRewriter = (*Sink)(nil)

// StoredFiles implements sinks.FileRewriter.
func (s *Sink) StoredFiles(ctx context.Context, p record.Partition) (own []record.Span, foreign []string, err error) {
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
// time; a row never moves between them. A range that lacks a file counts as missing, because the rows of
// that file may exist elsewhere.
func (s *Sink) RewriteFile(ctx context.Context, p record.Partition, span record.Span) (w sinks.Writer, rows record.SpanSet, err error) {
	files, err := s.rangeFiles(ctx, p, span)
	if err != nil {
		return nil, rows, err
	}
	var stored []storedID
	erased := map[Period]int64{}
	for at, e := range files {
		r, err := s.openFile(ctx, e)
		if err != nil {
			return nil, rows, Classify("read "+e.Key, err)
		}
		more, err := r.storedIDs()
		if err != nil {
			return nil, rows, Classify("read "+e.Key, err)
		}
		stored, erased[at] = append(stored, more...), r.footer.Erased
	}
	if w, err = s.Begin(); err != nil || len(files) == 0 {
		return w, rows, err
	}
	slices.SortFunc(stored, func(a, b storedID) int { return cmp.Compare(a.offset, b.offset) })
	for _, row := range stored {
		rows.Add(record.Span{From: row.offset, To: row.offset + 1})
	}
	switch l := w.(type) {
	case *periodLoad:
		l.replaces, l.replaced = erased, stored
	case *load:
		l.erased, l.replaced, w = erased[undated], stored, &replacement{l}
	}
	return w, rows, nil
}

// storedID identifies the record of a row.
type storedID struct {
	offset int64
	id     record.ID
}

func (r *ownFile) storedIDs() (out []storedID, err error) {
	err = r.Groups(func(g Group) error {
		rows, err := rowsOf(g, nil)
		if err != nil {
			return err
		}
		ids, err := g.IDs()
		if err != nil || len(ids) != len(rows) {
			return cmp.Or(err, errors.New("a row has no _twg_record_id"))
		}
		for i, row := range rows {
			out = append(out, storedID{row.offset, ids[i]})
		}
		return nil
	})
	return out, err
}

// ReplacedID returns the id of the row that a Writer from RewriteFile overwrites at an offset.
func (l *load) ReplacedID(offset int64) (record.ID, bool) {
	i, found := slices.BinarySearchFunc(l.replaced, offset, func(row storedID, offset int64) int { return cmp.Compare(row.offset, offset) })
	if !found {
		return record.ID{}, false
	}
	return l.replaced[i].id, true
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
