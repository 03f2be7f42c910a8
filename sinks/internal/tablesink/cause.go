package tablesink

import (
	"errors"
	"slices"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/sinks"
)

// Cause keeps an error available to errors.Is without repeating its text, which may show a signed URL.
type Cause struct {
	Text string
	Err  error
}

func (c Cause) Error() string { return c.Text }
func (c Cause) Unwrap() error { return c.Err }

// Classify converts the error of an operation to a sinks.Error. A refusal by the store blocks the sink, and so do
// the blocking errors.
func Classify(doing string, err error, blocking ...error) *sinks.Error {
	out := &sinks.Error{Kind: sinks.Retry, Reason: err.Error()}
	if e, ok := errors.AsType[*sinks.Error](err); ok {
		out.Kind, out.Reason = e.Kind, e.Reason
	} else if errors.As(err, new(*objstore.Error)) {
		out.Reason = objstore.Describe(err)
	}
	if errors.Is(err, objstore.ErrPermission) || slices.ContainsFunc(blocking, func(kind error) bool { return errors.Is(err, kind) }) {
		out.Kind = sinks.Blocked
	}
	out.Reason = doing + ": " + out.Reason
	out.Err = Cause{Text: out.Reason, Err: err}
	return out
}
