package slackstate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/db/pg"
)

// HoldLease acquires or extends the lease of a task that only one process may run. It returns false if another holder
// has it. It uses the database's clock. If that clock was set back, a lease that would outlast a new one is shortened,
// because its holder may be dead.
func (s *Store) HoldLease(ctx context.Context, task, holder string, lease time.Duration) (mine bool, err error) {
	err = s.pool.QueryRow(ctx, `INSERT INTO slack_state AS s (name, holder, lease_until) VALUES ($1, $2, clock_timestamp() + $3::interval)
		ON CONFLICT (name) DO UPDATE SET lease_until = clock_timestamp() + $3::interval,
			holder = CASE WHEN s.lease_until > clock_timestamp() THEN s.holder ELSE $2 END
		WHERE s.holder = $2 OR s.lease_until IS NULL OR s.lease_until < clock_timestamp() OR s.lease_until > clock_timestamp() + $3::interval
		RETURNING s.holder = $2`, task, holder, lease).Scan(&mine)
	if errors.Is(err, pgx.ErrNoRows) {
		return false, nil
	}
	if err != nil {
		return false, pg.Classify(fmt.Errorf("hold the lease of %s: %w", task, err))
	}
	return mine, nil
}

// LeaveLease releases a lease, so that the next holder need not wait for it to expire.
func (s *Store) LeaveLease(ctx context.Context, task, holder string) error {
	_, err := s.pool.Exec(ctx, `UPDATE slack_state SET lease_until = NULL, holder = '' WHERE name = $1 AND holder = $2`, task, holder)
	return pg.Classify(err)
}

// SenderStatus is the state of the Slack sender's circuit breaker.
type SenderStatus struct {
	// Open means that nothing is sent to Slack. Reason and Since say why and since when, and ProbeAt is the time of the
	// next probe. The zero value means healthy.
	Open    bool      `json:"open"`
	Reason  string    `json:"reason,omitempty"`
	Since   time.Time `json:"since,omitzero"`
	ProbeAt time.Time `json:"probe_at,omitzero"`
}

// senderTask names the row that holds the sender's lease and status.
const senderTask = "sender"

// HoldSender is [Store.HoldLease] for the Slack sender.
func (s *Store) HoldSender(ctx context.Context, holder string, lease time.Duration) (bool, error) {
	return s.HoldLease(ctx, senderTask, holder, lease)
}

// LeaveSender is [Store.LeaveLease] for the Slack sender.
func (s *Store) LeaveSender(ctx context.Context, holder string) error {
	return s.LeaveLease(ctx, senderTask, holder)
}

// PutSenderStatus stores the sender's status. It changes nothing unless holder is the current sender.
func (s *Store) PutSenderStatus(ctx context.Context, holder string, status SenderStatus) error {
	value, err := json.Marshal(status)
	if err != nil {
		return fmt.Errorf("encode the sender's status: %w", err)
	}
	_, err = s.pool.Exec(ctx, `UPDATE slack_state SET value = $3 WHERE name = $1 AND holder = $2`, senderTask, holder, value)
	return pg.Classify(err)
}
