package node

import (
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stream-arrow/twgd/pipeline"
)

func TestSystemdStatusFitsADatagram(t *testing.T) {
	streams := slices.Repeat([]pipeline.Status{{Name: "s", Verdict: pipeline.Verdict{Level: "warn", Text: strings.Repeat("東", 60)}}}, 100)
	got := statusMessage(append(streams, pipeline.Status{Name: "last", Verdict: pipeline.Verdict{Level: "bad", Text: "a\nSTOPPING=1"}}))
	if len(got) >= 4096 || !utf8.ValidString(got) || !strings.HasPrefix(got, `STATUS=last: a\nSTOPPING=1; s: `) {
		t.Errorf("%d bytes: %q", len(got), got)
	}
}
