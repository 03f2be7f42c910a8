package objstore

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// Overlay returns a view of a bucket that keeps created objects in memory, for dry runs. It supports Create,
// Read and List, and never changes base. A nil base is empty. Close leaves base open.
func Overlay(base Bucket) Bucket { return &overlay{base: base, created: map[string][]byte{}} }

type overlay struct {
	base Bucket

	mu      sync.Mutex
	created map[string][]byte
}

func (o *overlay) Create(ctx context.Context, key string, body []byte) error {
	if _, err := o.Read(ctx, key); err != nil && !errors.Is(err, ErrNotFound) {
		return err
	} else if err == nil {
		return &Error{Op: "create", Key: key, Kind: ErrExists}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if _, raced := o.created[key]; raced {
		return &Error{Op: "create", Key: key, Kind: ErrExists}
	}
	o.created[key] = bytes.Clone(body)
	return nil
}

func (o *overlay) Read(ctx context.Context, key string) ([]byte, error) {
	o.mu.Lock()
	body, ok := o.created[key]
	o.mu.Unlock()
	switch {
	case ok:
		return bytes.Clone(body), nil
	case o.base == nil:
		return nil, &Error{Op: "read", Key: key, Kind: ErrNotFound}
	}
	return o.base.Read(ctx, key)
}

func (o *overlay) List(ctx context.Context, prefix, after string, limit int) (all []Entry, err error) {
	if o.base != nil {
		if all, err = o.base.List(ctx, prefix, after, limit); err != nil {
			return nil, err
		}
	}
	byKey := map[string]Entry{}
	for _, e := range all {
		byKey[e.Key] = e
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for key, body := range o.created {
		if strings.HasPrefix(key, prefix) && key > after {
			byKey[key] = Entry{Key: key, Size: int64(len(body)), Time: time.Now()}
		}
	}
	all = slices.SortedFunc(maps.Values(byKey), func(a, b Entry) int { return strings.Compare(a.Key, b.Key) })
	if limit > 0 {
		all = all[:min(limit, len(all))]
	}
	return all, nil
}

func notInOverlay(op string) error {
	return &Error{Op: op, Kind: ErrPermission, Err: errors.New("not supported in a dry run")}
}

func (o *overlay) Stage(context.Context) (Stage, error) { return nil, notInOverlay("stage") }

func (o *overlay) Replace(context.Context, string, []byte) error { return notInOverlay("replace") }

func (o *overlay) ReadRange(context.Context, string, int64, int64) ([]byte, error) {
	return nil, notInOverlay("read")
}

func (o *overlay) Dirs(context.Context, string) ([]string, error) { return nil, notInOverlay("list") }
func (o *overlay) Delete(context.Context, string) error           { return notInOverlay("delete") }
func (o *overlay) Probe(context.Context) error                    { return notInOverlay("probe") }
func (o *overlay) Local() (string, bool)                          { return "", false }
func (o *overlay) Close() error                                   { return nil }
