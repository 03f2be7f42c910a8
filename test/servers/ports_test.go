package servers

import (
	"errors"
	"net"
	"syscall"
	"testing"
)

func TestAProbeFindsAServerButDoesNotHinderOne(t *testing.T) {
	p, err := reservePorts(1)
	if err != nil {
		t.Fatal(err)
	}
	defer p.release()
	number := p.numbers[0]

	inherited, err := bindProbe(number)
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(inherited)
	server, err := net.Listen("tcp", loopback(number))
	if err != nil {
		t.Fatalf("listening beside an open probe: %v", err)
	}
	defer server.Close()

	if _, err := bindProbe(number); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("probing the port of a server: %v, want EADDRINUSE", err)
	}
}
