package objstore

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// AppendFile is a file that grows by one block at a time. A block is durable when Append returns.
// The file has one owner, which a [FileLock] next to it guarantees, and it is not safe for
// concurrent use. Readers need no lock: they read the file and ignore invalid bytes at its end.
//
// The design follows from what failures leave behind:
//
//   - A write that fails half-way leaves a torn block. It is cut off, so the file ends with an
//     acknowledged block again.
//   - After a failed fsync the block is complete in the page cache and marked clean, but not on
//     disk. A second fsync would find nothing to write and succeed. So the pages are never synced
//     again: they are cut off, which drops them from the cache, and the next Append writes the
//     block again.
//   - A process that dies between the two leaves such a block behind, and its successor cannot
//     distinguish it from a good one. So [OpenAppend] writes the last block again, in place, and
//     syncs. Only the last block can be in that state, because nothing is appended after a block
//     that is not durable.
//   - If the cut itself fails, the file is broken and its owner continues in a new one. A valid
//     block that was never acknowledged may remain at the end of the old file. Readers stop at the
//     name of the next file.
//
// A cut need not be durable. If power fails before it is, the torn block is back after the
// acknowledged ones, and the next owner cuts it again. If a later Append was acknowledged, its
// fdatasync has made the size durable too.
type AppendFile struct {
	file File
	path string

	// size is the end of the last acknowledged block. Everything below it is on disk. It is the
	// length of the file whenever no Append is running and broken is nil.
	size int64

	// broken is why the file takes no more blocks. Once set, it stays.
	broken error
}

// CreateAppend creates an append file that begins with header. It returns ErrExists if the name is
// taken. The directory must be durable, as it is if it holds an object or a lock. When CreateAppend
// returns nil, the header and the name are durable. The file gets its name after the header is on
// disk, so a name never leads to half a header. A nil fsys means the operating system's.
func CreateAppend(fsys FS, path string, header []byte) (*AppendFile, error) {
	fsys = orOS(fsys)
	t, err := createTemp(fsys, filepath.Dir(path))
	if err != nil {
		return nil, refuseMissing("create", path, err)
	}
	if err := t.become(path, header); err != nil {
		t.discard()
		return nil, err
	}
	return &AppendFile{file: t.file, path: path, size: t.size}, nil
}

// become writes the header and gives the temporary file its final name, with the same descriptor.
// If the name cannot be made durable, it is removed again, so that no process appends to the file.
func (t *temp) become(path string, header []byte) error {
	if _, err := t.write(header); err != nil {
		return refuseMissing("create", path, err)
	}
	if err := t.sync(); err != nil {
		return refuseMissing("create", path, err)
	}
	err := t.fs.Link(t.path, path)
	if err != nil && surelyNot(err) {
		return fileError("create", path, err)
	}
	if err == nil {
		err = t.fs.SyncDir(filepath.Dir(path))
	}
	t.fs.Remove(t.path)
	if err != nil {
		t.fs.Remove(path)
		return &Error{Op: "create", Key: path, Kind: ErrUnknown, Err: err}
	}
	return nil
}

// OpenAppend opens an append file whose last valid block the caller has found: last is that block
// and valid is its end. It cuts off what follows, writes the block again and syncs. After that,
// everything below valid is durable. If the file has no block, last is the header. A nil fsys means
// the operating system's.
func OpenAppend(fsys FS, path string, valid int64, last []byte) (*AppendFile, error) {
	fsys = orOS(fsys)
	if len(last) == 0 || int64(len(last)) > valid {
		return nil, &Error{Op: "open", Key: path, Err: fmt.Errorf("a last block of %d bytes cannot end at %d", len(last), valid)}
	}
	sweep(fsys, filepath.Dir(path))
	file, err := fsys.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, fileError("open", path, err)
	}
	f := &AppendFile{file: file, path: path, size: valid}
	if err := f.restore(last); err != nil {
		file.Close()
		return nil, refuseMissing("open", path, err)
	}
	if err := fsys.SyncDir(filepath.Dir(path)); err != nil {
		file.Close()
		return nil, refuseMissing("open", path, err)
	}
	return f, nil
}

// restore uses fsync instead of fdatasync, because it runs once and the state left by the last
// owner is unknown.
func (f *AppendFile) restore(last []byte) error {
	info, err := f.file.Stat()
	if err != nil {
		return err
	}
	if info.Size() < f.size {
		return fmt.Errorf("the file has %d bytes, fewer than the %d already validated", info.Size(), f.size)
	}
	if err := f.file.Truncate(f.size); err != nil {
		return err
	}
	if _, err := f.file.WriteAt(last, f.size-int64(len(last))); err != nil {
		return err
	}
	return f.file.Sync()
}

