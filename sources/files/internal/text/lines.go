package text

import (
	"bytes"
	"errors"
	"io"
	"slices"
)

// ErrTooLong means that a line, or the lines since Hold, exceed the limit.
var ErrTooLong = errors.New("line too long")

// Position is a place between two records.
type Position struct {
	Offset int64 // bytes of uncompressed text, or rows of a binary format
	Line   int64 // line terminators before Offset
}

// Lines reads physical lines.
type Lines struct {
	r        io.Reader
	encoding Encoding
	limit    int
	err      error // of r

	buf     []byte
	next    int // in buf
	at      Position
	held    bool
	heldAt  Position
	ended   bool
	scratch []byte
}

// NewLines reads from r, which is at the position at. limit is the longest line in bytes, and
// buffer the initial size of the read buffer.
func NewLines(r io.Reader, e Encoding, at Position, limit, buffer int) *Lines {
	return &Lines{r: r, encoding: e, at: at, limit: limit, buf: make([]byte, 0, max(buffer, 16))}
}

// Position returns the start of the next line.
func (l *Lines) Position() Position { return l.at }

// Terminated reports whether the last line had a terminator.
func (l *Lines) Terminated() bool { return l.ended }

// Hold remembers the position for Rewind, until Release.
func (l *Lines) Hold() { l.held, l.heldAt = true, l.at }

// Release ends a Hold.
func (l *Lines) Release() { l.held = false }

// Rewind returns to the position of Hold, and releases it.
func (l *Lines) Rewind() { l.next, l.at, l.held = l.keepFrom(), l.heldAt, false }

func (l *Lines) keepFrom() int {
	if l.held {
		return l.next - int(l.at.Offset-l.heldAt.Offset)
	}
	return l.next
}

// Next returns a line in UTF-8, with its terminator and without a byte order mark. It is valid
// until the next call. The rest of the input is a line only if the reader ends with io.EOF.
func (l *Lines) Next() ([]byte, error) {
	unit := len(l.encoding.lf)
	for searched := 0; ; {
		rest := l.buf[l.next:]
		i := l.encoding.lineEnd(rest[searched:], l.err != nil)
		n := len(rest)
		if i >= 0 {
			n = searched + i
		}
		switch {
		case l.next-l.keepFrom()+n > l.limit:
			return nil, ErrTooLong
		case i >= 0 || l.err == io.EOF && n > 0:
			l.next, l.at.Offset, l.ended = l.next+n, l.at.Offset+int64(n), i >= 0
			if l.ended {
				l.at.Line++
			}
			return bytes.TrimPrefix(l.encoding.decode(rest[:n], &l.scratch), []byte(BOM)), nil
		case l.err != nil:
			return nil, l.err
		}
		searched = max(n-n%unit-unit, 0) // the last unit may be an undecided carriage return
		l.fill()
	}
}

func (l *Lines) fill() {
	if from := l.keepFrom(); from > 0 {
		l.buf, l.next = l.buf[:copy(l.buf, l.buf[from:])], l.next-from
	}
	if len(l.buf) == cap(l.buf) {
		l.buf = slices.Grow(l.buf, len(l.buf))
	}
	var n int
	n, l.err = l.r.Read(l.buf[len(l.buf):cap(l.buf)])
	l.buf = l.buf[:len(l.buf)+n]
}

// Split returns the lines of a text, without their terminators.
func Split(b []byte) [][]byte {
	eol := []byte("\n")
	if !bytes.Contains(b, eol) {
		eol = []byte("\r")
	}
	lines := bytes.Split(Trim(b), eol)
	for i, line := range lines {
		lines[i] = Trim(line)
	}
	return lines
}

// Trim removes a line's terminator.
func Trim(line []byte) []byte {
	for len(line) > 0 && (line[len(line)-1] == '\n' || line[len(line)-1] == '\r') {
		line = line[:len(line)-1]
	}
	return line
}
