package fileranges

import (
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
)

func TestNoMissingFileOverlapsAnAdoptedOne(t *testing.T) {
	there := record.NewSpanSet(record.Span{From: 20, To: 40}, record.Span{From: 55, To: 70})
	for before, want := range map[string]string{
		"0-20":          "0-70 40-55/50",
		"0-20 10-20":    "0-70 10-20 40-55/50",
		"0-90 20-90/25": "0-90 40-55/25 70-90/25",
		"":              "0-70 0-20/50 40-55/50",
	} {
		s, err := parse(before, 0)
		if got := s.adopt(there, 50).String(); err != nil || got != want {
			t.Errorf("%q becomes %q, want %q: %v", before, got, want, err)
		}
	}
}
