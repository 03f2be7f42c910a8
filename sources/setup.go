package sources

import "strings"

// SetupError is returned by Config.Probe for an origin that is reachable, but lacks settings or privileges.
// `twgd validate --connect` prints its steps in full.
type SetupError struct {
	Steps []string // each states one problem and its remedy, without secrets
}

func (e *SetupError) Error() string { return strings.Join(e.Steps, ". ") }
