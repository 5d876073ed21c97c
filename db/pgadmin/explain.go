package pgadmin

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

// ExplainError returns an error's text, with a failed connection on one line. The driver lists every attempt, with and
// without TLS and for each address. If a server refused one of them, only that refusal is kept.
func ExplainError(err error) string {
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
	if advice := CertificateAdvice(connect); !strings.Contains(text, advice) {
		text += ". " + advice
	}
	return strings.Join(strings.Fields(text), " ")
}

// CertificateAdvice says what to do about a server's certificate that is missing or was refused, or returns "". [ExplainError] includes it.
func CertificateAdvice(err error) string {
	const addCA = "If the provider has its own CA, add sslrootcert=FILE to the database's URL. init keeps a copy of that file as keys/database-ca.pem"
	if _, unknown := errors.AsType[x509.UnknownAuthorityError](err); unknown {
		return addCA
	}
	if lacksTLS(err) {
		return "Turn on TLS in Postgres. If you trust the network, you can write sslmode=disable in the database's URL instead"
	}
	mismatch, ok := errors.AsType[x509.HostnameError](err)
	if !ok {
		return ""
	}
	advice := addCA
	if connect, ok := errors.AsType[*pgconn.ConnectError](err); ok && HasOwnCA(connect.Config.TLSConfig) {
		advice = "If the CA in sslrootcert signs for this instance alone, as on Cloud SQL by default, you can write sslmode=verify-ca in the database's URL"
	}
	if names := mismatch.Certificate.DNSNames; len(names) > 0 {
		return fmt.Sprintf("Connect to the certificate's name, %q. %s", names[0], advice)
	}
	return advice
}

// lacksTLS reports whether a connection failed because a server that had to use TLS has none. The driver has no error type for that.
func lacksTLS(err error) bool {
	connect, ok := errors.AsType[*pgconn.ConnectError](err)
	if !ok {
		return false
	}
	return slices.ContainsFunc(Attempts(connect.Config), func(a *pgconn.FallbackConfig) bool {
		verifies := a.TLSConfig != nil && !a.TLSConfig.InsecureSkipVerify
		return verifies && strings.Contains(connect.Error(), "("+a.Host+"): tls error: server refused TLS connection")
	})
}

// HasOwnCA reports whether a connection trusts the CAs of a file, and not those of the system. secure may be nil.
func HasOwnCA(secure *tls.Config) bool {
	if secure == nil || secure.RootCAs == nil {
		return false
	}
	system, err := x509.SystemCertPool()
	return err != nil || !secure.RootCAs.Equal(system) // sslrootcert=system
}
