package verdicts

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/audit"
)

// damage is the place of a finding. Without a partition or a span, it is all of them.
type damage struct {
	Topic     string       `json:"topic,omitempty"`
	Partition *int32       `json:"partition,omitempty"`
	Span      *record.Span `json:"span,omitempty"`
	Repaired  time.Time    `json:"repaired"`
}

func (d damage) overlaps(other damage) bool {
	if d.Partition == nil || other.Partition == nil {
		return true
	}
	return d.Topic == other.Topic && *d.Partition == *other.Partition && (d.Span == nil || other.Span == nil || !d.Span.Intersect(*other.Span).Empty())
}

// history is what is stored about the automatic repairs of a sink.
type history struct {
	Version int      `json:"version"`
	Damage  []damage `json:"damage,omitempty"`
	Failure string   `json:"failure,omitempty"` // of the last attempt
}

const (
	remembered = 400 * day // longer than a lifecycle rule of a year takes to delete the files again
	mostDamage = 1000

	returned = "the same rows were repaired before; remove the cause, or set the sink's expect_rows_for"
)

// Repair is the automatic repair of one sink.
type Repair struct {
	Sink string

	key     string
	history history
	damage  []damage
}

// planRepair returns the repair that a verdict calls for, if any, and sets the verdict's Obstacle.
func (w *Worker) planRepair(ctx context.Context, sink string, old, v *Verdict, findings []audit.Finding) (_ []Repair, err error) {
	r := Repair{Sink: sink, key: w.opt.Stream + "/_audit/repairs/" + sink + ".json"}
	if old.Obstacle == returned && v.State == Verified { // a user has taken over
		return nil, w.opt.Bucket.Delete(ctx, r.key)
	}
	if w.opt.Repair == nil || sink == Raw || !v.Repairable {
		return nil, nil
	}
	if r.history, err = read[history](ctx, w.opt.Bucket, r.key); err != nil {
		return nil, err
	}
	for _, f := range findings {
		if f.Sink == sink && f.Remedy != "" {
			r.damage = append(r.damage, damage{Topic: f.Topic, Partition: f.Partition, Span: f.Span})
		}
	}
	r.history.Damage = slices.DeleteFunc(r.history.Damage, func(d damage) bool { return v.At.Sub(d.Repaired) > remembered })
	for _, d := range r.history.Damage {
		if d.Repaired.After(v.At) { // the findings are outdated
			return nil, nil
		}
		if slices.ContainsFunc(r.damage, d.overlaps) {
			v.Obstacle = returned
			return nil, nil
		}
	}
	v.Obstacle = r.history.Failure
	return []Repair{r}, nil
}

// Record stores the result of a change.Task. One that has not rewritten the rows is tried again after the next audit.
func (r *Repair) Record(ctx context.Context, bucket objstore.Bucket, outcome string, result error) error {
	h := history{Version: version, Damage: r.history.Damage}
	if result != nil {
		h.Failure = objstore.Describe(result)
	}
	if result == nil && outcome != "" || errors.Is(result, change.ErrIncomplete) {
		for _, d := range r.damage {
			d.Repaired = time.Now().UTC()
			h.Damage = append(h.Damage, d)
		}
	}
	if len(h.Damage) > mostDamage {
		h.Damage = []damage{{Repaired: time.Now().UTC()}}
	}
	return write(ctx, bucket, r.key, h)
}
