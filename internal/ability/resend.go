package ability

import "github.com/stream-arrow/twgd/sinks"

// Resender is an ordered sink that can still take the records that it has covered as rejected.
type Resender interface {
	// Resend returns a writer for such records of one partition. The caller adds no others. Commit leaves out those
	// that an earlier Resend has delivered, and does not change the coverage.
	Resend() (sinks.Writer, error)
}
