// Package durable keeps a connection pool from returning anything that a failover could undo, and from using a server
// that no longer accepts writes.
//
// A synchronous standby is not enough for that. Postgres commits locally, and then waits for the standby. The commit
// becomes visible without the standby if that wait is cancelled, if its session is terminated, or if the primary
// restarts. No reader can tell such rows from replicated ones, and a cancelled COMMIT even succeeds, with a warning.
//
// So when a statement or transaction ends, its connection first commits an empty WAL record, and only then passes the
// response on. The standby receives WAL in order. Once it has confirmed that record, it has everything that the
// transaction wrote or read. A transaction that changed a row and committed without a warning needs no such record,
// because its own commit has waited. So the service must not keep data in unlogged tables, whose commits do not wait.
// Code that changes synchronous_commit must use SET. This package sees that command, but not a call of set_config.
//
// This happens below pgx, on the bytes that Postgres sends, so no query can forget it. Responses inside a transaction are
// not confirmed: act on them only after COMMIT or ROLLBACK has succeeded.
//
// Without a synchronous standby, the only cost is that a connection in use reads a few settings once a second.
package durable
