// Package discover compares a folder with the catalog, and records what is new: files, appended
// lines, renames and losses.
//
// Every node scans. A scan lists the folder after it has read the catalog, and its commit fails if
// another node has committed since, so a change is never based on an older listing than the last.
package discover

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"sync/atomic"
	"time"

	"github.com/stream-arrow/twgd/sources/files/internal/catalog"
	"github.com/stream-arrow/twgd/sources/files/internal/folder"
	"github.com/stream-arrow/twgd/sources/files/internal/format"
)

// Options say which files are read, and when.
type Options struct {
	Selection
	Shards int
	Skip   bool // files with bad content get parts too, and are not reported as unreadable
	Once   bool // a single pass, which waits only for files that may be incomplete
	// Snapshots means that one file is selected, which is read as a whole whenever it changes.
	Snapshots bool
	// Admit is required with Snapshots. It returns why the content of a file with this id must not replace the earlier
	// rows, or an error if it could not be examined.
	Admit func(ctx context.Context, id uint64, content format.File, data folder.File) (refusal, err error)
	// Markers is catalog.File.Markers for new files.
	Markers bool
	// Settle is how long a file must be unchanged before it counts as completely written, and
	// LastLine the same for a last line without a terminator.
	Settle, LastLine time.Duration
	Text             format.Options
}

// Finder scans one folder. One goroutine calls Scan.
type Finder struct {
	folder  folder.Folder
	catalog *catalog.Catalog
	opt     Options
	log     *slog.Logger

	watched map[string]observation // files that are not completely assigned to parts
	checks  map[uint64]check       // files that have changed since this process started
	refused map[uint64]bool        // files that this process could not read from their start
	unfit   unfitVersion
	warned  bool
	repeats atomic.Int64
}

// observation is what earlier scans saw of a file.
type observation struct {
	stat         folder.Stat
	first, since time.Time // when it was first seen, and first seen with stat
}

// New returns a Finder.
func New(f folder.Folder, c *catalog.Catalog, opt Options, log *slog.Logger) *Finder {
	return &Finder{folder: f, catalog: c, opt: opt, log: log, checks: map[uint64]check{}, refused: map[uint64]bool{}}
}

// Result describes a finished scan.
type Result struct {
	Unreadable map[string]error // by name; they are tried again in the next scan
	Listing    time.Duration    // how long the listing took
	Settling   []string         // files with content that may be incomplete, and is left to a later scan
	Census     Census           // only with Options.Once
	Raced      bool             // a file was renamed or truncated during the scan, and is left to the next one
}

// Scan examines the folder once. The content of the suspect files is checked even if they seem
// unchanged. committed is called whenever the catalog may have new parts.
func (f *Finder) Scan(ctx context.Context, suspects map[uint64]bool, committed func()) (Result, error) {
	for {
		if err := f.catalog.Sync(ctx); err != nil {
			return Result{}, fmt.Errorf("reading the list of discovered files: %w", err)
		}
		start := time.Now()
		listing, err := f.folder.List(ctx)
		if err != nil {
			return Result{}, fmt.Errorf("listing the files: %w", err)
		}
		committed()
		s := newScan(ctx, f, listing, suspects, committed)
		result := Result{Unreadable: s.unreadable, Listing: time.Since(start)}
		if err = s.run(); err == nil {
			f.watched, result.Raced, result.Settling = s.watched, s.raced, s.settling
			if f.opt.Once {
				result.Census = f.opt.Count(listing, f.followed())
			}
			return result, nil
		}
		maps.Copy(s.watched, f.watched)
		f.watched = s.watched
		if !errors.Is(err, catalog.ErrConflict) {
			return Result{}, err
		}
	}
}

// followed returns the names of the known files that exist.
func (f *Finder) followed() map[string]bool {
	names := map[string]bool{}
	files, _ := f.catalog.Files()
	for _, file := range files {
		if file.Gone == 0 {
			names[file.Name] = true
		}
	}
	return names
}
