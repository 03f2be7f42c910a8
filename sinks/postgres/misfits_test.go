package postgres

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/sinks"
)

func TestTableOfATopicWarnsOnceOfTimesOutsideADay(t *testing.T) {
	var log strings.Builder
	root := &Sink{name: name{"public", "{topic}"}, opts: Options{Stream: "shop", Log: slog.New(slog.NewTextHandler(&log, nil))}}
	s := newTopicTables(root).sink("shifts")
	for range 2 {
		s.tellSpans(&table{name: s.name}, []sinks.Misfit{{Topic: "shifts", Field: "length"}})
	}
	const command = "--stream shop --topic shifts --column length --type interval"
	if got := strings.Count(log.String(), command); got != 1 {
		t.Errorf("the log has %q %d times, want once:\n%s", command, got, &log)
	}
}
