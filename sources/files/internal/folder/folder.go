// Package folder lists and reads the files of a directory or a bucket. It never writes there.
package folder

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"net/url"

	"github.com/stream-arrow/twgd/internal/objstore"
)

// ErrChanged means that a file is no longer the one that was listed.
var ErrChanged = errors.New("the file was changed, moved or deleted")

// Stat tells versions of a file apart without reading them.
type Stat struct {
	Size     int64
	Modified int64  // nanoseconds since 1970
	Inode    uint64 // 0 in a bucket
}

// Entry is a file that is not hidden.
type Entry struct {
	Name string // relative, with slashes
	Stat
	// Sibling marks a file beside the configured single file, which it may have been renamed to.
	Sibling bool
	Link    bool // it is a symbolic link
}

// Listing is the content of a Folder.
type Listing struct {
	Entries    []Entry          // ordered by name
	Hidden     []string         // files that are not empty; a local directory ends with a slash and is not entered
	Unreadable map[string]error // files and directories, by name
	Single     bool             // the location names one file
}

// Folder is a directory, a bucket's prefix, or a single file. It is safe for concurrent use.
type Folder interface {
	List(ctx context.Context) (Listing, error)
	// Open returns ErrChanged if there is no such file. In a bucket, reads fail with ErrChanged
	// unless the object is still the listed version. ctx lasts until Close.
	Open(ctx context.Context, name string, listed Stat) (File, error)
	// Local reports whether files can grow and be renamed.
	Local() bool
	Close() error
}

// File is an open file.
type File interface {
	io.ReaderAt
	io.Closer
	Stat() (Stat, error)
	// Buffer returns a good size for one read.
	Buffer() int
}

// NeedsOperator reports whether an error lasts until the location or its permissions are fixed.
func NeedsOperator(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) || errors.Is(err, objstore.ErrPermission)
}

// Open does not access the location. A confined directory refuses to open a symbolic link that leads out of it.
func Open(ctx context.Context, location string, confined bool) (Folder, error) {
	if err := objstore.Check(location); err != nil {
		return nil, err
	}
	u, err := url.Parse(location)
	if err != nil {
		return nil, err
	}
	if u.Scheme == "file" {
		return newDirectory(u.Path, confined), nil // objstore would create it, and does not know inodes
	}
	return openBucket(ctx, u)
}
