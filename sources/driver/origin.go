package driver

import (
	"context"
	"errors"
	"time"

	"github.com/stream-arrow/twgd/sources"
)

// Origin is a system that records are read from. Its methods are called from several goroutines.
type Origin interface {
	// Logs lists the logs that exist now. It is called before anything else, and again every
	// Options.Discover. A log that is no longer listed stops being read. After an error the driver
	// reports the source as unavailable and retries; logs that are being read continue.
	Logs(ctx context.Context) ([]Log, error)

	// Open starts reading a log after start.Cursor. A log has at most one open Reader. ctx lasts
	// until the Reader is closed. After an error the driver retries with backoff.
	Open(ctx context.Context, log Log, start Start) (Reader, error)

	// Close is called once, after all Readers are closed.
	Close() error
}

// Log is an ordered sequence of records. It becomes one partition in raw and in the sinks.
type Log struct {
	Topic  string // names the table's rows and the lake's folder; all logs of a topic share their columns
	Number int32
}

// Start is the position at which a Reader starts.
type Start struct {
	// Cursor is that of the last stored piece; empty if the log is new.
	Cursor string

	// Recent calls f with up to n of the log's latest stored records, oldest first. It includes
	// every piece of earlier Readers that was stored. A record is valid only during the call.
	Recent func(ctx context.Context, n int64, f func(*sources.Record)) error

	// Prefetch is for a Reader of an origin with many logs, whose pieces must not all be in memory at once.
	Prefetch *Prefetch
}

// Reader reads one log. One goroutine uses it.
type Reader interface {
	// Read returns the next piece. If nothing is available, it returns a piece with End set, unless
	// the previous one had it, and otherwise blocks until there is more or ctx ends. The driver
	// does not call Read while its read-ahead is full.
	//
	// After an error the driver waits for the earlier pieces to be stored, closes the Reader, and
	// opens a new one. Wrap an error with Blocked if an operator must act.
	Read(ctx context.Context) (Piece, error)

	// Close is called after the Done functions of all pieces.
	Close() error
}

// Piece is a part of a log that is stored atomically. The Reader must not modify it afterwards.
type Piece struct {
	// Records get their offsets from the driver, and the current time if they have no Timestamp.
	// Aim for at most PieceBytes.
	Records []sources.Record

	// Cursor is where reading continues after this piece: at most MaxCursor bytes, without user
	// data, because erasure does not remove it. If it is empty, the previous one is kept. A piece
	// with only a new cursor uses one offset.
	Cursor string

	// Gap, if not empty, is the reason why records before this piece are lost. It is recorded in raw, takes
	// one offset, and is reported by the log, the metrics and the audit.
	Gap string

	// End reports that the origin has nothing more at the moment. Otherwise Pending estimates the
	// remaining records for the lag; 0 means unknown. With End, a negative Pending says that the Reader
	// has not looked for too long, so the status shows the lag as unknown. Read may return End again to
	// change that.
	End     bool
	Pending int64

	// Done, if not nil, is called once, in the order of the pieces, and must not block. If stored is
	// true, this piece and all before it are durable in raw. If it is false, the outcome is unknown.
	Done func(stored bool)
}

// Limits of a piece, in bytes.
const (
	PieceBytes    = 1 << 20   // the recommended size; a single record or an atomic request may be larger
	MaxPieceBytes = 128 << 20 // a larger piece blocks its log
	MaxCursor     = 1 << 10
)

// Options describe an Origin.
type Options struct {
	Traits sources.Traits // the driver sets Numbered

	// ID identifies the origin for the life of the stream, and must not contain a secret. Raw refuses
	// another one, since its cursors would not apply.
	ID string

	// Leased means that all nodes list the same logs, and only one node may read each. Otherwise a node reads
	// every log that it lists; see sources.Deps.Slot.
	Leased bool
	// Together, with Leased, gives all logs one lease, for an origin that reads them over one connection.
	Together bool

	Discover time.Duration // interval between calls of Logs; 0 means 30 s
	Rate     float64       // records per second on this node; 0 means no limit
}

// ErrReopen is returned by Read to get a new Reader once the earlier pieces are stored. It is not
// reported, and causes no pause. The log has a lag until the new Reader returns a piece with End.
var ErrReopen = errors.New("the reader must be reopened")

// Blocked marks an error that needs an operator, such as refused credentials. The status shows the
// log or the source as blocked rather than waiting. The driver still retries.
func Blocked(err error) error {
	if err == nil {
		return nil
	}
	return blockedError{err}
}

type blockedError struct{ error }

func (e blockedError) Unwrap() error { return e.error }

func isBlocked(err error) bool { return errors.As(err, new(blockedError)) }
