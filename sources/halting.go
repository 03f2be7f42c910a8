package sources

// Halting is implemented by a Finite source that can tell when waiting will not complete its pass.
type Halting interface {
	// Halted returns an error once every partition has been read to its end or to a permanent
	// problem, and at least one has such a problem. ends has the offset at which each one has stopped.
	// Finished does not report true then.
	Halted() (ends map[Partition]int64, cause error)
}
