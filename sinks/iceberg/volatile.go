package iceberg

import "github.com/stream-arrow/twgd/sinks"

var _ sinks.VolatileChecker = (*Config)(nil)

// CheckVolatile implements sinks.VolatileChecker. Of several commits with the same offsets, only one succeeds.
func (*Config) CheckVolatile() string { return "" }
