package verdicts

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/audit"
)

// damage is the place of a finding. Without a span and a digest, it is the whole sink.
type damage struct {
	Topic     string       `json:"topic,omitempty"`
	Partition *int32       `json:"partition,omitempty"`
	Span      *record.Span `json:"span,omitempty"`
	Digest    string       `json:"digest,omitempty"` // of the text of a finding without a span, which names the table or file
	Repaired  time.Time    `json:"repaired"`
}

func damageOf(f audit.Finding) damage {
	if f.Partition == nil || f.Span == nil {
		return damage{Topic: f.Topic, Digest: fmt.Sprintf("%.12x", sha256.Sum256([]byte(f.Text)))}
	}
	return damage{Topic: f.Topic, Partition: f.Partition, Span: f.Span}
}

// overlaps reports whether repaired damage includes some of a new one.
func (d damage) overlaps(other damage) bool {
	if d.Partition == nil || d.Span == nil {
		return d.Digest == "" || d.Digest == other.Digest
	}
	return other.Span != nil && d.Topic == other.Topic && *d.Partition == *other.Partition && d.Span.Overlaps(*other.Span)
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
	// mostWithoutSpan limits the repairs of a topic whose offsets are unknown, since a rewritten file has a new name.
	mostWithoutSpan = 3

	returned = "the same rows were repaired before; remove the cause, or set the sink's retain or expect_rows_for"
	frequent = "tables or files were repaired several times before; remove the cause"
)

// obstacle returns why nodes must not repair some damage, or "".
func (h *history) obstacle(found []damage) string {
	if slices.ContainsFunc(h.Damage, func(d damage) bool { return slices.ContainsFunc(found, d.overlaps) }) {
		return returned
	}
	for _, f := range found {
		repairs := map[int64]bool{}
		for _, d := range h.Damage {
			if f.Span == nil && d.Span == nil && d.Topic == f.Topic {
				repairs[d.Repaired.UnixNano()] = true
			}
		}
		if len(repairs) >= mostWithoutSpan {
			return frequent
		}
	}
	return ""
}

// Repair is the automatic repair of one sink.
type Repair struct {
	Sink string

	key    string
	found  time.Time
	damage []damage
}

// planRepair returns the repair that a verdict calls for, if any, and sets the verdict's Obstacle.
func (w *Worker) planRepair(ctx context.Context, sink string, old, v *Verdict, findings []audit.Finding) ([]Repair, error) {
	r := Repair{Sink: sink, found: v.At, key: w.opt.Stream + "/_audit/repairs/" + sink + ".json"}
	if (old.Obstacle == returned || old.Obstacle == frequent) && v.State == Verified { // a user has taken over
		return nil, w.opt.Bucket.Delete(ctx, r.key)
	}
	if w.opt.Repair == nil || sink == Raw || !v.Repairable {
		return nil, nil
	}
	h, outdated, err := r.history(ctx, w.opt.Bucket)
	if outdated || err != nil {
		return nil, err
	}
	for _, f := range findings {
		if f.Sink == sink && f.Remedy != "" {
			r.damage = append(r.damage, damageOf(f))
		}
	}
	if v.Obstacle = h.obstacle(r.damage); v.Obstacle != "" {
		return nil, nil
	}
	v.Obstacle = h.Failure
	return []Repair{r}, nil
}

// history also reports whether another repair has ended since the audit began.
func (r *Repair) history(ctx context.Context, bucket objstore.Bucket) (h history, outdated bool, err error) {
	h, err = read[history](ctx, bucket, r.key)
	h.Damage = slices.DeleteFunc(h.Damage, func(d damage) bool { return r.found.Sub(d.Repaired) > remembered })
	return h, slices.ContainsFunc(h.Damage, func(d damage) bool { return d.Repaired.After(r.found) }), err
}

// Run runs the repair's task, and stores the result. One that has not rewritten the rows is tried again after the next audit.
func (r *Repair) Run(ctx context.Context, bucket objstore.Bucket, apply func(change.Task) (string, error)) (outcome string, _ error) {
	h, outdated, err := r.history(ctx, bucket)
	if outdated || err != nil {
		return "", err
	}
	outcome, result := apply(change.Task{Sink: r.Sink, Repair: true})
	if errors.Is(result, change.ErrBusy) { // another node may be about to store its result
		return "", result
	}
	h.Version, h.Failure = version, ""
	if result != nil {
		h.Failure = objstore.Describe(result)
	}
	if result == nil && outcome != "" || errors.Is(result, change.ErrIncomplete) {
		now := time.Now().UTC()
		for _, d := range r.damage {
			d.Repaired = now
			h.Damage = append(h.Damage, d)
		}
	}
	if len(h.Damage) > mostDamage {
		h.Damage = []damage{{Repaired: time.Now().UTC()}}
	}
	return outcome, errors.Join(result, write(ctx, bucket, r.key, h))
}
