package cli

import (
	"bytes"
	"log/slog"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

// slowStart is a log that delays a node after it has announced its start, as a busy machine can.
type slowStart struct{}

func (slowStart) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("twgd started")) {
		time.Sleep(200 * time.Millisecond) // synctest cannot wait for a real socket
	}
	return len(line), nil
}

func TestReloadWaitsForANodeThatIsStarting(t *testing.T) {
	l := newLab(t)
	l.log = slog.New(slog.NewTextHandler(slowStart{}, nil))
	file := l.config("starting", "", "")
	l.start(file)
	l.wants(exit.Done, nil, "reload", "-c", file)
}
