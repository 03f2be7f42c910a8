package driver

import "github.com/stream-arrow/twgd/sources"

// Tally implements sources.Tallied for an Origin that does.
func (s *source) Tally() (sources.Tally, bool) {
	if tallied, ok := s.origin.(sources.Tallied); ok {
		return tallied.Tally()
	}
	return sources.Tally{}, false
}
