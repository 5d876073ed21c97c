package upstream

import (
	"context"
	"errors"

	"countersign/approvals"
)

// Stopped returns an error while calls are halted or under a restore stop, or if that cannot be read. It always reads the
// kill switch from the database. Call it before a request that commits neither a send intent nor an access record.
func (s *Sender) Stopped(ctx context.Context) error {
	state, err := s.store.Switch(ctx)
	switch hold := s.store.Hold(); {
	case err != nil:
		return errors.New("the database cannot say whether calls are halted")
	case state.Forbids() != nil:
		return errors.New("an operator has halted all calls")
	case hold != approvals.HoldNone && hold != approvals.HoldHalted: // a cached halt may have ended
		return errors.New("all calls are stopped until the audit log has been checked")
	}
	return nil
}
