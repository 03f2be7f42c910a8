package node

import (
	"errors"
	"fmt"
	"io/fs"
	"syscall"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/internal/objstore"
)

// lockFailure explains why the data directory could not be locked, with the cause first.
func lockFailure(dir string, err error) error {
	switch {
	case errors.Is(err, objstore.ErrLocked):
		err = fmt.Errorf("another process is using the data directory: %w", err)
	case errors.Is(err, syscall.EROFS):
		err = fmt.Errorf("the data directory %s is on a read-only file system; check the disk for errors and mount it read-write, or change node.data_dir: %w", dir, err)
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		err = fmt.Errorf("the data directory %s has no space left; free some space and start again: %w", dir, err)
	case errors.Is(err, fs.ErrPermission):
		err = fmt.Errorf("the data directory %s is not writable, perhaps because it has another user's files from running as root: %w; `chown -R` it to the user that runs twgd", dir, err)
	default:
		err = fmt.Errorf("cannot write to the data directory %s: %w; check the disk, or change node.data_dir", dir, err)
	}
	return exit.With(exit.Refused, err)
}
