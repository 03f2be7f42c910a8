package trim

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"time"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/process/notice"
	"github.com/stream-arrow/twgd/pipeline/internal/retention"
	"github.com/stream-arrow/twgd/pipeline/quarantine"
)

const quarantineFailed = "quarantine retention failed; retrying"

// Quarantine describes where this node keeps the copies of rejected records, and for how long.
type Quarantine struct {
	Retain  time.Duration // quarantine.retain; 0 keeps the files forever
	To      config.Location
	Bucket  objstore.Bucket // open at To
	Notices *notice.Board   // may be nil

	// OpenFormer opens the default location, which may have files from before To was set. It returns nil if there is none.
	OpenFormer func(context.Context) (objstore.Bucket, error)
}

// ExpireQuarantine deletes the old files of the quarantine until ctx ends. Quarantine.Retain must be set.
//
// Nodes that use the same bucket take turns. Each waits for a random time, and starts to wait again when another node
// announces a successful round. A directory may be the node's own, so every node runs its rounds there.
func (t *Trimmer) ExpireQuarantine(ctx context.Context) {
	q := &t.opt.Quarantine
	var board *notice.Board
	if q.To.IsBucket() {
		board = q.Notices
	}
	topic := fmt.Sprintf("%s/_quarantine/%08x", t.opt.Stream, crc32.ChecksumIEEE([]byte(q.To.Place())))
	turn := board.Turn(topic)
	longest := retention.Every(q.Retain)
	for pause := min(firstPause, longest); ctx.Err() == nil; turn.Done("") {
		if !turn.Wait(ctx, pause-rand.N(pause/2), "", nil) {
			pause = longest // a round has succeeded
			continue
		}
		err := t.expireQuarantine(ctx, q.Bucket)
		if err == nil {
			board.Post(topic)
		} else if ctx.Err() == nil {
			t.opt.Log.Warn(quarantineFailed, "error", err)
		}
		pause = min(2*pause, longest)
	}
}

// ExpireFormerQuarantine is ExpireQuarantine for the location of Quarantine.OpenFormer.
func (t *Trimmer) ExpireFormerQuarantine(ctx context.Context) {
	t.repeat(ctx, retention.Every(t.opt.Quarantine.Retain), quarantineFailed, func() error { return t.expireFormerQuarantine(ctx) })
}

func (t *Trimmer) expireFormerQuarantine(ctx context.Context) error {
	bucket, err := t.opt.Quarantine.OpenFormer(ctx)
	if bucket == nil || err != nil {
		return err
	}
	return errors.Join(t.expireQuarantine(ctx, bucket), bucket.Close())
}

func (t *Trimmer) expireQuarantine(ctx context.Context, bucket objstore.Bucket) error {
	files, err := quarantine.Expire(ctx, bucket, t.opt.Stream, time.Now().Add(-t.opt.Quarantine.Retain))
	if files > 0 {
		t.opt.Log.Info("retention deleted expired quarantine files", "files", files)
	}
	return err
}
