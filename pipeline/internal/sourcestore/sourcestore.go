// Package sourcestore keeps a source's own objects beside raw.
package sourcestore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/sources"
)

// New returns the store of a stream's source in raw's bucket.
func New(bucket objstore.Bucket, stream string) sources.Store {
	return sourceStore{bucket, stream + "/_source/"}
}

// sourceStore implements sources.Store with a folder of raw's bucket.
type sourceStore struct {
	bucket objstore.Bucket
	prefix string
}

func (s sourceStore) Create(ctx context.Context, name string, body []byte) error {
	err := s.bucket.Create(ctx, s.prefix+name, body)
	if errors.Is(err, objstore.ErrExists) {
		return fmt.Errorf("%s: %w", s.prefix+name, fs.ErrExist)
	}
	return err
}

func (s sourceStore) Read(ctx context.Context, name string) ([]byte, error) {
	body, err := s.bucket.Read(ctx, s.prefix+name)
	if errors.Is(err, objstore.ErrNotFound) {
		return nil, fmt.Errorf("%s: %w", s.prefix+name, fs.ErrNotExist)
	}
	return body, err
}

func (s sourceStore) List(ctx context.Context, folder string) (names []string, err error) {
	entries, err := s.bucket.List(ctx, s.prefix+folder, "", 0)
	for _, e := range entries {
		names = append(names, strings.TrimPrefix(e.Key, s.prefix))
	}
	return names, err
}

func (s sourceStore) Delete(ctx context.Context, name string) error {
	return s.bucket.Delete(ctx, s.prefix+name)
}
