package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
)

// logQueue is the table in which events wait for the audit log. Its space is reused, so it does not count as stored.
const logQueue = "audit_pending"

// tableSizes waits until the audit log has all events, and returns the bytes of each table with its indexes. Partitions
// count towards their table. Old row versions that no vacuum has removed yet are included.
func (b *bench) tableSizes(ctx context.Context) (map[string]int64, error) {
	conn, err := pgx.Connect(ctx, b.postgres.URL.Reveal())
	if err != nil {
		return nil, err
	}
	defer conn.Close(ctx)
	if err := awaitAuditLog(ctx, conn); err != nil {
		return nil, err
	}
	rows, err := conn.Query(ctx, `SELECT coalesce(pg_partition_root(oid), oid::regclass)::text, sum(pg_total_relation_size(oid))::bigint
		FROM pg_class WHERE relkind = 'r' AND relnamespace = current_schema()::regnamespace AND relname <> $1 GROUP BY 1`, logQueue)
	if err != nil {
		return nil, err
	}
	sizes := make(map[string]int64)
	var table string
	var size int64
	_, err = pgx.ForEachRow(rows, []any{&table, &size}, func() error { sizes[table] = size; return nil })
	return sizes, err
}

func awaitAuditLog(ctx context.Context, conn *pgx.Conn) error {
	for range 600 {
		var waiting bool
		if err := conn.QueryRow(ctx, `SELECT EXISTS (SELECT FROM `+logQueue+`)`).Scan(&waiting); err != nil || !waiting {
			return err
		}
		time.Sleep(100 * time.Millisecond)
	}
	return errors.New("the audit log did not catch up within a minute")
}

// growthPerCall returns how many KB the database grew per call, and a list of the tables that account for it.
func growthPerCall(before, after map[string]int64, calls int) (total float64, tables string) {
	grown := make(map[string]float64, len(after))
	for table, size := range after {
		grown[table] = float64(size-before[table]) / float64(calls) / 1000
		total += grown[table]
	}
	var parts []string
	for _, table := range slices.SortedFunc(maps.Keys(grown), func(a, b string) int { return cmp.Compare(grown[b], grown[a]) }) {
		if grown[table] >= 0.05 {
			parts = append(parts, fmt.Sprintf("%s %.2f", table, grown[table]))
		}
	}
	return total, strings.Join(parts, ", ")
}
