package pg

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// Querier is a pool or a transaction.
type Querier interface {
	Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error)
}

// All runs a query and scans its rows. Its error starts with what, and has passed [Classify].
func All[T any](ctx context.Context, q Querier, what string, scan pgx.RowToFunc[T], sql string, args ...any) (out []T, err error) {
	rows, err := q.Query(ctx, sql, args...)
	if err == nil {
		out, err = pgx.CollectRows(rows, scan)
	}
	return out, failed(what, err)
}

// One is [All] for exactly one row. Without a row, it returns [NotFound].
func One[T any](ctx context.Context, q Querier, what string, scan pgx.RowToFunc[T], sql string, args ...any) (out T, err error) {
	rows, err := q.Query(ctx, sql, args...)
	if err == nil {
		out, err = pgx.CollectExactlyOneRow(rows, scan)
	}
	return out, failed(what, err)
}

func failed(what string, err error) error {
	if err == nil {
		return nil
	}
	return Classify(fmt.Errorf("%s: %w", what, err))
}

// EachRow returns a function that scans all rows and passes each to keep.
func EachRow[T any](scan pgx.RowToFunc[T], keep func(T)) func(pgx.Rows) error {
	return func(rows pgx.Rows) error {
		all, err := pgx.CollectRows(rows, scan)
		for _, x := range all {
			keep(x)
		}
		return err
	}
}

// QueryIDs runs a query that selects one text column.
func QueryIDs(ctx context.Context, pool *pgxpool.Pool, sql string, args ...any) ([]string, error) {
	return All(ctx, pool, "list tickets to sweep", pgx.RowTo[string], sql, args...)
}
