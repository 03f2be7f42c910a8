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

// lagsAfter is for how many seconds raw may lack a partition's records before `twgd status` lists it.
const lagsAfter = 30

// isException reports whether a partition is held or lags. Records that were read and only wait for their flush do not count.
func isException(p *pipeline.PartitionStatus) bool {
	return p.Held != "" || p.Position < p.End && p.Delay != nil && *p.Delay > lagsAfter
}

// partitions prints a table of all partitions, or of the exceptions with the highest lag. Their problems follow below,
// because they are too long for a column.
func (r *statusReport) partitions(s *pipeline.Status, severalNodes bool) error {
	listed := s.Partitions
	shown := listed
	if !r.all {
		listed = slices.DeleteFunc(slices.Clone(listed), func(p pipeline.PartitionStatus) bool { return !isException(&p) })
		slices.SortStableFunc(listed, func(a, b pipeline.PartitionStatus) int { return cmp.Compare(b.Lag, a.Lag) })
		shown = listed[:min(len(listed), mostExceptions)]
	}
	if err := writePartitionRows(r, shown, intakeLabel(s), severalNodes); err != nil {
		return err
	}
	if n := len(listed) - len(shown); n > 0 {
		fmt.Fprintf(r, "  and %d more that lag or are held; --all lists all partitions\n", n)
	}
	for _, same := range groupBy(s.Unread, func(u pipeline.UnreadPartition) string { return u.Owner }) {
		names := andMore(fmt.Sprintf("%s/%d", same[0].Topic, same[0].Number), len(same)-1)
		fmt.Fprintf(r, "  %s: not assigned to a reachable node; the last owner is %s\n", names, termtext.Line(same[0].Owner))
	}
	for _, same := range groupBy(s.Partitions, r.partitionProblem) {
		names := andMore(fmt.Sprintf("%s/%d", same[0].Topic, same[0].Number), len(same)-1)
		fmt.Fprintln(r, " ", termtext.Line(names+": "+r.partitionProblem(same[0])))
	}
	for _, p := range s.Partitions {
		if p.Copy != nil {
			fmt.Fprintf(r, "  copying %s\n", termtext.Line(p.Topic+": "+p.Copy.String()))
		}
	}
	return nil
}

// partitionProblem says why a partition is not read, or returns "" if it is, or if the report has the reason.
func (r *statusReport) partitionProblem(p pipeline.PartitionStatus) string {
	switch {
	case p.Adopted:
		return "no source reads it, as after its node has stopped or its topic was deleted; its records stay in raw"
	case p.Held != "" && !r.has(p.Held):
		return "held: " + p.Held
	}
	return ""
}

func writePartitionRows(to io.Writer, partitions []pipeline.PartitionStatus, intake string, severalNodes bool) error {
	if len(partitions) == 0 {
		return nil
	}
	node := func(name string) string {
		if severalNodes {
			return "\t" + name
		}
		return ""
	}
	w := tabwriter.NewWriter(to, 2, 0, 2, ' ', 0)
	fmt.Fprintf(w, "  partition\t%s\tcommitted\tend\tlag%s\n", intake, node("node"))
	for _, p := range partitions {
		fmt.Fprintf(w, "  %s/%d\t%s\t%s\t%s\t%s%s\n", p.Topic, p.Number, p.RawNext, p.Committed, p.End, p.Lag, node(p.Node))
	}
	return w.Flush()
}
