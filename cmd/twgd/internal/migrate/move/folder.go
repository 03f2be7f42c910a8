package move

import (
	"context"
	"errors"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/objstore"
)

// folder is the folder of a stream in a location.
type folder struct {
	at     config.Location
	stream string
}

// String omits the settings of a bucket.
func (f folder) String() string {
	name, _, _ := strings.Cut(string(f.at.Below(f.stream)), "?")
	return name
}

// dir returns the path of a local folder, and is empty for a bucket.
func (f folder) dir() string {
	u, err := url.Parse(string(f.at))
	if err != nil || u.Scheme != "file" {
		return ""
	}
	return filepath.Join(u.Path, f.stream)
}

// place is the folder with its endpoint or with symbolic links resolved. It ends with a slash.
func (f folder) place() string {
	if dir := f.dir(); dir != "" {
		return resolve(dir) + "/"
	}
	path, endpoint, _ := strings.Cut(f.at.Below(f.stream).Place(), "?")
	return endpoint + " " + path + "/"
}

// resolve follows the symbolic links in the part of a path that exists.
func resolve(path string) string {
	if real, err := filepath.EvalSymlinks(path); err == nil {
		return real
	}
	if parent := filepath.Dir(path); parent != path {
		return filepath.Join(resolve(parent), filepath.Base(path))
	}
	return path
}

// same also recognizes one directory under two mount points.
func (f folder) same(g folder) bool {
	a, aerr := os.Stat(f.dir())
	b, berr := os.Stat(g.dir())
	return f.place() == g.place() || aerr == nil && berr == nil && os.SameFile(a, b)
}

func (f folder) overlaps(g folder) bool {
	return strings.HasPrefix(f.place(), g.place()) || strings.HasPrefix(g.place(), f.place())
}

func (f folder) within(dir string) bool {
	dir, err := filepath.Abs(dir)
	return err == nil && strings.HasPrefix(f.place(), resolve(dir)+"/")
}

// singleNode reports whether the folder is a raw store in the layout of one process. A directory that was
// restored from a backup may lack the lock file.
func (f folder) singleNode() bool {
	if f.dir() == "" {
		return false
	}
	if _, err := os.Stat(filepath.Join(f.dir(), lockName)); err == nil {
		return true
	}
	if _, err := os.Stat(filepath.Join(f.dir(), layoutName)); err == nil { // converted from format 1, it also has _genesis
		return false
	}
	chains, _ := fs.Glob(os.DirFS(f.dir()), "*~*/*/_genesis")
	return len(chains) > 0
}

// with calls use with the folder's bucket. It creates a missing directory.
func (f folder) with(ctx context.Context, use func(objstore.Bucket) error) error {
	b, err := objstore.Open(ctx, string(f.at), objstore.Options{})
	if err != nil {
		return err
	}
	return errors.Join(use(b), b.Close())
}

// ifExists is like with, but does nothing if the folder is a missing directory.
func (f folder) ifExists(ctx context.Context, use func(objstore.Bucket) error) error {
	if _, err := os.Stat(f.dir()); f.dir() != "" && errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return f.with(ctx, use)
}

func (f folder) marker(ctx context.Context) (m *objstore.Migration, err error) {
	err = f.ifExists(ctx, func(b objstore.Bucket) error {
		m, err = objstore.ReadMigration(ctx, b, f.stream)
		return err
	})
	return m, err
}

// used reports whether the folder has any object.
func (f folder) used(ctx context.Context) (used bool, err error) {
	err = f.ifExists(ctx, func(b objstore.Bucket) error {
		first, err := b.List(ctx, f.stream+"/", "", 1)
		used = len(first) > 0
		return err
	})
	return used, err
}

// pageSize is the number of names that are held in memory.
const pageSize = 10_000

// pages lists the folder in key order. use may delete what it gets.
func (f folder) pages(ctx context.Context, b objstore.Bucket, use func([]objstore.Entry) error) error {
	for after := ""; ; {
		page, err := b.List(ctx, f.stream+"/", after, pageSize)
		if err != nil || len(page) == 0 {
			return err
		}
		after = page[len(page)-1].Key
		if err := use(page); err != nil {
			return err
		}
	}
}
