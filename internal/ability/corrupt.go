package ability

import (
	"errors"
	"fmt"

	"github.com/stream-arrow/twgd/sinks"
)

// corruptFile marks the error of a decoder, and has the same text.
type corruptFile struct{ error }

func (c corruptFile) Unwrap() error { return c.error }

// CorruptFile returns the error of a sink whose store has delivered a data file that cannot be decoded.
func CorruptFile(key string, cause error) *sinks.Error {
	return &sinks.Error{Kind: sinks.Blocked, Reason: fmt.Sprintf("%s is corrupt or was not written by twgd: %v", key, cause), Err: corruptFile{cause}}
}

// IsCorruptFile reports whether err wraps a result of CorruptFile. Unlike an outage or a denied request, that is damage.
func IsCorruptFile(err error) bool { return errors.As(err, new(corruptFile)) }