// Append writes a block at the end and returns its offset. If the error is nil, the block is
// durable. After an error the block is not in the file and may be appended again, except after
// ErrBroken: then the owner must continue in a new file. It costs one write, one fdatasync and one
// fstat, and allocates nothing.
//
// fdatasync is sufficient. It may skip the times, but never the size or position of new data,
// because these are needed to read the data back.
func (f *AppendFile) Append(block []byte) (int64, error) {
	if f.broken != nil {
		return 0, &Error{Op: "append", Key: f.path, Kind: ErrBroken, Err: f.broken}
	}
	n, err := f.file.WriteAt(block, f.size)
	if err == nil && n < len(block) {
		err = io.ErrShortWrite
	}
	if err == nil {
		err = f.file.Datasync()
	}
	if err == nil {
		err = f.named()
	}
	if err != nil {
		return 0, f.cut(err)
	}
	off := f.size
	f.size += int64(n)
	return off, nil
}

// named returns an error if the file was removed. A removed file still accepts blocks and syncs
// them, but they can never be read.
func (f *AppendFile) named() error {
	linked, err := f.file.Linked()
	if err == nil && !linked {
		err = errors.New("the file was removed")
	}
	return err
}

// cut truncates the file to its last acknowledged block.
func (f *AppendFile) cut(cause error) error {
	err := f.file.Truncate(f.size)
	if err == nil {
		return refuseMissing("append", f.path, cause)
	}
	f.broken = errors.Join(cause, fmt.Errorf("truncating the incomplete block failed: %w", err))
	return &Error{Op: "append", Key: f.path, Kind: ErrBroken, Err: f.broken}
}

// Size returns the end of the last acknowledged block.
func (f *AppendFile) Size() int64 { return f.size }

// Close closes the file. All acknowledged blocks are durable already.
func (f *AppendFile) Close() error {
	if err := f.file.Close(); err != nil && !errors.Is(err, fs.ErrClosed) {
		return refuseMissing("close", f.path, err)
	}
	return nil
}

func orOS(fsys FS) FS {
	if fsys == nil {
		return OS
	}
	return fsys
}

// FileLock restricts a directory or a chain to one process. It is a flock, which ends with the
// process, so the file remains and its existence alone means nothing. Its content names the holder,
// for people.
type FileLock struct {
	file File
}

// Lock takes the lock at path without waiting. It creates the file and its directory if they are
// missing. If another descriptor holds the lock, in this or another process, it returns ErrLocked,
// with the name of the holder if the file has one.
func Lock(path string) (*FileLock, error) { return LockIn(OS, path) }

// LockIn is Lock in a file system; nil means the operating system's.
func LockIn(fsys FS, path string) (*FileLock, error) {
	fsys = orOS(fsys)
	if err := makePath(fsys, filepath.Dir(path)); err != nil {
		return nil, refuseMissing("lock", path, err)
	}
	f, err := fsys.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return nil, refuseMissing("lock", path, err)
	}
	if err := f.TryLock(); err != nil {
		defer f.Close()
		if errors.Is(err, ErrLocked) {
			return nil, &Error{Op: "lock", Key: path, Kind: ErrLocked, Err: holder(f)}
		}
		return nil, refuseMissing("lock", path, err)
	}
	if err := sign(f); err != nil {
		f.Close()
		return nil, refuseMissing("lock", path, err)
	}
	return &FileLock{f}, nil
}

// sign writes the holder's process id and host, because several hosts may share the directory.
func sign(f File) error {
	host, err := os.Hostname()
	if err != nil {
		host = "unknown"
	}
	if err := f.Truncate(0); err != nil {
		return err
	}
	_, err = f.WriteAt(fmt.Appendf(nil, "pid %d on %s\n", os.Getpid(), host), 0)
	return err
}

// holder returns what the file says about the process that holds the lock, or nil if it says
// nothing yet.
func holder(f File) error {
	p := make([]byte, 200)
	n, _ := f.ReadAt(p, 0)
	who := strings.TrimSpace(strings.ToValidUTF8(string(p[:n]), ""))
	if who == "" {
		return nil
	}
	return errors.New("held by " + who)
}

// Holds returns ErrLocked if the lock's file was removed, because another process can then create
// and lock a new one. It costs one fstat and allocates nothing.
func (l *FileLock) Holds() error {
	linked, err := l.file.Linked()
	if err == nil && linked {
		return nil
	}
	return &Error{Op: "lock", Key: "lock", Kind: ErrLocked, Err: errors.Join(err, errRemoved)}
}

var errRemoved = errors.New("the lock file has been removed, so another process may be using the directory; restart this process")

// Unlock releases the lock.
func (l *FileLock) Unlock() error { return l.file.Close() }
