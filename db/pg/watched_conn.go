package pg

import (
	"net"
	"sync/atomic"
	"time"
)

// watchedConn is a connection to Postgres that detects overdue responses.
type watchedConn struct {
	net.Conn

	// These are set before the connection is used. They stay zero for a connection that only cancels a statement.
	session session
	pooled  bool // the session belongs to a pooler, which reuses it for other clients
	overdue *time.Timer

	awaiting, reading atomic.Bool // nothing was read since the last write; a Read is in progress
	late              atomic.Bool // a Read was still waiting after responseTimeout
	bytesRead         atomic.Int64
	closed            atomic.Bool
}

// Write starts the timer after the write, because a large batch may take long to send.
func (w *watchedConn) Write(b []byte) (int, error) {
	if w.overdue != nil {
		w.overdue.Stop()
		w.late.Store(false)
		w.awaiting.Store(true)
		defer w.overdue.Reset(responseTimeout)
	}
	return w.Conn.Write(b)
}

// Read treats any received byte as the response.
func (w *watchedConn) Read(b []byte) (int, error) {
	w.reading.Store(true)
	n, err := w.Conn.Read(b)
	w.reading.Store(false)
	if n > 0 {
		w.awaiting.Store(false)
		w.bytesRead.Add(int64(n))
	}
	return n, err
}

// Close closes the connection, which fails a blocked Read.
func (w *watchedConn) Close() error {
	w.closed.Store(true)
	return w.Conn.Close()
}

// watch calls onOverdue repeatedly while a response is overdue.
func (w *watchedConn) watch(onOverdue func()) {
	w.overdue = time.AfterFunc(time.Hour, func() {
		if w.closed.Load() || !w.awaiting.Load() {
			return
		}
		w.overdue.Reset(checkInterval)
		if w.reading.Load() {
			w.late.Store(true)
			onOverdue()
		}
	})
	w.overdue.Stop()
}

func (w *watchedConn) isLate() bool { return w.awaiting.Load() && w.late.Load() && !w.closed.Load() }
