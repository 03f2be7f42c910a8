package forget

import (
	"context"
	"errors"
	"path"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/format/avrofile"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/quarantine"
	"github.com/stream-arrow/twgd/pipeline/rejects"
)

// This file lets a request end although one of its objects is corrupt. What cannot be found again is reported.

var errCorrupt = errors.New("the object is corrupt")

func isCorrupt(err error) bool {
	return errors.Is(err, errCorrupt) || errors.Is(err, avrofile.ErrDamaged) || errors.Is(err, rejects.ErrCorrupt)
}

func corruptState(key string) Unsearched { return Unsearched{Cause: CorruptState, Object: key} }

// corruptRequest stands for a request that cannot be read. Only its id still tells its time.
func corruptRequest(dir, id string) Request {
	stamp, _, _ := strings.Cut(id, "-")
	created, err := time.Parse(idTime, stamp)
	if err != nil {
		created = time.Unix(0, 0).UTC()
	}
	r := Request{ID: id, Version: version, Created: created, corrupt: true}
	r.Totals.skip(corruptState(dir + id + suffix))
	if path.Base(dir) == "ended" {
		r.Ended = created
	}
	return r
}

// endCorrupt ends an open request whose selection is lost.
func (w *Worker) endCorrupt(ctx context.Context, r Request) error {
	w.opt.Log.Error("an erasure request is corrupt, and ends as incomplete; repeat it", "request", r.ID)
	r.Ended = time.Now().UTC()
	if err := put(ctx, w.opt.Bucket, endedDir(w.opt.Stream)+r.ID+suffix, r); err != nil {
		return err
	}
	return w.end(ctx, &job{Request: r}, r.Totals)
}

// restart returns the progress of a partition that has lost it. The search begins again after the stored batches,
// whose records raw may no longer have. The last step removes their rows.
func (w *Worker) restart(ctx context.Context, r *job, p record.Partition) (Progress, error) {
	end, err := w.requestedEnd(ctx, r, p)
	if err != nil {
		return Progress{}, err
	}
	is := Progress{Step: Searching, End: end}
	err = w.adoptBatches(ctx, r, p, &is)
	return is, err
}

// reportUnreadable adds the corrupt files in an error of Options.Quarantine to t, and returns the other errors.
func reportUnreadable(err error, t *Totals) (others error) {
	switch e := err.(type) {
	case *quarantine.UnreadableError:
		t.skip(Unsearched{Cause: CorruptQuarantine, Object: e.Key})
	case interface{ Unwrap() []error }:
		for _, one := range e.Unwrap() {
			others = errors.Join(others, reportUnreadable(one, t))
		}
	default:
		return err
	}
	return others
}
