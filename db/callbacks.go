package db

import (
	"context"

	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/db/callbacks"
)

type (
	// Trigger is [callbacks.Trigger].
	Trigger = callbacks.Trigger
	// Delivery is [callbacks.Delivery].
	Delivery = callbacks.Delivery
	// DeliveryFilter is [callbacks.DeliveryFilter].
	DeliveryFilter = callbacks.DeliveryFilter
	// Attempt is [callbacks.Attempt].
	Attempt = callbacks.Attempt
	// Admission is [callbacks.Admission].
	Admission = callbacks.Admission
	// Terms is [callbacks.Terms].
	Terms = callbacks.Terms
	// Wanted is [callbacks.Wanted].
	Wanted = callbacks.Wanted
	// DeliveryClaim is [callbacks.DeliveryClaim].
	DeliveryClaim = callbacks.DeliveryClaim
	// AttemptRecord is [callbacks.AttemptRecord].
	AttemptRecord = callbacks.AttemptRecord
	// Recorded is [callbacks.Recorded].
	Recorded = callbacks.Recorded
	// Waiting is [callbacks.Waiting].
	Waiting = callbacks.Waiting
	// Verification is [callbacks.Verification].
	Verification = callbacks.Verification
	// Endpoint is [callbacks.Endpoint].
	Endpoint = callbacks.Endpoint
	// EndpointFilter is [callbacks.EndpointFilter].
	EndpointFilter = callbacks.EndpointFilter
	// EndpointStats is [callbacks.EndpointStats].
	EndpointStats = callbacks.EndpointStats
	// EndpointSpec is [callbacks.EndpointSpec].
	EndpointSpec = callbacks.EndpointSpec
	// VerificationResult is [callbacks.VerificationResult].
	VerificationResult = callbacks.VerificationResult
	// Recovery is [callbacks.Recovery].
	Recovery = callbacks.Recovery
)

// These constants are documented in package [callbacks].
const (
	Auto                       = callbacks.Auto
	Manual                     = callbacks.Manual
	Admitted                   = callbacks.Admitted
	NothingDue                 = callbacks.NothingDue
	TooEarly                   = callbacks.TooEarly
	Taken                      = callbacks.Taken
	NoRoom                     = callbacks.NoRoom
	Held                       = callbacks.Held
	Shut                       = callbacks.Shut
	Resting                    = callbacks.Resting
	Elsewhere                  = callbacks.Elsewhere
	Unlisted                   = callbacks.Unlisted
	Unreadable                 = callbacks.Unreadable
	Unverified                 = callbacks.Unverified
	Verified                   = callbacks.Verified
	Waived                     = callbacks.Waived
	EndpointVerified           = callbacks.EndpointVerified
	EndpointVerificationFailed = callbacks.EndpointVerificationFailed
	EndpointDisabled           = callbacks.EndpointDisabled
	EndpointEnabled            = callbacks.EndpointEnabled
	EndpointTripped            = callbacks.EndpointTripped
	EndpointRecovered          = callbacks.EndpointRecovered
	EndpointRedelivered        = callbacks.EndpointRedelivered
	EndpointDeadLetter         = callbacks.EndpointDeadLetter
	EndpointRecoveryWanted     = callbacks.EndpointRecoveryWanted
)

// ErrEndpointDisabled is [callbacks.ErrEndpointDisabled].
var ErrEndpointDisabled = callbacks.ErrEndpointDisabled

// EndpointID calls [callbacks.EndpointID].
func EndpointID(caller, origin string) string {
	return callbacks.EndpointID(caller, origin)
}

// EndpointStream calls [callbacks.EndpointStream].
func EndpointStream(id string) string {
	return callbacks.EndpointStream(id)
}

// AwaitedCallbacks counts the tickets of a caller that have still to send a callback to one URL.
type AwaitedCallbacks = callbacks.Awaited

// ListAwaitedCallbacks counts the open tickets with a callback, and the tickets with a pending delivery.
func ListAwaitedCallbacks(ctx context.Context, pool *pgxpool.Pool) ([]AwaitedCallbacks, error) {
	return callbacks.ListAwaited(ctx, pool)
}
