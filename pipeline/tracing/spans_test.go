package tracing

import (
	"testing"
	"time"

	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/stream-arrow/twgd/internal/record"
)

func TestSpansAreLimitedAndFailUnlessTheyHaveEnded(t *testing.T) {
	const parent, committed = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01", 48
	recorder := tracetest.NewSpanRecorder()
	provider := trace.NewTracerProvider(trace.WithSpanProcessor(recorder))
	records := make([]record.Record, MaxOpen+100)
	for i := range records {
		records[i] = record.Record{Offset: int64(i), Headers: []record.Header{{Key: "traceparent", Value: []byte(parent)}}}
	}
	scope := Scope{&Tracer{provider, provider.Tracer("test"), below(1)}, "orders", "db"}
	spans := scope.Start("write", record.Partition{}, records, time.Now(), MaxOpen)
	for i, r := range spans.Forward(records) {
		if replaced := string(r.Headers[0].Value) != parent; replaced != (i < MaxOpen) || string(records[i].Headers[0].Value) != parent {
			t.Fatalf("record %d is forwarded with %s, and has %s", i, r.Headers[0].Value, records[i].Headers[0].Value)
		}
	}
	spans[:committed].End(time.Now())
	spans.Fail(time.Now(), "not committed")
	statuses := map[codes.Code]int{}
	for _, s := range recorder.Ended() {
		statuses[s.Status().Code]++
	}
	if statuses[codes.Unset] != committed || statuses[codes.Error] != MaxOpen-committed {
		t.Errorf("the spans have the statuses %v", statuses)
	}
}
