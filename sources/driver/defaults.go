package driver

import (
	"context"
	"errors"

	"github.com/stream-arrow/twgd/sources"
)

// Defaults implements the methods of sources.Config, Origin and Reader that a simple source does not need.
// Embed it, and override those that do not fit. It has no Probe, because `twgd validate --connect` would
// then pass without having checked anything.
type Defaults struct{}

// Check reports nothing, so only the struct tags apply.
func (Defaults) Check(sources.Report) {}

// Reads returns no group, so any number of streams may read the origin. Override it for a queue, whose
// consumers compete for records.
func (Defaults) Reads() (servers []string, group string, topics []string, pattern string) {
	return nil, "", nil, ""
}

// Ranges returns errors.ErrUnsupported, because the driver assigns the offsets.
func (Defaults) Ranges(context.Context) (map[sources.Partition]sources.Span, error) {
	return nil, errors.ErrUnsupported
}

// Close does nothing.
func (Defaults) Close() error { return nil }
