package cli

import (
	"fmt"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/text/termtext"
)

// listedFindings is the number of findings that a text lists. JSON output has all.
const listedFindings = 5

func isDamage(f change.Report) bool { return f.Class == change.Damage }

// findingLines describes the first findings of a list.
func findingLines(all []change.Report) (lines []string) {
	for _, f := range all[:min(len(all), listedFindings)] {
		level := "error"
		if f.Class == change.Doubt {
			level = "warning"
		}
		lines = append(lines, level+": "+termtext.Line(f.String()))
	}
	if len(all) > listedFindings {
		lines = append(lines, fmt.Sprintf("and %d more findings; -o json lists all", len(all)-listedFindings))
	}
	return lines
}
