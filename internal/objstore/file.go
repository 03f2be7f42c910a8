package objstore

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
)

// fileBucket is a directory in a local or shared file system. An object is a file, and it is always
// created like this:
//
//	temporary file in the root → write → fsync → link(2) to its name
//	→ fsync of the directory → remove the temporary name
//
// It uses link because rename would replace an existing file. The data is synced before it has a
// name, so a name always leads to the complete object.
//
// The directory is synced afterwards. If that fails, the name exists but may disappear after a
// power loss. The directory is then recorded in unsynced, and nothing in it is read or listed until
// a later sync has succeeded. Otherwise a caller that was told ErrUnknown could read its object
// back, continue, and lose it. For the same reason the loser of a race syncs the directory before
// it returns ErrExists: the winner may not have synced it yet.
//
// Two processes may share the directory without a lock.
type fileBucket struct {
	fs   FS
	root string

	verdict verdict

	mu struct {
		sync.RWMutex
		rootless bool            // the root could not be made yet
		made     map[string]bool // directories whose path is durable
		unsynced map[string]bool // directories whose last sync failed
	}
}

func openFile(dir string, opt Options) (Bucket, error) {
	b := &fileBucket{fs: opt.FS, root: filepath.Clean(dir)}
	if b.fs == nil {
		b.fs = OS
	}
	b.mu.made = map[string]bool{}
	b.mu.unsynced = map[string]bool{}
	b.mu.rootless = true
	if err := b.makeRoot("open"); err != nil && !opt.Later {
		return nil, err
	}
	return b, nil
}

// makeRoot makes the root directory, once. If it vanishes later, perhaps with its disk, it is not
// made again.
func (b *fileBucket) makeRoot(op string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.mu.rootless {
		return nil
	}
	if err := makePath(b.fs, b.root); err != nil {
		return refuseMissing(op, b.root, err)
	}
	b.mu.rootless = false
	sweep(b.fs, b.root)
	return nil
}

// refuseMissing is fileError for operations whose "not found" says nothing about an object.
func refuseMissing(op, key string, err error) error {
	kind := fileKind(err)
	if kind == ErrNotFound || kind == ErrExists {
		kind = nil
	}
	return &Error{Op: op, Key: key, Kind: kind, Err: err}
}

func (b *fileBucket) path(key string) string { return filepath.Join(b.root, filepath.FromSlash(key)) }

func (b *fileBucket) Local() (string, bool) { return b.root, true }

func (b *fileBucket) Close() error { return nil }

func (b *fileBucket) Create(ctx context.Context, key string, body []byte) error {
	return b.put(ctx, "create", key, body, b.link)
}

func (b *fileBucket) Replace(ctx context.Context, key string, body []byte) error {
	return b.put(ctx, "replace", key, body, b.rename)
}

func (b *fileBucket) put(ctx context.Context, op, key string, body []byte, name func(t *temp, path string) error) error {
	if err := begin(ctx, op, key); err != nil {
		return err
	}
	if err := b.makeRoot(op); err != nil {
		return err
	}
	t, err := createTemp(b.fs, b.root)
	if err != nil {
		return refuseMissing(op, key, err)
	}
	defer t.discard()
	if _, err := t.write(body); err != nil {
		return refuseMissing(op, key, err)
	}
	return b.publish(op, key, t, name)
}

// begin checks key and context at the start of every operation on a key.
func begin(ctx context.Context, op, key string) error {
	if err := badKey(op, key); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return &Error{Op: op, Key: key, Err: context.Cause(ctx)}
	}
	return nil
}

// publish syncs the temporary file and gives it its name. After a failed sync the content is lost
// and every further publish fails: the kernel may have dropped the pages, and a second sync would
// succeed without writing them.
func (b *fileBucket) publish(op, key string, t *temp, name func(t *temp, path string) error) error {
	if err := t.sync(); err != nil {
		return refuseMissing(op, key, err)
	}
	path := b.path(key)
	dir := filepath.Dir(path)
	linked, err := b.inDir(dir, func() error { return name(t, path) })
	exists := errors.Is(err, fs.ErrExist)
	switch {
	case err == nil || exists:
	case linked && !surelyNot(err):
		b.distrust(dir)
		return &Error{Op: op, Key: key, Kind: ErrUnknown, Err: err}
	default:
		return refuseMissing(op, key, err)
	}
	if err := b.syncDir(dir); err != nil {
		return &Error{Op: op, Key: key, Kind: ErrUnknown, Err: err}
	}
	if exists {
		return &Error{Op: op, Key: key, Kind: ErrExists}
	}
	return nil
}

