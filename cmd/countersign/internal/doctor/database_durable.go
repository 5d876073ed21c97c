package doctor

import (
	"context"

	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/db/durable"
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

// checkFailover says whether a failover can lose commits.
func (d *doctor) checkFailover(ctx context.Context, pool *pgxpool.Pool) {
	found, err := durable.ReadFailover(ctx, pool)
	switch {
	case err != nil:
		d.warn("cannot tell whether a failover can lose commits: "+oneLine(err), "")
	case found.Safety == durable.Safe:
		d.ok(found.What)
	case found.Safety == durable.Unknown && d.data.Dir != "":
		d.ok("the embedded database has no failover; its commits are on this machine's disk")
	case found.Standbys == durable.Unsafe:
		d.warn(found.What+". So after each failover or switchover, calls wait for countersign audit continue", found.Advice)
	default:
		d.warn(found.What, found.Advice)
	}
}
