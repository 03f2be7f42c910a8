package sinks

import "time"

// Defaults implements all methods of Config except Target and New. Embed it in an options struct, and
// override the methods that do not fit.
type Defaults struct{}

// Check reports nothing, so only the struct tags apply.
func (Defaults) Check(ConfigReport) {}

// Apart returns false: all nodes reach the same destination.
func (Defaults) Apart() bool { return false }

// RollAge returns 0: the sink keeps no file open.
func (Defaults) RollAge() time.Duration { return 0 }

// CommitAt returns 10,000 rows, 8 MiB and 200 ms.
func (Defaults) CommitAt() Roll {
	return Roll{Rows: 10_000, Bytes: 8 << 20, Age: 200 * time.Millisecond}
}

// Typed returns false: the sink stores values as bytes.
func (Defaults) Typed() bool { return false }
