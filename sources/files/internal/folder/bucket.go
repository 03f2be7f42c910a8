package folder

import (
	"context"
	"errors"
	"io"
	"net/url"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/stream-arrow/twgd/internal/objstore"
)

const (
	// bucketBuffer is the size of sequential requests. A smaller object is fetched once.
	bucketBuffer = 4 << 20
	listPage     = 10_000
)

// bucket is a prefix or an object in an object store.
type bucket struct {
	store  objstore.Bucket
	key    string      // of the prefix or the object, in store
	single atomic.Bool // key was an object when something was last found
}

func openBucket(ctx context.Context, u *url.URL) (Folder, error) {
	key, root := strings.Trim(u.Path, "/"), *u
	root.Path, root.RawPath = "", ""
	store, err := objstore.Open(ctx, root.String(), objstore.Options{})
	if err != nil {
		return nil, describe(err)
	}
	return InBucket(store, key), nil
}

// InBucket returns the prefix or the object with a key. Closing it closes the store.
func InBucket(store objstore.Bucket, key string) Folder { return &bucket{store: store, key: key} }

// storeError is an error of the store without its secrets.
type storeError struct{ error }

func (e storeError) Error() string { return objstore.Describe(e.error) }
func (e storeError) Unwrap() error { return e.error }

func describe(err error) error { return storeError{err} }

func (b *bucket) Local() bool  { return false }
func (b *bucket) Close() error { return b.store.Close() }

func (b *bucket) prefix() string { return strings.TrimPrefix(b.key+"/", "/") }

func (b *bucket) List(ctx context.Context) (l Listing, err error) {
	for after, prefix := "", b.prefix(); ; {
		page, err := b.store.List(ctx, prefix, after, listPage)
		if err != nil {
			return l, describe(err)
		}
		for _, e := range page {
			if name := strings.TrimPrefix(e.Key, prefix); !slices.ContainsFunc(strings.Split(name, "/"), hidden) {
				l.Entries = append(l.Entries, Entry{Name: name, Stat: statOfObject(e)})
			} else if e.Size > 0 {
				l.Hidden = append(l.Hidden, name)
			}
		}
		if len(page) < listPage {
			break
		}
		after = page[len(page)-1].Key
	}
	if len(l.Entries) == 0 && b.key != "" {
		stat, err := b.stat(ctx, b.key)
		if err == nil {
			l = Listing{Entries: []Entry{{Name: path.Base(b.key), Stat: stat}}, Single: true}
		} else if err != ErrChanged && !errors.Is(err, objstore.ErrPermission) { // a policy may allow only the prefix
			return l, err
		}
	}
	if len(l.Entries) > 0 {
		b.single.Store(l.Single)
	}
	return l, nil
}

func statOfObject(e objstore.Entry) Stat { return Stat{Size: e.Size, Modified: e.Time.UnixNano()} }

func (b *bucket) stat(ctx context.Context, key string) (Stat, error) {
	found, err := b.store.List(ctx, key, "", 1)
	if err != nil {
		return Stat{}, describe(err)
	}
	if len(found) == 0 || found[0].Key != key {
		return Stat{}, ErrChanged
	}
	return statOfObject(found[0]), nil
}

func (b *bucket) Open(ctx context.Context, name string, listed Stat) (File, error) {
	return b.object(ctx, name, listed), nil
}

func (b *bucket) object(ctx context.Context, name string, listed Stat) *object {
	key := b.prefix() + name
	if b.single.Load() {
		key = b.key
	}
	return &object{ctx: ctx, bucket: b, key: key, listed: listed}
}

// object is one version of an object.
type object struct {
	ctx    context.Context
	bucket *bucket
	key    string
	listed Stat

	mu         sync.Mutex
	head       []byte  // the first bucketBuffer bytes, which are read several times
	sequential bool    // see ReadAhead
	ahead      *ranges // follows the last read; may be nil
}

func (o *object) Stat() (Stat, error) { return o.listed, nil }
func (o *object) Buffer() int         { return bucketBuffer }

func (o *object) Close() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.stopAhead()
	return nil
}

func (o *object) stopAhead() {
	if o.ahead != nil {
		o.ahead.stop()
		o.ahead = nil
	}
}

func (o *object) ReadAt(p []byte, off int64) (int, error) {
	if off >= o.listed.Size {
		return 0, io.EOF
	}
	n := int(min(int64(len(p)), o.listed.Size-off))
	if err := o.read(p[:n], off); err != nil {
		return 0, err
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

func (o *object) read(p []byte, off int64) error {
	if done, err := o.readBuffered(p, off); done {
		return err
	}
	data, err := o.fetch(o.ctx, off, int64(len(p)))
	copy(p, data)
	return err
}

// readBuffered returns false if the bytes are neither in the head nor being read ahead.
func (o *object) readBuffered(p []byte, off int64) (done bool, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if off+int64(len(p)) <= bucketBuffer {
		if err = o.loadHead(o.ctx); err == nil {
			copy(p, o.head[off:])
		}
		return true, err
	}
	if o.sequential && (o.ahead == nil || o.ahead.offset != off) {
		o.stopAhead()
		o.ahead = o.rangesFrom(off)
	}
	if o.ahead == nil {
		return false, nil
	}
	if err = o.ahead.read(p); err != nil {
		o.stopAhead()
	}
	return true, err
}

// loadHead needs the mutex, unless the object is not shared yet.
func (o *object) loadHead(ctx context.Context) (err error) {
	if o.head == nil {
		o.head, err = o.fetch(ctx, 0, min(o.listed.Size, bucketBuffer))
	}
	return err
}

// fetch checks the version of each range, so that bytes of two versions are never mixed. Unless the response
// shows the listed version, a listing after the request decides.
func (o *object) fetch(ctx context.Context, off, n int64) ([]byte, error) {
	data, version, err := objstore.ReadVersion(ctx, o.bucket.store, o.key, off, n)
	if err != nil && !errors.Is(err, objstore.ErrNotFound) {
		return nil, describe(err)
	}
	now := statOfObject(version)
	if version.Time.IsZero() || now != o.listed {
		if now, err = o.bucket.stat(ctx, o.key); err != nil {
			return nil, err
		}
	}
	if now != o.listed || int64(len(data)) != n {
		return nil, ErrChanged
	}
	return data, nil
}
