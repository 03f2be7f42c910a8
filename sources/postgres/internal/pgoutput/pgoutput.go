// Package pgoutput parses the messages of PostgreSQL's logical replication protocol, version 1, and the rows
// of COPY. Values stay in their text form, and refer to the parsed bytes.
package pgoutput

import (
	"bytes"
	"encoding/binary"
	"fmt"
)

// Kinds of message.
const (
	Begin    = 'B'
	Commit   = 'C'
	Describe = 'R'
	Insert   = 'I'
	Update   = 'U'
	Delete   = 'D'
	Truncate = 'T'

	origin   = 'O'
	typeName = 'Y'
)

// Kinds of value.
const (
	Null      = 'n'
	Unchanged = 'u' // a large value that an update did not change, and that the log does not have
	Text      = 't'
)

// Epoch is 2000-01-01, from which the protocol counts its times, in microseconds since 1970.
const Epoch = 946_684_800_000_000

// Value is one column of a row.
type Value struct {
	Kind byte
	Text []byte
}

// Relation describes the columns of the changes that follow it.
type Relation struct {
	OID uint32
	// Full means REPLICA IDENTITY FULL. All columns are then flagged as Key.
	Full    bool
	Columns []Column
}

// Column is a published column.
type Column struct {
	Name     string
	Type     uint32
	Modifier int32 // such as a precision; -1 if there is none
	Key      bool
}

// Message is a parsed message. Only the fields of its Kind are valid.
type Message struct {
	Kind byte

	LSN  LSN    // Begin: the start of the commit record. Commit: its end.
	Time int64  // Begin, Commit: the time of the commit, in microseconds since 1970
	XID  uint32 // Begin

	Relation *Relation // Describe; it stays valid

	Table    uint32  // Insert, Update, Delete
	HasOld   bool    // Old has the row before the change, or only its key with the other columns null
	Old, New []Value // Old for Update and Delete, New for Insert and Update

	Tables []uint32 // Truncate
}

// Parse replaces m by the message in b. It reuses the slices of m, and allocates only for a Describe.
func (m *Message) Parse(b []byte) error {
	r := reader{rest: b}
	m.HasOld, m.Old, m.New, m.Tables = false, m.Old[:0], m.New[:0], m.Tables[:0]
	switch m.Kind = r.byte(); m.Kind {
	case Begin:
		m.LSN, m.Time, m.XID = LSN(r.uint64()), int64(r.uint64())+Epoch, r.uint32()
	case Commit:
		r.take(1 + 8) // flags, and the LSN that Begin had
		m.LSN, m.Time = LSN(r.uint64()), int64(r.uint64())+Epoch
	case Describe:
		m.Relation = r.relation()
	case Insert, Update, Delete:
		m.change(&r)
	case Truncate:
		n := r.uint32()
		for r.byte(); n > 0 && !r.failed; n-- {
			m.Tables = append(m.Tables, r.uint32())
		}
	case origin, typeName:
		return nil
	default:
		return fmt.Errorf("unexpected replication message %q", m.Kind)
	}
	if r.failed || len(r.rest) > 0 {
		return fmt.Errorf("malformed replication message %q", m.Kind)
	}
	return nil
}

func (m *Message) change(r *reader) {
	m.Table = r.uint32()
	part := r.byte()
	if m.HasOld = m.Kind != Insert && (part == 'K' || part == 'O'); m.HasOld {
		if m.Old = r.tuple(m.Old); m.Kind == Delete {
			return
		}
		part = r.byte()
	}
	if part != 'N' || m.Kind == Delete {
		r.fail()
	}
	m.New = r.tuple(m.New)
}

// ChangedTable returns the table of an Insert, Update or Delete, of which only the start is needed.
func ChangedTable(start []byte) (oid uint32, ok bool) {
	r := reader{rest: start}
	kind, oid := r.byte(), r.uint32()
	return oid, !r.failed && (kind == Insert || kind == Update || kind == Delete)
}

// reader returns zero values once it has failed.
type reader struct {
	rest   []byte
	failed bool
}

var zeros [8]byte

func (r *reader) fail() { r.rest, r.failed = nil, true }

func (r *reader) take(n uint32) (b []byte) {
	if uint64(n) > uint64(len(r.rest)) {
		r.fail()
		return zeros[:]
	}
	b, r.rest = r.rest[:n:n], r.rest[n:]
	return b
}

func (r *reader) byte() byte     { return r.take(1)[0] }
func (r *reader) uint16() uint16 { return binary.BigEndian.Uint16(r.take(2)) }
func (r *reader) uint32() uint32 { return binary.BigEndian.Uint32(r.take(4)) }
func (r *reader) uint64() uint64 { return binary.BigEndian.Uint64(r.take(8)) }

func (r *reader) string() string {
	text, rest, found := bytes.Cut(r.rest, zeros[:1])
	if r.rest = rest; !found {
		r.fail()
	}
	return string(text)
}

func (r *reader) relation() *Relation {
	rel := &Relation{OID: r.uint32()}
	_, _ = r.string(), r.string() // the names, which may have changed since
	rel.Full = r.byte() == 'f'
	for n := r.uint16(); n > 0 && !r.failed; n-- {
		rel.Columns = append(rel.Columns, Column{Key: r.byte()&1 != 0, Name: r.string(), Type: r.uint32(), Modifier: int32(r.uint32())})
	}
	return rel
}

func (r *reader) tuple(row []Value) []Value {
	for n := r.uint16(); n > 0 && !r.failed; n-- {
		switch kind := r.byte(); kind {
		case Text:
			row = append(row, Value{Text, r.take(r.uint32())})
		case Null, Unchanged:
			row = append(row, Value{Kind: kind})
		default:
			r.fail()
		}
	}
	return row
}
