package reports

import (
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/db/pg"
	"countersign/internal/envelope"
)

// wholeTableJoins allows the methods that the service's pools forbid. A nested loop over a subquery or a security barrier
// view reads all of it for each row. The settings last until the transaction or the batch ends.
const wholeTableJoins = `SELECT set_config(name, 'on', true) FROM unnest('{enable_hashjoin, enable_mergejoin, enable_material}'::text[]) name`

// Store runs reports, on the standby if it is close behind.
type Store struct {
	pool    *pgxpool.Pool
	standby *pg.Standby
	box     *envelope.Box
}

// New returns a Store.
func New(pool *pgxpool.Pool, standby *pg.Standby, box *envelope.Box) *Store {
	return &Store{pool: pool, standby: standby, box: box}
}
