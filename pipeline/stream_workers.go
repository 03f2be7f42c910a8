package pipeline

import (
	"context"
	"slices"

	"github.com/stream-arrow/twgd/internal/ability"
)

// lifetime says when the context of a worker ends.
type lifetime int

const (
	// untilStop ends when the stream is asked to stop, or when its intake has returned.
	untilStop lifetime = iota
	// untilDrained ends only when the intake has returned, because draining lanes still report rejects and coverage.
	untilDrained
)

// worker is a loop that runs beside the intake, in a goroutine of its own.
type worker struct {
	enabled  bool // otherwise run is not called, and its receiver may be nil
	lifetime lifetime
	run      func(context.Context) // returns when its context ends, or earlier if it has nothing to do
}

// workers lists the workers of a stream, in the order in which they start.
func (s *Stream) workers(o *openStream) []worker {
	const always = true
	ingests := s.opt.Ingest
	typed := slices.ContainsFunc(s.cfg.Sinks, func(c SinkConfig) bool { return c.Options.Typed() })
	all := []worker{
		{always, untilStop, o.backlog.Run},
		{always, untilStop, o.session.Run},
		{always, untilStop, o.pauses.Run},
		{always, untilStop, o.replicas.Run},
		{always, untilDrained, func(ctx context.Context) { o.quarantine.Run(ctx) }},
		{always, untilDrained, func(ctx context.Context) { o.rejects.Run(ctx, o.covered) }},
		{always, untilDrained, o.raw.Run},
		{always, untilDrained, o.raw.Duplicates().Run},
		{always, untilStop, func(ctx context.Context) { o.owners.Run(ctx, o.intake.loop, o.chains.Refresh) }},
		{always, untilStop, o.findings.Run},
		{always, untilStop, o.suspects.Run},
		{always, untilStop, o.reviews.Run},
		{always, untilStop, o.audits.Run},
		{always, untilStop, func(ctx context.Context) { o.audits.WatchBacklogs(ctx, o.lagging) }},
		{o.restore != nil, untilStop, o.restore.Run},
		{ingests, untilStop, o.trimmer.RetainRaw},
		{ingests, untilStop, o.trimmer.ExpireFiles},
		{s.cfg.Quarantine.Retain > 0, untilStop, o.trimmer.ExpireQuarantine},
		{s.cfg.Quarantine.Retain > 0, untilStop, o.trimmer.ExpireFormerQuarantine},
	}
	for i, c := range s.cfg.Sinks {
		expires := ability.RowRetention(c.Options) != 0
		all = append(all, worker{ingests && expires, untilStop, func(ctx context.Context) { o.trimmer.ExpireRows(ctx, i) }})
	}
	return append(all, []worker{
		{ingests, untilStop, o.forgetter.Run},
		{ingests, untilStop, func(ctx context.Context) { s.balance(ctx, o) }},
		{ingests && s.opt.Flow != nil, untilStop, func(ctx context.Context) { s.regulate(ctx, o) }},
		{typed, untilDrained, o.misfits.Run},
		{o.dedup != nil, untilDrained, func(ctx context.Context) { o.dedup.spans.Run(ctx, s.log) }},
		{o.schemas != nil, untilDrained, o.schemas.Run},
	}...)
}
