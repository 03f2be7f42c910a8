package postgres

import (
	"context"
	"sync"

	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/driver"
	"github.com/stream-arrow/twgd/sources/postgres/internal/envelope"
	"github.com/stream-arrow/twgd/sources/postgres/internal/pgoutput"
)

// tableLog is a session's end of a table's log.
type tableLog struct {
	reader *reader
	cursor cursor // after the last added record
	sent   cursor // after the last piece
	gap    string // for the next piece

	copying *tableCopy // nil unless its copy is unfinished

	begun, ended bool // a piece has been sent; the last one had End

	// The next piece, while it is assembled.
	count, size int
	records     []sources.Record
	bytes       []byte
}

// recordOverhead is roughly the memory of a record besides its key and value.
const recordOverhead = 200

// outbox collects the records of all tables, and turns them into pieces. One goroutine uses it.
type outbox struct {
	logs    []*tableLog
	ledger  ledger
	encoded []byte
	entries []entry
}

// entry is a record in outbox.encoded.
type entry struct {
	log           *tableLog
	keySize, size int
	millis        int64
	headers       []sources.Header
}

func (o *outbox) add(ctx context.Context, to *tableLog, e *envelope.Encoder, commit envelope.Commit, c *envelope.Change) error {
	encoded, keySize, headers, err := e.Append(ctx, o.encoded, commit, c)
	if err != nil {
		return err
	}
	size := len(encoded) - len(o.encoded)
	o.encoded, o.entries = encoded, append(o.entries, entry{to, keySize, size, commit.Time / 1000, headers})
	to.count, to.size = to.count+1, to.size+size
	return nil
}

func (o *outbox) full() bool {
	return len(o.encoded)+recordOverhead*len(o.entries) >= driver.PieceBytes
}

// assemble moves the records to their logs, with two allocations for each log.
func (o *outbox) assemble() {
	rest := o.encoded
	for i := range o.entries {
		e := &o.entries[i]
		l := e.log
		if l.records == nil {
			l.records, l.bytes = make([]sources.Record, 0, l.count), make([]byte, l.size)
		}
		copy(l.bytes, rest[:e.size])
		r := sources.Record{Value: l.bytes[e.keySize:e.size:e.size], Headers: e.headers, Timestamp: e.millis, TimestampType: sources.TimestampCreate}
		if e.keySize > 0 {
			r.Key = l.bytes[:e.keySize:e.keySize]
		}
		l.records, l.bytes, rest = append(l.records, r), l.bytes[e.size:], rest[e.size:]
	}
	if o.encoded, o.entries = o.encoded[:0], o.entries[:0]; cap(o.encoded) > 4*driver.PieceBytes {
		o.encoded = nil
	}
}

// flush sends a piece to each log that has news. All commits before complete have been added. end is Piece.End.
func (o *outbox) flush(ctx context.Context, complete pgoutput.LSN, end bool) error {
	o.assemble()
	for _, l := range o.logs {
		end := end && (l.copying == nil || l.copying.looksUp)
		if l.copying != nil {
			complete = l.copying.hold(complete)
		}
		piece := driver.Piece{Records: l.records, Gap: l.gap, End: end}
		if l.records != nil || l.cursor != l.sent {
			piece.Cursor, piece.Done = l.cursor.String(), o.ledger.piece()
		} else if l.begun && (l.ended || !end) {
			continue
		}
		l.sent, l.begun, l.ended = l.cursor, true, end
		l.gap, l.count, l.size, l.records, l.bytes = "", 0, 0, nil, nil
		select {
		case l.reader.pieces <- piece:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	o.ledger.reach(complete)
	return nil
}

// ledger tracks the position before which raw has all commits. It is safe for concurrent use.
type ledger struct {
	mu      sync.Mutex
	pending []*pendingPiece // from the oldest piece that is not stored
	durable pgoutput.LSN
	stored  int64 // pieces so far
}

type pendingPiece struct {
	stored  bool
	reaches pgoutput.LSN // once it and all earlier pieces are stored
}

// piece returns the Done function of the next piece.
func (l *ledger) piece() func(stored bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := &pendingPiece{}
	l.pending = append(l.pending, p)
	return func(stored bool) {
		l.mu.Lock()
		defer l.mu.Unlock()
		for p.stored = stored; len(l.pending) > 0 && l.pending[0].stored; l.pending = l.pending[1:] {
			l.durable, l.stored = max(l.durable, l.pending[0].reaches), l.stored+1
		}
	}
}

// reach notes that the pieces so far have all commits before a position.
func (l *ledger) reach(position pgoutput.LSN) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := len(l.pending); n > 0 {
		l.pending[n-1].reaches = max(l.pending[n-1].reaches, position)
	} else {
		l.durable = max(l.durable, position)
	}
}

func (l *ledger) state() (durable pgoutput.LSN, stored int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.durable, l.stored
}

// settled reports whether raw has all pieces so far.
func (l *ledger) settled() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.pending) == 0
}
