package pgurl

import (
	"crypto/x509"
	"errors"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

// Explain returns an error's text, with a failed connection on one line. The driver lists every attempt, with and
// without TLS and for each address. If a server refused one of them, only that refusal is kept.
func Explain(err error) string {
	if invalid, ok := errors.AsType[*pgconn.ParseConfigError](err); ok { // the driver masks only some forms of a password
		return strings.Replace(err.Error(), invalid.Error(), withoutInput(invalid), 1)
	}
	connect, ok := errors.AsType[*pgconn.ConnectError](err)
	if !ok {
		return err.Error()
	}
	text := err.Error()
	if refusal, ok := errors.AsType[*pgconn.PgError](connect); ok {
		text = strings.Replace(text, connect.Error(), "the server at "+connect.Config.Host+" refused: "+refusal.Error(), 1)
	}
	if UnknownCA(connect) && !strings.Contains(text, adviceCA) {
		text += ". " + adviceCA
	}
	return strings.Join(strings.Fields(text), " ")
}

const adviceCA = "If the provider has its own CA, add sslrootcert=/path/to/ca.pem to the database's URL"

// UnknownCA reports whether a server's certificate was refused because its CA is not trusted. [Explain] then has advice.
func UnknownCA(err error) bool {
	_, unknown := errors.AsType[x509.UnknownAuthorityError](err)
	return unknown
}
