package control

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"net"
	"sync"
	"testing"
)

// serve runs a server on loopback that accepts every client and answers each lookup. connected
// receives the broker that a client asks a proxy for.
func serve(t *testing.T, connected chan<- string, answer func(self string, lookup fields) builder) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	t.Cleanup(func() { l.Close(); running.Wait() })
	running.Go(func() {
		for socket, err := l.Accept(); err == nil; socket, err = l.Accept() {
			running.Go(func() {
				defer socket.Close()
				c := Conn{socket: socket}
				for f, err := readFrame(socket); err == nil; f, err = readFrame(socket) {
					if f.kind == cmdConnect {
						connected <- f.command.text(6)
						c.send(cmdConnected, nil)
					} else {
						c.send(cmdLookupResponse, answer(l.Addr().String(), f.command).int(4, f.command.ints[2]))
					}
				}
			})
		}
	})
	return l.Addr().String()
}

func TestDialOwnerFollowsRedirects(t *testing.T) {
	connected := make(chan string, 10)
	owner := serve(t, connected, func(self string, lookup fields) builder {
		return builder{}.text(1, "pulsar://"+self).int(3, lookup.ints[3]) // final only if the lookup is authoritative
	})
	first := serve(t, connected, func(string, fields) builder { return builder{}.text(1, "pulsar://"+owner).int(5, 1) })
	c, err := (&Dialer{Addresses: []string{first}}).DialOwner(t.Context(), "t")
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if c.address != owner || len(connected) != 2 {
		t.Errorf("reached %s with %d connections, want %s with 2", c.address, len(connected), owner)
	}
}

func TestDialOwnerGoesThroughAProxy(t *testing.T) {
	connected := make(chan string, 10)
	broker := serve(t, connected, nil)
	proxy := serve(t, connected, func(string, fields) builder { return builder{}.text(1, "pulsar://"+broker).int(3, 1).int(8, 1) })
	c, err := (&Dialer{Addresses: []string{proxy}}).DialOwner(t.Context(), "t")
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if first, second := <-connected, <-connected; c.address != proxy || first != "" || second != broker {
		t.Errorf("reached %s and asked for %q and %q", c.address, first, second)
	}
}

func payload(metadata builder, value string) []byte {
	b := append(append(binary.BigEndian.AppendUint32(nil, uint32(len(metadata))), metadata...), value...)
	return append(binary.BigEndian.AppendUint32([]byte{0x0e, 0x01}, crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli))), b...)
}

func TestParseEmpty(t *testing.T) {
	intact := payload(builder{}.text(6, "k").int(3, 5), "")
	if m := parseContent(intact).empty(); m == nil || m.Key != "k" || m.PublishTime != 5 {
		t.Errorf("parsed %+v", m)
	}
	for name, b := range map[string][]byte{"a value": payload(nil, "v"), "a batch": payload(builder{}.int(11, 1), ""),
		"a wrong checksum": bytes.Replace(intact, []byte("k"), []byte("x"), 1), "a short header": intact[:9]} {
		if m := parseContent(b).empty(); m != nil {
			t.Errorf("accepted %s", name)
		}
	}
}

func TestParseHeader(t *testing.T) {
	named := func() builder { return builder{}.text(metaProducer, "p").int(metaSequence, 7) }
	name := ParseHeader(payload(named(), "")).Producer
	for _, c := range []struct {
		entry []byte
		want  Header
	}{
		{payload(named(), "v"), Header{Producer: name, Sequence: 7, Messages: 1}},
		{payload(named().int(metaCompression, 1).int(metaUncompressedSize, 0), "\x00"), Header{Producer: name, Sequence: 7, Messages: 1, Empty: true}},
		{payload(named().int(metaCompression, 1).int(metaUncompressedSize, 1), "\x10v"), Header{Producer: name, Sequence: 7, Messages: 1}},
		{append([]byte{0x0e, 0x02, 0, 0, 0, 2, 16, 1}, payload(named().int(metaBatchSize, 3), "")...), Header{Producer: name, Sequence: 7, Messages: 3}},
		{payload(append(named(), 0xff), ""), Header{}},
	} {
		if got := ParseHeader(c.entry); got != c.want || name == 0 {
			t.Errorf("%x: got %+v, want %+v", c.entry, got, c.want)
		}
	}
}

func FuzzReadFrame(f *testing.F) {
	envelope := builder{}.int(1, cmdError).bytes(cmdError, builder{}.int(2, 3).text(3, "refused"))
	rest := append(append(binary.BigEndian.AppendUint32(nil, uint32(len(envelope))), envelope...), payload(nil, "")...)
	f.Add(append(binary.BigEndian.AppendUint32(nil, uint32(len(rest))), rest...))
	f.Add([]byte("HTTP/1.1 400 Bad Request\r\n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		got, err := readFrame(bytes.NewReader(b))
		if err == nil && !bytes.Contains(b, got.payload) {
			t.Errorf("the payload %x is not in the input", got.payload)
		}
		_ = got.refusal()
		parseContent(got.payload).empty()
		ParseHeader(got.payload)
	})
}
