package durable

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"time"
)

// The types of the backend messages that a guard tells apart. See "Message Formats" in the Postgres manual.
const (
	commandComplete = 'C'
	dataRow         = 'D'
	description     = 't' // of the parameters of a prepared statement
	errorResponse   = 'E'
	noticeResponse  = 'N'
	notification    = 'A'
	parameterStatus = 'S'
	readyForQuery   = 'Z'
)

const (
	// headerSize covers a message's type and length. The body of ReadyForQuery is one more byte, the transaction status.
	headerSize    = 5
	noTransaction = 'I'

	readBufferSize = 32 << 10
	// maxHeld bounds the part of a response that is held back. The rows of a longer one pass early, but its end still
	// waits, and pgx reports an error there.
	maxHeld = 64 << 10
)

// guard is the reader from which pgx gets the messages of one connection. When a response leaves the session outside a
// transaction, the guard runs its own statements before it passes the response on. The session is idle then, because pgx
// reads each response to its end before it sends another request.
type guard struct {
	pool *poolState
	in   *bufio.Reader
	out  io.Writer
	conn net.Conn // nil until start

	// The result of the last check of the server.
	checkedAt   time.Time
	synchronous bool
	commitsWait bool // the session's commits wait for a standby, and warn if that wait is cancelled

	unconfirmed bool // the connection was acquired with an [Unconfirmed] context
	tx          transaction

	// pending has the bytes that pgx has not read yet. It may read the first released of them.
	pending  bytes.Buffer
	released int

	unread     int  // bytes of the current message that have not been received
	responding bool // a response has begun and not ended
	executed   bool // that response has the result of a statement
	prepared   bool // that response describes a prepared statement

	refusedWrite bool  // a statement failed because the server is read-only
	failed       error // ends the connection
}

func newGuard(pool *poolState, r io.Reader, w io.Writer) *guard {
	return &guard{pool: pool, in: bufio.NewReaderSize(r, readBufferSize), out: w}
}

// start ends the setup of the connection, during which the guard passes everything on.
func (g *guard) start(conn net.Conn) { g.conn = conn }

// confirming reports whether responses must wait for the standby.
func (g *guard) confirming() bool { return g.synchronous && g.pool.confirms }

// Read implements [io.Reader]. It can be called again after a timeout, as pgx does while it waits for notifications.
func (g *guard) Read(p []byte) (int, error) {
	if g.failed != nil {
		return 0, g.failed
	}
	for g.released == 0 {
		if err := g.receive(); err != nil {
			return 0, err
		}
		holding := g.confirming() && g.responding
		if !holding || g.pending.Len() >= maxHeld {
			g.released = g.pending.Len()
		}
	}
	n, err := g.pending.Read(p[:min(len(p), g.released)])
	g.released -= n
	return n, err
}

// receive moves a message, or the part of it that has arrived, to pending.
func (g *guard) receive() error {
	if g.unread == 0 {
		kind, size, err := g.peekHeader()
		if err != nil {
			return err
		}
		if kind == readyForQuery {
			return g.endResponse()
		}
		if err := g.note(kind, size); err != nil {
			return err
		}
		g.unread = size
		g.responding = g.responding || !isUnsolicited(kind)
		g.executed = g.executed || kind == commandComplete || kind == errorResponse
		g.prepared = g.prepared || kind == description
	}
	if _, err := g.in.Peek(1); err != nil {
		return err
	}
	part, _ := g.in.Peek(min(g.unread, g.in.Buffered())) // it is buffered, so this cannot fail
	g.pending.Write(part)
	g.unread -= len(part)
	_, err := g.in.Discard(len(part))
	return err
}

// note records what the next message says about the transaction.
func (g *guard) note(kind byte, size int) error {
	switch kind {
	case commandComplete:
		message, err := g.in.Peek(size) // a tag is short
		if err != nil {
			return err
		}
		g.tx.noteCommand(message[min(headerSize, len(message)):])
	case errorResponse:
		g.tx.irregular = true
	case noticeResponse:
		g.tx.warned = true
	}
	return nil
}

// peekHeader returns the type of the next message, and its size with the header.
func (g *guard) peekHeader() (kind byte, size int, err error) {
	header, err := g.in.Peek(headerSize)
	if err != nil {
		return 0, 0, err
	}
	return header[0], 1 + int(binary.BigEndian.Uint32(header[1:])), nil
}

// isUnsolicited reports whether Postgres may send this type of message between responses.
func isUnsolicited(kind byte) bool {
	return kind == notification || kind == parameterStatus || kind == noticeResponse
}

// endResponse receives ReadyForQuery. Outside a transaction, it vouches for the response or fails the connection.
func (g *guard) endResponse() error {
	var ready [headerSize + 1]byte
	peeked, err := g.in.Peek(len(ready))
	if err != nil {
		return err
	}
	copy(ready[:], peeked)
	if _, err := g.in.Discard(len(ready)); err != nil {
		return err
	}
	idle := g.conn != nil && ready[headerSize] == noTransaction
	onlyPrepared := g.prepared && !g.executed // a statement of the guard would drop an unnamed prepared statement
	if idle && !onlyPrepared {
		g.failed = g.vouch()
		if g.failed != nil {
			return g.failed
		}
	}
	if ready[headerSize] == noTransaction {
		g.tx = transaction{}
	}
	g.responding, g.executed, g.prepared = false, false, false
	g.pending.Write(ready[:])
	return nil
}

// noteError remembers the errors that say something about the server.
func (g *guard) noteError(code string) {
	switch code {
	case codeReadOnly:
		g.refusedWrite = true
	case codeDiskFull:
		g.pool.diskFullAt.set()
	}
}