// surelyNot reports whether a failed link or rename has certainly not happened. After other errors
// (EIO, ESTALE, a timeout) a network file system may only have lost the answer.
func surelyNot(err error) bool {
	return fileKind(err) != nil || errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) || errors.Is(err, syscall.EMLINK)
}

// inDir creates the directory and calls f, and does so once more if a directory has been removed.
// done is true if f was called last, so that the error is its own.
func (b *fileBucket) inDir(dir string, f func() error) (done bool, err error) {
	if err = b.makeDir(dir); err == nil {
		done, err = true, f()
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return done, err
	}
	b.mu.Lock()
	clear(b.mu.made)
	b.mu.Unlock()
	if err := b.makeDir(dir); err != nil {
		return false, err
	}
	return true, f()
}

// distrust records that names in a directory may not be durable.
func (b *fileBucket) distrust(dir string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.unsynced[dir] = true
}

// makeDir is makePath for a directory of the bucket. It syncs each directory of the path only once.
func (b *fileBucket) makeDir(dir string) error {
	b.mu.RLock()
	made := b.mu.made[dir]
	b.mu.RUnlock()
	if made {
		return nil
	}
	if err := b.makeNewDir(dir); err != nil {
		return err
	}
	b.mu.Lock()
	b.mu.made[dir] = true
	b.mu.Unlock()
	return nil
}

func (b *fileBucket) makeNewDir(dir string) error {
	if dir == b.root {
		return makePath(b.fs, dir)
	}
	parent := filepath.Dir(dir)
	if err := b.makeDir(parent); err != nil {
		return err
	}
	if _, err := makeOne(b.fs, dir); err != nil {
		return err
	}
	return b.fs.SyncDir(parent)
}

func (b *fileBucket) link(t *temp, path string) error { return b.fs.Link(t.path, path) }

func (b *fileBucket) rename(t *temp, path string) error { return b.fs.Rename(t.path, path) }

// syncDir syncs a directory and records if that has failed.
func (b *fileBucket) syncDir(dir string) error {
	if err := b.fs.SyncDir(dir); err != nil {
		b.distrust(dir)
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.mu.unsynced, dir)
	return nil
}

// settle syncs a directory whose last sync has failed, before its content is used.
func (b *fileBucket) settle(dir string) error {
	b.mu.RLock()
	bad := len(b.mu.unsynced) > 0 && b.mu.unsynced[dir]
	b.mu.RUnlock()
	if !bad {
		return nil
	}
	return b.syncDir(dir)
}

func (b *fileBucket) Read(ctx context.Context, key string) ([]byte, error) {
	return b.ReadRange(ctx, key, 0, -1)
}

func (b *fileBucket) ReadRange(ctx context.Context, key string, off, n int64) ([]byte, error) {
	if err := begin(ctx, "read", key); err != nil {
		return nil, err
	}
	path := b.path(key)
	if err := b.settle(filepath.Dir(path)); err != nil {
		return nil, refuseMissing("read", key, err)
	}
	p, err := readRange(b.fs, path, off, n)
	if errors.Is(err, syscall.ENOTDIR) || errors.Is(err, syscall.EISDIR) {
		// The key is below an object, or is a directory. An object store has no object there.
		err = fs.ErrNotExist
	}
	if err != nil {
		return nil, fileError("read", key, err)
	}
	return p, nil
}

