// Package proof stores what outlasts an audit: the offsets that it has compared, and the row counts of offsets that
// raw has deleted. See docs/internals/formats/verified.md.
package proof

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/stream-arrow/twgd/internal/change/permit"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
)

const version = 1

// Store has the objects of one stream beside raw.
type Store struct {
	Bucket objstore.Bucket
	Stream string
}

// Checkpoint is what audits know about one sink.
type Checkpoint struct {
	Settings   string              `json:"settings,omitempty"` // their digest, which includes the plan
	Erasures   []string            `json:"erasures,omitempty"` // ended forget requests that Partitions reflects
	Partitions map[string]Progress `json:"partitions"`         // by path

	Rewrite      string    `json:"rewrite,omitempty"` // changes when a rebuild starts or ends
	Rewriting    bool      `json:"rewriting,omitempty"`
	LossAccepted time.Time `json:"loss_accepted,omitzero"` // earlier row counts no longer apply
	// LossAcceptedIn is LossAccepted for single partitions, by path.
	LossAcceptedIn map[string]time.Time `json:"loss_accepted_in,omitempty"`
	// Reshaped is when a rebuild last added or removed the sink's query. Earlier row counts may include rejected records,
	// even if the sink now takes a derived table.
	Reshaped time.Time `json:"reshaped,omitzero"`

	Rate   int64           `json:"rate,omitempty"`   // offsets of a replica that are compared in a second
	Passes map[string]Pass `json:"passes,omitempty"` // of a replica, by table
}

// Pass is the comparison of a whole replica, which may take many audits.
type Pass struct {
	Below    map[string]int64 `json:"below,omitempty"`   // by partition path, the end of the offsets that are left
	Began    time.Time        `json:"began,omitzero"`    // zero if a check was skipped, so that the pass cannot be complete
	Complete time.Time        `json:"complete,omitzero"` // when the last complete pass began
}

// Progress is the part of a checkpoint for one partition.
type Progress struct {
	Verified []record.Span `json:"verified,omitempty"`
	Suspect  []record.Span `json:"suspect,omitempty"` // had differences, and are compared by each audit
	Recheck  int64         `json:"recheck,omitempty"` // the rotation continues below this offset
	Recount  int64         `json:"recount,omitempty"` // the same for row counts
	Credit   int64         `json:"credit,omitempty"`  // offsets saved up for the recheck of a replica

	// Erased has the missing rows that were attributed to erasures, by the first offset of their Count.
	Erased map[int64]int64 `json:"erased,omitempty"`
}

// GaveUp reports whether a count of a partition no longer applies, because a later rebuild may have discarded its rows.
func (c *Checkpoint) GaveUp(p record.Partition, count Count) bool {
	return count.Counted.Before(c.LossAccepted) || count.Counted.Before(c.LossAcceptedIn[p.Path()])
}

// Invalidate makes audits compare some offsets again.
func (c *Checkpoint) Invalidate(p record.Partition, offsets record.SpanSet) {
	if at, ok := c.Partitions[p.Path()]; ok {
		at.Verified = record.NewSpanSet(at.Verified...).Difference(offsets).Spans()
		c.Partitions[p.Path()] = at
	}
}

func (s Store) checkpointKey(sink string) string { return s.Stream + "/_audit/sinks/" + sink + ".json" }

// Load returns the checkpoint of a sink. It is empty if there is none, and after an error.
func (s Store) Load(ctx context.Context, sink string) (Checkpoint, error) {
	c, err := read[Checkpoint](ctx, s.Bucket, s.checkpointKey(sink))
	if c.Partitions == nil {
		c.Partitions = map[string]Progress{}
	}
	return c, err
}

// Save stores a checkpoint, unless a rebuild has started or ended since it was loaded.
func (s Store) Save(ctx context.Context, sink string, c Checkpoint) error {
	if now, err := s.Load(ctx, sink); err != nil || now.Rewrite != c.Rewrite {
		return err
	}
	return write(ctx, s.Bucket, s.checkpointKey(sink), c)
}

// RewrittenSince reports whether a rebuild of a sink is running, or has started or ended since a checkpoint was loaded.
// A difference that was seen meanwhile may be one that the rebuild has caused or repaired.
func (s Store) RewrittenSince(ctx context.Context, sink string, before Checkpoint) (bool, error) {
	now, err := s.Load(ctx, sink)
	switch {
	case err != nil:
		return false, err
	case now.Rewrite != before.Rewrite:
		return true, nil
	case now.Rewriting: // an interrupted rebuild leaves this set, but its lease ends
		return permit.Running(ctx, s.Bucket, s.Stream)
	}
	return false, nil
}

// Rewrite describes the start or the end of a rebuild.
type Rewrite struct {
	Offsets map[record.Partition]record.SpanSet // nil for all
	Running bool
	Lossy   bool // it may have discarded rows that are older than raw
	// Tables has the partitions of the tables that it concerns, or is nil for the whole sink.
	Tables []record.Partition
	// Reshapes means that from or unnest was added or removed.
	Reshapes bool
}

// NoteRewrite invalidates the offsets of a rebuild.
func (s Store) NoteRewrite(ctx context.Context, sink string, r Rewrite) error {
	c, err := s.Load(ctx, sink)
	if err != nil {
		return err
	}
	c.Rewrite, c.Rewriting = rand.Text(), r.Running
	if r.Lossy {
		c.acceptLoss(r.Tables, time.Now().UTC())
	}
	if r.Reshapes {
		c.Reshaped = time.Now().UTC()
	}
	if r.Offsets == nil {
		clear(c.Partitions)
	}
	for p, set := range r.Offsets {
		c.Invalidate(p, set)
		if at, ok := c.Partitions[p.Path()]; ok && !r.Running {
			at.Suspect = record.NewSpanSet(at.Suspect...).Difference(set).Spans()
			c.Partitions[p.Path()] = at
		}
	}
	return write(ctx, s.Bucket, s.checkpointKey(sink), c)
}

func (c *Checkpoint) acceptLoss(partitions []record.Partition, now time.Time) {
	if partitions == nil {
		c.LossAccepted, c.LossAcceptedIn = now, nil
		return
	}
	if c.LossAcceptedIn == nil {
		c.LossAcceptedIn = map[string]time.Time{}
	}
	for _, p := range partitions {
		c.LossAcceptedIn[p.Path()] = now
	}
}

type object[T any] struct {
	Version int `json:"version"`
	Content T   `json:"content"`
}

// read returns the zero value for an object that is missing or corrupt. Audits then report that less was proved.
func read[T any](ctx context.Context, b objstore.Bucket, key string) (none T, _ error) {
	body, err := b.Read(ctx, key)
	if err != nil && !errors.Is(err, objstore.ErrNotFound) {
		return none, err
	}
	var o object[T]
	switch err := json.Unmarshal(body, &o); {
	case o.Version > version:
		return none, fmt.Errorf("%s needs a newer version of twgd", key)
	case err != nil || o.Version != version:
		return none, nil
	}
	return o.Content, nil
}

func write[T any](ctx context.Context, b objstore.Bucket, key string, content T) error {
	body, err := json.Marshal(object[T]{version, content})
	if err != nil {
		return err
	}
	return b.Replace(ctx, key, append(body, '\n'))
}
