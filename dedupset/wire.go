package dedupset

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"
)

// docs/internals/formats/dedup.md describes commands, replies and the answer to a query.

// format is the first byte of every command.
const format = 1

// Kinds of commands.
const (
	opDeclare = 1
	opClaim   = 2
)

// Limits of a declaration. Values beyond them are replaced by the nearest allowed one, in the same
// way on all replicas.
const (
	MinWindow  = time.Second
	MaxWindow  = 24 * time.Hour
	MinEntries = 1_000
	MaxEntries = 500_000_000
	MaxStream  = 255   // maximum length of a stream's name
	MaxSets    = 1_024 // maximum number of sets in a table
)

// rowSize is the size of a row: content hash (16 bytes) and the tail of the claiming record's id
// (8).
const rowSize = 24

const (
	tailAt = 16 // position of the tail in a row
	// maxCommand is the maximum size of a command: a log entry of 256 KiB minus its own head of 10
	// bytes.
	maxCommand = 256<<10 - 10
	heldSize   = 2 + 8
)

// Code is the first byte of every reply.
type Code byte

// Codes of replies.
const (
	OK         Code = 0
	Undeclared Code = 1 // the set does not exist or has another key: declare it and claim again
	Malformed  Code = 2 // this version of the program does not know the command
	Full       Code = 3 // there are MaxSets sets
)

func (c Code) String() string {
	switch c {
	case OK:
		return "ok"
	case Undeclared:
		return "undeclared"
	case Malformed:
		return "malformed"
	case Full:
		return "full"
	}
	return fmt.Sprintf("code %d", byte(c))
}

// Held is a row whose content another record holds.
type Held struct {
	Row int     // index of the row in the claim
	By  [8]byte // tail of the holder's id
}

// Declare returns the command that creates a stream's set or changes its window and cap. check is
// the first 8 bytes of the SHA-256 of the key for content hashes. If it differs from the set's, the
// set is emptied, because its hashes were made with another key. The command may be repeated. A
// stream's name must have 1 to MaxStream bytes.
func Declare(stream string, check [8]byte, window time.Duration, entries int64) []byte {
	out := head(opDeclare, stream, check, 16)
	out = binary.BigEndian.AppendUint64(out, uint64(window))
	return binary.BigEndian.AppendUint64(out, uint64(entries))
}

// Claim returns the command that claims contents for records. It may be repeated, because a record
// keeps what it holds. It returns an error if there are more rows than MaxRows.
func Claim(stream string, check [8]byte, rows [][rowSize]byte) ([]byte, error) {
	if most := MaxRows(stream); len(rows) > most {
		return nil, fmt.Errorf("claim of %d rows for stream %q exceeds the limit of %d", len(rows), stream, most)
	}
	out := head(opClaim, stream, check, len(rows)*rowSize)
	for i := range rows {
		out = append(out, rows[i][:]...)
	}
	return out, nil
}

// MaxRows returns the maximum number of rows in a claim of a stream, or 0 if its name is too long.
func MaxRows(stream string) int {
	if len(stream) > MaxStream {
		return 0
	}
	return (maxCommand - headSize(stream)) / rowSize
}

func headSize(stream string) int { return 2 + 2 + len(stream) + 8 }

func head(op byte, stream string, check [8]byte, more int) []byte {
	out := make([]byte, 0, headSize(stream)+more)
	out = append(out, format, op)
	out = binary.BigEndian.AppendUint16(out, uint16(min(len(stream), 1<<16-1)))
	out = append(out, stream...)
	return append(out, check[:]...)
}

// command is a decoded command. Its kind decides which fields are set.
type command struct {
	op      byte
	stream  []byte // aliases the command
	check   [8]byte
	window  time.Duration
	entries int64
	rows    []byte // complete rows; aliases the command
}

func parseCommand(cmd []byte) (c command, ok bool) {
	if len(cmd) < 4 || len(cmd) > maxCommand || cmd[0] != format {
		return c, false
	}
	n, rest := int(binary.BigEndian.Uint16(cmd[2:])), cmd[4:]
	if n == 0 || n > MaxStream || len(rest) < n+8 {
		return c, false
	}
	c.op, c.stream, c.check = cmd[1], rest[:n], [8]byte(rest[n:])
	rest = rest[n+8:]
	switch c.op {
	case opDeclare:
		return c.terms(rest)
	case opClaim:
		c.rows = rest
		return c, len(rest)%rowSize == 0
	}
	return c, false
}

// terms parses window and cap, and moves them into the allowed range.
func (c command) terms(b []byte) (command, bool) {
	if len(b) != 16 {
		return c, false
	}
	c.window = min(max(time.Duration(binary.BigEndian.Uint64(b)), MinWindow), MaxWindow)
	c.entries = min(max(int64(binary.BigEndian.Uint64(b[8:])), MinEntries), MaxEntries)
	return c, true
}

// errReply means that a reply is invalid.
var errReply = errors.New("invalid reply from the dedup table")

// ParseReply parses the reply to a claim with that many rows. It returns the rows that another
// record holds, in order. If the code is not OK, nothing is known about the rows.
func ParseReply(reply []byte, rows int) (held []Held, code Code, err error) {
	if len(reply) == 0 {
		return nil, 0, errReply
	}
	if code = Code(reply[0]); code != OK {
		return nil, code, nil
	}
	for b := reply[1:]; len(b) > 0; b = b[heldSize:] {
		if len(b) < heldSize {
			return nil, 0, errReply
		}
		h := Held{Row: int(binary.BigEndian.Uint16(b)), By: [8]byte(b[2:])}
		if h.Row >= rows || len(held) > 0 && h.Row <= held[len(held)-1].Row {
			return nil, 0, errReply
		}
		held = append(held, h)
	}
	return held, OK, nil
}

// Terms are the terms with which a set is declared.
type Terms struct {
	Window  time.Duration
	Entries int64
}

// ParseDeclared parses the reply to a declaration: the current terms and the former ones. before is
// zero if the set did not exist or had another key.
func ParseDeclared(reply []byte) (now, before Terms, code Code, err error) {
	if len(reply) == 0 {
		return now, before, 0, errReply
	}
	if code = Code(reply[0]); code != OK {
		return now, before, code, nil
	}
	if len(reply) != 1+4*8 {
		return now, before, 0, errReply
	}
	u := func(i int) uint64 { return binary.BigEndian.Uint64(reply[1+8*i:]) }
	now = Terms{Window: time.Duration(u(0)), Entries: int64(u(1))}
	before = Terms{Window: time.Duration(u(2)), Entries: int64(u(3))}
	return now, before, OK, nil
}

func declared(now, before Terms) []byte {
	out := make([]byte, 0, 1+4*8)
	out = append(out, byte(OK))
	for _, v := range []uint64{uint64(now.Window), uint64(now.Entries), uint64(before.Window), uint64(before.Entries)} {
		out = binary.BigEndian.AppendUint64(out, v)
	}
	return out
}

// appendHeld appends a row that another record holds to the reply to a claim.
func appendHeld(reply []byte, row int, by []byte) []byte {
	return append(binary.BigEndian.AppendUint16(reply, uint16(row)), by...)
}
