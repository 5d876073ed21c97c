// Package pg has the Postgres machinery that all stores use: pools, the dead-connection watchdog,
// the standby, migrations, error classification, bulk statements and batched reads.
//
// With a synchronous standby, a rollback that fails has confirmed nothing, and pgx.BeginFunc ignores that failure. So a
// transaction that can refuse a change to a ticket uses [InLazyTx], which returns it. Other transactions use
// pgx.BeginFunc.
package pg
