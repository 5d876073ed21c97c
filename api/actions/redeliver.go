package actions

import (
	"context"
	"fmt"

	"countersign/approvals"
	"countersign/db/callbacks"
	"countersign/policy"
)

// CheckRedelivery returns a conflict if a worker would not send a callback to an endpoint, however often it is asked to.
func CheckRedelivery(config *policy.Config, e callbacks.Endpoint) error {
	caller, _ := config.Caller(e.Caller)
	switch settings, listed := caller.Endpoint(e.Origin); {
	case !listed:
		return &approvals.Error{Code: approvals.CodeConflict, Message: "this endpoint was removed from the configuration, so it gets no callbacks"}
	case e.Verification != callbacks.Verified && !settings.Waived:
		return &approvals.Error{Code: approvals.CodeConflict, Message: "this endpoint is not verified, so it gets no callbacks; verify it first"}
	}
	return nil
}

// DeliveryStore is the part of [db.Store] that [Redeliver] uses.
type DeliveryStore interface {
	EndpointByID(ctx context.Context, id string) (callbacks.Endpoint, error)
	Redeliver(ctx context.Context, messageID string, actor approvals.Actor) (callbacks.Delivery, error)
}

// Redeliver schedules a callback to be sent again, and returns it. The handler checks that the actor may do so.
func Redeliver(ctx context.Context, store DeliveryStore, config *policy.Config, d callbacks.Delivery, actor approvals.Actor) (callbacks.Delivery, error) {
	e, err := store.EndpointByID(ctx, d.EndpointID)
	if err != nil {
		return d, fmt.Errorf("read endpoint %s: %w", d.EndpointID, err)
	}
	if err := CheckRedelivery(config, e); err != nil {
		return d, err
	}
	again, err := store.Redeliver(ctx, d.MessageID, actor)
	if err != nil {
		return d, fmt.Errorf("redeliver %s: %w", d.MessageID, err)
	}
	return again, nil
}
