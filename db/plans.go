package db

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
)

// planAge is how long a connection keeps its first plans; each time after it is twice as long, but see [PoolConfig.Replan].
const planAge = time.Second

type plans struct {
	every time.Duration
	until time.Time
}

// renewPlans has Postgres forget the plans of a connection that was given back, if they are due. A plan is only as good as what the
// tables held when it was made, and Postgres itself makes new ones only once it has analysed a table, which is a minute after
// it has grown. In that minute an index that looked as good as another can be read from end to end, for each ticket.
func (c PoolConfig) renewPlans(conn *pgx.Conn) bool {
	const key = "countersign plans"
	data := conn.PgConn().CustomData()
	p, known := data[key].(plans)
	now := time.Now() //nolint:forbidigo // an age, which decides nothing
	switch {
	case !known:
		p.every = planAge
	case now.Before(p.until):
		return true
	default:
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		if _, err := conn.Exec(ctx, "DISCARD PLANS"); err != nil {
			return false
		}
		if !c.Replan {
			p.every *= 2
		}
	}
	p.until = now.Add(p.every)
	data[key] = p
	return true
}

// stateOfRow is the column state, for a statement that finds its rows by their keys. Asked for plainly it fits the indexes of what is
// owed, which are empty as a rule and so look quicker than any key: when Slack or a receiver is away, the whole backlog is then read
// for each row.
const stateOfRow = `(state || '')`
