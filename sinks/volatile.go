package sinks

// VolatileChecker is implemented by Deriving options that have their own rule for a table that calls a sidecar.
// Two writers of a range may then have different rows for it. By default such a table is refused if it is indexed,
// because keeping the first row of each key would combine the elements of several answers.
type VolatileChecker interface {
	// CheckVolatile returns why these options cannot take such rows, indexed or not, or "".
	CheckVolatile() string
}
