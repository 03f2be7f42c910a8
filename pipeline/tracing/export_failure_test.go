package tracing

import (
	"bytes"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestOnlyTheFirstFailedExportIsLogged(t *testing.T) {
	collector := httptest.NewServer(http.NotFoundHandler())
	defer collector.Close()
	var log bytes.Buffer
	tracer, err := New(t.Context(), collector.URL, 1, "one", "dev", slog.New(slog.NewTextHandler(&log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		_, span := tracer.tracer.Start(t.Context(), "store in raw")
		span.End()
		if err := tracer.provider.ForceFlush(t.Context()); err != nil {
			t.Errorf("the SDK has received %v, which it would pass to its global handler", err)
		}
	}
	if err := tracer.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	if strings.Count(log.String(), "span export failed") != 1 {
		t.Errorf("want one warning, got:\n%s", &log)
	}
}
