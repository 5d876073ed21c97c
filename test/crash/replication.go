package main

import (
	"context"
	"os"
	"path/filepath"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/db/dbtest"
	"countersign/test/harness"
)

// settingNoticed is how long the service may take to notice that synchronous replication was turned on.
const settingNoticed = 1500 * time.Millisecond

// replicate adds or removes the synchronous standby.
func (p *postgres) replicate(ctx context.Context, wanted bool) error {
	switch {
	case wanted == (p.standby != nil):
		return nil
	case wanted:
		if err := p.set(ctx, "synchronous_standby_names", "walreceiver"); err != nil {
			return err
		}
		noticed := time.Now().Add(settingNoticed)
		err := p.attachStandby(ctx)
		time.Sleep(time.Until(noticed))
		return err
	}
	err := p.set(ctx, "synchronous_standby_names", "")
	p.standby.discard()
	p.standby = nil
	return err
}

// attachStandby starts a standby, and returns when commits succeed again.
func (p *postgres) attachStandby(ctx context.Context) error {
	dir, err := os.MkdirTemp(filepath.Dir(p.dir), "postgres-")
	if err != nil {
		return err
	}
	p.standby = &postgres{dir: dir}
	if p.standby.db, err = dbtest.StartStandby(ctx, p.db, harness.PostgresConfig(dir)); err != nil {
		return err
	}
	return p.await(ctx, `SELECT EXISTS (SELECT FROM pg_stat_replication WHERE sync_state = 'sync')`)
}

// cutReplication disconnects the standby, which goes on running.
func (p *postgres) cutReplication(ctx context.Context) error {
	if err := p.standby.set(ctx, "primary_conninfo", ""); err != nil {
		return err
	}
	return p.await(ctx, `SELECT NOT EXISTS (SELECT FROM pg_stat_replication)`)
}

// failOver kills the server and promotes its standby.
func (p *postgres) failOver(ctx context.Context) error {
	if err := p.kill(); err != nil {
		return err
	}
	old, err := p.promote(ctx)
	old.discard()
	return err
}

// promote makes the standby the primary, and returns the old primary. The new one has inherited
// synchronous_standby_names, so it accepts writes only once it has a standby of its own. promote waits for that.
func (p *postgres) promote(ctx context.Context) (old *postgres, err error) {
	old = &postgres{dir: p.dir, db: p.db, killed: p.killed}
	p.dir, p.db, p.standby = p.standby.dir, p.standby.db, nil
	if err := p.exec(ctx, `SELECT pg_promote()`); err != nil {
		return old, err
	}
	p.proxy.LeadTo(hostOf(p.owner()))
	return old, p.attachStandby(ctx)
}

// discard ends the server and deletes its data.
func (p *postgres) discard() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if p.db != nil {
		_ = p.crash(ctx) // a clean shutdown would write a checkpoint
	}
	_ = os.RemoveAll(p.dir)
}

// set changes a setting of the server.
func (p *postgres) set(ctx context.Context, name, value string) error {
	return p.exec(ctx, `ALTER SYSTEM SET `+name+` = '`+value+`'`, `SELECT pg_reload_conf()`)
}

func (p *postgres) exec(ctx context.Context, statements ...string) error {
	conn, err := pgx.Connect(ctx, p.owner())
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	for _, statement := range statements {
		if _, err := conn.Exec(ctx, statement); err != nil {
			return err
		}
	}
	return nil
}

// await repeats a query until it returns true.
func (p *postgres) await(ctx context.Context, query string) error {
	conn, err := pgx.Connect(ctx, p.owner())
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	return harness.Until(ctx, func() (done bool, err error) {
		err = conn.QueryRow(ctx, query).Scan(&done)
		return done, err
	})
}
