package kafka

import (
	"context"
	"fmt"
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

func TestMetadataKeyWithholdsKeyAndHeaders(t *testing.T) {
	bubble(t, 1, func(w *world) {
		w.config.Metadata = "key"
		private := record.Record{Key: []byte("ann@example.com"), Value: []byte("v"), Headers: []record.Header{{Key: "user", Value: []byte("ann")}}}
		refused := private
		refused.Timestamp = -2
		var rejects []sinks.Reject
		must(load(w.sink(), 0, private, refused).Commit(w.Context(), func(_ context.Context, list []sinks.Reject) error { rejects = list; return nil }))
		if got := w.read("copy", 0); len(got) != 1 || got[0].Key != nil || string(got[0].Value) != "v" || len(got[0].Headers) != 1 || got[0].Headers[0].Key != HeaderRecordID {
			w.Errorf("the topic has %+v", got)
		}
		parts := func(r *record.Record) string { return fmt.Sprintf("%s %s %s", r.Key, r.Value, r.Headers) }
		if len(rejects) != 1 || parts(rejects[0].Record) != parts(&private) {
			w.Errorf("the reject must have the whole record: %+v", rejects)
		}
	})
}
