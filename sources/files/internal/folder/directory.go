package folder

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
)

// directory is a local directory or file.
type directory struct {
	root     string
	confined bool
	single   atomic.Bool // root was a file when it last existed
}

func newDirectory(root string, confined bool) *directory {
	return &directory{root: filepath.Clean(root), confined: confined}
}

func (d *directory) Local() bool  { return true }
func (d *directory) Close() error { return nil }

func (d *directory) List(ctx context.Context) (Listing, error) {
	info, err := os.Stat(d.root)
	if err == nil {
		d.single.Store(!info.IsDir())
	} else if !d.single.Load() || !errors.Is(err, fs.ErrNotExist) {
		return Listing{}, err
	}
	w := walk{Listing: Listing{Unreadable: map[string]error{}, Single: d.single.Load()}, root: d.base()}
	if w.Single {
		w.only = filepath.Base(d.root)
	}
	if err := w.read(ctx, ""); err != nil {
		return Listing{}, err
	}
	w.addLinks()
	slices.SortFunc(w.Entries, func(a, b Entry) int { return cmp.Compare(a.Name, b.Name) })
	return w.Listing, ctx.Err()
}

// base returns the directory that names are relative to.
func (d *directory) base() string {
	if d.single.Load() {
		return filepath.Dir(d.root)
	}
	return d.root
}

// walk is one listing.
type walk struct {
	Listing
	root  string
	only  string // the name of a single file
	links []Entry
}

func (w *walk) read(ctx context.Context, prefix string) error {
	entries, err := os.ReadDir(filepath.Join(w.root, prefix))
	if err != nil {
		return err
	}
	w.Entries = slices.Grow(w.Entries, len(entries))
	for _, e := range entries {
		name := prefix + e.Name()
		switch {
		case ctx.Err() != nil:
			return nil
		case name == w.only:
			err = w.add(name, e)
		case hidden(e.Name()):
			w.addHidden(name, e)
			continue
		case w.Single && (e.IsDir() || !strings.HasPrefix(name, strings.TrimSuffix(w.only, filepath.Ext(w.only)))):
			continue
		case e.IsDir():
			err = w.read(ctx, name+"/")
		default:
			err = w.add(name, e)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) && (!w.Single || name == w.only) && e.Name() != "lost+found" {
			w.Unreadable[name] = err
		}
	}
	return nil
}

func (w *walk) add(name string, e fs.DirEntry) error {
	info, err := os.Stat(filepath.Join(w.root, name))
	switch {
	case err != nil:
		return err
	case !info.Mode().IsRegular() && name == w.only:
		return errors.New("it is not a regular file")
	case !info.Mode().IsRegular():
		return nil
	}
	entry := Entry{Name: name, Stat: statOf(info), Sibling: w.Single && name != w.only, Link: e.Type()&fs.ModeSymlink != 0}
	if entry.Link && name != w.only {
		w.links = append(w.links, entry)
	} else {
		w.Entries = append(w.Entries, entry)
	}
	return nil
}

func (w *walk) addHidden(name string, e fs.DirEntry) {
	if w.Single {
		return
	}
	if e.IsDir() {
		w.Hidden = append(w.Hidden, name+"/")
	} else if info, err := e.Info(); err == nil && info.Size() > 0 {
		w.Hidden = append(w.Hidden, name)
	}
}

// addLinks adds the symbolic links whose targets are not listed already.
func (w *walk) addLinks() {
	if len(w.links) == 0 {
		return
	}
	listed := make(map[uint64]bool, len(w.Entries))
	for _, e := range w.Entries {
		listed[e.Inode] = true
	}
	for _, link := range w.links {
		if !listed[link.Inode] {
			w.Entries, listed[link.Inode] = append(w.Entries, link), true
		}
	}
}

func statOf(info fs.FileInfo) Stat {
	s := Stat{Size: info.Size(), Modified: info.ModTime().UnixNano()}
	if sys, ok := info.Sys().(*syscall.Stat_t); ok {
		s.Inode = sys.Ino
	}
	return s
}

func (d *directory) Open(_ context.Context, name string, _ Stat) (File, error) {
	f, err := d.open(name)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return nil, ErrChanged
	}
	if err != nil {
		return nil, err
	}
	return localFile{f}, nil
}

func (d *directory) open(name string) (*os.File, error) {
	if !d.confined {
		return os.Open(filepath.Join(d.base(), name))
	}
	base, err := filepath.EvalSymlinks(d.base())
	if err != nil {
		return nil, err
	}
	target, err := filepath.EvalSymlinks(filepath.Join(base, name)) // OpenInRoot refuses all absolute links
	if err != nil {
		return nil, err
	}
	inside, err := filepath.Rel(base, target)
	if err != nil || !filepath.IsLocal(inside) {
		return nil, fmt.Errorf("%w: a symbolic link leads out of %s; remove or exclude the link, or set links: any", fs.ErrPermission, d.base())
	}
	return os.OpenInRoot(base, inside) // the link may have been changed meanwhile
}

type localFile struct{ *os.File }

func (f localFile) Buffer() int { return 256 << 10 }

func (f localFile) Stat() (Stat, error) {
	info, err := f.File.Stat()
	if err != nil {
		return Stat{}, err
	}
	return statOf(info), nil
}
