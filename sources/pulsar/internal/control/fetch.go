package control

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
)

// These calls read single entries again where Apache's client does not deliver them intact.

// Fields of a message's metadata.
const (
	metaProducer         = 1
	metaSequence         = 2
	metaCompression      = 8
	metaUncompressedSize = 9
	metaBatchSize        = 11
	metaUUID             = 26
	metaChunks           = 27
	metaTotalSize        = 28
	metaChunkID          = 29
)

// Metadata is a message without its value.
type Metadata struct {
	Key, OrderingKey       string
	Properties             map[string]string
	PublishTime, EventTime int64 // Unix milliseconds; 0 if not set
	SchemaVersion          []byte
}

// content is an entry as the broker stores it.
type content struct {
	entry    Entry
	intact   bool // if false, the other fields are empty
	metadata fields
	payload  []byte
}

// parseContent decodes a magic number, a checksum, the size of the metadata, the metadata and the payload.
func parseContent(b []byte) content {
	const magic, header = 0x0e01, 10
	if len(b) < header || binary.BigEndian.Uint16(b) != magic ||
		binary.BigEndian.Uint32(b[2:]) != crc32.Checksum(b[6:], crc32.MakeTable(crc32.Castagnoli)) {
		return content{}
	}
	size := int64(binary.BigEndian.Uint32(b[6:]))
	if b = b[header:]; size > int64(len(b)) {
		return content{}
	}
	metadata, err := parse(b[:size])
	return content{intact: err == nil, metadata: metadata, payload: b[size:]}
}

// scan passes entries from s.Start on to more, one at a time, until it returns false.
func (c *Conn) scan(ctx context.Context, s Subscription, more func(content) bool) error {
	consumer, err := c.Subscribe(ctx, s)
	if err != nil {
		return err
	}
	for permits := int64(1); ; {
		f, err := c.exchange(ctx, consumer.id, cmdFlow, builder{}.int(1, consumer.id).int(2, permits))
		if err != nil {
			return err
		}
		got := parseContent(f.payload)
		if got.entry, err = f.command.entry(2); err != nil {
			return err
		}
		if !more(got) {
			return consumer.Close(ctx)
		}
		permits = max(got.metadata.ints[metaBatchSize], 1) // as many as the entry has used
	}
}

// FetchEmpty reads the entry s.Start. It returns nil unless that is an intact, single message with
// an empty value. s must not be durable.
func (c *Conn) FetchEmpty(ctx context.Context, s Subscription) (m *Metadata, err error) {
	err = c.scan(ctx, s, func(got content) bool {
		if got.entry == s.Start {
			m = got.empty()
		}
		return false
	})
	return m, err
}

func (c content) empty() *Metadata {
	f := c.metadata
	if !c.intact || len(c.payload) > 0 || f.has(metaBatchSize) || f.ints[metaChunks] > 1 {
		return nil
	}
	// The client handles empty messages that have properties, so there are none here.
	return &Metadata{Key: f.text(6), OrderingKey: f.text(18), PublishTime: f.ints[3], EventTime: f.ints[12], SchemaVersion: f.bytes(16)}
}

// FirstChunk returns the first entry of a chunked message, from its serialized id.
func FirstChunk(id []byte) (Entry, error) {
	f, err := parse(id)
	if err != nil {
		return Entry{}, err
	}
	return f.entry(7)
}

// JoinChunks returns the value of the chunked message from s.Start to last, or nil if the client has
// joined it. The client delivers only the last chunk unless the metadata has the uncompressed size,
// which the C++ and Python producers omit without compression. s must not be durable.
func (c *Conn) JoinChunks(ctx context.Context, s Subscription, last Entry) (value []byte, err error) {
	var first fields
	var chunks int64
	err = c.scan(ctx, s, func(got content) bool {
		if got.entry == s.Start {
			first = got.metadata
		}
		if !first.has(metaUUID) || first.ints[metaUncompressedSize] > 0 {
			return false
		}
		if got.metadata.text(metaUUID) == first.text(metaUUID) && got.metadata.ints[metaChunkID] == chunks {
			value = append(value, got.payload...)
			chunks++
		}
		return last.After(got.entry)
	})
	if err == nil && first.ints[metaUncompressedSize] <= 0 && (chunks == 0 || int64(len(value)) != first.ints[metaTotalSize]) {
		err = fmt.Errorf("the chunks from %s to %s are incomplete when read again", s.Start, last)
	}
	return value, err
}
