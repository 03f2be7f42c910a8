package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/stream-arrow/twgd/internal/plural"
	"github.com/stream-arrow/twgd/internal/termtext"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/sources"
)

// loadLogEvery is the interval between the progress lines of `run --once`.
const loadLogEvery = 2 * time.Second

// runOnce runs a node until its streams have loaded what their sources have now. With strict, any
// reject, gap or misfit of this run is a failure.
func runOnce(cmd *cobra.Command, cfg *Config, how joining, strict bool) error {
	if err := checkOnce(cfg); err != nil {
		return fail(exitUsage, fmt.Errorf("--once: %w", err))
	}
	var results []pipeline.LoadProgress
	var loadErr error
	how.load = func() (*Config, error) { return nil, errors.New("a node that runs with --once cannot reload") }
	how.once = func(ctx context.Context, n *node) { results, loadErr = n.awaitLoads(ctx) }
	if err := runNode(cmd.Context(), cfg, how); err != nil {
		return err
	}
	if loadErr != nil {
		return fail(exitFailed, fmt.Errorf("%w\nthe load is incomplete; the next run continues where this one stopped", loadErr))
	}
	failures := make([]error, len(results))
	for i, p := range results {
		stream := slices.IndexFunc(cfg.Streams, func(s pipeline.Config) bool { return s.Name == p.Stream })
		failures[i] = pipeline.CheckLoad(cmd.Context(), &cfg.Streams[stream], p)
	}
	if err := show(cmd, results, func(to io.Writer) error { return writeLoads(to, results, failures) }); err != nil {
		return err
	}
	if err := errors.Join(failures...); err != nil {
		return fail(exitFailed, err)
	}
	if strict && slices.ContainsFunc(results, func(p pipeline.LoadProgress) bool { return !p.Clean() }) {
		return fail(exitAudit, errors.New("--strict: this run has rejected, skipped or misfitted some of its input; the rest is loaded"))
	}
	return nil
}

func checkOnce(cfg *Config) error {
	if cfg.Node.Mode == modeRecovery || len(cfg.Streams) == 0 {
		return errors.New("this node reads no source")
	}
	for i := range cfg.Streams {
		if s := &cfg.Streams[i]; sources.Describe(s.Source.Options).Position == sources.PositionInSender {
			return fmt.Errorf("the %s source of stream %s waits for senders and has no end; run without --once", s.Source.Kind, s.Name)
		} else if sources.Describe(s.Source.Options).Endless {
			return fmt.Errorf("the %s source of stream %s is a live feed and has no end; run without --once", s.Source.Kind, s.Name)
		}
	}
	return nil
}

// awaitLoads waits for all streams. One that fails does not interrupt the others.
func (n *node) awaitLoads(ctx context.Context) ([]pipeline.LoadProgress, error) {
	streams := n.streams.all()
	results, errs := make([]pipeline.LoadProgress, len(streams)), make([]error, len(streams))
	var waiting sync.WaitGroup
	for i, s := range streams {
		waiting.Go(func() {
			logged := time.Now()
			results[i], errs[i] = s.AwaitLoad(ctx, func(p pipeline.LoadProgress) {
				if time.Since(logged) >= loadLogEvery {
					logged = time.Now()
					n.logLoad(p)
				}
			})
			if errs[i] != nil && ctx.Err() != nil {
				errs[i] = fmt.Errorf("stream %s was interrupted before it was loaded", s.Name())
			}
		})
	}
	waiting.Wait()
	return results, errors.Join(errs...)
}

func (n *node) logLoad(p pipeline.LoadProgress) {
	log := n.log.With("stream", p.Stream, "records", p.Records)
	if p.Unread > 1 { // a source that only knows that it has more reports 1
		log = log.With("unread", int64(p.Unread))
	}
	for _, k := range p.Sinks {
		log = log.With("pending_"+k.Name, k.Pending)
	}
	log.Info("loading")
}

// writeLoads writes the summary. failures has an error for each load that has not done its job.
func writeLoads(to io.Writer, results []pipeline.LoadProgress, failures []error) error {
	for i, p := range results {
		text := fmt.Sprintf("%s: loaded %s", p.Stream, plural.Count(p.Records, "new record"))
		if len(p.Sinks) > 0 && failures[i] == nil {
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
		if f.Replaced > 0 {
			lines = append(lines, plural.Phrase(f.Replaced, "file was", "files were")+" read again from the start, in addition to the earlier rows; the log has the names")
		}
	}
	if p.Gaps > 0 {
		lines = append(lines, plural.Count(p.Gaps, "gap")+" recorded: some records were not loaded (see `twgd audit`)")
	}
	for _, k := range p.Sinks {
		line := fmt.Sprintf("sink %s: %s written, %s rejected, %s", k.Name, plural.Count(k.Rows, "row"), plural.Count(k.Rejected, "record"), plural.Count(k.Misfits, "misfit"))
		if k.Misfits > 0 {
			line += " (values without a matching column; see `twgd audit --values`)"
		}
		lines = append(lines, line)
	}
	return lines
}
