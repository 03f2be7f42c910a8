// Package filerows reads the rows of columnar files as Avro, and collects rows in pieces for package
// driver. The sources of files and of tables share it.
package filerows

import (
	"context"
	"fmt"
	"io"

	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/internal/arrowrows"
)

// MaxBlock limits a buffer of a record batch, in bytes.
const MaxBlock = 256 << 20

// Row is one record. Its slices are valid until the next row is read.
type Row struct {
	Value, Key []byte
	Number     int64  // of its line or row, from 1
	Invalid    string // why Value could not be parsed
}

// ContentError is caused by a file's bytes, so reading them again does not help.
type ContentError struct{ Err error }

func (e ContentError) Error() string { return e.Err.Error() }
func (e ContentError) Unwrap() error { return e.Err }

// Reader returns the rows of Arrow record batches as Avro. One goroutine uses it.
type Reader struct {
	read    func() (*arrowrows.Rows, error)
	release func()
	schema  string
	data    *tracked // nil unless it reads Parquet

	rows             *arrowrows.Rows
	index            int // in rows
	row, skip, total int64
	value            []byte
}

// NewReader returns the rows that read yields, after the first skip. They must be valid until the next
// call of read, which returns io.EOF at the end.
func NewReader(schema string, skip int64, read func() (*arrowrows.Rows, error), release func()) *Reader {
	return &Reader{read: read, release: release, schema: schema, skip: skip}
}

// Schema returns the Avro schema of the values.
func (r *Reader) Schema() string { return r.schema }

// Passed returns the number of rows that were read or skipped.
func (r *Reader) Passed() int64 { return max(r.row, r.skip) }

// Total returns the number of rows in a Parquet file.
func (r *Reader) Total() int64 { return r.total }

// Close frees the Reader's buffers.
func (r *Reader) Close() { r.release() }

// Next returns io.EOF after the last row.
func (r *Reader) Next(row *Row) (err error) {
	for r.rows == nil || r.index == r.rows.Len() {
		if err := r.nextBatch(); err == io.EOF {
			return err
		} else if err != nil {
			return r.explain(fmt.Errorf("the data after row %d is truncated or corrupt: %w", r.row, err))
		}
	}
	*row = Row{Number: r.row + 1}
	if r.value, row.Key, err = r.rows.Append(r.value[:0], r.index); err != nil {
		return r.explain(fmt.Errorf("row %d: %w", row.Number, err))
	}
	row.Value, r.index, r.row = r.value, r.index+1, r.row+1
	return nil
}

func (r *Reader) nextBatch() (err error) {
	defer Recover(&err)
	r.rows = nil
	if r.rows, err = r.read(); err != nil {
		return err
	}
	r.index = int(min(max(r.skip-r.row, 0), int64(r.rows.Len())))
	r.row += int64(r.index)
	return nil
}

// explain prefers a failed read, which the decoder has reported as corruption.
func (r *Reader) explain(err error) error {
	if r.data != nil && r.data.failure() != nil {
		return r.data.failure()
	}
	return ContentError{err}
}

// Recover, if deferred, turns a panic into an error. The Parquet library panics on corrupt input.
func Recover(err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("the file is corrupt: %v", p)
	}
}

// Schemas remembers the headers of recent Avro schemas. One goroutine uses it.
type Schemas map[string]sources.Header

// Header is like deps.Schema, but returns an empty header for an empty schema.
func (s Schemas) Header(ctx context.Context, deps sources.Deps, schema string) (h sources.Header, err error) {
	const most = 100
	h, ok := s[schema]
	if ok || schema == "" {
		return h, nil
	}
	if h, err = deps.Schema(ctx, schema); err != nil {
		return h, err
	}
	if len(s) >= most {
		clear(s)
	}
	s[schema] = h
	return h, nil
}
