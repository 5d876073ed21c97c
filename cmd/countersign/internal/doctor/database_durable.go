package doctor

import (
	"context"

	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/internal/postgres/durable"
)

// checkDurable fails if the database cannot make a change durable. It reports whether the database can still be read.
func (d *doctor) checkDurable(ctx context.Context, pool *pgxpool.Pool) (readable bool) {
	err := durable.Probe(ctx, pool)
	if err == nil {
		return true
	}
	d.fail(oneLine(err), connectAdvice(err))
	cause := durable.Cause(err)
	return cause == durable.ErrReadOnly || cause == durable.ErrDiskFull
}
