package cli

import (
	"log/slog"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

// delayStart delays a node while it announces its start, as a busy machine can. Unlike a slow writer, it does not hold
// the log's mutex, which would delay commands too.
func delayStart(_ []string, a slog.Attr) slog.Attr {
	if a.Key == slog.MessageKey && a.Value.String() == "twgd started" {
		time.Sleep(200 * time.Millisecond) // synctest cannot wait for a real socket
	}
	return a
}

func TestReloadWaitsForANodeThatIsStarting(t *testing.T) {
	l := newLab(t)
	l.log = slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{ReplaceAttr: delayStart}))
	file := l.config("starting", "", "")
	l.start(file)
	l.wants(exit.Done, nil, "reload", "-c", file)
}
