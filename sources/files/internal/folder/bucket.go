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
	return &bucket{store: store, key: key}, nil
}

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
	key := b.prefix() + name
	if b.single.Load() {
		key = b.key
	}
	return &object{ctx: ctx, bucket: b, key: key, listed: listed}, nil
}

// object is one version of an object.
type object struct {
	ctx    context.Context
	bucket *bucket
	key    string
	listed Stat

	mu   sync.Mutex
	head []byte // the first bucketBuffer bytes, which are read several times
}

func (o *object) Stat() (Stat, error) { return o.listed, nil }
func (o *object) Buffer() int         { return bucketBuffer }
func (o *object) Close() error        { return nil }

func (o *object) ReadAt(p []byte, off int64) (int, error) {
	if off >= o.listed.Size {
		return 0, io.EOF
	}
	data, err := o.read(off, min(int64(len(p)), o.listed.Size-off))
	n := copy(p, data)
	if err == nil && n < len(p) {
		err = io.EOF
	}
	return n, err
}

func (o *object) read(off, n int64) (_ []byte, err error) {
	if off+n > bucketBuffer {
		return o.fetch(off, n)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.head == nil {
		if o.head, err = o.fetch(0, min(o.listed.Size, bucketBuffer)); err != nil {
			return nil, err
		}
	}
	return o.head[off : off+n], nil
}

// fetch checks the version after the request, so that bytes of two versions are never mixed.
func (o *object) fetch(off, n int64) ([]byte, error) {
	data, err := o.bucket.store.ReadRange(o.ctx, o.key, off, n)
	if err != nil && !errors.Is(err, objstore.ErrNotFound) {
		return nil, describe(err)
	}
	now, err := o.bucket.stat(o.ctx, o.key)
	if err != nil {
		return nil, err
	}
	if now != o.listed || int64(len(data)) != n {
		return nil, ErrChanged
	}
	return data, nil
}
