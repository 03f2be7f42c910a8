package sinks

import "context"

// Warner is implemented by sinks whose guarantee depends on a setting of the destination.
type Warner interface {
	// Warnings describes what the sink has found to weaken its guarantee, for the status. It does no I/O, and
	// may be called at any time.
	Warnings() []string
}

// Inspectable is implemented by the options of such sinks.
type Inspectable interface {
	// Caveats connects, and describes the sink's guarantee, what weakens it or what could not be checked. It
	// changes nothing. `twgd validate --connect` calls it.
	Caveats(ctx context.Context) ([]string, error)
}

// PartlyProbed is implemented by options with which a sink can be opened although it cannot be written to.
// A Sink implements it if that depends on the destination, and is then asked after CheckAccess.
type PartlyProbed interface {
	// NotProbed says what `twgd validate --connect` cannot check with these options, and what would let it.
	NotProbed() []string
}
