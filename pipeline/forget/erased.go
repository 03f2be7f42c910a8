package forget

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/process/retry"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// erasedOffsets is the stored list of the offsets in a batch. Unlike the batch, it is kept after the request has ended,
// so that audits can tell erased records from lost ones, and repairs do not bring them back.
type erasedOffsets struct {
	Version int           `json:"version"`
	Offsets []record.Span `json:"offsets"`
	// Replicas has the ReplicaID of each replica that had received all of these records before they were removed from
	// raw. Only those replicas remember their keys.
	Replicas []string `json:"replicas,omitempty"`
}

const erasedVersion = 1

func erasedKey(stream, request, partition string, n int) string {
	return fmt.Sprintf("%serased/%s/%s/%d%s", forgetDir(stream), request, partition, n, suffix)
}

// readErased returns the offsets of a request's first batches in a partition. It leaves out those that were not stored,
// as by release 0.2.0.
func readErased(ctx context.Context, read readFunc, stream, request, partition string, batches int) (all []erasedOffsets, _ error) {
	for n := range batches {
		var kept erasedOffsets
		if err := get(ctx, read, erasedKey(stream, request, partition, n+1), &kept); err != nil && !errors.Is(err, objstore.ErrNotFound) {
			return nil, err
		}
		if kept.Version == erasedVersion {
			all = append(all, kept)
		}
	}
	return all, nil
}

// ReplicaID identifies a sink's table of a topic, so that a later table is not taken to remember what that one did.
func ReplicaID[T any](ctx context.Context, name string, sink T, topic string) (string, error) {
	tables := ability.Of(sink).TableIdentifier
	if tables == nil {
		return name, nil
	}
	id, err := tables.TableID(ctx, topic)
	return name + "/" + id, err
}

// identifyTimeout limits how long unreachable replicas delay the erasure of a batch from raw. It applies once to their
// coverage, and once to their IDs.
const identifyTimeout = 10 * time.Second

// awaitReplicas waits until the coverage of each replica is known. A request that was made while no node was running
// reaches the worker before the replicas have answered.
func (w *Worker) awaitReplicas(ctx context.Context, p record.Partition) {
	ctx, cancel := context.WithTimeout(ctx, identifyTimeout)
	defer cancel()
	asking := func(s Sink) bool { return sinks.KeepsLatest(s.Eraser) && s.Asking != nil && s.Asking(p) }
	for slices.ContainsFunc(w.opt.Sinks, asking) {
		if retry.Sleep(ctx, 50*time.Millisecond) != nil {
			return
		}
	}
}

// erasedOf must be called while raw still has the records. It omits a replica that cannot be identified, which
// only makes the audit more cautious.
func (w *Worker) erasedOf(ctx context.Context, p record.Partition, records []found) erasedOffsets {
	var set record.SpanSet
	for _, f := range records {
		set.Add(record.Span{From: f.Offset, To: f.Offset + 1})
	}
	erased := erasedOffsets{Version: erasedVersion, Offsets: set.Spans()}
	if len(records) == 0 {
		return erased
	}
	w.awaitReplicas(ctx, p)
	w.calling.Lock()
	defer w.calling.Unlock()
	ctx, cancel := context.WithTimeout(guard.Unmetered(ctx), identifyTimeout)
	defer cancel()
	for _, s := range w.opt.Sinks {
		if sinks.KeepsLatest(s.Eraser) && s.Covers(p, set) {
			if id, err := ReplicaID(ctx, s.Name, s.Eraser, p.Topic); err == nil {
				erased.Replicas = append(erased.Replicas, id)
			}
		}
	}
	return erased
}

// Erased describes the records that requests have removed from a partition of raw.
type Erased struct {
	// Offsets has the offsets of all batches, including those that were found by the rows older than raw.
	Offsets record.SpanSet
	// Others counts the records whose offsets were not stored, as by release 0.2.0. Their offsets are less than Below.
	Others, Below int64
	// InReplica has, by ReplicaID, the offsets that a replica is known to have received before they were erased.
	InReplica map[string]record.SpanSet
	// Searched has, by sink, the offsets of rows older than raw that it has removed by their key or time.
	Searched map[string]record.SpanSet
	// Unlocated has the sinks that have removed such rows at unknown offsets.
	Unlocated map[string]bool
	// Manual has, by sink, the offsets of Progress.Manual.
	Manual map[string]record.SpanSet
}

// addSearches adds the rows that the sinks have found for one request.
func (e *Erased) addSearches(is *Progress) {
	for sink, manual := range is.Manual {
		e.Manual[sink] = spanList(slices.Concat(e.Manual[sink].Spans(), manual.Offsets)).set()
	}
	for sink, rows := range is.Rows {
		searched := is.Searched[sink]
		offsets := e.Searched[sink]
		offsets.Union(record.NewSpanSet(searched.Offsets...))
		e.Searched[sink] = offsets
		if is.Older > 0 && rows > is.Located[sink]+searched.Rows {
			e.Unlocated[sink] = true
		}
	}
}

// End returns an offset before which all erased records are, or 0 if there are none.
func (e Erased) End() int64 {
	if spans := e.Offsets.Spans(); len(spans) > 0 {
		return max(e.Below, spans[len(spans)-1].To)
	}
	return e.Below
}

// UnknownTo counts the records whose keys none of these replicas may remember.
func (e Erased) UnknownTo(replicas ...string) int64 {
	var known record.SpanSet
	for _, id := range replicas {
		known.Union(e.InReplica[id])
	}
	return e.Offsets.Len() - known.Len() + e.Others
}

// ErasedIn returns what the requests have removed from a partition, or are about to.
func ErasedIn(ctx context.Context, bucket objstore.Bucket, stream string, requests []Request, p record.Partition) (out Erased, err error) {
	out = Erased{InReplica: map[string]record.SpanSet{}, Searched: map[string]record.SpanSet{}, Unlocated: map[string]bool{},
		Manual: map[string]record.SpanSet{}}
	for _, r := range requests {
		read := r.reader(ctx, bucket, stream, p)
		progress, err := readProgress(ctx, read, stream, r.ID, p.Path())
		if err != nil {
			return out, err
		}
		if progress.corrupt {
			stored, err := bucket.List(ctx, path.Dir(erasedKey(stream, r.ID, p.Path(), 1))+"/", "", 0)
			if err != nil {
				return out, err
			}
			progress.Batches = len(stored)
		}
		out.addSearches(&progress)
		others := progress.Records
		batches, err := readErased(ctx, read, stream, r.ID, p.Path(), progress.Batches)
		if err != nil {
			return out, err
		}
		for _, kept := range batches {
			set := record.NewSpanSet(kept.Offsets...)
			out.Offsets.Union(set)
			others -= set.Len()
			for _, id := range kept.Replicas {
				received := out.InReplica[id]
				received.Union(set)
				out.InReplica[id] = received
			}
		}
		if others > 0 {
			out.Others, out.Below = out.Others+others, max(out.Below, progress.End)
		}
	}
	return out, nil
}
