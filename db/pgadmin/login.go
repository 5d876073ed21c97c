package pgadmin

import (
	"context"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"golang.org/x/text/secure/precis"
)

// scramIterations is the default of Postgres.
const scramIterations = 4096

// PasswordVerifier returns what Postgres stores for a password (RFC 5802). Use it in place of the password in CREATE ROLE, because
// the server may log that statement. It needs no escaping. An empty password gives "".
func PasswordVerifier(password string) (string, error) {
	if password == "" {
		return "", nil
	}
	if prepared, err := precis.OpaqueString.String(password); err == nil { // as pgx does when it logs in
		password = prepared
	}
	salt := make([]byte, 16)
	_, _ = rand.Read(salt) // it never fails
	salted, err := pbkdf2.Key(sha256.New, password, salt, scramIterations, sha256.Size)
	if err != nil {
		return "", fmt.Errorf("hash the password: %w", err)
	}
	key := func(name string) []byte {
		mac := hmac.New(sha256.New, salted)
		mac.Write([]byte(name))
		return mac.Sum(nil)
	}
	stored, text := sha256.Sum256(key("Client Key")), base64.StdEncoding.EncodeToString
	return fmt.Sprintf("SCRAM-SHA-256$%d:%s$%s:%s", scramIterations, text(salt), text(stored[:]), text(key("Server Key"))), nil
}

// CreateLogin returns the statement that creates a login. It has the password's [PasswordVerifier], except on Neon, which accepts
// only plain passwords.
func CreateLogin(ctx context.Context, conn Conn, name, password string) (sql string, err error) {
	verifier, err := PasswordVerifier(password)
	if err != nil {
		return "", err
	}
	var neon bool
	if err := conn.QueryRow(ctx, `SELECT to_regrole('neon_superuser') IS NOT NULL`).Scan(&neon); err != nil {
		return "", err
	}
	if !neon {
		password = verifier
	}
	err = conn.QueryRow(ctx, `SELECT format('CREATE ROLE %I LOGIN PASSWORD %L', $1::text, nullif($2, ''))`, name, password).Scan(&sql)
	return sql, err
}

// Needs adds advice to an error that Postgres returned for a missing privilege. attribute is that of the administrator's
// role, such as CREATEDB.
func Needs(attribute string, err error) error {
	if refusal, ok := errors.AsType[*pgconn.PgError](err); ok && refusal.Code == "42501" {
		return fmt.Errorf("%w. The administrator needs %s", err, attribute)
	}
	return err
}

// LoginSuffix returns what a pooler has removed from the connection's login, or "". Supabase's pooler takes
// ROLE.PROJECT-REF, and every other login through it needs the same suffix.
func LoginSuffix(ctx context.Context, conn *pgx.Conn) (string, error) {
	var role string
	if err := conn.QueryRow(ctx, `SELECT session_user`).Scan(&role); err != nil {
		return "", err
	}
	if suffix, ok := strings.CutPrefix(conn.Config().User, role); ok && strings.HasPrefix(suffix, ".") {
		return suffix, nil
	}
	return "", nil
}
