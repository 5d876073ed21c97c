package mailer

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/wneessen/go-mail"

	"countersign/internal/dial"
	"countersign/policy"
)

// sessionTimeout bounds one connection to the server.
const sessionTimeout = 30 * time.Second

// ErrRejected means that a notice can never be delivered, so it must not be retried.
var ErrRejected = errors.New("the mail was rejected")

// Send delivers a notice to the server. After any error except [ErrRejected], the caller should try again.
func Send(ctx context.Context, c policy.SMTP, n Notice) error {
	m := mail.NewMsg(mail.WithNoDefaultUserAgent())
	if err := errors.Join(m.From(c.From), m.To(n.To)); err != nil {
		return fmt.Errorf("%w: %w", ErrRejected, err)
	}
	m.Subject(n.Subject)
	m.SetMessageIDWithValue(n.ID + "@countersign.invalid")
	m.SetGenHeader("Auto-Submitted", "auto-generated") // suppresses out-of-office replies (RFC 3834)
	m.SetBodyString(mail.TypeTextPlain, n.Body)
	err := withSession(ctx, c, func(client *mail.Client) error { return client.Send(m) })
	var failure *mail.SendError
	switch {
	case m.IsDelivered():
		return nil // an error after the server accepted the mail must not cause a duplicate
	case errors.As(err, &failure) && failure.ErrorCode() >= 500 && (failure.Reason == mail.ErrSMTPRcptTo || failure.Reason == mail.ErrSMTPDataClose):
		return fmt.Errorf("%w: %w", ErrRejected, err)
	}
	return err
}

// Check connects to the server and logs in. It sends nothing.
func Check(ctx context.Context, c policy.SMTP) error {
	return withSession(ctx, c, func(*mail.Client) error { return nil })
}

func withSession(ctx context.Context, c policy.SMTP, use func(*mail.Client) error) error {
	ctx, cancel := context.WithTimeout(ctx, sessionTimeout)
	defer cancel()
	client, err := mail.NewClient(c.Host, clientOptions(ctx, c)...)
	if err == nil {
		err = client.DialWithContext(ctx)
	}
	if err != nil {
		return fmt.Errorf("connect to the mail server: %w", err)
	}
	defer client.Close() //nolint:errcheck // a failed QUIT changes nothing
	return use(client)
}

// clientOptions returns the options for one session. Its connection is closed when session ends, because go-mail leaves
// it open after a failed handshake and does not watch the context while it sends.
func clientOptions(session context.Context, c policy.SMTP) []mail.Option {
	secure := &tls.Config{ServerName: c.Host, MinVersion: tls.VersionTLS12, RootCAs: trusted(c.CA.Reveal())}
	connect, tlsPolicy := dial.New(nil).DialContext, mail.TLSMandatory
	switch c.TLS {
	case "implicit":
		connect, tlsPolicy = (&tls.Dialer{NetDialer: dial.New(nil), Config: secure}).DialContext, mail.NoTLS // no STARTTLS inside TLS
	case "none":
		tlsPolicy = mail.NoTLS
	}
	options := []mail.Option{
		mail.WithPort(c.Port), mail.WithTLSPolicy(tlsPolicy), mail.WithTLSConfig(secure),
		mail.WithDialContextFunc(func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := connect(ctx, network, address)
			if err == nil {
				context.AfterFunc(session, func() { _ = conn.Close() })
			}
			return conn, err
		}),
	}
	if c.Username == "" {
		return options
	}
	return append(options, mail.WithOpportunisticSMTPAuth(mail.SMTPAuthPlain, mail.SMTPAuthLogin),
		mail.WithUsername(c.Username), mail.WithPassword(c.Password.Reveal()))
}

// trusted returns the system's certificate authorities with those in pem, or nil for the system's alone.
func trusted(pem string) *x509.CertPool {
	if pem == "" {
		return nil
	}
	pool, err := x509.SystemCertPool()
	if err != nil {
		pool = x509.NewCertPool()
	}
	pool.AppendCertsFromPEM([]byte(pem)) // checked when the configuration was loaded
	return pool
}
