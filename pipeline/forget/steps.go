package forget

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/proof"
	"github.com/stream-arrow/twgd/pipeline/internal/restore"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// This file has the steps of a request in one partition.

// step makes one step. It returns false if that has to wait. Each step can be made again.
//
// Raw comes first, because lanes and recovery read it: once the sinks have the offsets without the
// records, nothing brings them back.
func (w *Worker) step(ctx context.Context, r *job, p record.Partition, is *Progress) (next bool, err error) {
	if is.Untraced {
		return true, w.traceBatch(ctx, r, p, is)
	}
	switch is.Step {
	case Searching:
		return w.findBatch(ctx, r, p, is)
	case Found:
		return w.eraseRaw(ctx, r, p, is)
	case Raw:
		return w.eraseNext(ctx, r, p, is)
	case Sinks:
		return w.eraseLate(ctx, r, p, is)
	}
	return false, fmt.Errorf("request %s has unknown step %q", r.ID, is.Step)
}

// leave adds objects that may still hold records.
func (is *Progress) leave(left raw.Leftovers) {
	if is.Left == nil {
		is.Left = raw.Leftovers{}
	}
	for log, number := range left {
		is.Left[log] = max(is.Left[log], number)
	}
}

// bytesPerFound is the memory for a record of a batch that is being decoded.
const bytesPerFound = 256

// batch reads the records of batch n, counted from 1.
func (w *Worker) batch(ctx context.Context, r *job, p record.Partition, is *Progress, n int) (offsets record.SpanSet, out []sinks.Erased, written map[string][]record.Span, err error) {
	var b batch
	key := batchKey(w.opt.Stream, r.ID, p, n)
	err = w.gathering.overlap(ctx, is.Records, func(ctx context.Context) error {
		if err := guard.Claim(ctx, min(is.Records, int64(w.opt.Batch))*bytesPerFound); err != nil {
			return err
		}
		return get(ctx, w.opt.Bucket.Read, key, &b)
	})
	if isCorrupt(err) {
		is.skip(corruptState(key))
		return offsets, nil, nil, nil
	} else if err != nil {
		return offsets, nil, nil, err
	}
	for _, f := range b.Found {
		id, err := record.ParseID(f.ID)
		if err != nil {
			is.skip(corruptState(key))
			continue
		}
		offsets.Add(record.Span{From: f.Offset, To: f.Offset + 1})
		out = append(out, sinks.Erased{Offset: f.Offset, ID: id})
	}
	return offsets, out, b.Written, nil
}

var errEnough = errors.New("enough records")

// requestedEnd returns where a partition ended when the request was made.
func (w *Worker) requestedEnd(ctx context.Context, r *job, p record.Partition) (int64, error) {
	end, err := w.since(ctx, p, r.Created)
	return max(end, r.ends[p.Path()]), err
}

// search stores the next batch of the records that raw had when the request was made.
func (w *Worker) search(ctx context.Context, r *job, p record.Partition, is *Progress) (err error) {
	if !r.Select.Includes(p) {
		is.Step = Done
		return nil
	}
	if is.Batches == 0 {
		if is.End, err = w.requestedEnd(ctx, r, p); err != nil {
			return err
		}
	}
	var records []found
	ids, next := record.NewHasher(p), is.End
	err = w.scan(ctx, r.matcher, p, is, func(one *record.Record) error {
		if len(records) == w.opt.Batch {
			next = one.Offset
			return errEnough
		}
		records = append(records, found{one.Offset, ids.ID(one).String()})
		return nil
	})
	if err != nil && !errors.Is(err, errEnough) {
		return err
	}
	// The beginning is read after the records, because retention may move it at any time.
	head, err := w.opt.Raw.Head(ctx, p)
	if err != nil {
		return err
	}
	if !r.narrow(p, record.Span{From: is.Next, To: head.Genesis}).Empty() {
		is.Older = min(head.Genesis, is.End)
	}
	ledger, err := restore.Load(ctx, w.opt.Raw, p)
	if err != nil {
		return err
	}
	is.Next, is.Older = next, max(is.Older, ledger.OrphanedEnd())
	erased, err := w.erasedEarlier(ctx, r.matcher, p, is)
	if err != nil {
		return err
	}
	if is.Records += int64(len(records)); is.Records == 0 && is.Older == 0 && is.Batches == 0 && !w.unchecked(ledger) {
		is.Step = Done
		if erased.Len() > 0 {
			is.Step = Sinks // only eraseReturned has any work
		}
		return w.checkOvertaken(ctx, r, p, is)
	}
	is.Step = Found
	is.ByRows = w.searchesRows(r.matcher, is, ledger)
	is.Untraced = len(records) > 0 && len(w.keysToTrace(r.Select, r.matcher)) > 0
	return w.storeBatch(ctx, r, p, is, records)
}

// eraseRaw removes the last batch from raw. It calls raw for an empty batch too, because logs may
// still hold records that retention has removed from the chain.
func (w *Worker) eraseRaw(ctx context.Context, r *job, p record.Partition, is *Progress) (next bool, err error) {
	offsets, _, _, err := w.batch(ctx, r, p, is, is.Batches)
	if err != nil {
		return false, err
	}
	proofs := proof.Store{Bucket: w.opt.Bucket, Stream: w.opt.Stream}
	if err := proofs.AddErased(ctx, p, r.ID, offsets); err != nil {
		return false, err
	}
	got, err := w.opt.Raw.Erase(ctx, p, offsets)
	if err != nil || !got.Ours {
		return false, err
	}
	is.leave(got.Left)
	is.Step = Raw
	return true, nil
}

