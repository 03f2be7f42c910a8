// Package erasureindex packs the stored objects of ended erasure requests into a few larger ones, so that the number of
// reads does not grow with the number of past requests.
//
// The index is a cache of copies. The original objects stay, and a reader uses them for any request that the index does
// not include, or if the index cannot be read. docs/internals/formats/forget.md describes the stored form.
package erasureindex

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/stream-arrow/twgd/internal/objstore"
)

const (
	version = 1
	suffix  = ".json.gz"

	manifests = "manifests/"
	packs     = "packs/"
)

// manifest describes one generation of the index. It never changes.
type manifest struct {
	Version int `json:"version"`
	// Requests has a copy of each included request, by id. Requests end out of order, so no highest id can replace it.
	Requests map[string]json.RawMessage `json:"requests"`
	// Packs names the Pack of each partition, by the partition's path. A partition without copies has no entry.
	Packs map[string]string `json:"packs"`
}

// Pack has the copies of the objects of one partition, by their keys below the stream's _forget folder.
type Pack map[string]json.RawMessage

// Index is one generation of a stream's index. It is safe for concurrent use.
type Index struct {
	bucket objstore.Bucket
	dir    string
	number int64 // of the manifest, or 0 if there is none
	manifest

	read sync.Map // of Pack, by the partition's path; a nil Pack could not be read
}

// errUnusable means that an object of the index is missing, corrupt, or of another version.
var errUnusable = errors.New("the object is unusable")

// Load reads the latest manifest. If that is missing or corrupt, the index is empty. It is also empty, and usable,
// after an error.
func Load(ctx context.Context, bucket objstore.Bucket, stream string) (*Index, error) {
	x := &Index{bucket: bucket, dir: stream + "/_forget/index/"}
	entries, err := bucket.List(ctx, x.dir+manifests, "", 0)
	if err != nil {
		return x, fmt.Errorf("listing the index of erasures: %w", err)
	}
	for _, e := range entries {
		x.number = max(x.number, generation(e.Key))
	}
	if x.number == 0 {
		return x, nil
	}
	m, err := read[manifest](ctx, bucket, x.manifestKey(x.number))
	if errors.Is(err, errUnusable) {
		return x, nil
	}
	if err == nil && m.Version == version {
		x.manifest = m
	}
	return x, err
}

// Request returns the copy of an ended request, or false if the index does not include that request.
func (x *Index) Request(id string) ([]byte, bool) {
	body, ok := x.Requests[id]
	return body, ok
}

// Pack returns the copies of the partition with this path, or false if they cannot be read. It makes at most one
// attempt for each partition. The caller must not change the result.
func (x *Index) Pack(ctx context.Context, partition string) (Pack, bool) {
	if known, ok := x.read.Load(partition); ok {
		return known.(Pack), known.(Pack) != nil
	}
	pack, err := x.readPack(ctx, partition)
	x.read.Store(partition, pack)
	return pack, err == nil
}

// readPack returns nil only with an error.
func (x *Index) readPack(ctx context.Context, partition string) (Pack, error) {
	name, ok := x.Packs[partition]
	if !ok {
		return Pack{}, nil
	}
	pack, err := read[Pack](ctx, x.bucket, x.dir+packs+name)
	if err == nil && pack == nil {
		err = errUnusable
	}
	if err != nil {
		return nil, err
	}
	return pack, nil
}

func (x *Index) manifestKey(number int64) string {
	return fmt.Sprintf("%s%s%020d%s", x.dir, manifests, number, suffix)
}

// generation returns the number with which the name of a manifest or a pack begins, or 0 if it has none.
func generation(key string) int64 {
	name := key[strings.LastIndex(key, "/")+1:]
	end := slices.IndexFunc([]byte(name), func(c byte) bool { return c < '0' || c > '9' })
	number, err := strconv.ParseInt(name[:max(end, 0)], 10, 64)
	if err != nil {
		return 0
	}
	return number
}

// read decodes an object. The checksum of gzip detects corruption that would still be valid JSON.
func read[T manifest | Pack](ctx context.Context, bucket objstore.Bucket, key string) (value T, _ error) {
	body, err := bucket.Read(ctx, key)
	if errors.Is(err, objstore.ErrNotFound) || errors.Is(err, objstore.ErrArchived) {
		return value, errUnusable
	}
	if err != nil {
		return value, fmt.Errorf("reading %s: %w", key, err)
	}
	unzipped, err := gzip.NewReader(bytes.NewReader(body))
	if err == nil {
		body, err = io.ReadAll(unzipped)
	}
	if err != nil || json.Unmarshal(body, &value) != nil {
		return value, errUnusable
	}
	return value, nil
}
