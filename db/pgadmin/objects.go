package pgadmin

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"regexp"
	"strings"

	"countersign/migrations"
)

var createStatement = regexp.MustCompile(
	`\bCREATE (?:OR REPLACE |UNLOGGED )?(TABLE|VIEW|SEQUENCE|TYPE|FUNCTION|SCHEMA) (?:IF NOT EXISTS )?(?:(\w+)\.)?(\w+)[\s(;]`)

// created lists what the migrations create: objects as "schema.name", and schemas.
// It reads the migrations themselves, so a new migration needs no entry in a second list.
func created() (objects, schemas []string, err error) {
	files, err := fs.Glob(migrations.FS, "*.up.sql")
	if err != nil {
		return nil, nil, fmt.Errorf("list the migrations: %w", err)
	}
	objects = []string{"public.schema_migrations"}
	for _, file := range files {
		text, err := fs.ReadFile(migrations.FS, file)
		if err != nil {
			return nil, nil, fmt.Errorf("read a migration: %w", err)
		}
		for _, m := range createStatement.FindAllStringSubmatch(string(text), -1) {
			if m[1] == "SCHEMA" {
				schemas = append(schemas, m[3])
			} else {
				objects = append(objects, cmp.Or(m[2], "public")+"."+m[3])
			}
		}
	}
	return objects, schemas, nil
}

// ourRelations selects our tables, their partitions, our views and our sequences. $1 and $2 are the results of created.
const ourRelations = `SELECT c.*, n.nspname FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
	WHERE c.relkind IN ('r', 'p', 'v', 'S') AND (n.nspname = ANY($2::text[]) AND c.relkind = 'v'
		OR n.nspname || '.' || (SELECT relname FROM pg_class WHERE oid = coalesce(pg_partition_root(c.oid), c.oid)) = ANY($1::text[]))`

// misowned names our objects that have another owner. The views in schema audit, and its functions that run as
// their owner, stay with countersign_views, which can read only what is meant for auditors. Indexes and the
// sequences of serial columns follow their tables.
const misowned = `SELECT format('SCHEMA %I', nspname) FROM pg_namespace WHERE nspname = ANY($2::text[]) AND nspowner <> 'countersign_owner'::regrole
	UNION ALL SELECT format('%s %s', CASE relkind WHEN 'S' THEN 'SEQUENCE' WHEN 'v' THEN 'VIEW' ELSE 'TABLE' END, c.oid::regclass)
		FROM (` + ourRelations + `) c WHERE nspname <> 'audit' AND relowner <> 'countersign_owner'::regrole
	UNION ALL SELECT format('FUNCTION %s', oid::regprocedure) FROM pg_proc
		WHERE pronamespace::regnamespace || '.' || proname = ANY($1::text[]) AND proowner <> 'countersign_owner'::regrole
			AND NOT (prosecdef AND pronamespace::regnamespace::text = 'audit')
	UNION ALL SELECT format('TYPE %s', oid::regtype) FROM pg_type
		WHERE typnamespace::regnamespace || '.' || typname = ANY($1::text[]) AND typtype = 'e' AND typowner <> 'countersign_owner'::regrole`

// TransferOwnership gives countersign_owner the objects that the migrations created, in one
// transaction. Other objects in the database keep their owners.
func TransferOwnership(ctx context.Context, conn Conn) error {
	objects, schemas, err := created()
	if err != nil {
		return err
	}
	names, err := column(ctx, conn, misowned, objects, schemas)
	if err != nil || len(names) == 0 {
		return err
	}
	var sql strings.Builder
	for _, name := range names {
		sql.WriteString("ALTER " + name + " OWNER TO " + ownerRole + ";")
	}
	_, err = conn.Exec(ctx, sql.String())
	return err
}

// CheckNamesFree fails if a database that was never migrated has objects that the migrations
// would take over: CREATE TABLE IF NOT EXISTS adopts a table, and every view in schema audit is
// granted to the auditors. River's migrations adopt nothing.
func CheckNamesFree(ctx context.Context, conn Conn) error {
	objects, schemas, err := created()
	if err != nil {
		return err
	}
	taken, err := column(ctx, conn, `SELECT format('%I.%I', nspname, relname) FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
		WHERE relkind IN ('r', 'p', 'v', 'm') AND (nspname = ANY($2::text[]) OR nspname || '.' || relname = ANY($1::text[]))
		AND relname !~ '^(river_|schema_migrations$)' ORDER BY 1 LIMIT 10`, objects, schemas)
	if err != nil {
		return fmt.Errorf("list the objects in the database: %w", err)
	}
	if len(taken) > 0 {
		return fmt.Errorf("the database already has objects with names or in schemas that Countersign uses: %s. "+
			"Nothing was changed. Give Countersign a database of its own", strings.Join(taken, ", "))
	}
	return nil
}
