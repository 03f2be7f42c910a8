package audit

import (
	"context"
	"fmt"
	"testing"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks/fileranges"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// listedLate is a sink whose files are listed after a function has run.
type listedLate struct {
	*scripted
	before func()
}

func (s listedLate) Coverage(ctx context.Context, p record.Partition) (record.SpanSet, error) {
	s.before()
	return s.scripted.Coverage(ctx, p)
}

func TestFilesThatAnotherProcessExpiresDuringAnAuditAreNotLost(t *testing.T) {
	for _, moment := range []string{"listing", "counting"} {
		t.Run(moment, func(t *testing.T) {
			w := newWorld(t, fmt.Sprintf("mem://%x", objstore.NewNonce()))
			rangesIn := func(store *raw.Store) *fileranges.Ranges {
				return fileranges.New(fileranges.Options{Raw: store, Bucket: w.bucket, Stream: "orders", Sink: "lake", Cell: 50})
			}
			w.change(func(owner *raw.Store) error {
				ranges := rangesIn(owner)
				for _, file := range []record.Span{{To: 50}, {From: 50, To: 100}} {
					_, err := ranges.Adopt(t.Context(), part, record.NewSpanSet(file))
					w.check(err)
				}
				expire := func() {
					first, err := ranges.Expire(t.Context(), part, 50)
					w.check(err)
					w.sink.coverage = set(first, 100)
					w.sink.rows = func(s record.Span) int64 { return rowsIn(max(s.From, first), s.To) }
				}
				w.wants("the first file has expired", func(o *Options) {
					o.Sinks = []Sink{{Name: "lake", Sink: w.sink, Ranges: rangesIn(o.Raw.(counted).Store)}}
					if moment == "listing" {
						o.Sinks[0].Sink = listedLate{w.sink, expire}
					} else {
						during("counting rows", expire)(o)
					}
				}, "accounted")
				if w.sink.coverage.Len() != 50 {
					t.Errorf("the sink covers %v, want only the second file", w.sink.coverage.Spans())
				}
				return nil
			})
		})
	}
}
