package pgadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/jackc/pgx/v5"
)

var keyValue = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_.]*\s*=`)

// ParseURL checks and parses a connection string, and applies [VerifyByDefault].
func ParseURL(raw string) (*pgx.ConnConfig, error) {
	text, err := CleanURL(raw)
	if err != nil {
		return nil, fmt.Errorf("the database URL is %w", err)
	}
	config, err := pgx.ParseConfig(text)
	if err != nil {
		return nil, fmt.Errorf("parse the database URL: %w", err)
	}
	VerifyByDefault(&config.Config, text)
	return config, nil
}

// Connect opens one connection with the settings of [ParseURL].
func Connect(ctx context.Context, raw string) (*pgx.Conn, error) {
	config, err := ParseURL(raw)
	if err != nil {
		return nil, err
	}
	return pgx.ConnectConfig(ctx, config)
}

// CleanURL returns a connection string without surrounding white space. It returns an error if the
// text is neither a Postgres URL nor key=value settings, or if the driver would print a part of its
// password. The error never quotes the text.
func CleanURL(raw string) (string, error) {
	text := strings.TrimSpace(strings.TrimPrefix(raw, "\ufeff"))
	switch {
	case raw == "":
		return "", nil
	case strings.HasPrefix(text, "postgres://"), strings.HasPrefix(text, "postgresql://"):
		_, address, _ := strings.Cut(text, "://")
		if err := cmp.Or(checkLogin(address), checkSyntax(text, encodePassword)); err != nil {
			return "", err
		}
		return text, nil
	case strings.HasPrefix(text, "jdbc:"):
		return "", errors.New(`not a Postgres URL: it is a JDBC URL. Remove "jdbc:" and write postgres://user:password@host:5432/database`)
	case strings.HasPrefix(text, `"`), strings.HasPrefix(text, "'"):
		return "", errors.New("not a Postgres URL: it begins with a quotation mark. Remove the quotes from the value")
	case keyValue.MatchString(text):
		if err := checkSyntax(text, `Put the password in single quotes, and write ' as \' and \ as \\`); err != nil {
			return "", err
		}
		return text, nil
	}
	return "", errors.New("not a Postgres URL. Write postgres://user:password@host:5432/database")
}
