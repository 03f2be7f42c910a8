package pipeline

import (
	"context"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/text/termtext"
	"github.com/stream-arrow/twgd/pipeline/internal/apply"
)

// doubtReplica looks for truncated tables in sink i, if it is a database. notes says what has prevented that.
func (s *RawReader) doubtReplica(ctx context.Context, i int) (doubts []change.Finding, notes []string) {
	c := &s.Config.Sinks[i]
	var d apply.Detection
	sink, err := s.NewSink(ctx, i)
	if err != nil {
		d.Fail("it could not be opened", err)
	} else {
		defer sink.Close() // it is not opened, so that cannot fail
		if isDatabase(sink) {
			d = s.forApply().Detect(ctx, apply.Search{Sink: c.Name, Selected: func(string) bool { return true }})
		}
	}
	for _, cause := range append(d.Unchecked, d.Unsettled) {
		if cause != "" {
			notes = append(notes, "sink "+c.DisplayName()+" was not checked for truncated tables: "+termtext.Line(cause))
		}
	}
	return d.Doubts, notes
}
