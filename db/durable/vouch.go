package durable

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"countersign/internal/deadline"
)

const (
	// checkEvery is how long a connection relies on its last check of the server. A reload can change the settings.
	checkEvery = time.Second
	// checkUnconfirmedEvery is the same for an [Unconfirmed] read, which only needs to leave a read-only server.
	checkUnconfirmedEvery = 5 * time.Second
	// confirmTimeout bounds the wait for the standby.
	confirmTimeout = 5 * time.Second
)

const (
	isReadOnly = `current_setting('transaction_read_only')::bool`
	checkSQL   = `SELECT ` + isReadOnly + `, current_setting('synchronous_standby_names') <> '' AND NOT pg_is_in_recovery(),
		current_setting('synchronous_commit') IN ('on', 'remote_apply') AND current_setting('client_min_messages') <> 'error'`

	// A commit waits for the standby only if its transaction wrote WAL. A logical message is WAL that needs no table, lock
	// or privilege. The server's settings must neither skip the wait nor hide the warning that it was cancelled.
	confirmSQL = `SELECT set_config('synchronous_commit', 'on', true), set_config('client_min_messages', 'warning', true),
		pg_logical_emit_message(true, 'countersign', '')`
)

// vouch returns nil if the response that just ended may be passed on.
func (g *guard) vouch() error {
	exempt, every := g.unconfirmed && g.tx.onlyRead(), checkEvery
	if exempt {
		every = checkUnconfirmedEvery
	}
	if now().Sub(g.checkedAt) >= every {
		if err := g.checkServer(); err != nil {
			return err
		}
	}
	if !g.executed || !g.confirming() {
		return nil
	}
	if g.commitsWait && (exempt || g.tx.confirmedItself()) {
		return nil
	}
	return g.confirm()
}

// checkServer learns whether the server has a synchronous standby. It fails if the server has turned read-only, because
// another server may have newer data.
func (g *guard) checkServer() error {
	reply, err := g.query(checkSQL)
	if err != nil {
		return err
	}
	if len(reply.row) != 3 {
		return errInterrupted
	}
	readOnly, synchronous := string(reply.row[0]) == "t", string(reply.row[1]) == "t"
	if !readOnly {
		g.pool.wasWritable.Store(true)
		g.pool.readOnlyAt.unset()
	} else if g.pool.wasWritable.Load() {
		g.pool.readOnlyAt.set()
		return ErrReadOnly
	}
	g.checkedAt, g.synchronous, g.commitsWait = now(), synchronous, string(reply.row[2]) == "t"
	g.pool.synchronous.Store(synchronous)
	if !synchronous {
		g.pool.unconfirmedSince.unset()
	}
	return nil
}

// confirm waits until the standby has all that was committed on the server so far. After an error, pgx closes the
// connection and cancels the wait.
func (g *guard) confirm() error {
	g.pool.unconfirmedSince.setIfUnset()
	timeout := time.AfterFunc(deadline.Of(confirmTimeout), func() { _ = g.conn.SetReadDeadline(now()) })
	reply, err := g.query(confirmSQL)
	switch inTime := timeout.Stop(); {
	case !inTime, reply.warned:
		return ErrNotReplicated
	case err != nil:
		return err
	}
	g.pool.unconfirmedSince.unset()
	return nil
}

// reply is the response to a statement of the guard.
type reply struct {
	row [][]byte
	// warned means that Postgres sent a warning. That is how it reports a commit whose wait was cancelled.
	warned bool
}

// query runs a statement that pgx does not see. Notifications and changed settings that arrive meanwhile go on to pgx.
func (g *guard) query(sql string) (r reply, err error) {
	request, err := (&pgproto3.Query{String: sql}).Encode(nil)
	if err != nil {
		return r, err
	}
	if _, err := g.out.Write(request); err != nil {
		return r, err
	}
	for {
		message, err := g.readMessage()
		if err != nil {
			return r, err
		}
		switch body := message[headerSize:]; message[0] {
		case readyForQuery:
			return r, nil
		case errorResponse:
			return r, g.explain(body)
		case notification, parameterStatus:
			g.pending.Write(message)
		case noticeResponse:
			var notice pgproto3.NoticeResponse
			if notice.Decode(body) != nil || notice.SeverityUnlocalized == "WARNING" {
				r.warned = true
			}
		case dataRow:
			var row pgproto3.DataRow
			if err := row.Decode(body); err != nil {
				return r, err
			}
			r.row = row.Values
		}
	}
}

func (g *guard) readMessage() ([]byte, error) {
	_, size, err := g.peekHeader()
	if err != nil {
		return nil, err
	}
	if size < headerSize || size > maxHeld {
		return nil, errors.New("the database sent a message of an impossible size")
	}
	message := make([]byte, size)
	_, err = io.ReadFull(g.in, message)
	return message, err
}

// explain turns an error of the guard's statement into an [Outage]. It must not be a *pgconn.PgError, which would tell
// the caller that its own transaction was rolled back.
func (g *guard) explain(body []byte) error {
	var refusal pgproto3.ErrorResponse
	if err := refusal.Decode(body); err != nil {
		return err
	}
	g.noteError(refusal.Code)
	outage := errInterrupted
	switch refusal.Code {
	case codeReadOnly:
		outage = ErrReadOnly
	case codeDiskFull:
		outage = ErrDiskFull
	case codeInsufficientPrivilege, codeUndefinedFunction:
		outage = errCannotConfirm
	}
	return fmt.Errorf("%w: %s (SQLSTATE %s)", outage, refusal.Message, refusal.Code)
}
