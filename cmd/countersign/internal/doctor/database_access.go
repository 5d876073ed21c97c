package doctor

import (
	"context"

	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/db/pgadmin"
)

// checkAccess lists who else can reach the data: other installations, other logins, and roles with grants of their own.
func (d *doctor) checkAccess(ctx context.Context, pool *pgxpool.Pool) {
	switch access, err := pgadmin.ReadAccess(ctx, pool); {
	case err != nil:
		d.fail(err.Error(), "")
	case access.Public && len(access.Others) > 0:
		d.warn(access.OpenWarning(), pgadmin.OpenAdvice)
	}
	switch logins, err := pgadmin.OtherLogins(ctx, pool); {
	case err != nil:
		d.fail("cannot list the other logins: "+err.Error(), "")
	case len(logins) > 0:
		d.ok("other logins with access: " + pgadmin.FirstNames(logins))
	}
	grantees, err := pgadmin.Grantees(ctx, pool)
	if err != nil {
		d.fail("cannot list the other grantees: "+err.Error(), "")
	}
	for _, g := range grantees {
		d.warn(g.Warning(), g.Advice())
	}
}
