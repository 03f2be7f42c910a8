package lane

import (
	"context"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/schema"
	"github.com/stream-arrow/twgd/pipeline/tables"
	"github.com/stream-arrow/twgd/pipeline/tracing"
)

// decoding is the state of the decoders, which turn values into columns. A preparation fetches the schemas and columns
// of a topic in the background, while the batch that needs them stays in the queue. No other batch is decoded
// meanwhile, except for those of other independent tables.
type decoding struct {
	decoderPool
	held      int64 // memory of the idle decoders, counted against the queue
	preparing int   // preparations in progress
	lacked    bool  // no slice was added since the last preparation, so decoding ahead may be in vain
	scouted   *scouted

	waiting []*table // need a preparation while all slots are taken, the earliest first

	// These stay zero if the sink's tables are independent, because each has its own fault.
	failed   bool             // the last preparation has failed
	failedAt record.Partition // of the batch that was last prepared for
	again    retryDelay
}

func newDecoding(v *schema.Values, tap *tables.Tap, traces tracing.Scope) decoding {
	if v == nil {
		return decoding{}
	}
	d := newDecoder(v.Decoder(true), tap, traces, true)
	return decoding{decoderPool: newDecoderPool(d), again: newRetryDelay(), scouted: &scouted{next: map[record.Partition]int64{}, columns: map[topic]int{}}}
}

// mayDecode reports whether the lane may go on with its queue.
func (l *Lane) mayDecode(now time.Time) bool {
	return l.perTable || l.values.preparing == 0 && l.values.again.over(now)
}

const (
	// prepareTime limits one preparation, so that the status shows what it waits for.
	prepareTime = 10 * time.Second
	// preparationsAtOnce is how many independent tables are prepared at a time. Each takes a decoder.
	preparationsAtOnce = 16
)

// prepare gets what a decoder has lacked for a queued batch. It takes the decoder, and returns it to the idle ones
// afterwards.
func (l *Lane) prepare(ctx context.Context, d *decoder, e *entry) {
	v, p := &l.values, e.Batch.Partition
	v.lacked = true
	if e.table == nil {
		v.failedAt = p
	} else {
		e.table.preparing = true
	}
	if v.preparing == preparationsAtOnce {
		v.waiting = append(v.waiting, e.table)
		v.giveBack(d)
		return
	}
	v.preparing++
	o := &prepareOutcome{decoder: d, table: e.table, err: errFault}
	l.background(ctx, o, func() {
		ctx, cancel := context.WithTimeout(ctx, prepareTime)
		defer cancel()
		err := d.prepare(ctx)
		if needsColumn(err) && l.scout(ctx, d, p) {
			err = nil
		}
		o.err = err
	})
}

// admitWaiting lets as many waiting tables try again as there are free slots for their preparations.
func (l *Lane) admitWaiting() {
	v := &l.values
	n := min(len(v.waiting), preparationsAtOnce-v.preparing)
	for _, t := range v.waiting[:n] {
		t.preparing = false
	}
	v.waiting = v.waiting[n:]
	if n > 0 { // some may no longer need their slot
		wake(l.wake)
	}
}

type prepareOutcome struct {
	decoder *decoder
	table   *table // nil unless the sink's tables are independent
	err     error
}

// apply reports a fault, which is not one of the sink: loads are still committed meanwhile. An independent table is
// suspended, so that its batches leave the queue.
func (r prepareOutcome) apply(l *Lane, now time.Time) {
	v, t := &l.values, r.table
	v.preparing--
	v.giveBack(r.decoder)
	switch {
	case t != nil && r.err != nil:
		t.preparing, t.undecoded = false, true
		l.suspendUntilProbed(t, now)
		l.setTableFault(t, &t.writeFault, r.err, t.pollRetry.until.Sub(now))
	case t != nil:
		t.preparing = false
	case r.err != nil:
		v.failed = true
		v.again.failed(now)
		l.reportFault(r.err, v.again.until.Sub(now))
	default:
		l.endDecodingFault()
	}
}

func (l *Lane) endDecodingFault() {
	l.values.failed = false
	l.values.again = newRetryDelay()
	if l.downSince.IsZero() {
		l.noteReachable()
	}
}

// decoded ends a fault of the decoder once a slice of the same partition or table has been decoded. A successful
// preparation would not end that of a sidecar, which only the next attempt to decode calls again.
func (l *Lane) decoded(e *entry) {
	l.values.lacked = false
	if l.values.failed && e.Batch.Partition == l.values.failedAt {
		l.endDecodingFault()
	}
	if e.table != nil && e.table.undecoded {
		l.endWriteFault(e.table)
	}
}
