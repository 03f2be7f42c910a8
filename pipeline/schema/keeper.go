package schema

import (
	"context"
	"errors"
	"hash/maphash"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/process/retry"
	"github.com/stream-arrow/twgd/internal/record"
)

// Keeper stores the schemas beside raw that the records of a stream name. Nothing waits for it.
type Keeper struct {
	kept   *Kept
	log    *slog.Logger
	last   subjectRef      // of the last record, since most have the same
	noted  map[uint64]bool // hashes of subjectRefs; those of old schemas and deleted topics stay
	seed   maphash.Seed
	wanted chan subjectRef
	key    record.Record // scratch space
	keys   bool          // it looks at keys instead of values
	next   *Keeper       // for the keys, if values name schemas too
	away   bool          // the last try failed, and the log says so
}

// NewKeeper returns a keeper that writes to the bucket of kept.
func NewKeeper(kept *Kept, log *slog.Logger) *Keeper {
	return &Keeper{kept: kept, log: log, noted: map[uint64]bool{}, seed: maphash.MakeSeed(), wanted: make(chan subjectRef, 64)}
}

// Note looks at which schemas the records of a batch name. Only one goroutine may call it. A nil
// Keeper does nothing.
func (k *Keeper) Note(b *record.Batch) {
	if k == nil {
		return
	}
	k.next.Note(b)
	subject := subjectOf(b.Partition.Topic, k.keys)
	if subject != k.last.subject {
		k.last = subjectRef{}
	}
	for i := range b.Records {
		r := &b.Records[i]
		if k.keys {
			k.key = KeyAsValue(r)
			r = &k.key
		}
		if ref, _, ok := k.kept.Frame.ref(r); ok && ref != k.last.Ref {
			k.note(subjectRef{subject, ref})
		}
	}
}

func (k *Keeper) note(ref subjectRef) {
	hash := maphash.Comparable(k.seed, ref)
	if !k.noted[hash] {
		select {
		case k.wanted <- ref:
		default:
			return // a later record names it again
		}
		if len(k.noted) >= mostPrograms {
			clear(k.noted)
		}
		k.noted[hash] = true
	}
	k.last = ref
}

const (
	// mostPending limits how many schemas are asked for at a time.
	mostPending = 64
	// mostDenials is how often a registry may answer that it has no such schema: for about a
	// minute, because its replicas lag.
	mostDenials = 7
)

// Run stores schemas until ctx ends. While the registry or raw's store is away, it tries again.
func (k *Keeper) Run(ctx context.Context) {
	if k.next != nil {
		var next sync.WaitGroup
		defer next.Wait()
		next.Go(func() { k.next.Run(ctx) })
	}
	pending := map[subjectRef]int{} // with the number of times that the registry did not have it
	pause := retry.Backoff{Base: time.Second, Max: time.Minute}
	var again <-chan time.Time
	for {
		wanted := k.wanted
		if len(pending) >= mostPending {
			wanted = nil
		}
		select {
		case <-ctx.Done():
			return
		case ref := <-wanted:
			pending[ref] = 0
			if again == nil {
				again = time.After(0)
			}
		case <-again:
			again = nil
			k.keep(ctx, pending)
			if len(pending) > 0 {
				again = time.After(pause.Next(rand.Float64()))
			} else {
				pause.Reset()
			}
		}
	}
}

// keep tries each pending schema once, and removes those that are done.
func (k *Keeper) keep(ctx context.Context, pending map[subjectRef]int) {
	for ref, denials := range pending {
		_, err := keeping{k.kept}.SchemaIn(ctx, ref.subject, ref.Ref)
		switch {
		case ctx.Err() != nil:
			return
		case err == nil:
			delete(pending, ref)
			k.away = false
		case errors.Is(err, ErrConflict):
			delete(pending, ref)
			k.log.Warn("schema id conflict", "registry", k.kept.Registry, "schema", ref.String(), "error", err)
		case errors.Is(err, ErrUnknown) && denials+1 >= mostDenials:
			delete(pending, ref)
			k.log.Warn("schema not found in the registry; its records are stored in raw unchanged", "registry", k.kept.Registry, "schema", ref.String())
		case errors.Is(err, ErrUnknown):
			pending[ref]++
		case !k.away:
			k.away = true
			k.log.Warn("copying a schema to raw failed; retrying", "registry", k.kept.Registry, "schema", ref.String(), "error", err)
		}
	}
}
