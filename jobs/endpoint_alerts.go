package jobs

import (
	"context"
	"errors"
	"log/slog"

	"countersign/db/callbacks"
)

// EndpointNotifier is an optional interface of a Notifier, for alerts about callback endpoints. It must be idempotent.
type EndpointNotifier interface {
	// EndpointTrouble tells the caller's owners that the endpoint is failing, has a dead letter, or was disabled.
	EndpointTrouble(ctx context.Context, e callbacks.Endpoint) error
}

// alert tells people that an endpoint is failing, at most once per alertEvery.
func (r *Runner) alert(ctx context.Context, id string) {
	due, err := r.store.AlertEndpoint(ctx, id, alertEvery)
	if err == nil && due {
		err = r.sendAlert(ctx, id)
	}
	if err != nil {
		r.log.WarnContext(ctx, "cannot send an alert about a callback endpoint", slog.String("endpoint_id", id), slog.Any("error", err))
	}
}

func (r *Runner) sendAlert(ctx context.Context, id string) error {
	n, ok := r.cfg.Notifier.(EndpointNotifier)
	if !ok {
		return nil
	}
	e, err := r.store.EndpointByID(ctx, id)
	if err != nil {
		return err
	}
	return n.EndpointTrouble(ctx, e)
}

// reportEndpointTrouble alerts people about newly disabled endpoints and dead letters. It reads them from the database,
// so a crash does not lose an alert.
func (r *Runner) reportEndpointTrouble(ctx context.Context) error {
	pending, err := r.store.UntoldEndpoints(ctx, alertEvery, verifyBatch)
	errs := []error{err}
	for _, e := range pending {
		err := r.sendAlert(ctx, e.ID)
		if err == nil {
			err = r.store.ToldOfEndpoint(ctx, e.ID)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}
