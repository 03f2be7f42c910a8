package filerows

import (
	"cmp"
	"fmt"
	"io"
	"sync"
)

// RemoteBuffer is a good size for one request to a server.
const RemoteBuffer = 4 << 20

// Remote returns a file that never changes and is read by ranges. A file of up to RemoteBuffer bytes is
// fetched once. If fetch returns fewer bytes than requested, the file is reported as truncated.
func Remote(size int64, fetch func(off, n int64) ([]byte, error)) io.ReaderAt {
	r := &remote{size: size, fetch: fetch}
	r.whole = sync.OnceValues(func() ([]byte, error) { return r.exactly(0, size) })
	return r
}

type remote struct {
	size  int64
	fetch func(off, n int64) ([]byte, error)
	whole func() ([]byte, error)
}

func (r *remote) ReadAt(p []byte, off int64) (n int, err error) {
	if off < 0 || off >= r.size {
		return 0, io.EOF
	}
	var data []byte
	if r.size > RemoteBuffer {
		data, err = r.exactly(off, min(int64(len(p)), r.size-off))
	} else if data, err = r.whole(); err == nil {
		data = data[off:]
	}
	if n = copy(p, data); err == nil && n < len(p) {
		err = io.EOF
	}
	return n, err
}

func (r *remote) exactly(off, n int64) ([]byte, error) {
	data, err := r.fetch(off, n)
	if err == nil && int64(len(data)) < n {
		err = ContentError{fmt.Errorf("the file is truncated: it should have %d bytes", r.size)}
	}
	if err != nil {
		return nil, err
	}
	return data[:n], nil
}

// tracked remembers a failed read. It is safe for concurrent use.
type tracked struct {
	data io.ReaderAt
	mu   sync.Mutex
	err  error
}

func (t *tracked) ReadAt(p []byte, off int64) (int, error) {
	n, err := t.data.ReadAt(p, off)
	if err != nil && err != io.EOF {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.err = cmp.Or(t.err, err)
	}
	return n, err
}

func (t *tracked) failure() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.err
}
