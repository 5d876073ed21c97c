package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"

	"github.com/jackc/pgx/v5"
)

var createDatabase = regexp.MustCompile(`(?m)^CREATE DATABASE .* WITH TEMPLATE = template0 ENCODING = '(\w+)'`)

// encoding returns the encoding of the database that a backup was taken from.
func (t tools) encoding(ctx context.Context, file *os.File) (string, error) {
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return "", err
	}
	var script bytes.Buffer
	if err := t.run(ctx, nil, file, &script, "pg_restore", "--file=-", "--create", "--schema-only"); err != nil {
		return "", err
	}
	m := createDatabase.FindSubmatch(script.Bytes())
	if m == nil {
		return "", errors.New("it does not name its database's encoding")
	}
	return string(m[1]), nil
}

// checkEncoding refuses an existing database into which Postgres would convert the backup's text. The service has signed
// the stored bytes, so converted events would not verify.
func checkEncoding(ctx context.Context, server *pgx.Conn, target Address, want string) error {
	var have string
	err := server.QueryRow(ctx, `SELECT pg_encoding_to_char(encoding) FROM pg_database WHERE datname = $1`, target.Database()).Scan(&have)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil
	}
	if err != nil {
		return err
	}
	unconverted := func(encoding string) bool { return encoding == "UTF8" || encoding == "SQL_ASCII" }
	if have == want || (unconverted(have) && unconverted(want)) {
		return nil
	}
	return fmt.Errorf("the backup has the encoding %s, but %s has %s, in which the audit log would not verify. Nothing was restored. "+
		"Name a database in DATABASE_URL that does not exist yet, or that has the encoding %[1]s", want, target, have)
}
