package files

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"time"

	"github.com/stream-arrow/twgd/internal/process/notice"
	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/files/internal/discover"
	"github.com/stream-arrow/twgd/sources/files/internal/folder"
)

// sharing lets one node of a cluster list a bucket. The others read the catalog when it has changed.
type sharing struct {
	notices *notice.Board // nil if this node relies on no other
	topic   string        // of the catalog's changes
	turn    *notice.Turn
	view    string // equal on nodes that would find the same files; empty if this node always lists
}

func newSharing(c *Config, f folder.Folder, deps sources.Deps) sharing {
	s := sharing{topic: deps.Stream + "/_source/discovery/"}
	if !deps.Once {
		s.notices = deps.Notices
	}
	s.turn = s.notices.Turn(s.topic)
	if settings, err := json.Marshal(c); err == nil && !f.Local() {
		s.view = fmt.Sprintf("%.8x", sha256.Sum256(settings))
	}
	return s
}

// timelyTopic gets a notice after each scan that has left the catalog up to date.
func (s sharing) timelyTopic() string { return s.topic + " timely " + s.view }

// awaitTurn follows the catalog until this node has to scan again. last and failed describe its last scan.
func (o *origin) awaitTurn(ctx context.Context, pause time.Duration, last discover.Result, failed bool) {
	view := o.sharing.view
	if failed || len(last.Unreadable) > 0 { // the node that reads a shard reports its problems, so all must scan
		view = ""
	}
	o.sharing.turn.Done(view)
	for {
		if len(last.Settling) > 0 || last.Raced || o.hasSuspects() { // no other node knows of these
			view = ""
		}
		if o.sharing.turn.Wait(ctx, pause, view, o.rescan) || ctx.Err() != nil {
			return
		}
		if o.sharing.notices == nil {
			continue
		}
		before := o.catalog.Synced()
		if o.catalog.Sync(ctx) != nil {
			view = "" // the next scan reports it
		} else if o.catalog.Synced() != before && !o.hasSuspects() {
			o.update(func(*scanStatus) {})
		}
	}
}

func (o *origin) hasSuspects() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.suspects) > 0
}
