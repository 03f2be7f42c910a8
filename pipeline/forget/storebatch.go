package forget

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
)

// This file stores the result of a search. A partition can get a new owner during a search, and the two owners then
// find different records, because one of them erases what the other has not read yet. Once its records have left raw,
// a batch is the only way to find their rows, so it is never replaced.

var (
	errOvertaken  = errors.New("another owner has finished the same search")
	errOtherBatch = errors.New("the stored batch has other records")
)

// findBatch makes the step Searching. It returns false if another owner has already made it.
func (w *Worker) findBatch(ctx context.Context, r *job, p record.Partition, is *Progress) (next bool, err error) {
	before := *is
	before.Unsearched = slices.Clone(is.Unsearched)
	if is.hasRowsToSearch() {
		err = w.batchOlder(ctx, r, p, is)
	} else {
		err = w.search(ctx, r, p, is)
	}
	switch {
	case errors.Is(err, errOvertaken):
		return false, nil
	case errors.Is(err, errOtherBatch):
		// The search is repeated once the stored records are erased, so it will not see their keys again.
		before.End, before.Matched, before.Rekeyed = is.End, is.Matched, is.Rekeyed
		*is = before
		return true, w.adoptBatches(ctx, r, p, is)
	}
	return true, err
}

// checkOvertaken returns errOvertaken if the stored progress has moved on since a search began. Options.Owns cannot tell
// that, because the partition may have returned to this process.
func (w *Worker) checkOvertaken(ctx context.Context, r *job, p record.Partition, is *Progress) error {
	stored, err := ProgressOf(ctx, w.opt.Bucket, w.opt.Stream, r.ID, p)
	if err == nil && stored.Batches > is.Batches {
		return errOvertaken
	}
	return err
}

// storeBatch stores the next batch and its erased offsets. It returns errOtherBatch if an earlier attempt has stored other
// records under that number.
func (w *Worker) storeBatch(ctx context.Context, r *job, p record.Partition, is *Progress, records []found) error {
	written, err := w.written(ctx, p)
	if err != nil {
		return err
	}
	erased := w.erasedOf(ctx, p, records)
	if err := w.checkOvertaken(ctx, r, p, is); err != nil { // otherwise raw still had the records during those two calls
		return err
	}
	is.Batches++
	body, err := encode(batch{version, records, written})
	if err != nil {
		return err
	}
	key := batchKey(w.opt.Stream, r.ID, p, is.Batches)
	body, ours, err := objstore.Once(ctx, w.opt.Bucket, key, body)
	if err != nil {
		return fmt.Errorf("writing %s: %w", key, err)
	}
	if !ours && !listsRecords(body, records) {
		return errOtherBatch
	}
	return put(ctx, w.opt.Bucket, erasedKey(w.opt.Stream, r.ID, p.Path(), is.Batches), erased)
}

// listsRecords reports whether a stored batch has exactly these records.
func listsRecords(body []byte, records []found) bool {
	var stored batch
	return json.Unmarshal(body, &stored) == nil && slices.Equal(stored.Found, records)
}

// adoptBatches adds the stored batches that the progress lacks. Only the last of them can be unfinished, so it is erased
// again, and the search then continues. The step Sinks removes the rows of all batches once more.
func (w *Worker) adoptBatches(ctx context.Context, r *job, p record.Partition, is *Progress) error {
	stored, err := w.opt.Bucket.List(ctx, batchDir(w.opt.Stream, r.ID)+p.Path()+"/", "", 0)
	if err != nil {
		return err
	}
	is.EarlierIn = slices.Compact(slices.Sorted(slices.Values(append(is.EarlierIn, p.Path()))))
	for is.Batches < len(stored) {
		is.Batches++
		offsets, _, _, err := w.batch(ctx, r, p, is, is.Batches)
		if err != nil {
			return err
		}
		if err := w.createErased(ctx, r, p, is.Batches, offsets); err != nil {
			return err
		}
		is.Records += offsets.Len()
		is.Step = Found
		is.Untraced = true
	}
	return nil
}

// createErased stores the erased offsets of a batch whose writer may have stopped before it did that. It names no
// replicas, because it is unknown whether raw still has the records.
func (w *Worker) createErased(ctx context.Context, r *job, p record.Partition, n int, offsets record.SpanSet) error {
	body, err := encode(erasedOffsets{Version: erasedVersion, Offsets: offsets.Spans()})
	if err != nil {
		return err
	}
	key := erasedKey(w.opt.Stream, r.ID, p.Path(), n)
	if _, _, err := objstore.Once(ctx, w.opt.Bucket, key, body); err != nil {
		return fmt.Errorf("writing %s: %w", key, err)
	}
	return nil
}
