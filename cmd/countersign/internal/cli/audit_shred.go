package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"countersign/approvals"
	"countersign/cmd/countersign/internal/term"
	"countersign/db"
)

type auditShredCmd struct {
	databaseFlags
	Ticket string `arg:"" type:"id" optional:"" help:"Ticket whose data is destroyed."`
	Before string `help:"Instead of one ticket, all tickets created before this: a time, a date, or an age (365d)." placeholder:"TIME"`
	Reason string `help:"The reason. It stays in the audit log, so do not repeat the data in it." required:"" placeholder:"TEXT"`
	DryRun bool   `help:"Only report what would be destroyed."`
	JSON   bool   `help:"Print one JSON object."`
}

// Help is shown below the flags.
func (auditShredCmd) Help() string {
	return `Destroys the encryption keys of finished tickets. Their headers, bodies, summaries, responses,
callback bodies and the copies shown to approvers become permanently unreadable. Their paths, queries,
justifications, metadata, decisions, comments and proofs stay. Pending callbacks are dropped.

  countersign audit shred tkt_01jd8xk3r4f6v8w9y0z1a2b3c4 --reason "erasure, case 4711"
  countersign audit shred --before 365d --reason "kept for a year" --dry-run
  countersign audit shred --before 365d --reason "kept for a year"

Open tickets and those in the state outcome_unknown are skipped. Run the command again to continue an
interrupted run. Backups contain the keys until the backups are deleted.

It connects directly to the database, uses the configured keys, and records the local user's name.
The database login must be a member of countersign_app and of countersign_shredder.`
}

// shredBatch is how many tickets one query lists. Each is shredded in its own transaction.
const shredBatch = 500

// Run destroys the data of the selected tickets.
func (c auditShredCmd) Run(env environment) error {
	before, err := c.selection(env.now())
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
	if c.Ticket != "" {
		return c.one(env, store)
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

func (c auditShredCmd) selection(now time.Time) (before time.Time, err error) {
	switch {
	case (c.Ticket == "") == (c.Before == ""):
		return before, errors.New("give a ticket id, or --before TIME")
	case c.Reason == "":
		return before, errors.New("--reason is empty")
	case c.Ticket != "" && !approvals.ValidTicketID(c.Ticket):
		return before, errors.New("the argument is not a ticket id")
	case c.Ticket != "":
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

// one shreds the named ticket. With --dry-run it only checks that it can.
func (c auditShredCmd) one(env environment, store *db.Store) error {
	ref, done := db.Ref{ID: c.Ticket}, int64(1)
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
	if err != nil {
		return err
	}
	if c.JSON {
		return json.NewEncoder(env.stdout).Encode(map[string]any{"ticket": c.Ticket, "shredded": done, "dry_run": c.DryRun})
	}
	text := "the data of %s is destroyed; its decisions and events stay in the audit log\n"
	if c.DryRun {
		text = "the data of %s would be destroyed (dry run)\n"
	}
	_, err = fmt.Fprintf(env.stdout, text, c.Ticket)
	return err
}

// shredBefore shreds all finished tickets created before a time, oldest first. A later run skips those already done.
func shredBefore(ctx context.Context, store *db.Store, before time.Time, shred db.Decide, progress func(int64)) (done int64, err error) {
	for after := ""; ; {
		ids, err := store.Shreddable(ctx, before, after, shredBatch)
		if err != nil || len(ids) == 0 {
			return done, err
		}
		for _, id := range ids {
			_, err := store.Advance(ctx, db.Ref{ID: id}, shred)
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

func (c auditShredCmd) report(env environment, before time.Time, done int64, left db.Unshredded) error {
	if c.JSON {
		return json.NewEncoder(env.stdout).Encode(struct {
			Before   time.Time     `json:"before"`
			Shredded int64         `json:"shredded"`
			Left     db.Unshredded `json:"left"`
			DryRun   bool          `json:"dry_run"`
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
		{left.InDoubt, "have an unknown outcome: run countersign resolve"},
		{left.Keyless, "predate per-ticket keys: delete them with countersign audit retain"},
	} {
		if kept.n > 0 {
			text += fmt.Sprintf("%d skipped because they %s\n", kept.n, kept.why)
		}
	}
	_, err := fmt.Fprint(env.stdout, text)
	return err
}
