package wal

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/stream-arrow/twgd/sources/postgres/internal/pgoutput"
)

// MaxMessage is the size of the largest message that a Stream returns whole.
const MaxMessage = 100 << 20

const (
	bufferSize = 256 << 10
	// The server sends each message on its own. After a read of less than shortRead, the next one waits for
	// gather, so that a system call returns many messages.
	shortRead = 32 << 10
	gather    = 2 * time.Millisecond

	writeWithin = 30 * time.Second
	frameHeader = 5  // kind and length
	dataHeader  = 25 // kind, two positions and a time
)

// Event is a message of the output plugin, or a keepalive if Data is nil.
type Event struct {
	Data []byte // valid until the next Fill
	Cut  bool   // Data is only the start of a message that exceeds MaxMessage
	Sent int64  // the server's clock, in microseconds since 1970

	// Of a keepalive:
	Position pgoutput.LSN // outside a transaction, all commits before it have been sent
	Urgent   bool         // the server waits for a status, as it does before a shutdown
}

// Stream receives the changes of a slot. One goroutine calls Fill and Next, and another may call Status and Abstain.
type Stream struct {
	conn       net.Conn
	buffer     []byte
	start, end int  // of the unread bytes
	discard    int  // bytes of a cut message that are still to come
	short      bool // of the last read
	started    bool
}

// Start takes over a connection, and asks for the commits at or after a position. It closes the connection
// if it fails.
func Start(ctx context.Context, c *pgconn.PgConn, slot, publication string, from pgoutput.LSN) (*Stream, error) {
	if err := c.SyncConn(ctx); err != nil {
		return nil, errors.Join(err, c.Close(ctx))
	}
	hijacked, err := c.Hijack()
	if err != nil {
		return nil, errors.Join(err, c.Close(ctx))
	}
	s := &Stream{conn: hijacked.Conn, buffer: make([]byte, bufferSize)}
	defer context.AfterFunc(ctx, func() { s.conn.Close() })()
	err = s.send(&pgproto3.Query{String: fmt.Sprintf("START_REPLICATION SLOT %s LOGICAL %s (proto_version '1', publication_names '%s')",
		identifier(slot), from, strings.ReplaceAll(identifier(publication), "'", "''"))})
	for err == nil && !s.started {
		if frame, _ := s.frame(); frame != nil {
			err = s.control(frame)
		} else {
			_, err = s.Fill(time.Second)
		}
	}
	if err != nil {
		s.conn.Close()
		return nil, fmt.Errorf("START_REPLICATION: %w", err)
	}
	return s, nil
}

// send writes messages at once.
func (s *Stream) send(messages ...pgproto3.FrontendMessage) (err error) {
	var b []byte
	for i := 0; i < len(messages) && err == nil; i++ {
		b, err = messages[i].Encode(b)
	}
	if err == nil {
		err = s.conn.SetWriteDeadline(time.Now().Add(writeWithin))
	}
	if err == nil {
		_, err = s.conn.Write(b)
	}
	return err
}

// Status confirms that the commits before a position are no longer needed, and asks for a keepalive.
func (s *Stream) Status(confirmed pgoutput.LSN) error { return s.send(status(confirmed, confirmed)) }

// Abstain is like Status, but leaves the connection without a flushed position. The server never chooses such a connection
// as a synchronous standby. If confirmed is 0, the slot stays where it is. A shutdown waits for stored instead.
func (s *Stream) Abstain(stored, confirmed pgoutput.LSN) error {
	if confirmed == 0 {
		return s.send(status(stored, 0))
	}
	return s.send(status(confirmed, confirmed), status(stored, 0))
}

func status(written, flushed pgoutput.LSN) *pgproto3.CopyData {
	b := []byte{'r'}
	for _, position := range []pgoutput.LSN{written, flushed, flushed} { // the last one is the applied position
		b = binary.BigEndian.AppendUint64(b, uint64(position))
	}
	b = binary.BigEndian.AppendUint64(b, uint64(time.Now().UnixMicro()-pgoutput.Epoch))
	return &pgproto3.CopyData{Data: append(b, 1)}
}

