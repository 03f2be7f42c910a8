package forget

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/sinks"
)

// problem is the last error of a partition, stored so that the waiting command can show it. It is
// not part of Progress, which a node must not write after a failed step.
type problem struct {
	Version int    `json:"version"`
	Error   string `json:"error"`
}

// problemDir is deleted together with the batches.
func problemDir(stream, request string) string { return batchDir(stream, request) + "errors/" }

// Problems returns the distinct errors that currently delay an open request.
func (r *Request) Problems(ctx context.Context, bucket objstore.Bucket, stream string) (out []string, err error) {
	if !r.Ended.IsZero() {
		return nil, nil
	}
	const sample = 20 // partitions mostly fail for the same reason
	entries, err := bucket.List(ctx, problemDir(stream, r.ID), "", sample)
	for _, e := range entries {
		var p problem
		if err := get(ctx, bucket.Read, e.Key, &p); err == nil {
			out = append(out, p.Error)
		} else if !errors.Is(err, objstore.ErrNotFound) && !isCorrupt(err) {
			return nil, err
		}
	}
	slices.Sort(out)
	return slices.Compact(out), err
}

// listProblems finds the stored problems, including those of a partition's previous owner.
func (w *Worker) listProblems(ctx context.Context, r *job) error {
	entries, err := w.opt.Bucket.List(ctx, problemDir(w.opt.Stream, r.ID), "", 0)
	now := make(map[string]string, len(entries))
	for _, e := range entries {
		now[e.Key] = r.problems[e.Key]
	}
	r.problems = now
	return err
}

// noteProblem stores cause under a name, or deletes what is stored if cause is nil.
func (w *Worker) noteProblem(ctx context.Context, r *job, name string, cause error) error {
	key := problemDir(w.opt.Stream, r.ID) + name + suffix
	was, stored := r.problems[key]
	if cause == nil && stored {
		return w.opt.Bucket.Delete(ctx, key)
	}
	text := describe(cause)
	if text == was || ctx.Err() != nil {
		return nil
	}
	if err := put(ctx, w.opt.Bucket, key, problem{version, text}); err != nil {
		return err
	}
	r.problems[key] = text
	return nil
}

// sinkError is the failure of a named sink.
type sinkError struct {
	sink string
	err  error
}

func (e *sinkError) Error() string { return "sink " + e.sink + ": " + e.err.Error() }
func (e *sinkError) Unwrap() error { return e.err }

// problem returns why the sink does not catch up, if that is known.
func (s Sink) problem() error {
	if s.Problem != nil {
		if reason := s.Problem(); reason != "" {
			return &sinkError{s.Name, &sinks.Error{Kind: sinks.Retry, Reason: reason}}
		}
	}
	return nil
}

// describe returns one line without secrets.
func describe(err error) string {
	switch e := err.(type) {
	case *sinkError:
		return "sink " + e.sink + ": " + describe(e.err)
	case *sinks.Error:
		return e.Reason
	case *objstore.Error:
	case interface{ Unwrap() []error }:
		var parts []string
		for _, one := range e.Unwrap() {
			parts = append(parts, describe(one))
		}
		return strings.Join(parts, "; ")
	}
	return objstore.Describe(err)
}
