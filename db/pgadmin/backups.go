package pgadmin

import (
	"context"
	"fmt"
	"strings"
)

// AllowBackups lets the service's role read the owner's tables and sequences, including future partitions, so that
// pg_dump works with the service's login. It grants only SELECT. It does nothing if conn cannot act as the owner.
func AllowBackups(ctx context.Context, conn Conn) error {
	statements, err := column(ctx, conn, `SELECT sql FROM (
		SELECT format('GRANT SELECT ON %s TO countersign_app', oid::regclass) FROM pg_class
		WHERE relkind IN ('r', 'p', 'S') AND relowner = $1::text::regrole AND NOT has_table_privilege('countersign_app', oid, 'SELECT') UNION ALL
		SELECT format('ALTER DEFAULT PRIVILEGES FOR ROLE %I GRANT SELECT ON %s TO countersign_app', $1::text, kind) FROM unnest('{TABLES,SEQUENCES}'::text[]) kind
	) s (sql) WHERE pg_has_role($1::text::regrole::oid, 'USAGE')`, ownerRole)
	if err == nil && len(statements) > 0 {
		_, err = conn.Exec(ctx, strings.Join(statements, ";"))
	}
	if err != nil {
		return fmt.Errorf("let the service's login read every table: %w", err)
	}
	return nil
}
