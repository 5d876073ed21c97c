package main

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"countersign/db"
	"countersign/internal/testtools/harness"
)

// buildOlder compiles the revision to upgrade from. The default is the last one without the newest migration.
func (c *campaign) buildOlder(ctx context.Context) error {
	if c.from == "" {
		added, err := harness.Output(ctx, "", nil, "git", "log", "-1", "--format=%h", "--diff-filter=A", "--", "migrations/*.up.sql")
		if err != nil {
			return err
		}
		c.from = added + "^"
	}
	tree, err := harness.Checkout(ctx, c.from)
	if err != nil {
		return err
	}
	c.older = filepath.Join(c.dir, "countersign-older")
	return harness.Build(ctx, tree, c.older)
}

// migrate gives a new database the schema of the program that runs first.
func (c *campaign) migrate(ctx context.Context, owner string) (err error) {
	if c.older == "" {
		_, _, err = db.Migrate(ctx, owner)
	} else {
		err = harness.Migrate(ctx, c.older, owner)
	}
	return err
}

// upgrade follows the upgrade steps of the manual under load, with one rollback. It checks the invariants after each step.
func (c *campaign) upgrade(ctx context.Context) error {
	began, newer := time.Now(), c.binary
	defer func() { c.summarise(time.Since(began)) }()
	c.binary = c.older
	if err := c.startReplicas(ctx, 2, c.postgres.direct); err != nil {
		return err
	}
	for _, step := range []fault{
		{name: "migrated while two older replicas run", during: migrating},
		replacing("the first is replaced", 0, newer),
		replacing("it is rolled back", 0, c.older),
		replacing("the second is replaced", 1, newer),
		replacing("the last older one is replaced", 0, newer),
	} {
		if err := c.cycle(ctx, c.done+1, step); err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
		c.done++
	}
	return c.checker.checkAll(ctx, c.dir)
}

func migrating(ctx context.Context, c *campaign) error {
	c.pause()
	from, to, err := db.Migrate(ctx, c.postgres.owner())
	if err == nil {
		_, _ = fmt.Fprintf(c.out, "from %s, schema %d, to this tree, schema %d\n", c.from, from, to)
	}
	return err
}

func replacing(name string, n int, binary string) fault {
	return fault{name: name, during: func(ctx context.Context, c *campaign) error {
		c.pause()
		r := c.replicas[n]
		if err := r.Drain(ctx); err != nil {
			return err
		}
		r.Binary = binary
		return r.Start(ctx)
	}}
}
