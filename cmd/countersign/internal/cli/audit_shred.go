package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/cmd/countersign/internal/term"
	"countersign/db"
	"countersign/db/retention"
	"countersign/db/tickets"
	"countersign/internal/text/plural"
)

type auditShredCmd struct {
	databaseFlags
	Tickets []string `arg:"" name:"ticket" optional:"" sep:"none" help:"Tickets whose data is destroyed."`
	Before  string   `help:"Instead of naming tickets, all tickets created before this: a time, a date, or an age (365d)." placeholder:"TIME"`
	Reason  string   `help:"The reason. It stays in the audit log, so do not repeat the data in it." required:"" placeholder:"TEXT"`
	DryRun  bool     `help:"Only report what would be destroyed."`
	JSON    bool     `help:"Print JSON: one object per named ticket, or one for --before."`
}

// Help is shown below the flags.
func (auditShredCmd) Help() string {
	return `Destroys the encryption keys of finished tickets. Their headers, bodies, summaries, responses,
callback bodies and the copies shown to approvers become permanently unreadable. Their paths, queries,
justifications, metadata, decisions, comments and proofs stay. Pending callbacks are dropped.

  countersign audit shred tkt_01jd8xk3r4f6v8w9y0z1a2b3c4 --reason "erasure, case 4711"
  psql -Atf customer.sql | xargs -r countersign audit shred --reason "erasure, case 4711"
  countersign audit shred --before 365d --reason "kept for a year" --dry-run
  countersign audit shred --before 365d --reason "kept for a year"

Open tickets are skipped, and so are calls in doubt until they are resolved. If a named ticket is
skipped, the command says why, shreds the others, and then fails. To continue an interrupted run,
run it again. Backups contain the keys until the backups are deleted.

It connects directly to the database, uses the configured keys, and records the local user's name.
The database login must be a member of countersign_app and of countersign_shredder.`
}

// shredBatch is how many tickets one query lists. Each is shredded in its own transaction.
const shredBatch = 500

// Run destroys the data of the selected tickets.
func (c auditShredCmd) Run(env environment) error {
	named := pastedWords(strings.Join(c.Tickets, " "))
	before, err := c.selection(named, env.now())
	if err != nil {
		return usageError{err}
	}
	in, err := c.open(env)
	if err != nil {
		return err
	}
	defer in.close()
	store, err := in.store(env)
	if err != nil {
		return err
	}
	if len(named) > 0 {
		return c.each(env, store, named)
	}
	var done int64
	if !c.DryRun {
		progress := &term.Progress{Out: env.stderr, Label: "tickets shredded"}
		done, err = shredBefore(env.ctx, store, before, c.shred, progress.Update)
		progress.End()
		if err != nil {
			return fmt.Errorf("stopped after shredding %d tickets; run the command again to continue: %w", done, err)
		}
	}
	left, err := store.Unshredded(env.ctx, before)
	if err != nil {
		return err
	}
	return c.report(env, before, done, left)
}

func (c auditShredCmd) selection(named []string, now time.Time) (before time.Time, err error) {
	invalid := slices.IndexFunc(named, func(id string) bool { return !approvals.ValidTicketID(id) })
	switch {
	case (len(named) == 0) == (c.Before == ""):
		return before, errors.New("give ticket ids, or --before TIME")
	case c.Reason == "":
		return before, errors.New("--reason is empty")
	case invalid >= 0:
		return before, fmt.Errorf("%q is not a ticket id, so nothing was shredded", term.Truncate(named[invalid], 40))
	case len(named) > 0:
		return before, nil
	}
	if before, err = parseTime("--before", c.Before, now); err == nil && before.After(now) {
		err = errors.New("--before is in the future")
	}
	return before, err
}

func (c auditShredCmd) shred(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
	return t.Shred(operator(), c.Reason, now)
}

