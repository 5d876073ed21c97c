package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/db/keys"
	"countersign/internal/envelope"
)

type reencryptCmd struct {
	databaseFlags
	Look bool `help:"Only report the progress."`
	JSON bool `help:"Print one JSON line."`
}

// Help is shown below the flags.
func (reencryptCmd) Help() string {
	return `Re-encrypts all ticket keys with the keyset's primary key, so that older keys can be removed. The
service does this automatically a few minutes after its last process has the new keyset. This
command does it now and reports the progress. It is safe to interrupt and repeat.

  countersign keys encryption --rotate keyset.json > next.json     adds a new primary key
  (replace keyset.json with next.json for every process, and send each a SIGHUP)
  countersign keys reencrypt --look`
}

// reencryptBatch is how many ticket keys one transaction re-encrypts.
const reencryptBatch = 1000

// errKeyInUse protects processes that still have the old keyset: they could not read re-encrypted tickets.
var errKeyInUse = errors.New("nothing was re-encrypted: a process used an older key in the last two minutes and may lack the new one; " +
	"give every process the new keyset, send SIGHUP, and try again in two minutes")

// Run re-encrypts all ticket keys, then reports what still needs an older key.
func (c reencryptCmd) Run(env environment) error {
	in, err := c.open(env)
	if err != nil {
		return err
	}
	defer in.close()
	box, err := in.keyset(env)
	if err != nil {
		return err
	}
	pool, err := in.pool(env)
	if err != nil {
		return err
	}
	if c.Look {
		if err := keys.CheckKeys(env.ctx, pool, box); err != nil {
			return err
		}
		return c.report(env, pool, box)
	}
	if _, used, err := keys.InUse(env.ctx, pool, box, keys.KeySettled); err != nil || used > 0 {
		return cmp.Or(err, errKeyInUse)
	}
	if err := keys.UseKeys(env.ctx, pool, box); err != nil {
		return err
	}
	for done, over := int64(0), false; !over; {
		step, err := keys.Reencrypt(env.ctx, pool, box, keys.KeySettled, reencryptBatch)
		if err != nil {
			return fmt.Errorf("after %d keys: %w", done, err)
		}
		if done, over = done+step.Keys, step.Over; step.Keys > 0 {
			_, _ = fmt.Fprintf(env.stderr, "%d keys\n", done) // progress only
		}
	}
	return c.report(env, pool, box)
}

// oldKeyUsage counts what still needs a key other than the primary one.
type oldKeyUsage struct {
	// Keys counts ticket keys, which can be re-encrypted.
	Keys int64 `json:"keys"`
	// Older counts results and callbacks stored before tickets had their own keys. They cannot be re-encrypted.
	Older int64 `json:"older"`
	// Used counts older keys that a process still encrypts with.
	Used int64 `json:"used"`
}

func (c reencryptCmd) report(env environment, pool *pgxpool.Pool, box *envelope.Box) (err error) {
	var left oldKeyUsage
	if left.Keys, left.Older, err = keys.StillUnder(env.ctx, pool, box); err != nil {
		return err
	}
	if _, left.Used, err = keys.InUse(env.ctx, pool, box, keys.KeySettled); err != nil {
		return err
	}
	switch {
	case c.JSON:
		return json.NewEncoder(env.stdout).Encode(left)
	case left.Used > 0:
		_, err = fmt.Fprintln(env.stdout, "Keep the older keys: a process used one in the last two minutes. Check that every process has the new keyset.")
	case left.Keys+left.Older > 0:
		_, err = fmt.Fprintf(env.stdout, "Keep the older keys: %d ticket keys need them, and so do %d results and callbacks that predate per-ticket keys.\n", left.Keys, left.Older)
	default:
		_, err = fmt.Fprintln(env.stdout, "Nothing needs the older keys any more, so you can remove them from the keyset. Keep the old keyset as long as you keep older backups.")
	}
	return err
}
