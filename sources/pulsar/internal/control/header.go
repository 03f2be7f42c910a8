package control

import (
	"encoding/binary"
	"hash/crc32"

	"google.golang.org/protobuf/encoding/protowire"
)

// Header is the part of an entry's metadata that Apache's client does not expose.
type Header struct {
	Producer uint32 // a hash of its name; 0 if the entry is malformed
	Sequence int64  // the producer's id of the entry's first message
	Messages int64
	Empty    bool // the entry is one compressed message without a value, whatever its payload is
}

// ParseHeader reads the metadata of an entry as the broker sends it. It runs for every entry, so it
// does not allocate, and leaves the checksum to the client.
func ParseHeader(b []byte) Header {
	const brokerMagic, checksumMagic = 0x0e02, 0x0e01
	if len(b) >= 2 && binary.BigEndian.Uint16(b) == brokerMagic {
		_, b = cutSized(b[2:])
	}
	if len(b) >= 6 && binary.BigEndian.Uint16(b) == checksumMagic {
		b = b[6:]
	}
	h := Header{Messages: 1}
	var compressed, hasValue bool
	for b, _ = cutSized(b); len(b) > 0; {
		number, kind, size := protowire.ConsumeField(b)
		if size < 0 {
			return Header{}
		}
		_, _, tag := protowire.ConsumeTag(b)
		value, n := b[tag:size], uint64(0)
		if b = b[size:]; kind == protowire.VarintType {
			n, _ = protowire.ConsumeVarint(value)
		}
		switch number {
		case metaProducer:
			h.Producer = max(crc32.ChecksumIEEE(value), 1)
		case metaSequence:
			h.Sequence = int64(n)
		case metaCompression:
			compressed = n != 0
		case metaUncompressedSize:
			hasValue = hasValue || n != 0
		case metaBatchSize:
			h.Messages, hasValue = int64(n), true
		case metaChunks:
			hasValue = hasValue || n > 1
		}
	}
	h.Empty = compressed && !hasValue
	return h
}

// cutSized splits b after a part that has its size in the 4 bytes before it. Both results are empty if b is too short.
func cutSized(b []byte) (part, rest []byte) {
	if len(b) < 4 || int64(binary.BigEndian.Uint32(b)) > int64(len(b)-4) {
		return nil, nil
	}
	end := 4 + int(binary.BigEndian.Uint32(b))
	return b[4:end], b[end:]
}
