package pg

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/url"

	"github.com/jackc/pgx/v5"

	"countersign/db/pgadmin"
)

// OwnerRole is the Postgres role that owns Countersign's objects. It cannot log in.
const OwnerRole = "countersign_owner"

// ownedSince is the first schema version whose objects belong to OwnerRole.
const ownedSince = 19

// transferOwnership makes OwnerRole the owner of the objects that the migrations created. It retries because it can
// deadlock with a running service.
func transferOwnership(ctx context.Context, conn *pgx.Conn, version int) error {
	if version < ownedSince {
		return nil
	}
	if err := retryLockConflicts(ctx, func() error { return pgadmin.TransferOwnership(ctx, conn) }); err != nil {
		return fmt.Errorf("transfer the schema to %s: %w", OwnerRole, err)
	}
	return nil
}

// serviceLogin is the service's login in an embedded database.
const serviceLogin = "countersign_service"

// ServiceLogin creates a login that is a member of the service's roles but not of the owner, and
// returns a URL for it. Each call sets a new password. raw is a superuser's postgres:// URL.
func ServiceLogin(ctx context.Context, raw string) (string, error) {
	u, err := url.Parse(raw)
	if err != nil {
		return "", fmt.Errorf("parse the database URL: %w", err)
	}
	conn, err := pgx.Connect(ctx, raw)
	if err != nil {
		return "", fmt.Errorf("connect to the database: %w", err)
	}
	defer conn.Close(ctx) //nolint:errcheck // the work is done
	password := rand.Text()
	verifier, err := pgadmin.PasswordVerifier(password)
	if err != nil {
		return "", err
	}
	_, err = conn.Exec(ctx, `DO $$ BEGIN
			CREATE ROLE `+serviceLogin+`;
		EXCEPTION WHEN duplicate_object OR unique_violation THEN NULL;
		END $$;
		ALTER ROLE `+serviceLogin+` LOGIN NOSUPERUSER NOCREATEROLE NOCREATEDB NOBYPASSRLS PASSWORD '`+verifier+`';
		GRANT countersign_app, countersign_integrator, countersign_signer, countersign_shredder, countersign_auditor TO `+serviceLogin+`;
		DO $$ BEGIN
			IF NOT has_database_privilege('`+serviceLogin+`', current_database(), 'CONNECT') THEN
				EXECUTE format('GRANT CONNECT ON DATABASE %I TO `+serviceLogin+`', current_database());
			END IF;
		END $$`)
	if err != nil {
		return "", fmt.Errorf("create the service's login: %w", err)
	}
	u.User = url.UserPassword(serviceLogin, password)
	return u.String(), nil
}
