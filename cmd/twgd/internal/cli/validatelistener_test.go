package cli

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

func (l *lab) listenerConfig(dataDir, stream, kind, address string) string {
	file := filepath.Join(l.dir, "listener.yaml")
	l.must(os.WriteFile(file, fmt.Appendf(nil, `
node: {id: one, data_dir: %[1]s/%[2]s, http: "127.0.0.1:0"}
streams:
  - name: %[3]s
    source: {%[4]s: {listen: %[5]q}}
    raw: {to: "file://%[1]s/raw"}
`, l.dir, dataDir, stream, kind, address), 0o644))
	return file
}

func TestValidateAcceptsOnlyTheStreamsOwnListener(t *testing.T) {
	for _, kind := range []string{"http", "flight"} {
		t.Run(kind, func(t *testing.T) {
			l := newLab(t)
			l.start(l.listenerConfig("one", "hooks", kind, "127.0.0.1:0"))
			stream := l.node.Streams()[0]
			l.until("the source listens", func() bool { return stream.ListenAddress().IsValid() })
			own := stream.ListenAddress()
			foreign, err := net.Listen("tcp", "127.0.0.1:0")
			l.must(err)
			defer foreign.Close()
			validate := func(code int, text, dataDir, stream, address string) {
				t.Helper()
				l.wants(code, []string{text}, "validate", "--connect", "-c", l.listenerConfig(dataDir, stream, kind, address))
			}
			validate(exit.Done, "hooks: source: ok\n", "one", "hooks", own.String())
			validate(exit.Done, "hooks: source: ok\n", "one", "hooks", fmt.Sprint("localhost:", own.Port()))
			validate(exit.Failed, "already in use", "one", "hooks", foreign.Addr().String())
			validate(exit.Failed, "already in use", "one", "other", own.String())
			validate(exit.Failed, "already in use", "two", "hooks", own.String())

			c := connection{Stream: "hooks"}
			everywhere := &net.OpError{Op: "listen", Addr: &net.TCPAddr{Port: int(own.Port())}, Err: syscall.EADDRINUSE}
			if err := c.acceptOwnListener(t.Context(), l.dir+"/one", everywhere); err != nil || len(c.NotChecked) != 1 {
				t.Errorf("a change to all interfaces gives %v and %q, want only a note", err, c.NotChecked)
			}
		})
	}
}

func TestValidateFailsIfTheRunningStreamCannotListenEither(t *testing.T) {
	l := newLab(t)
	foreign, err := net.Listen("tcp", "127.0.0.1:0")
	l.must(err)
	defer foreign.Close()
	file := l.listenerConfig("one", "hooks", "http", foreign.Addr().String())
	l.start(file)
	l.until("the stream is blocked", func() bool { return l.status().State == "blocked" })
	l.wants(exit.Failed, []string{"already in use"}, "validate", "--connect", "-c", file)
}