// eraseNext removes the last batch from the first sink that is ready and still has it, and after
// all sinks from the quarantine. A sink that is behind or away does not hold up the others.
func (w *Worker) eraseNext(ctx context.Context, r *job, p record.Partition, is *Progress) (next bool, err error) {
	offsets, records, written, err := w.batch(ctx, r, p, is, is.Batches)
	if err != nil {
		return false, err
	}
	batch := offsets.Clone()
	expected, final := batch, is.Next == is.End && !is.hasRowsToSearch()
	offsets.Add(record.Span{To: is.Older})
	if final {
		expected = offsets
	}
	pending := func(s Sink) bool { return s.Eraser != nil && !slices.Contains(is.Erased, s.Name) }
	for _, s := range w.opt.Sinks {
		if !pending(s) {
			continue
		}
		if !s.Covers(p, offsets) {
			err = errors.Join(err, s.problem())
			continue
		}
		credited, one := s.credit(ctx, p, r.matcher, is, batch, final)
		if credited {
			return true, nil
		}
		before := is.expiredRows(s.Name)
		if one == nil {
			one = w.erase(ctx, s, p, records, is)
		}
		if one == nil && final {
			one = s.eraseOlder(ctx, p, r.matcher, is)
		}
		is.redeem(s.Name, is.expiredRows(s.Name)-before)
		if one == nil {
			one = w.findMissing(ctx, s, p, expected, written[s.Name], is)
		}
		if one == nil {
			delete(is.Credited, s.Name)
			is.Erased = append(is.Erased, s.Name)
			return true, nil
		}
		err = errors.Join(err, one)
	}
	if slices.ContainsFunc(w.opt.Sinks, pending) {
		return false, err
	}
	for _, s := range w.opt.Sinks {
		if done, err := w.eraseEarlier(ctx, r, s, is); !done {
			return false, err
		}
	}
	if len(records) > 0 {
		if err := w.eraseQuarantined(r, p, records); err != nil {
			return false, err
		}
		w.opt.Log.Info("records erased", "partition", p.String(), "records", len(records), "request", r.ID)
	}
	if is.Step, is.Erased = Searching, nil; final {
		return w.endSearch(ctx, r, p, is)
	}
	return true, nil
}

// settle is how long a process may take to write what it held of the records: rejects for the quarantine,
// mostly.
const settle = 15 * time.Second

// eraseLate waits until no log has the records. It then removes the rows once more, because a
// process that held records while they were removed may have written them since.
func (w *Worker) eraseLate(ctx context.Context, r *job, p record.Partition, is *Progress) (next bool, err error) {
	if at := is.At.Add(settle); time.Now().Before(at) {
		if at.After(w.settled) && time.Until(at) <= settle { // otherwise another node's clock was ahead
			w.settled = at
		}
		return false, nil
	}
	var waits bool
	if err := w.gathering.overlap(ctx, 0, func(ctx context.Context) (err error) {
		waits, err = w.opt.Raw.Erasing(ctx, is.Left)
		return err
	}); waits || err != nil {
		return false, err
	}
	for n := range is.Batches {
		_, records, _, err := w.batch(ctx, r, p, is, n+1)
		if err != nil {
			return false, err
		}
		for _, s := range w.opt.Sinks {
			if err := w.erase(ctx, s, p, records, is); err != nil {
				return false, err
			}
		}
	}
	for _, s := range w.opt.Sinks {
		if err := s.eraseOlder(ctx, p, r.matcher, is); err != nil {
			return false, err
		}
		if done, err := w.eraseEarlier(ctx, r, s, is); !done {
			return false, err
		}
	}
	if done, err := w.eraseReturned(ctx, r.matcher, p, is); !done {
		return false, err
	}
	is.Step, is.Left = Done, nil
	if is.Batches == 0 {
		return true, nil
	}
	return true, w.findUnerasable(ctx, r.Select, p, is)
}

// erase removes the rows of records that were found in raw.
func (w *Worker) erase(ctx context.Context, s Sink, p record.Partition, records []sinks.Erased, is *Progress) error {
	if len(records) == 0 || s.Eraser == nil {
		return nil
	}
	ledger, err := restore.Load(ctx, w.opt.Raw, p)
	if err != nil {
		return err
	}
	if hidden := ledger.Hidden(s.Name); hidden.Len() > 0 { // a file sink would remove the rows of other records with these offsets
		records = slices.DeleteFunc(slices.Clone(records), func(r sinks.Erased) bool { return hidden.Overlaps(record.Span{From: r.Offset, To: r.Offset + 1}) })
	}
	if len(records) == 0 {
		return nil
	}
	got, err := s.call(ctx, &call{partition: p, records: records})
	if err != nil {
		return &sinkError{s.Name, err}
	}
	is.addErased(s.Name, p, got, records[0].Offset < is.Older)
	return nil
}

// eraseOlder removes the matching rows that are older than raw. What it cannot search replaces
// the result of an earlier search.
func (s Sink) eraseOlder(ctx context.Context, p record.Partition, m *matcher, is *Progress) error {
	return s.searchOlder(ctx, p, m, is, true)
}
