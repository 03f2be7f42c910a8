package broker

import (
	"errors"
	"fmt"
	"time"

	"github.com/stream-arrow/twgd/sources/driver"
)

const (
	singlyAfter = 2 // failed connections, after which messages are taken one at a time
	wornAfter   = 3 // returns of a message, which have the same effect
	pauseAfter  = 3 // failed single deliveries, after which the source waits

	firstPause   = 30 * time.Second
	longestPause = 30 * 24 * time.Hour
)

// wornMark precedes the cursor while failures.worn is set. The next process could not tell that from its
// first message, because the one that was returned last goes behind others with fewer returns. The
// cursor remains a number.
const wornMark = "+"

// failures limits what failing connections cost. A broker counts a delivery for every message that a
// connection has not acknowledged, and drops a message that has had too many. A message that ends each
// connection would thus take all prefetched ones with it, and so would a loop of restarts.
type failures struct {
	connections int // since a message last arrived for the first time
	singles     int // connections that ended on their only message, since any message last arrived

	// worn says that a message with wornAfter returns has arrived since the last new one. Unlike the
	// counts above, that also shows the connections of earlier processes and other nodes.
	worn bool

	blocked error // why the source does not connect
	until   time.Time
}

// singly reports whether a connection must keep its prefetch of 1.
func (f *failures) singly() bool { return f.connections >= singlyAfter || f.worn }

// received notes a message that is passed on to raw. Brokers deliver returned messages first, so a new
// one shows that those of the failed connections have all been read.
func (f *failures) received(m Message) {
	f.singles = 0
	if m.Delivery != Redelivered {
		f.connections, f.worn = 0, false
	} else if m.worn() {
		f.worn = true
	}
}

// worn reports whether the broker has counted many returns. A first delivery may carry a count too,
// if its publisher has copied the headers of another message.
func (m *Message) worn() bool { return m.Delivery == Redelivered && m.Returns >= wornAfter }

// failed notes the end of a connection that was consuming. onDelivery says that a message may have
// been on its way. It returns the error to report.
func (f *failures) failed(err error, onDelivery bool, now time.Time) error {
	if errors.As(err, new(unreadableError)) {
		f.blocked, f.until = err, time.Time{}
		return err
	}
	if f.singly() && onDelivery {
		f.singles++
	}
	f.connections++
	if f.singles < pauseAfter || !onDelivery {
		return err
	}
	pause := firstPause
	for range f.singles - pauseAfter {
		pause = min(4*pause, longestPause)
	}
	f.until = now.Add(pause)
	f.blocked = driver.Blocked(fmt.Errorf("%w; this has ended %d connections on their first message, which stays in the queue: "+
		"look for the cause in the broker's log, move the message, and restart the node or wait for the next attempt at %s",
		err, f.singles, f.until.UTC().Format(time.RFC3339)))
	return f.blocked
}

// block returns an error while the source must not connect.
func (f *failures) block(now time.Time) error {
	if f.until.IsZero() || now.Before(f.until) {
		return f.blocked
	}
	return nil
}

// Unreadable marks an error that is caused by a message, which stays in the queue. The source does not
// connect again.
func Unreadable(err error) error { return driver.Blocked(unreadableError{err}) }

type unreadableError struct{ error }

// Suspect marks an error that a message may have caused, such as an internal error of the broker.
func Suspect(err error) error { return suspectError{err} }

type suspectError struct{ error }

func isSuspect(err error) bool { return errors.As(err, new(suspectError)) }
