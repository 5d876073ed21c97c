package api

import (
	"context"
	"errors"
	"fmt"

	"countersign/api/internal/exchange"
	"countersign/db"
	"countersign/internal/web/problem"
)

// GetTicketReceipt returns the receipt of a call that was sent.
func (o operations) GetTicketReceipt(ctx context.Context, r GetTicketReceiptRequestObject) (GetTicketReceiptResponseObject, error) {
	ref, err := o.gate.FindShown(ctx, exchange.Of(ctx).Client, r.ID)
	if err != nil {
		return nil, err
	}
	doc, err := o.store.Receipt(ctx, ref)
	if errors.Is(err, db.ErrNoReceipt) {
		return nil, problem.New(problem.NoResult, "the ticket has no receipt, because its call has not been sent")
	}
	if err != nil {
		return nil, fmt.Errorf("make the receipt of ticket %s: %w", ref.ID, err)
	}
	out := Receipt{Receipt: doc.Receipt}
	if p := doc.Proof; p != nil {
		out.Proof = &ReceiptProof{LeafIndex: p.LeafIndex, Hashes: p.Hashes, Checkpoint: p.Checkpoint}
	}
	return privateResponse(out), nil
}
