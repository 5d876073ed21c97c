package stream

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"

	"countersign/approvals"
	"countersign/db/feed"
)

const (
	cursorVersion = 1
	// A cursor is the version, the database id, a transaction, a sequence number and an optional ticket id.
	txOffset     = 1 + len(Cursors{})
	seqOffset    = txOffset + 8
	ticketOffset = seqOffset + 8
	maxCursor    = 128
)

// Cursors encodes positions in the event history as opaque ids. Its value identifies the database, so that another
// database's cursors are refused. A cursor grants no access.
type Cursors [8]byte

// Encode returns the cursor of a position.
func (c Cursors) Encode(m feed.Mark) string {
	raw := append([]byte{cursorVersion}, c[:]...)
	raw = binary.BigEndian.AppendUint64(raw, uint64(m.Tx))  //nolint:gosec // never negative
	raw = binary.BigEndian.AppendUint64(raw, uint64(m.Seq)) //nolint:gosec // never negative
	return base64.RawURLEncoding.EncodeToString(append(raw, m.TicketID...))
}

// Decode returns the position of a cursor, or [feed.ErrNoHistory] if it is not a cursor of this database.
func (c Cursors) Decode(cursor string) (feed.Mark, error) {
	raw, err := base64.RawURLEncoding.Strict().DecodeString(cursor)
	if err != nil || len(raw) < ticketOffset || len(raw) > maxCursor || raw[0] != cursorVersion || !bytes.Equal(raw[1:txOffset], c[:]) {
		return feed.Mark{}, feed.ErrNoHistory
	}
	m := feed.Mark{
		Tx:       int64(binary.BigEndian.Uint64(raw[txOffset:])),  //nolint:gosec // checked below
		Seq:      int64(binary.BigEndian.Uint64(raw[seqOffset:])), //nolint:gosec // checked below
		TicketID: string(raw[ticketOffset:]),
	}
	if m.Tx < 0 || m.Seq < 0 || m.TicketID != "" && !approvals.ValidTicketID(m.TicketID) {
		return feed.Mark{}, feed.ErrNoHistory
	}
	return m, nil
}
