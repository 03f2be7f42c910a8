package txlog

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
)

// listPage is the number of objects that a store lists with one request. A listing in steps doubles it with each step,
// because a directory is read in full each time.
const listPage = 1000

// ListData lists the table's folder, but skips the rest of a log once it has reached one. The result has at least one
// file of the table's log, and of the log of each table in a subfolder.
func (s Store) ListData(ctx context.Context) ([]objstore.Entry, error) {
	var all []objstore.Entry
	after, limit := "", listPage
	for {
		page, err := s.listSome(ctx, "", after, limit)
		all = append(all, page...)
		if err != nil || len(page) < limit {
			return all, err
		}
		after = page[len(page)-1].Key
		limit *= 2
		folder, _, inLog := strings.Cut("/"+after, "/"+Dir)
		endOfLog := (folder + "/" + Dir + "~")[1:] // after every name that the protocol defines
		if inLog && after < endOfLog {
			after, limit = endOfLog, listPage
		}
	}
}

// listExpired returns the files of the versions before the first one whose entry was stored after a time.
func (s Store) listExpired(ctx context.Context, before time.Time) ([]logFile, error) {
	var files []logFile
	after := ""
	for limit := listPage; ; limit *= 2 {
		page, err := s.listSome(ctx, Dir+"0", after, limit)
		if err != nil {
			return nil, err
		}
		files = append(files, logFiles(page)...)
		unexpired := slices.IndexFunc(files, func(f logFile) bool { return f.Key == entryKey(f.version) && f.Time.After(before) })
		if unexpired >= 0 {
			version := files[unexpired].version
			return slices.DeleteFunc(files, func(f logFile) bool { return f.version >= version }), nil
		}
		if len(page) < limit {
			return files, nil
		}
		after = page[len(page)-1].Key
	}
}