// readRange reads up to the size of the file at the start, because an append file may be growing.
func readRange(fsys FS, path string, off, n int64) ([]byte, error) {
	f, err := fsys.OpenFile(path, os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if info.IsDir() {
		return nil, syscall.EISDIR
	}
	p := make([]byte, rangeLen(info.Size(), off, n))
	got, err := f.ReadAt(p, off)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return p[:got], err
}

// rangeLen returns how many bytes an object of this size has in a range.
func rangeLen(size, off, n int64) int64 {
	rest := max(0, size-off)
	if n < 0 || n > rest {
		return rest
	}
	return n
}

func (b *fileBucket) Delete(ctx context.Context, key string) error {
	if err := begin(ctx, "delete", key); err != nil {
		return err
	}
	path := b.path(key)
	info, err := b.fs.Stat(path)
	if err == nil && !info.IsDir() {
		err = b.fs.Remove(path)
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return nil
	}
	if err == nil {
		err = b.syncDir(filepath.Dir(path))
	}
	if err != nil {
		return refuseMissing("delete", key, err)
	}
	return nil
}

func (b *fileBucket) Probe(ctx context.Context) error {
	if err := b.makeRoot("probe"); err != nil {
		return err
	}
	return probe(ctx, b, &b.verdict, nil)
}

// lister walks through a directory in the byte order of keys, which is not the order of names:
// `a-b` comes before `a/c`, and `a/c` before `a0`. So directories are sorted with a slash after
// their name. It does not open subtrees without wanted keys, and calls stat only for the entries
// that it returns. It ignores symbolic links below the root.
type lister struct {
	b      *fileBucket
	ctx    context.Context
	prefix string
	after  string
	limit  int // 0 means no limit
	out    []Entry
}

func (b *fileBucket) List(ctx context.Context, prefix, after string, limit int) ([]Entry, error) {
	l := &lister{b: b, ctx: ctx, prefix: prefix, after: after, limit: limit}
	dir := prefix[:strings.LastIndexByte(prefix, '/')+1]
	if dir != "" {
		if err := checkDirPrefix(dir); err != nil {
			return nil, &Error{Op: "list", Kind: ErrPermission, Err: err}
		}
	}
	if err := l.walk(dir); err != nil {
		return nil, refuseMissing("list", prefix, err)
	}
	return l.out, nil
}

func (l *lister) full() bool { return l.limit > 0 && len(l.out) >= l.limit }

// wants reports whether a directory (a key with a trailing slash) can contain wanted keys.
func (l *lister) wants(dir string) bool {
	if !strings.HasPrefix(dir, l.prefix) && !strings.HasPrefix(l.prefix, dir) {
		return false
	}
	return dir > l.after || strings.HasPrefix(l.after, dir)
}

func (l *lister) walk(dir string) error {
	if err := l.ctx.Err(); err != nil {
		return context.Cause(l.ctx)
	}
	entries, err := l.b.readDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if l.full() {
			return nil
		}
		if err := l.visit(dir+sortName(e), e); err != nil {
			return err
		}
	}
	return nil
}

func (l *lister) visit(key string, e fs.DirEntry) error {
	if e.IsDir() {
		if !l.wants(key) {
			return nil
		}
		return l.walk(key)
	}
	if key <= l.after || !strings.HasPrefix(key, l.prefix) {
		return nil
	}
	info, err := e.Info()
	if errors.Is(err, fs.ErrNotExist) {
		return nil // deleted meanwhile
	}
	if err == nil {
		l.out = append(l.out, Entry{Key: key, Size: info.Size(), Time: info.ModTime()})
	}
	return err
}

// readDir lists one directory ("" or a key with a trailing slash) in key order. It omits temporary
// files. A missing directory is empty.
func (b *fileBucket) readDir(dir string) ([]fs.DirEntry, error) {
	path := b.path(dir)
	if err := b.settle(path); err != nil {
		return nil, err
	}
	all, err := b.fs.ReadDir(path)
	if dir != "" && (errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(e fs.DirEntry) bool {
		return strings.HasPrefix(e.Name(), tempPrefix) || !(e.IsDir() || e.Type().IsRegular())
	})
	slices.SortFunc(all, func(x, y fs.DirEntry) int { return strings.Compare(sortName(x), sortName(y)) })
	return all, nil
}

func sortName(e fs.DirEntry) string {
	if e.IsDir() {
		return e.Name() + "/"
	}
	return e.Name()
}

func (b *fileBucket) Dirs(ctx context.Context, prefix string) ([]string, error) {
	if err := checkDirPrefix(prefix); err != nil {
		return nil, &Error{Op: "list", Kind: ErrPermission, Err: err}
	}
	entries, err := b.readDir(prefix)
	if err != nil {
		return nil, refuseMissing("list", prefix, err)
	}
	var out []string
	for _, e := range entries {
		if !e.IsDir() {
			continue
		}
		first, err := b.List(ctx, filepath.ToSlash(prefix+e.Name()+"/"), "", 1)
		if err != nil {
			return nil, err
		}
		if len(first) > 0 {
			out = append(out, e.Name())
		}
	}
	slices.Sort(out)
	return out, nil
}