// size returns that of the next frame, as far as it is known.
func (s *Stream) size() int {
	if s.end-s.start < frameHeader {
		return frameHeader
	}
	return max(frameHeader, 1+int(binary.BigEndian.Uint32(s.buffer[s.start+1:])))
}

// wanted returns how much of the next frame is kept.
func (s *Stream) wanted() int {
	if size := s.size(); size <= MaxMessage {
		return size
	}
	return shortRead
}

// Fill reads once, and reports whether anything has arrived within the given time. Call it when Next has no event.
func (s *Stream) Fill(within time.Duration) (bool, error) {
	if size := max(s.wanted(), bufferSize); size > len(s.buffer) || size < len(s.buffer)/4 {
		unread := s.buffer[s.start:s.end]
		s.buffer = make([]byte, size)
		s.start, s.end = 0, copy(s.buffer, unread)
	} else if s.start > 0 {
		s.start, s.end = 0, copy(s.buffer, s.buffer[s.start:s.end])
	}
	if s.short && s.wanted() < shortRead && s.discard == 0 {
		time.Sleep(gather)
	}
	if err := s.conn.SetReadDeadline(time.Now().Add(within)); err != nil {
		return false, err
	}
	total := 0
	for {
		n, err := s.conn.Read(s.buffer[s.end:])
		s.end, total = s.end+n, total+n
		s.short = total < shortRead
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded), err != nil && total > 0:
			return total > 0, nil
		case err != nil:
			return false, fmt.Errorf("reading changes: %w", err)
		case !s.short || s.end == len(s.buffer) || !s.encrypted():
			return true, nil
		}
		// TLS returns one record for each call. With a past deadline, it returns those that it has already read.
		if err := s.conn.SetReadDeadline(time.Unix(1, 0)); err != nil {
			return false, err
		}
	}
}

func (s *Stream) encrypted() bool {
	_, ok := s.conn.(*tls.Conn)
	return ok
}

// frame returns the next frame, or nil if it has not arrived.
func (s *Stream) frame() (frame []byte, cut bool) {
	skipped := min(s.discard, s.end-s.start)
	s.start, s.discard = s.start+skipped, s.discard-skipped
	wanted := s.wanted()
	if s.end-s.start < wanted {
		return nil, false
	}
	frame, s.discard = s.buffer[s.start:s.start+wanted], s.size()-wanted
	s.start += wanted
	return frame, s.discard > 0
}

// Next returns the next event that has arrived, if there is one. It does not wait.
func (s *Stream) Next() (e Event, ok bool, err error) {
	for {
		frame, cut := s.frame()
		if frame == nil {
			return e, false, nil
		}
		switch b := frame[frameHeader:]; {
		case frame[0] != 'd':
			if err := s.control(frame); err != nil {
				return e, false, err
			}
		case len(b) > dataHeader && b[0] == 'w':
			return Event{Data: b[dataHeader:], Cut: cut, Sent: int64(binary.BigEndian.Uint64(b[17:])) + pgoutput.Epoch}, true, nil
		case len(b) == 18 && b[0] == 'k':
			return Event{Position: pgoutput.LSN(binary.BigEndian.Uint64(b[1:])), Urgent: b[17] != 0}, true, nil
		default:
			return e, false, errors.New("malformed replication data")
		}
	}
}

// control handles a frame without replication data.
func (s *Stream) control(frame []byte) error {
	switch frame[0] {
	case 'W':
		s.started = true
	case 'N', 'S': // a notice, or a changed setting
	case 'E':
		var response pgproto3.ErrorResponse
		if err := response.Decode(frame[frameHeader:]); err != nil {
			return err
		}
		return pgconn.ErrorResponseToPgError(&response)
	case 'c', 'C':
		return errors.New("the server is shutting down")
	default:
		return fmt.Errorf("unexpected message %q from the server", frame[0])
	}
	return nil
}

// Close waits briefly for the server to release the slot, by which time it has seen the last status. No other
// method may be running.
func (s *Stream) Close() {
	if s.send(&pgproto3.Terminate{}) == nil && s.conn.SetReadDeadline(time.Now().Add(time.Second)) == nil {
		_, _ = io.Copy(io.Discard, s.conn)
	}
	s.conn.Close()
}
