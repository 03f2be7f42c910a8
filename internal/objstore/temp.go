package objstore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// temp is a temporary file, named `.tmp-` and 16 random hex digits. Its owner holds the file's lock
// as long as it is open, and a lock ends with its process. So a process that gets the lock of a
// temporary file knows that the owner is dead, and may remove the file ([sweep]). This needs no
// minimum age, during which a crash loop could fill the disk, and no process id, which means
// nothing in another container or on another host.
type temp struct {
	fs   FS
	path string
	file File
	size int64
	lost error // why the content can no longer become durable; once set, it stays
	done int64 // size at the last successful sync; -1 before the first
}

// createTemp creates a temporary file and locks it. Between the two steps another process may take
// it for an orphan. If it was removed, or the other process still has its lock, createTemp creates
// another one.
func createTemp(fsys FS, dir string) (*temp, error) {
	for range 100 {
		t := &temp{fs: fsys, path: filepath.Join(dir, fmt.Sprintf("%s%016x", tempPrefix, rand.Uint64())), done: -1}
		ours, err := t.open()
		if err != nil || ours {
			return t, err
		}
	}
	return nil, fmt.Errorf("cannot create a temporary file in %s: another process keeps deleting them", dir)
}

func (t *temp) open() (ours bool, err error) {
	t.file, err = t.fs.OpenFile(t.path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o644)
	if errors.Is(err, fs.ErrExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	if err = t.file.TryLock(); err == nil {
		ours, err = t.file.Linked()
	}
	if errors.Is(err, ErrLocked) {
		err = nil
	}
	if !ours {
		t.discard()
	}
	return ours, err
}

func (t *temp) write(p []byte) (int, error) {
	n, err := t.file.WriteAt(p, t.size)
	t.size += int64(n)
	return n, err
}

// sync makes the content durable. It never syncs the same bytes twice: after a failed fsync the
// kernel may have dropped the pages, and a second one would succeed without writing them.
func (t *temp) sync() error {
	if t.lost != nil {
		return t.lost
	}
	if t.done == t.size {
		return nil
	}
	if err := t.file.Sync(); err != nil {
		t.lost = fmt.Errorf("staged data was lost because a sync failed: %w", err)
		return err
	}
	t.done = t.size
	return nil
}

// discard closes and removes the file. It returns no error, because sweep removes what is left.
func (t *temp) discard() {
	if t.file == nil {
		return
	}
	t.fs.Remove(t.path)
	t.file.Close()
	t.file = nil
}

// sweep removes the temporary files of dead owners in a directory. It is best effort, because
// leftover files only take space.
func sweep(fsys FS, dir string) {
	entries, err := fsys.ReadDir(dir)
	if err != nil {
		return
	}
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), tempPrefix) && e.Type().IsRegular() {
			removeOrphan(fsys, filepath.Join(dir, e.Name()))
		}
	}
}

func removeOrphan(fsys FS, name string) {
	f, err := fsys.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		return
	}
	defer f.Close()
	if f.TryLock() == nil {
		fsys.Remove(name)
	}
}

// makePath creates a directory and makes its path durable. It also syncs existing directories, because
// the process that created one may have died before its own sync. It ignores errors of directories that
// it has not created, which may be inaccessible or unable to sync.
func makePath(fsys FS, dir string) error {
	parent := filepath.Dir(dir)
	if parent == dir {
		return nil
	}
	if err := makePath(fsys, parent); err != nil {
		return err
	}
	made, err := makeOne(fsys, dir)
	if err != nil {
		return err
	}
	err = fsys.SyncDir(parent)
	if !made && (fileKind(err) == ErrPermission || errors.Is(err, syscall.EINVAL)) {
		err = nil
	}
	return err
}

// makeOne creates a directory whose parent exists.
func makeOne(fsys FS, dir string) (made bool, err error) {
	err = fsys.Mkdir(dir, 0o755)
	if err == nil {
		return true, nil
	}
	info, serr := fsys.Stat(dir)
	switch {
	case serr != nil:
		return false, err
	case !info.IsDir():
		return false, &fs.PathError{Op: "mkdir", Path: dir, Err: syscall.ENOTDIR}
	}
	return false, nil
}

// fileStage is the Stage of a directory: a temporary file that becomes an object by a link, without
// copying. After a failed write the stage ends with the last complete write, and the write may be
// repeated.
type fileStage struct {
	b *fileBucket
	t *temp // nil once published or discarded
}

func (b *fileBucket) Stage(ctx context.Context) (Stage, error) {
	if err := ctx.Err(); err != nil {
		return nil, &Error{Op: "stage", Err: context.Cause(ctx)}
	}
	if err := b.makeRoot("stage"); err != nil {
		return nil, err
	}
	t, err := createTemp(b.fs, b.root)
	if err != nil {
		return nil, refuseMissing("stage", "", err)
	}
	return &fileStage{b: b, t: t}, nil
}

func (s *fileStage) Write(p []byte) (int, error) {
	if s.t == nil {
		return 0, errStageClosed("write")
	}
	n, err := s.t.write(p)
	if err != nil {
		s.t.size -= int64(n)
		return 0, refuseMissing("stage", "", err)
	}
	return n, nil
}

func (s *fileStage) Publish(ctx context.Context, key string) error {
	return s.put(ctx, "publish", key, s.b.link)
}

func (s *fileStage) Replace(ctx context.Context, key string) error {
	return s.put(ctx, "replace", key, s.b.rename)
}

func (s *fileStage) put(ctx context.Context, op, key string, name func(t *temp, path string) error) error {
	if s.t == nil {
		return errStageClosed(op)
	}
	if err := begin(ctx, op, key); err != nil {
		return err
	}
	if err := s.trim(); err != nil {
		return refuseMissing(op, key, err)
	}
	if err := s.b.publish(op, key, s.t, name); err != nil {
		return err
	}
	return s.Discard()
}

// trim cuts off the remains of a failed write.
func (s *fileStage) trim() error {
	info, err := s.t.file.Stat()
	if err != nil || info.Size() == s.t.size {
		return err
	}
	return s.t.file.Truncate(s.t.size)
}

func (s *fileStage) Discard() error {
	if s.t != nil {
		s.t.discard()
		s.t = nil
	}
	return nil
}

func errStageClosed(op string) error {
	return &Error{Op: op, Err: errors.Join(errors.New("the stage has been published or discarded"), fs.ErrClosed)}
}
