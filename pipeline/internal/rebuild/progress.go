package rebuild

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// Offsets has some offsets of each partition.
type Offsets = map[record.Partition]record.SpanSet

// Everything is all offsets.
var Everything = record.Span{To: math.MaxInt64}

const progressVersion = 1

// progress is the stored state of an unfinished rebuild. See docs/internals/formats/rebuild.md.
type progress struct {
	Version int                      `json:"version"`
	Wanted  map[string][]record.Span `json:"wanted"` // by partition path
	// Reshaped is ability.Goal.Reshaped, which the schedules no longer show once the rebuild has begun.
	Reshaped bool `json:"reshaped,omitempty"`
	// Converted names the columns of ability.Goal.Former, some of which only those schedules have shown.
	Converted []string `json:"converted,omitempty"`

	// The other fields are valid only for a job with this token.
	Token   string                   `json:"token"`
	ID      string                   `json:"id"`
	Staged  bool                     `json:"staged"`
	Done    map[string][]record.Span `json:"done"`
	Result  Result                   `json:"result"`
	Misfits []sinks.Misfit           `json:"misfits"`

	RecordTypes int  `json:"record_types"` // topics that had the column _type at the start
	Again       bool `json:"again"`        // the sink has asked for a second pass
	SecondPass  bool `json:"second_pass"`
}

func newID() string {
	var id [16]byte
	rand.Read(id[:])
	return fmt.Sprintf("%x", id)
}

func progressFolder(stream string) string { return stream + "/_rebuild/sinks/" }

func (j *Job) progressKey() string { return progressFolder(j.Stream) + j.Name + ".json" }

// Unfinished returns the sinks whose rebuild has begun and has not ended, including those that are no longer configured.
func Unfinished(ctx context.Context, bucket objstore.Bucket, stream string) (names []string, _ error) {
	folder := progressFolder(stream)
	entries, err := bucket.List(ctx, folder, "", 0)
	for _, e := range entries {
		name, isProgress := strings.CutSuffix(e.Key[len(folder):], ".json")
		if isProgress {
			names = append(names, name)
		}
	}
	return names, err
}

// readProgress returns nil if no rebuild is unfinished. An unreadable object stands for a rebuild of all offsets.
func (j *Job) readProgress(ctx context.Context) (*progress, error) {
	body, err := j.Bucket.Read(ctx, j.progressKey())
	if errors.Is(err, objstore.ErrNotFound) {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("read the progress of the rebuild: %w", err)
	}
	stored := new(progress)
	if json.Unmarshal(body, stored) != nil || stored.Version != progressVersion || stored.Wanted == nil || stored.Done == nil {
		all, err := j.Raw.Partitions(ctx)
		if err != nil {
			return nil, err
		}
		stored = &progress{Wanted: map[string][]record.Span{}}
		for _, p := range all {
			stored.Wanted[p.Path()] = []record.Span{Everything}
		}
	}
	return stored, nil
}

// WasReshaping reports whether an unfinished rebuild had Goal.Reshaped.
func (j *Job) WasReshaping(ctx context.Context) (bool, error) {
	earlier, err := j.readProgress(ctx)
	return earlier != nil && earlier.Reshaped, err
}

// WasConverting returns the columns that an unfinished rebuild had in Goal.Former.
func (j *Job) WasConverting(ctx context.Context) ([]string, error) {
	earlier, err := j.readProgress(ctx)
	if earlier == nil {
		return nil, err
	}
	return earlier.Converted, nil
}

func (j *Job) storeProgress(ctx context.Context) error {
	body, err := json.Marshal(j.state)
	if err == nil {
		err = j.Bucket.Replace(ctx, j.progressKey(), append(body, '\n'))
	}
	if err != nil {
		return fmt.Errorf("store the progress of the rebuild: %w", err)
	}
	return nil
}

