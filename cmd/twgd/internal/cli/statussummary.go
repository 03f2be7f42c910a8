package cli

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"

	"github.com/stream-arrow/twgd/internal/text/termtext"
	"github.com/stream-arrow/twgd/pipeline"
)

// mostDetailed is the number of troubled streams above which a terminal gets no details, since they would scroll the summary away.
const mostDetailed = 5

// health ranks and names the levels of a verdict.
var health = map[string]struct {
	rank int
	word string
}{"bad": {0, "ERROR"}, "warn": {1, "WARNING"}, "work": {2, "busy"}, "good": {3, "ok"}}

// problemsFirst sorts a copy of streams by their verdicts, and otherwise keeps the order of the configuration.
func problemsFirst(streams []pipeline.Status) []pipeline.Status {
	return slices.SortedStableFunc(slices.Values(streams), func(a, b pipeline.Status) int {
		return cmp.Compare(health[a.Verdict.Level].rank, health[b.Verdict.Level].rank)
	})
}

// writeHeadline prints the worst problem of the sorted streams, if there is one.
func writeHeadline(to io.Writer, streams []pipeline.Status) {
	if len(streams) == 0 {
		return
	}
	v := streams[0].Verdict
	if isProblem(v) {
		fmt.Fprintf(to, "%s: %s: %s\n\n", health[v.Level].word, streams[0].Name, termtext.Line(v.Text))
	}
}

// errorDetails returns the errors that the verdict only summarizes.
func errorDetails(s *pipeline.Status) (lines []string) {
	if s.Summary != "" {
		lines = append(lines, s.Reason)
	}
	for _, k := range s.Sinks {
		if k.Summary != "" {
			lines = append(lines, "sink "+k.Name+": "+k.LastError)
		}
	}
	return lines
}

// mostHealthyStreams is how many healthy streams the summary lists by default.
const mostHealthyStreams = 8

// summary prints one line for each of the sorted streams, if there are several.
func (r *statusReport) summary(streams []pipeline.Status) error {
	if len(streams) < 2 {
		return nil
	}
	shown := streams
	if !r.all {
		shown = streams[:min(len(streams), countTroubled(streams)+mostHealthyStreams)]
	}
	w := tabwriter.NewWriter(r, 2, 0, 2, ' ', 0)
	fmt.Fprintln(w, "\nstream\thealth\trejected\tstatus")
	for i := range shown {
		s := &shown[i]
		text := termtext.Line(s.Verdict.Text)
		if isProblem(s.Verdict) && s.Verdict == streams[0].Verdict {
			text = "see the first line"
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", s.Name, health[s.Verdict.Level].word, s.Quarantine.Records, text)
	}
	if n := len(streams) - len(shown); n > 0 {
		fmt.Fprintf(w, "and %d more that are ok; --all lists them\n", n)
	}
	return w.Flush()
}

func isProblem(v pipeline.Verdict) bool { return v.Level == "bad" || v.Level == "warn" }

// countTroubled counts the streams that are not simply ok.
func countTroubled(streams []pipeline.Status) (n int) {
	for i := range streams {
		if streams[i].Verdict.Level != "good" {
			n++
		}
	}
	return n
}
