package schema

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestShortenedTimesAreMarkedAndLoggedOnce(t *testing.T) {
	file := filepath.Join(t.TempDir(), "m.proto")
	if err := os.WriteFile(file, []byte(`syntax = "proto3"; import "google/protobuf/timestamp.proto"; message M { google.protobuf.Timestamp at = 1; }`), 0o600); err != nil {
		t.Fatal(err)
	}
	const exact, fine = `{"at":"2026-01-02T03:04:05.123456000Z"}`, `{"at":"2026-01-02T03:04:05.123456001Z"}`
	const ticks = `{"type":"struct","fields":[{"type":"int64","name":"io.debezium.time.NanoTimestamp","field":"at"}]}`
	const zoned = `{"type":"struct","fields":[{"type":"string","name":"io.debezium.time.ZonedTimestamp","field":"at"}]}`
	const connect, asText = "format: json, unwrap: connect, nanoseconds: truncate", ", columns: {at: text}"
	proto := "format: protobuf, nanoseconds: truncate, schema: 'file://" + file + "'"
	for _, c := range []struct {
		options, exact, fine string
		warnings             int
	}{
		{"format: json, others: infer, infer_times: timestamp", exact, fine, 1},
		{"format: json, columns: {at: timestamp}, column_options: {at: {round: down}}", exact, fine, 0},
		{connect, enveloped(ticks, `{"at":1000}`), enveloped(ticks, `{"at":1001}`), 1},
		{connect + asText, enveloped(ticks, `{"at":1000}`), enveloped(ticks, `{"at":1001}`), 1},
		{"format: json, unwrap: connect" + asText, enveloped(ticks, `{"at":1000}`), enveloped(ticks, `{"at":1001}`), 0},
		{connect, enveloped(zoned, exact), enveloped(zoned, fine), 1},
		{proto, "\x0a\x02\x08\x01", "\x0a\x02\x10\x01", 1},
		{proto + asText, "\x0a\x02\x08\x01", "\x0a\x02\x10\x01", 1},
	} {
		var log strings.Builder
		v := valuesOf(t, "{value: {"+c.options+"}}")
		v.Log = slog.New(slog.NewTextHandler(&log, nil))
		d := v.Decoder(false)
		for range 2 {
			values, refused := prepared(t, d, batchOf(c.fine, c.exact), Bounds{})
			if len(refused) > 0 || values.Row(0).Shortened() != (c.warnings > 0) || values.Row(1).Shortened() {
				t.Errorf("%s: the marks are %t and %t, refused: %v", c.options, values.Row(0).Shortened(), values.Row(1).Shortened(), refused)
			}
		}
		if got := strings.Count(log.String(), "cut to microseconds"); got != c.warnings {
			t.Errorf("%s: %d warnings, want %d", c.options, got, c.warnings)
		}
	}
}
