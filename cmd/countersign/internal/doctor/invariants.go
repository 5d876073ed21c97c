package doctor

import (
	"context"
	"fmt"
	"log/slog"
	"runtime"
	"time"

	"countersign/audit"
	"countersign/cmd/countersign/internal/logkey"
	"countersign/cmd/countersign/internal/service"
	"countersign/cmd/countersign/internal/term"
	"countersign/db/auditlog"
	"countersign/db/invariants"
	"countersign/db/pg"
	"countersign/internal/text/plural"
	"countersign/policy"
)

// maxCheckConns leaves connections to the service on a machine with many processors.
const maxCheckConns = 32

// checkInvariants checks every invariant on every ticket created after since.
func (d *doctor) checkInvariants(ctx context.Context, where string, since time.Time) {
	if !d.usable {
		d.fail("cannot check the invariants without the database", "give --database-url")
		return
	}
	pool, err := pg.Open(ctx, pg.PoolConfig{URL: where, MaxConns: int32(min(2*runtime.GOMAXPROCS(0), maxCheckConns)), Logger: slog.New(slog.DiscardHandler)}) //nolint:gosec // at most maxCheckConns
	if err != nil {
		d.fail(err.Error(), "check DATABASE_URL")
		return
	}
	defer pool.Close()
	c, err := d.invariantsConfig(ctx, auditlog.NewLog(pool, nil))
	if err != nil {
		d.fail("cannot check the invariants: "+err.Error(), "give the configuration the keys that the service has")
		return
	}
	progress := &term.Progress{Out: d.opts.Stderr, Label: "tickets checked"}
	c.Progress, c.Since, c.Grace = progress.Update, since, d.grace
	report, err := invariants.Check(ctx, pool, c)
	progress.End()
	if err == nil {
		d.reportHeld(report)
	}
	d.reportViolations(report)
	for _, f := range report.Warnings {
		d.put(Finding{Level: LevelWarn, What: f.Ticket + ": " + f.Detail, Do: "have a second person review it: countersign tickets " + f.Ticket, Ticket: f.Ticket})
	}
	if err != nil {
		d.fail(fmt.Sprintf("the check stopped after %s: %v", plural.Count(int(report.Tickets), "ticket", "tickets"), err), "use --since 7d to check recent tickets only")
	}
}

// CheckRestored checks the invariants of a database that no service has run on since its backup.
func CheckRestored(ctx context.Context, o Options, config *policy.Config, data service.Database) error {
	const forEver = 100 * 365 * 24 * time.Hour
	d := &doctor{opts: o, config: config, data: data, usable: true, grace: forEver, reporter: reporter{out: o.Stdout, style: o.Style, area: "promises"}}
	d.checkInvariants(ctx, data.URL, time.Time{})
	return d.result()
}

// invariantsConfig loads the keys and secrets that the invariant checks need.
func (d *doctor) invariantsConfig(ctx context.Context, log *auditlog.Log) (c invariants.Config, err error) {
	if c.Box, err = service.LoadKeyset(ctx, d.config, d.data.Dir); err != nil {
		return c, err
	}
	keys, err := service.LoadAuditKeys(ctx, d.config, d.data.Dir)
	if err != nil {
		return c, err
	}
	certified, err := log.Keys(ctx, keys.LogKey)
	if err != nil {
		return c, err
	}
	c.Keys, c.Secrets = audit.NewKeyring(append(certified, keys.EventKeys...)...), d.config.Secrets()
	c.Log, err = logkey.WithFormer(ctx, log, keys.LogKey)
	return c, err
}

// reportHeld lists the invariants without a violation. Call it only after a complete scan.
func (d *doctor) reportHeld(r invariants.Report) {
	for _, p := range invariants.Promises() {
		if r.Counts[p.Promise] == 0 {
			d.ok(p.Kept)
		}
	}
}

// reportViolations lists the violations found.
func (d *doctor) reportViolations(r invariants.Report) {
	for _, f := range r.Findings {
		what, do := string(f.Promise)+": "+f.Detail, "preserve the database and find the cause"
		if f.Ticket != "" {
			what, do = string(f.Promise)+": "+f.Ticket+": "+f.Detail, do+": countersign audit query --ticket "+f.Ticket
		}
		d.put(Finding{Level: LevelFail, What: what, Do: do, Promise: f.Promise, Ticket: f.Ticket})
	}
	total := int64(0)
	for _, n := range r.Counts {
		total += n
	}
	if more := total - int64(len(r.Findings)); more > 0 {
		d.fail(fmt.Sprintf("and %d more", more), "fix the violations above first")
	}
}
