package api

import (
	"errors"
	"fmt"

	"github.com/labstack/echo/v4"

	"countersign/api/problem"
	"countersign/db/execution"
)

// GetTicketReceipt returns the receipt of a call that was sent.
func (o operations) GetTicketReceipt(c echo.Context, id string) error {
	ctx, x := requestOf(c)
	ref, err := o.gate.FindShown(ctx, x.Client, id)
	if err != nil {
		return err
	}
	doc, err := o.store.Receipt(ctx, ref)
	if errors.Is(err, execution.ErrNoReceipt) {
		return problem.New(problem.NoResult, "the ticket has no receipt, because its call has not been sent")
	}
	if err != nil {
		return fmt.Errorf("make the receipt of ticket %s: %w", ref.ID, err)
	}
	out := Receipt{Receipt: doc.Receipt}
	if p := doc.Proof; p != nil {
		out.Proof = &ReceiptProof{LeafIndex: p.LeafIndex, Hashes: p.Hashes, Checkpoint: p.Checkpoint}
	}
	return privateResponse(out).write(c.Response())
}
