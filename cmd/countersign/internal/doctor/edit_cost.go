package doctor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/audit"
	"countersign/cmd/countersign/internal/editcost"
	"countersign/cmd/countersign/internal/service"
	"countersign/db"
	"countersign/jobs"
	"countersign/jobs/directory"
	"countersign/policy"
)

// checkEditCost reports what this configuration would cost people and callers. It returns true if no waiting ticket would
// end because of them, or of the rules.
func (d *doctor) checkEditCost(ctx context.Context, pool *pgxpool.Pool) (endsNone bool) {
	ctx, cancel := context.WithTimeout(ctx, databaseTimeout/2)
	defer cancel()
	cost, err := d.tryOnTickets(ctx, pool)
	const wait = "apply it after they are sent, or have them submitted again"
	for _, part := range []struct {
		count    int
		what, do string
	}{
		{cost.Ended, "waiting tickets that this configuration would end, because of a change of their people", wait},
		{cost.Orphaned, "waiting tickets that this configuration would stall, because it lacks their requester or caller", "they expire unless it is undone, so " + wait},
		{cost.Denied, "waiting tickets whose calls this configuration denies", "they will fail unsent, so cancel them"},
		{cost.Stalled, "waiting tickets that this configuration would stall, because too few approvers are left", wait},
		{cost.Lapsed, "waiting tickets that would lose an approval under this configuration", "their other approvers are asked again"},
		{cost.Grants, "standing approvals and runs that this configuration would end", "have them approved again"},
	} {
		if part.count > 0 {
			d.warn(fmt.Sprintf("%s: %d", part.what, part.count), part.do)
		}
	}
	if err != nil {
		d.warn("cannot try this configuration's people on all waiting tickets: "+oneLine(err), "")
	}
	return err == nil && cost.Ended+cost.Denied+cost.Orphaned == 0
}

// tryOnTickets reports the renames, and counts the tickets. It uses the data from Slack that the service has stored.
func (d *doctor) tryOnTickets(ctx context.Context, pool *pgxpool.Pool) (cost editcost.Tickets, _ error) {
	store, err := d.openStore(ctx, pool)
	if err != nil {
		return cost, err
	}
	defer store.Close()
	defer d.checkUnique(ctx, store) // last, because its count may use up the time
	people, err := directory.New(directory.Config{Store: store, Policy: func() *policy.Config { return d.config }, Now: d.opts.Now})
	if err != nil {
		return cost, err
	}
	if err := errors.Join(store.LoadRegister(ctx), people.Load(ctx)); err != nil {
		return cost, err
	}
	changes := people.Known().Directory().Register.Changes()
	if changes.Replaced {
		return cost, errors.New("the register of accounts cannot be decrypted; unless the keyset lacks a key, every name starts afresh at the next start")
	}
	for _, w := range editcost.Renames(changes) {
		d.warn(w.What, w.Do)
	}
	return editcost.Count(ctx, store, people.Known())
}

// checkUnique reports what the rules with unique would not cover.
func (d *doctor) checkUnique(ctx context.Context, store *db.Store) {
	before, err := editcost.SettingsInForce(ctx, store.ConfigHistory())
	if err != nil {
		d.warn("cannot compare the rules with those in force: "+oneLine(err), "")
	}
	for _, w := range editcost.Unique(ctx, store, before, d.config) {
		d.warn(w.What, w.Do)
	}
}

// openStore returns a store for reading.
func (d *doctor) openStore(ctx context.Context, pool *pgxpool.Pool) (*db.Store, error) {
	box, err := service.LoadKeyset(ctx, d.config, d.data.Dir)
	if err != nil {
		return nil, err
	}
	key, _, err := audit.NewKey("doctor") // a store needs one, but this one signs nothing
	if err != nil {
		return nil, err
	}
	signer, err := audit.ParseSigner(key)
	if err != nil {
		return nil, err
	}
	outbox, err := jobs.NewOutbox()
	if err != nil {
		return nil, err
	}
	//nolint:contextcheck // the store's goroutines last until it is closed
	return db.New(db.Config{Pool: pool, Outbox: outbox, Box: box, Signer: signer, Now: d.opts.Now, Logger: slog.New(slog.DiscardHandler)})
}
