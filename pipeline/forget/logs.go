package forget

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// This file deletes raw's log objects early. They mix all partitions of a node, and normally stay for two periods of
// folding. Once no sink has the records of a request:
//
//  1. Each node folds all of its partitions, and stores an answer when its earlier commits have ended.
//  2. When all nodes have answered, the folded objects are deleted, which lets the request take its last step.
//
// A process that does not answer may be suspended in the middle of a write. The objects then expire as usual, so that
// the last step comes as late as possible, and the result names that process. A node that its cluster has forgotten
// is named too, but not waited for.

// Logs is what a worker needs to delete the logs of a shared raw store.
type Logs struct {
	Raw  *raw.Store
	Node string // node.id
	// Committing reports whether a commit to a sink that began before a time is still running.
	Committing func(before time.Time) bool
	// Forgotten, if set, reports whether a node is certainly no member of the cluster.
	Forgotten func(node string) bool
}

const (
	answerTime   = 2 * time.Minute // after which a silent process is shown
	longestPause = 5 * time.Minute // between two attempts
)

// purge is the state of these steps for one request.
type purge struct {
	passed   map[record.Partition]Step // the partitions that have reached Sinks or Done
	passedAt time.Time                 // when the last of them did, if its progress says so
	began    time.Time                 // when this process saw that all had; zero before
	retryAt  time.Time
	answered bool
	shown    []string

	abandoned []string // the processes for which it has stopped waiting
}

// overdue reports whether each running process has had the time to answer. The wait may have begun in an earlier run.
func (p *purge) overdue() bool {
	return time.Since(p.began) >= answerTime || !p.passedAt.IsZero() && time.Since(p.passedAt) >= answerTime
}

// tryPurge takes the steps that are due. A failure is only shown, because the logs also expire.
func (w *Worker) tryPurge(ctx context.Context, r *job) error {
	if w.opt.Logs == nil || time.Now().Before(r.purge.retryAt) {
		return nil
	}
	failed := w.purgeLogs(ctx, r)
	if !r.purge.began.IsZero() {
		r.purge.retryAt = time.Now().Add(min(time.Since(r.purge.began)/4, longestPause))
	}
	return w.noteProblem(ctx, r, "logs-"+w.opt.Logs.Node, failed)
}

func (w *Worker) purgeLogs(ctx context.Context, r *job) error {
	if r.purge.began.IsZero() {
		due, err := w.awaitsLogs(ctx, r)
		if !due || err != nil {
			return err
		}
		r.purge.began = time.Now()
	}
	if err := w.foldAndAnswer(ctx, r); err != nil {
		return err
	}
	silent, err := w.findSilent(ctx, r)
	if err != nil {
		return err
	}
	if r.purge.overdue() {
		if err := w.abandonForgotten(ctx, r, &silent); err != nil {
			return err
		}
		if !slices.Equal(silent.recent, r.purge.shown) || !slices.Equal(silent.abandoned, r.purge.abandoned) {
			if err := w.showSilent(ctx, r, silent); err != nil {
				return err
			}
			r.purge.shown = silent.recent
			r.purge.abandoned = silent.abandoned
		}
	}
	if len(silent.recent) > 0 {
		return nil
	}
	return w.opt.Logs.Raw.DeleteFolded(ctx)
}

// awaitsLogs reports whether all partitions have finished their first pass, and some are not done.
func (w *Worker) awaitsLogs(ctx context.Context, r *job) (bool, error) {
	all, err := w.opt.Raw.Partitions(ctx)
	if err != nil {
		return false, err
	}
	unknown := slices.DeleteFunc(slices.Clone(all), func(p record.Partition) bool { return r.purge.passed[p] != "" })
	err = eachProgress(ctx, w.opt.Bucket, w.opt.Stream, r.ID, unknown, func(p record.Partition, is Progress) error {
		if is.Step != Sinks && is.Step != Done {
			return errUnfinished
		}
		r.purge.passed[p] = is.Step
		if is.At.After(r.purge.passedAt) {
			r.purge.passedAt = is.At
		}
		return nil
	})
	if errors.Is(err, errUnfinished) {
		return false, nil
	}
	return slices.ContainsFunc(all, func(p record.Partition) bool { return r.purge.passed[p] == Sinks }), err
}

// foldAndAnswer folds again after the answer, since this node may have taken partitions over.
func (w *Worker) foldAndAnswer(ctx context.Context, r *job) error {
	logs := w.opt.Logs
	if err := logs.Raw.FoldThrough(ctx, r.purge.began); err != nil {
		return fmt.Errorf("compacting raw's logs: %w", err)
	}
	if r.purge.answered || logs.Committing(r.purge.began) {
		return nil
	}
	err := put(ctx, w.opt.Bucket, answerDir(w.opt.Stream, r.ID)+logs.Node+suffix, silence{Version: version})
	r.purge.answered = err == nil
	return err
}
