package pulsar

import (
	"context"
	"errors"
	"fmt"
	"sync"

	apache "github.com/apache/pulsar-client-go/pulsar"

	"github.com/stream-arrow/twgd/sources/driver"
	"github.com/stream-arrow/twgd/sources/pulsar/internal/control"
)

// drop is why the client delivered nothing for an entry.
type drop int

const (
	unreadable drop = iota + 1 // corrupt, or an empty message that the client takes for corrupt
	orphan                     // a chunk whose earlier chunks the client does not have
)

// message is one message, or an entry that the client dropped.
type message struct {
	control.Metadata
	value []byte // nil if it is null

	entry      control.Entry  // of a chunked message, the last chunk's
	firstChunk *control.Entry // nil unless the message is chunked
	batch      int32          // the index within the entry
	partial    bool           // the entry has further messages
	index      *uint64        // the broker's running number, if it is enabled
	drop       drop
	header     control.Header // of the entry
	compacted  bool           // it is from the prelude

	afterChunks bool // chunks were received since the previous message
	afterJump   bool // entry ids since the previous message were not consecutive
}

// receipt is an entry that the client has received.
type receipt struct {
	entry  control.Entry
	header control.Header
	jump   bool
	drop   drop
}

// feed delivers the messages of one partition, and accounts for every entry that the broker sent.
// It ends instead of reconnecting. One goroutine calls next.
type feed struct {
	name   string
	id     uint64 // the client's consumer id
	reader apache.Reader
	life   context.Context
	end    context.CancelCauseFunc
	held   apache.Message // taken from the client, and preceded by a dropped entry

	mu       sync.Mutex
	receipts []receipt     // entries that are not completely delivered; bounded by the prefetch
	last     control.Entry // the latest received
}

func (f *feed) received(e control.Entry, h control.Header) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.receipts = append(f.receipts, receipt{entry: e, header: h, jump: e != control.Entry{Ledger: f.last.Ledger, Number: f.last.Number + 1}})
	f.last = e
}

// dropped marks the entry that was received last.
func (f *feed) dropped(why drop) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if n := len(f.receipts); n > 0 {
		f.receipts[n-1].drop = why
	}
}

func (f *feed) latest() control.Entry {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.last
}

// next returns the next message. ok is false if ctx ends first.
func (f *feed) next(ctx context.Context) (m message, ok bool, err error) {
	if f.held == nil {
		if m, ok := f.takeDropped(); ok {
			return m, true, context.Cause(f.life)
		}
		if f.life.Err() == nil {
			f.held, err = f.reader.Next(ctx)
		}
	}
	switch {
	case f.life.Err() != nil: // checked afterwards, since the client may have skipped messages
		return m, false, context.Cause(f.life)
	case err != nil && ctx.Err() != nil && errors.Is(err, ctx.Err()):
		return m, false, nil
	case err != nil:
		return m, false, err
	}
	m, err = f.take()
	return m, err == nil, err
}

// takeDropped returns a dropped entry if everything before it has been delivered.
func (f *feed) takeDropped() (message, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.receipts) == 0 || f.receipts[0].drop == 0 {
		return message{}, false
	}
	r := f.receipts[0]
	f.receipts = f.receipts[1:]
	return message{entry: r.entry, header: r.header, drop: r.drop, afterJump: r.jump}, true
}

// take returns the held message, or a dropped entry before it. Other entries before it are chunks.
func (f *feed) take() (m message, err error) {
	id := f.held.ID()
	entry := control.Entry{Ledger: id.LedgerID(), Number: id.EntryID()}
	f.mu.Lock()
	defer f.mu.Unlock()
	for len(f.receipts) > 0 && entry.After(f.receipts[0].entry) {
		r := f.receipts[0]
		f.receipts, m.afterJump = f.receipts[1:], m.afterJump || r.jump
		if r.drop != 0 {
			m.entry, m.header, m.drop = r.entry, r.header, r.drop
			return m, nil
		}
		m.afterChunks = true
	}
	if len(f.receipts) == 0 || f.receipts[0].entry != entry {
		return m, fmt.Errorf("the client delivered entry %s out of order", entry)
	}
	if f.held.GetEncryptionContext() != nil {
		return m, driver.Blocked(fmt.Errorf("message %s is end-to-end encrypted, which twgd does not support", entry))
	}
	m.entry, m.header, m.batch = entry, f.receipts[0].header, max(id.BatchIdx(), 0)
	m.partial, m.afterJump = m.batch+1 < id.BatchSize(), m.afterJump || f.receipts[0].jump
	if f.receipts[0].jump = false; !m.partial {
		f.receipts = f.receipts[1:]
	}
	if id.BatchIdx() < 0 {
		m.firstChunk = new(control.Entry)
		*m.firstChunk, err = control.FirstChunk(id.Serialize())
	}
	m.fill(f.held)
	f.held = nil
	return m, err
}

func (m *message) fill(from apache.Message) {
	m.Metadata = control.Metadata{Key: from.Key(), OrderingKey: from.OrderingKey(), Properties: from.Properties(),
		PublishTime: from.PublishTime().UnixMilli(), EventTime: from.EventTime().UnixMilli(), SchemaVersion: from.SchemaVersion()}
	m.index = from.Index()
	if m.value = from.Payload(); !from.IsNullValue() && (m.value == nil || m.header.Empty) { // the client does not decompress an empty value
		m.value = []byte{}
	}
}

func (f *feed) close() { f.end(context.Canceled) }