// Start records that the sink is being rebuilt, before anything changes. It adds the offsets of an unfinished rebuild
// to Spans, and continues that rebuild if its work is still valid. The caller holds the lease.
func (j *Job) Start(ctx context.Context, found Inspection) error {
	earlier, err := j.readProgress(ctx)
	if err != nil {
		return err
	}
	j.found = found
	j.state = &progress{Version: progressVersion, Token: j.Token, ID: newID(), Staged: found.Replace,
		Wanted: map[string][]record.Span{}, Done: map[string][]record.Span{}}
	if j.state.RecordTypes, err = j.topicsWithRecordType(ctx); err != nil {
		return err
	}
	if earlier.validFor(j.Token, found) {
		j.state = earlier
	} else if earlier != nil {
		j.state.Wanted = earlier.Wanted
	}
	j.state.Reshaped = j.Goal.Reshaped
	j.state.Converted = slices.Sorted(maps.Keys(j.Goal.Former))
	all, spans := true, Offsets{}
	for _, p := range j.Partitions {
		wanted := record.NewSpanSet(j.state.Wanted[p.Path()]...)
		wanted.Union(j.wanted(p))
		j.state.Wanted[p.Path()], spans[p] = wanted.Spans(), wanted
		j.state.Done[p.Path()] = j.state.done(p).Difference(found.Missing[p]).Spans()
		all = all && wanted.Covers(Everything)
	}
	if j.Spans = spans; all {
		j.Spans = nil
	}
	return j.storeProgress(ctx)
}

// validFor reports whether a job can skip what is done. New damage may have undone it.
func (s *progress) validFor(token string, found Inspection) bool {
	return s != nil && token != "" && s.Token == token && s.Staged == found.Replace && (s.Staged || !found.Unsound)
}

func (s *progress) done(p record.Partition) record.SpanSet {
	return record.NewSpanSet(s.Done[p.Path()]...)
}

func (j *Job) wanted(p record.Partition) record.SpanSet {
	if j.Spans == nil {
		return record.NewSpanSet(Everything)
	}
	return j.Spans[p]
}

// confirmDone starts over if a table has lost rows since the interruption.
func (r *run) confirmDone(ctx context.Context) error {
	if r.result.Rows == 0 || r.state.Staged || r.Ranges != nil || sinks.KeepsLatest(r.Sink) {
		return nil
	}
	done := Offsets{}
	for _, p := range r.Partitions {
		done[p] = r.state.done(p)
	}
	counts, err := r.countAll(ctx, done)
	if err != nil && sinks.KindOf(err) != sinks.Blocked {
		return err
	}
	var rows int64
	for _, n := range counts {
		rows += n
	}
	if rows < r.result.Rows {
		r.startOver()
	}
	return nil
}

func (r *run) startOver() {
	clear(r.state.Done)
	clear(r.misfits)
	r.done, r.total, r.saved = 0, 0, 0
	r.result.Rows, r.result.Rejected, r.result.Filtered = 0, 0, 0
	r.clearProblems()
}

// Progress is stored after this share of the offsets, or this time.
const (
	checkpoints     = 50
	checkpointEvery = 30 * time.Second
)

// noteDone notes that some spans are committed. Those with problems are tried again after an interruption.
func (r *run) noteDone(spans part, clean bool) {
	for p, list := range spans {
		if clean {
			done := r.state.done(p)
			done.Union(record.NewSpanSet(list...))
			r.state.Done[p.Path()] = done.Spans()
		}
	}
}

func (r *run) checkpointIfDue(ctx context.Context) error {
	if !r.state.Staged && r.done-r.saved < r.total/checkpoints && time.Since(r.savedAt) < checkpointEvery {
		return nil
	}
	return r.checkpoint(ctx)
}

func (r *run) checkpoint(ctx context.Context) error {
	if err := r.recordRepairs(ctx); err != nil {
		return err
	}
	r.noteRepeat()
	r.state.Result, r.state.Misfits = r.result, r.misfits.List(r.Name)
	r.state.Result.Problems = nil // they may quote values
	r.saved, r.savedAt = r.done, time.Now()
	return r.storeProgress(ctx)
}

// finish deletes the progress, except for the offsets that are still wanted in other topics.
func (j *Job) finish(ctx context.Context) error {
	left, err := j.wantedElsewhere(ctx)
	if err != nil {
		return err
	}
	if len(left) == 0 {
		return j.Bucket.Delete(ctx, j.progressKey())
	}
	j.state = &progress{Version: progressVersion, Wanted: left, Converted: j.state.Converted, Done: map[string][]record.Span{}}
	return j.storeProgress(ctx)
}

// wantedElsewhere returns the entries of progress.Wanted for the partitions in raw that the job leaves out.
func (j *Job) wantedElsewhere(ctx context.Context) (map[string][]record.Span, error) {
	if j.CoversSink() {
		return nil, nil
	}
	all, err := j.Raw.Partitions(ctx)
	left := map[string][]record.Span{}
	for _, p := range all {
		if spans, wanted := j.state.Wanted[p.Path()]; wanted {
			left[p.Path()] = spans
		}
	}
	for _, p := range j.Partitions {
		delete(left, p.Path())
	}
	return left, err
}
