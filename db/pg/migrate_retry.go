package pg

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/golang-migrate/migrate/v4"
	"github.com/golang-migrate/migrate/v4/database"
)

const (
	// lockWait is how long a step waits for a table lock. Every later query, even a read, queues behind it.
	// Postgres needs a second to cancel a conflicting vacuum.
	lockWait = "2s"
	// lockPause is the pause between two attempts. They end lockRetryTimeout after the first one failed.
	lockPause, lockRetryTimeout = time.Second, time.Minute
)

// lockConflict reports whether err is a lock timeout or a deadlock. Both roll the transaction back.
func lockConflict(err error) bool {
	return HasCode(withoutSQL(err), LockNotAvailable, Deadlock)
}

// retryLockConflicts repeats attempt while it conflicts with other sessions, such as a backup or the running service.
func retryLockConflicts(ctx context.Context, attempt func() error) error {
	err := attempt()
	ctx, cancel := context.WithTimeout(ctx, lockRetryTimeout)
	defer cancel()
	for lockConflict(err) {
		select {
		case <-time.NewTimer(lockPause).C:
		case <-ctx.Done():
			return fmt.Errorf("%w: a table stays locked, perhaps by a backup or a report; migrate again when that has ended", withoutSQL(err))
		}
		err = attempt()
	}
	return err
}

// migrateWithRetry migrates up or down. A lock conflict leaves no dirty mark, and neither does a step that refuses to run
// beside older processes.
func migrateWithRetry(ctx context.Context, m *migrate.Migrate, from, to int) error {
	return retryLockConflicts(ctx, func() (err error) {
		if to == 0 {
			err = m.Down()
		} else {
			err = m.Migrate(uint(to))
		}
		switch {
		case err != nil && to < from:
			clearDirty(m, 1)
		case lockConflict(err), HasCode(withoutSQL(err), ObjectInUse):
			clearDirty(m, -1)
		}
		return err
	})
}

// lockFirst names, for a released step that locks tables in another order than the service, the table that the service
// locks first. Unless the step does so too, each attempt on a large and busy database ends in the same deadlock.
var lockFirst = map[int]string{64: "delivery_attempts"}

// stepDriver makes a failed step ready for another attempt.
type stepDriver struct {
	database.Driver
	// version is that of the current step, and conflicted that of the last step with a lock conflict.
	version, conflicted int
}

// SetVersion writes the version and the dirty mark. A mark that stays needs an operator, so clearing it is retried even
// after the migration was cancelled.
func (d *stepDriver) SetVersion(version int, dirty bool) error {
	d.version = version
	if dirty {
		return d.Driver.SetVersion(version, true)
	}
	return retryLockConflicts(context.Background(), func() error { return d.Driver.SetVersion(version, false) })
}

// Run runs one step, and rolls it back if it fails. The library leaves the transaction open, and can then neither release
// its lock nor clear the dirty mark.
func (d *stepDriver) Run(step io.Reader) error {
	if table := lockFirst[d.version]; table != "" && d.conflicted == d.version {
		// The statements are sent together, so the lock is part of the step's transaction.
		step = io.MultiReader(strings.NewReader("LOCK TABLE "+table+" IN SHARE MODE;\n"), step)
	}
	err := d.Driver.Run(step)
	if err != nil {
		_ = d.Driver.Run(strings.NewReader("ROLLBACK")) // if this fails, the connection is closed and the transaction has ended
	}
	if lockConflict(err) {
		d.conflicted = d.version
	}
	return err
}
