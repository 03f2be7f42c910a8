package parquetfile

import (
	"context"
	"io"

	"github.com/stream-arrow/twgd/internal/objstore"
)

// spoolBuffer is the number of bytes that are buffered before they go to the staged file.
const spoolBuffer = 64 << 10

// Stager is the part of a bucket that a spool needs.
type Stager interface {
	Stage(ctx context.Context) (objstore.Stage, error)
}

// Spool buffers a file's bytes and writes them to a staged object. Write never fails: bytes that
// the disk does not take, for example because it is full, stay in memory, and the next Write and
// the commit try again. So an error never leaves an encoder half-way, and a load stays usable.
type Spool struct {
	bucket  Stager
	stage   objstore.Stage // nil until the first write to disk
	pending []byte
	total   int64 // bytes given to Write
	err     error // error of the last attempt
}

// NewSpool returns an empty spool. It stages an object when it first writes.
func NewSpool(b Stager) *Spool { return &Spool{bucket: b} }

// Staged writes all pending bytes, and returns the object to publish.
func (s *Spool) Staged(ctx context.Context) (objstore.Stage, error) {
	s.err = s.drain(ctx)
	return s.stage, s.err
}

// Write buffers p, and writes the buffer to the staged object if it is large enough. A large p
// bypasses the buffer.
func (s *Spool) Write(p []byte) (int, error) {
	s.total += int64(len(p))
	written := 0
	if len(s.pending)+len(p) >= spoolBuffer {
		s.err = s.drain(context.Background()) // a stage is local, so no deadline is needed
		if s.err == nil && len(p) >= spoolBuffer/2 {
			written, s.err = s.stage.Write(p)
		}
	}
	s.pending = append(s.pending, p[written:]...)
	return len(p), nil
}

// Release writes all pending bytes, and frees the buffer if that succeeds.
func (s *Spool) Release() {
	if s.err = s.drain(context.Background()); s.err == nil {
		s.pending = nil
	}
}

// Err returns the error of the last attempt to write to the staged object.
func (s *Spool) Err() error { return s.err }

// Tell returns the position in the file.
func (s *Spool) Tell() int64 { return s.total }

// drain writes all pending bytes.
func (s *Spool) drain(ctx context.Context) (err error) {
	if s.stage == nil {
		if s.stage, err = s.bucket.Stage(ctx); err != nil {
			s.stage = nil
			return err
		}
	}
	for len(s.pending) > 0 {
		n, err := s.stage.Write(s.pending)
		s.pending = s.pending[:copy(s.pending, s.pending[n:])]
		if err != nil {
			return err
		}
		if n == 0 {
			return io.ErrShortWrite
		}
	}
	if cap(s.pending) > 4*spoolBuffer {
		s.pending = nil // may have grown while the disk was full
	}
	return nil
}

// Memory returns the bytes of memory that the spool holds.
func (s *Spool) Memory() int64 { return int64(cap(s.pending)) }

// Discard drops the staged object.
func (s *Spool) Discard() error {
	s.pending = nil
	if s.stage == nil {
		return nil
	}
	return s.stage.Discard()
}
