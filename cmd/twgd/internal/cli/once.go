package cli

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/node"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
	"github.com/stream-arrow/twgd/internal/change/merged"
	"github.com/stream-arrow/twgd/internal/text/plural"
	"github.com/stream-arrow/twgd/internal/text/termtext"
	"github.com/stream-arrow/twgd/pipeline"
)

// runOnce runs a node until its streams have loaded what their sources have now. With strict, any
// reject, gap or misfit of this run is a failure.
func runOnce(cmd *cobra.Command, cfg *nodeconfig.Config, o node.Options, strict bool) error {
	defer reloadOnHangup(&o)()
	loads, err := node.Once(cmd.Context(), cfg, o)
	if err != nil {
		for _, p := range loads.Progress {
			if p.Done {
				fmt.Fprintf(cmd.ErrOrStderr(), "%s: read %s\n", p.Stream, plural.Count(p.Records, "new record"))
			}
		}
		return err
	}
	if err := show(cmd, loads.Progress, func(to io.Writer) error { return writeLoads(to, loads.Progress, loads.Failures) }); err != nil {
		return err
	}
	if err := errors.Join(loads.Failures...); err != nil {
		return exit.With(exit.Failed, err)
	}
	if strict && slices.ContainsFunc(loads.Progress, func(p pipeline.LoadProgress) bool { return len(p.Findings) > 0 }) {
		return exit.With(exit.Audit, errors.New("--strict: a table has an open finding; the new records are loaded"))
	}
	if strict && slices.ContainsFunc(loads.Progress, leftRecordsOut) {
		return exit.With(exit.Audit, errors.New("--strict: a sink lacks records that raw has; the new records are loaded"))
	}
	if strict && slices.ContainsFunc(loads.Progress, func(p pipeline.LoadProgress) bool { return !p.Clean() }) {
		return exit.With(exit.Audit, errors.New("--strict: this run has rejected, merged, skipped or misfitted some of its input, or a query names a field that never arrived; the rest is loaded"))
	}
	return nil
}

// leftRecordsOut reports whether a finished load has left a sink without records of partitions that it has not read.
func leftRecordsOut(p pipeline.LoadProgress) bool {
	return p.Done && slices.ContainsFunc(p.Sinks, func(k pipeline.SinkProgress) bool { return k.Pending > 0 })
}

// writeLoads writes the summary. failures has an error for each load that has not done its job.
func writeLoads(to io.Writer, results []pipeline.LoadProgress, failures []error) error {
	for i, p := range results {
		text := fmt.Sprintf("%s: loaded %s", p.Stream, plural.Count(p.Records, "new record"))
		if len(p.Sinks) > 0 && failures[i] == nil && !leftRecordsOut(p) && !slices.ContainsFunc(p.Findings, isDamage) {
			text += "; all sinks are up to date"
			if p.Rejected > 0 {
				text += fmt.Sprintf(", but have rejected %s so far (see `twgd quarantine cat`)", plural.Count(p.Rejected, "record"))
			}
		}
		for _, line := range loadDetails(p) {
			text += "\n  " + termtext.Line(line)
		}
		if _, err := fmt.Fprintln(to, text); err != nil {
			return err
		}
	}
	return nil
}

// loadDetails says what a load has read, and what it has left out.
func loadDetails(p pipeline.LoadProgress) (lines []string) {
	if f := p.Files; f != nil {
		lines = append(lines, fmt.Sprintf("files: %d read, %d ignored, %d skipped", f.Read, f.Ignored, f.Skipped))
		if f.FirstIgnored != "" {
			lines = append(lines, "first ignored: "+f.FirstIgnored)
		}
		if f.FirstSkipped != "" {
			lines = append(lines, "first skipped: "+f.FirstSkipped)
		}
		if f.Unfilled != "" {
			lines = append(lines, "warning: "+f.Unfilled)
		}
		if f.Replaced > 0 {
			lines = append(lines, plural.Phrase(f.Replaced, "file was", "files were")+" read again from the start, in addition to the earlier rows; the log has the names")
		}
	}
	if d := p.Dedup; d != nil {
		lines = append(lines, fmt.Sprintf("duplicates: %d found, %d dropped; %s checked, %d not checked, %d without content",
			d.Duplicates, d.Dropped, plural.Count(d.Checked, "record"), d.Unchecked, d.NoContent))
		if d.Unchecked > 0 {
			lines = append(lines, "warning: "+plural.Count(d.Unchecked, "record")+" passed unchecked, so sinks may have duplicates (see `twgd audit`)")
		}
		if d.Warning != "" {
			lines = append(lines, "warning: "+d.Warning)
		}
	}
	if p.Gaps > 0 {
		lines = append(lines, plural.Count(p.Gaps, "gap")+" recorded: some records were not loaded (see `twgd audit`)")
	}
	lines = append(lines, findingLines(p.Findings)...)
	if p.ErasureOpen {
		lines = append(lines, "an erasure request is still open, and a later run continues it (see `twgd forget`)")
	}
	for _, k := range p.Sinks {
		line := fmt.Sprintf("sink %s: %s written, %s rejected, %s", k.Name, plural.Count(k.Rows, "row"), plural.Count(k.Rejected, "record"), plural.Count(k.Misfits, "misfit"))
		if k.Misfits > 0 {
			line += " (values without a matching column; see `twgd audit --values`)"
		}
		if k.Removed > 0 {
			line += "; " + plural.Count(k.Removed, "earlier row") + " removed"
		}
		if lines = append(lines, line); k.Absent != "" {
			lines = append(lines, "warning: "+k.Absent)
		}
		if p.Done && k.Pending > 0 {
			lines = append(lines, fmt.Sprintf("warning: sink %s lacks up to %s of topics that are no longer read; `twgd apply --stream %s` loads them from raw",
				k.Name, plural.Count(k.Pending, "record"), p.Stream))
		}
		if k.Merged > 0 {
			lines = append(lines, "warning: sink "+k.Name+": "+merged.Describe(k.Merged))
		}
	}
	return lines
}
