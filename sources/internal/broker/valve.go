package broker

import (
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// starvedAfter is how long a reader waits for a message before the valve assumes that none is buffered.
const starvedAfter = 100 * time.Millisecond

// valve is a connection that stops reading while the client library buffers too much. The protocols
// limit only the number of prefetched messages, not their size.
type valve struct {
	net.Conn
	limit int64

	buffered atomic.Int64  // bytes read minus bytes taken; an estimate
	waits    atomic.Uint64 // odd while the reader waits for a message
	broken   atomic.Bool   // a read has failed, or the connection is closed
	room     chan struct{}
	closed   chan struct{}
	closing  sync.Once
}

func newValve(conn net.Conn, limit int64) *valve {
	return &valve{Conn: conn, limit: limit, room: make(chan struct{}, 1), closed: make(chan struct{})}
}

func (v *valve) Read(p []byte) (int, error) {
	if v.buffered.Load() >= v.limit {
		if !v.awaitRoom() {
			return 0, net.ErrClosed
		}
		_ = v.SetReadDeadline(time.Now().Add(IdleTimeout)) // the broker was not silent; a failure shows in Read
	}
	n, err := v.Conn.Read(p)
	v.buffered.Add(int64(n))
	if err != nil {
		v.broken.Store(true)
	}
	return n, err
}

func (v *valve) awaitRoom() (open bool) {
	for v.buffered.Load() >= v.limit {
		before := v.waits.Load()
		select {
		case <-v.room:
		case <-v.closed:
			return false
		case <-time.After(starvedAfter):
			// One message exceeds the limit, or the estimate has drifted.
			if before%2 == 1 && v.waits.Load() == before {
				v.buffered.Store(0)
			}
		}
	}
	return true
}

// wait says that the reader has asked for a message. It must be followed by took.
func (v *valve) wait() { v.waits.Add(1) }

// took says that the reader got a message of n bytes, or none.
func (v *valve) took(n int64) {
	v.waits.Add(1)
	left := v.buffered.Add(-n)
	if left < 0 {
		v.buffered.Add(-left)
	}
	if left < v.limit && left+n >= v.limit {
		select {
		case v.room <- struct{}{}:
		default:
		}
	}
}

func (v *valve) Close() (err error) {
	v.closing.Do(func() {
		v.broken.Store(true)
		close(v.closed)
		err = v.Conn.Close()
	})
	return err
}
