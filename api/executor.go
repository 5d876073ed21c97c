package api

import (
	"context"

	"countersign/api/gate"
	"countersign/db/tickets"
)

// executor makes a [gate.Executor] of the function fields of a Config, each of which may be nil.
type executor struct{ config *Config }

func (e executor) SubmitDirect(ctx context.Context, r tickets.SubmitRequest) (tickets.SubmitResult, error) {
	if e.config.SubmitDirect == nil {
		return e.config.Store.Submit(ctx, r)
	}
	return e.config.SubmitDirect(ctx, r)
}

func (e executor) Direct(ctx context.Context, ticketID string, sink gate.Sink) error {
	return e.config.Direct(ctx, ticketID, sink)
}

func (e executor) RequestSend(ctx context.Context, ticketID string) error {
	if e.config.RequestSend == nil {
		return nil
	}
	return e.config.RequestSend(ctx, ticketID)
}
