package execution

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/auditlog"
	"countersign/db/pg"
	"countersign/db/tickets"
)

// Evidence returns the audit evidence that a caller can keep for a ticket. It does not query the database.
func (s *Store) Evidence(t approvals.Ticket) approvals.Evidence {
	return approvals.Evidence{Sequence: t.Version, Leaf: hex.EncodeToString(t.Head[:]), Checkpoint: s.currentStatus().checkpoint}
}

// EventEvidence returns the audit evidence for an event. It includes a receipt if the event ends a call.
func EventEvidence(s *Store, t approvals.Ticket, e audit.Entry) (approvals.Evidence, error) {
	out := approvals.Evidence{Sequence: e.Event.Seq, Leaf: hex.EncodeToString(e.Hash[:]), Checkpoint: s.currentStatus().checkpoint}
	if !endsCall(t, e.Event) {
		return out, nil
	}
	var err error
	out.Receipt, err = audit.NewReceipt(t, e.Event, e.Hash).Sign(s.signer, s.currentStatus().certificate)
	return out, err
}

// endsCall reports whether an event records the outcome of a call that was, or may have been, sent.
func endsCall(t approvals.Ticket, e approvals.Event) bool {
	switch e.Type { //nolint:exhaustive // the others end no call
	case approvals.EventSucceeded, approvals.EventFailed, approvals.EventOutcomeUnknown, approvals.EventResolved:
		return !t.ExecutionStartedAt.IsZero()
	}
	return false
}

// ReceiptBefore returns the receipt that is sent to the upstream with the call, as a header value. t must be the ticket
// right after its send intent was committed.
func (s *Store) ReceiptBefore(t approvals.Ticket) (string, error) {
	e := approvals.Event{TicketID: t.ID, Seq: t.Version, Type: approvals.EventExecuting, At: t.ExecutionStartedAt, State: t.State}
	return audit.NewReceipt(t, e, t.Head).SignHeader(s.signer, s.currentStatus().certificate)
}

// ErrNoReceipt means that a ticket's call was never sent.
var ErrNoReceipt = errors.New("the call was not made, so there is no receipt")

// Receipt returns the receipt of a sent call. It includes the inclusion proof once a checkpoint covers the event.
//
// If ref has no caller and the rule redacts parts of the call, the receipt omits the call's digests. Otherwise a reader
// who sees the rest could test guesses about the redacted parts.
//
// Errors: ErrNoReceipt, or one with CodeNotFound.
func (s *Store) Receipt(ctx context.Context, ref tickets.Ref) (audit.ReceiptDocument, error) {
	t, err := s.tickets.Ticket(ctx, ref)
	if err != nil {
		return audit.ReceiptDocument{}, err
	}
	var e approvals.Event
	var hash []byte
	index := int64(-1)
	err = s.pool.QueryRow(ctx, `SELECT e.seq, e.type, e.at, e.state, e.hash, coalesce(l.leaf_index, -1)
		FROM audit_events e LEFT JOIN audit_leaves l ON l.stream = e.ticket_id AND l.seq = e.seq
		WHERE e.ticket_id = $1 AND e.type IN ('ticket.succeeded', 'ticket.failed', 'ticket.outcome_unknown', 'ticket.resolved')
		ORDER BY e.seq DESC LIMIT 1`, t.ID).Scan(&e.Seq, &e.Type, &e.At, &e.State, &hash, &index)
	e.TicketID = t.ID
	stillOpen := err == nil && !endsCall(t, e)
	if errors.Is(err, pgx.ErrNoRows) || stillOpen {
		return audit.ReceiptDocument{}, ErrNoReceipt
	}
	if err != nil {
		return audit.ReceiptDocument{}, pg.Classify(fmt.Errorf("read the outcome of ticket %s: %w", t.ID, err))
	}
	known := s.currentStatus()
	out := audit.ReceiptDocument{}
	receipt := audit.NewReceipt(t, e, audit.Hash(hash))
	if ref.Caller == "" && len(t.Plan.Redact) > 0 {
		receipt.Call.TargetSHA256, receipt.Call.BodySHA256 = "", ""
	}
	out.Receipt, err = receipt.Sign(s.signer, known.certificate)
	if err != nil {
		return out, err
	}
	if index < 0 || index >= known.size {
		return out, nil
	}
	hashes, err := audit.ProveLeaf(known.size, index, func(ids []audit.TileID) ([]audit.Tile, error) { return auditlog.ReadTiles(ctx, s.pool, ids) })
	if err != nil {
		return out, fmt.Errorf("prove the receipt of ticket %s: %w", t.ID, err)
	}
	out.Proof = audit.NewReceiptProof(index, hashes, known.checkpoint)
	return out, nil
}
