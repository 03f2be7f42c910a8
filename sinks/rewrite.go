package sinks

import (
	"context"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// FileRewriter is implemented by file sinks that can be rebuilt in place. Open must succeed first.
type FileRewriter interface {
	// StoredFiles returns the spans of the sink's own files of p in ascending order, and the keys of
	// files that other programs have put among them.
	StoredFiles(ctx context.Context, p Partition) (own []Span, foreign []string, err error)

	// RewriteFile returns a Writer whose Commit atomically replaces the file with exactly this span, and
	// the offsets of that file's rows. If there is no such file, the Writer is an ordinary one.
	RewriteFile(ctx context.Context, p Partition, s Span) (Writer, SpanSet, error)
}

// TableRewriter is implemented by table sinks that can be rebuilt in place. Open must succeed first.
type TableRewriter interface {
	Eraser

	// Rewrite returns a Writer whose Commit updates existing rows and inserts missing ones. It does not
	// change the user's own columns. For a derived table, it replaces the rows of each record that it gets:
	// it deletes those whose index is gone, and clears the columns that the query no longer has.
	Rewrite() (Writer, error)

	// WithRows returns the offsets of those records of one partition that have a row.
	WithRows(ctx context.Context, records []Erased) (SpanSet, error)

	// PlanRetype returns what the table needs so that the field's column holds the field's type.
	PlanRetype(f column.Field) Alteration

	// Retype makes that change, unless it is Manual. It returns the statement that it ran, if any. No
	// stored value is lost.
	Retype(ctx context.Context, f column.Field) (statement string, err error)
}

// BulkRewriter is a TableRewriter whose commits copy whole files, so a rebuild should make few of them.
type BulkRewriter interface {
	TableRewriter

	// Replace returns the same Writer as Rewrite, with its further method.
	Replace() (Replacement, error)
}

// Replacement is the Writer of a BulkRewriter.
type Replacement interface {
	Writer

	// Remove makes Commit delete the rows of these records. Unlike Erase, it keeps the table's history.
	Remove(p Partition, records []Erased)
}

// Alteration is a change to a table. The zero value means that none is needed.
type Alteration struct {
	Statement string
	Manual    bool // the sink cannot or may not make the change, so the table's owner must run Statement
}
