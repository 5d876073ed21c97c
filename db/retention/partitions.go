package retention

import (
	"context"

	"countersign/db/pg"
)

// monthsAhead is how many future months have audit partitions.
const monthsAhead = 3

// PrepareMonths creates the audit partitions of the coming months. Most calls find nothing to do. If it cannot get its
// locks, it returns nil and leaves the work to the next call.
func (s *Store) PrepareMonths(ctx context.Context) error {
	_, err := s.pool.Exec(ctx, `SELECT prepare_months($1)`, monthsAhead)
	if isLockFailure(err) {
		return nil
	}
	return pg.Classify(err)
}
