package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/audit"
	"countersign/cmd/countersign/internal/term"
	"countersign/db/retention"
)

type auditRetainCmd struct {
	databaseFlags
	Before string `help:"First day of the first month to keep, in UTC." required:"" placeholder:"2025-01-01"`
	DryRun bool   `help:"Only report what would be deleted."`
	JSON   bool   `help:"Print one JSON object."`
}

// Help is shown below the flags.
func (auditRetainCmd) Help() string {
	return `Deletes the tickets and access records of whole months, with all their data. The log keeps the
hashes of their events, so everything else still verifies. A signed event records who deleted which
entries. Export first what you want to keep:

  countersign audit export --out until-2025.tar --to 2025-01-01
  countersign audit retain --before 2025-01-01 --dry-run
  countersign audit retain --before 2025-01-01

The command refuses if one of these tickets is open, has an unknown outcome or a pending callback,
ended less than a day ago, or has events that no signed checkpoint covers. Run it again to continue
an interrupted run.

A callback stays pending while its endpoint is disabled. Enable the endpoint (countersign callbacks
enable), or drop the callback together with its ticket's data (countersign audit shred).

The database login must be a member of countersign_app and of countersign_shredder.`
}

// Run records the retention in the audit log, then deletes the tickets.
func (c auditRetainCmd) Run(env environment) error {
	month, err := time.Parse(time.DateOnly, c.Before)
	if err != nil {
		return usageError{errors.New("--before takes a day such as 2025-01-01")}
	}
	in, err := c.open(env)
	if err != nil {
		return err
	}
	defer in.close()
	keys, err := in.keys(env)
	if err != nil {
		return err
	}
	pool, err := in.pool(env)
	if err != nil {
		return err
	}
	if c.DryRun {
		progress := c.showScan(env)
		what, due, err := retention.WouldRetain(env.ctx, pool, keys.Event, month)
		progress.End()
		if err != nil {
			return err
		}
		return c.report(env, what, due, 0)
	}
	return retention.Retaining(env.ctx, pool, func(context.Context) error { return c.retain(env, pool, keys.Event, month) })
}

func (c auditRetainCmd) retain(env environment, pool *pgxpool.Pool, signer *audit.Signer, month time.Time) error {
	begun, err := c.delete(env, pool) // finishes an interrupted run
	if err != nil {
		return err
	}
	progress := c.showScan(env)
	what, due, err := retention.Retain(env.ctx, pool, signer, month, operator())
	progress.End()
	if err != nil {
		return err
	}
	if due {
		_, _ = fmt.Fprintf(env.stderr, "tickets to delete: %d\n", what.Tickets)
	}
	deleted, err := c.delete(env, pool)
	if err != nil {
		return err
	}
	return c.report(env, what, due, begun+deleted)
}

// showScan shows a status line during the scan, which can take minutes.
func (c auditRetainCmd) showScan(env environment) *term.Progress {
	progress := &term.Progress{Out: env.stderr}
	progress.Show("scanning tickets from before " + c.Before)
	return progress
}

func (c auditRetainCmd) delete(env environment, pool *pgxpool.Pool) (int64, error) {
	progress := &term.Progress{Out: env.stderr, Every: 10_000}
	defer progress.End()
	return retention.DeleteRetained(env.ctx, pool, progress.UpdateLabel)
}

func (c auditRetainCmd) report(env environment, what audit.Retained, due bool, deleted int64) error {
	if c.JSON {
		var entries int64
		for _, span := range what.Entries {
			entries += span[1] - span[0] + 1
		}
		return json.NewEncoder(env.stdout).Encode(map[string]any{
			"until": what.Until, "tickets": what.Tickets, "entries": entries, "due": due, "deleted": deleted, "dry_run": c.DryRun,
		})
	}
	text := fmt.Sprintf("%d tickets from before %s are deleted; the log keeps the hashes of their events\n", deleted, c.Before)
	switch {
	case c.DryRun && due:
		text = fmt.Sprintf("%d tickets from before %s would be deleted (dry run)\n", what.Tickets, c.Before)
	case !due && deleted == 0:
		text = fmt.Sprintf("tickets from before %s were deleted earlier; there is nothing to do\n", c.Before)
	}
	_, err := fmt.Fprint(env.stdout, text)
	return err
}
