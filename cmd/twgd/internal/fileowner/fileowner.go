// Package fileowner keeps root from creating files that the node's user cannot change.
package fileowner

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// Adopt makes the user of the node in dataDir the owner of all files that this process creates from now on. It does
// nothing unless the process is root's. The process keeps its access to files, such as credentials that only root can read.
func Adopt(dataDir string) error {
	if os.Geteuid() != 0 {
		return nil
	}
	uid, gid := nodeUser(dataDir)
	if uid == 0 {
		return nil
	}
	if err := createAs(uid, gid); err != nil {
		return fmt.Errorf("new files will belong to root instead of the user of %s: %w; run twgd with `sudo -u '#%d'`", dataDir, err, uid)
	}
	return nil
}

// nodeUser returns the owner of the node's lock or, before the first start, of the directory. Without either it returns root.
func nodeUser(dataDir string) (uid, gid uint32) {
	for _, path := range []string{filepath.Join(dataDir, "lock"), dataDir} {
		var stat syscall.Stat_t
		if syscall.Stat(path, &stat) == nil {
			return stat.Uid, stat.Gid
		}
	}
	return 0, 0
}
