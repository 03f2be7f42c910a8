package driver

import "github.com/stream-arrow/twgd/internal/tablecopy"

// Copies implements tablecopy.Reporter for an Origin that does.
func (s *source) Copies() map[string]tablecopy.Progress {
	if origin, ok := s.origin.(tablecopy.Reporter); ok {
		return origin.Copies()
	}
	return nil
}

func (a *assignment) tail() tablecopy.Tail {
	return tablecopy.Tail{Generation: a.partition.Generation, Offset: a.next, Uncertain: a.next < a.lost.End}
}
