package pg

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"countersign/approvals"
	"countersign/db/durable"
)

// ErrUnavailable means that the database is unreachable or cannot make a change durable, or that the store is closed. A
// write may or may not have happened. It is safe to repeat with the same idempotency key or version.
var ErrUnavailable = errors.New("the database is unavailable")

// Affects returns a check that a statement affected n rows of a table.
func Affects(table string, n int) func(pgconn.CommandTag) error {
	return func(tag pgconn.CommandTag) error {
		if tag.RowsAffected() != int64(n) {
			return fmt.Errorf("write conflict in %s: %d of %d rows had the expected state", table, tag.RowsAffected(), n)
		}
		return nil
	}
}

// NotFound returns the error for a missing ticket.
func NotFound() error {
	return &approvals.Error{Code: approvals.CodeNotFound, Message: "there is no such ticket"}
}

// Classify wraps connection errors in ErrUnavailable and turns a missing row into [NotFound]. It returns other errors
// unchanged.
func Classify(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, pgx.ErrNoRows):
		return NotFound()
	case Unavailable(err):
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	return err
}

// The SQLSTATE codes that the store tells apart.
const (
	UniqueViolation       = "23505"
	SerializationFailure  = "40001"
	Deadlock              = "40P01"
	InsufficientPrivilege = "42501"
	UndefinedTable        = "42P01"
	ObjectInUse           = "55006"
	LockNotAvailable      = "55P03"
)

// HasCode reports whether Postgres has refused a statement with one of the codes.
func HasCode(err error, codes ...string) bool {
	refusal, ok := errors.AsType[*pgconn.PgError](err)
	return ok && slices.Contains(codes, refusal.Code)
}

// NotMigrated reports whether err means that a table is missing or that the role may not access it.
func NotMigrated(err error) bool { return HasCode(err, UndefinedTable, InsufficientPrivilege) }

// Unavailable reports whether err means that the database is unreachable or cannot serve requests.
func Unavailable(err error) bool {
	if durable.Cause(err) != nil {
		return true
	}
	var pg *pgconn.PgError
	if errors.As(err, &pg) {
		// A terminated session, a lock or statement timeout (nothing was written), a connection exception, a shutdown,
		// or exhausted connections or resources.
		return pg.SeverityUnlocalized == "FATAL" || pg.Code == LockNotAvailable || pg.Code == "57014" || strings.HasPrefix(pg.Code, "08") ||
			strings.HasPrefix(pg.Code, "57P") || strings.HasPrefix(pg.Code, "53")
	}
	var connect *pgconn.ConnectError
	var network net.Error
	return errors.As(err, &connect) || errors.As(err, &network) ||
		errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, net.ErrClosed) || errors.Is(err, pgconn.ErrConnClosed) ||
		pgconn.SafeToRetry(err) && !errors.Is(err, context.Canceled)
}

// Retry calls f up to three times while it fails with a deadlock or a serialization failure. Both roll the transaction
// back.
func Retry(ctx context.Context, f func() error) error {
	for attempt := 1; ; attempt++ {
		err := f()
		if attempt == 3 || ctx.Err() != nil || !HasCode(err, SerializationFailure, Deadlock) {
			return err
		}
	}
}