// each shreds the named tickets. It names those that it skips, and then fails.
func (c auditShredCmd) each(env environment, store *db.Store, ids []string) error {
	ids = slices.Compact(slices.Sorted(slices.Values(ids)))
	skipped := 0
	for _, id := range ids {
		err := c.one(env, store, id)
		switch {
		case approvals.ErrorCode(err) != "":
			skipped++
			_, _ = fmt.Fprintf(env.stderr, "%s is skipped: %s\n", id, term.Line(err.Error()))
		case err != nil:
			return fmt.Errorf("stopped at %s, so it and the later tickets are not shredded: %w", id, err)
		}
	}
	if skipped > 0 {
		return fmt.Errorf("skipped %d of %s", skipped, plural.Count(len(ids), "ticket", "tickets"))
	}
	return nil
}

// one shreds a ticket. With --dry-run it only checks that it can.
func (c auditShredCmd) one(env environment, store *db.Store, id string) error {
	ref, done := tickets.Ref{ID: id}, int64(1)
	var err error
	if c.DryRun {
		var t approvals.Ticket
		if t, err = store.Ticket(env.ctx, ref); err == nil {
			_, err = c.shred(t, env.now())
		}
		done = 0
	} else {
		_, err = store.Advance(env.ctx, ref, c.shred)
	}
	text := "the data of %s is destroyed; its decisions and events stay in the audit log\n"
	switch {
	case approvals.ErrorCode(err) == approvals.CodeShredded:
		text, done = "the data of %s was already destroyed\n", 0
	case err != nil:
		return err
	case c.DryRun:
		text = "the data of %s would be destroyed (dry run)\n"
	}
	if c.JSON {
		return json.NewEncoder(env.stdout).Encode(map[string]any{"ticket": id, "shredded": done, "dry_run": c.DryRun})
	}
	_, err = fmt.Fprintf(env.stdout, text, id)
	return err
}

// shredBefore shreds all finished tickets created before a time, oldest first. A later run skips those already done.
func shredBefore(ctx context.Context, store *db.Store, before time.Time, shred tickets.Decide, progress func(int64)) (done int64, err error) {
	for after := ""; ; {
		ids, err := store.Shreddable(ctx, before, after, shredBatch)
		if err != nil || len(ids) == 0 {
			return done, err
		}
		for _, id := range ids {
			_, err := store.Advance(ctx, tickets.Ref{ID: id}, shred)
			if code := approvals.ErrorCode(err); code == approvals.CodeShredded || code == approvals.CodeNotFound {
				continue // another process shredded or deleted it
			}
			if err != nil {
				return done, err
			}
			done++
			progress(done)
		}
		after = ids[len(ids)-1]
	}
}

func (c auditShredCmd) report(env environment, before time.Time, done int64, left retention.Unshredded) error {
	if c.JSON {
		return json.NewEncoder(env.stdout).Encode(struct {
			Before   time.Time            `json:"before"`
			Shredded int64                `json:"shredded"`
			Left     retention.Unshredded `json:"left"`
			DryRun   bool                 `json:"dry_run"`
		}{before, done, left, c.DryRun})
	}
	text := fmt.Sprintf("the data of %d tickets from before %s is destroyed\n", done, before.Format(time.RFC3339))
	if c.DryRun {
		text = fmt.Sprintf("the data of %d tickets from before %s would be destroyed (dry run)\n", left.Due, before.Format(time.RFC3339))
	}
	for _, kept := range []struct {
		n   int64
		why string
	}{
		{left.Open, "are still open"},
		{left.InDoubt, "are in doubt: list them with countersign tickets --took-effect unknown, and run countersign resolve"},
		{left.Keyless, "predate per-ticket keys: delete them with countersign audit retain"},
	} {
		if kept.n > 0 {
			text += fmt.Sprintf("%d skipped because they %s\n", kept.n, kept.why)
		}
	}
	_, err := fmt.Fprint(env.stdout, text)
	return err
}
