package mail

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	netmail "net/mail"
	"net/textproto"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/wneessen/go-mail"
	"github.com/wneessen/go-mail/smtp"

	"countersign/internal/dial"
	"countersign/internal/egress"
	"countersign/jobs/upstream/upstreamauth"
	"countersign/policy"
)

// sessionTimeout bounds one connection to the server.
const sessionTimeout = 30 * time.Second

// Sender sends notices. It is safe for concurrent use.
type Sender struct{ tokens *upstreamauth.Source }

// NewSender returns a Sender whose requests for OAuth tokens go through executor.
func NewSender(executor *egress.Executor, now func() time.Time) *Sender {
	return &Sender{tokens: upstreamauth.New(executor, now)}
}

// Send delivers a notice to the server. Try again after any error: a server rejects a mail with the same codes for a
// wrong greeting, a missing relay permission and a mistyped address, and the operator can correct each.
func (s *Sender) Send(ctx context.Context, c *policy.Config, n Notice) error {
	m := mail.NewMsg(mail.WithNoDefaultUserAgent())
	if err := errors.Join(m.From(c.SMTP.From), m.To(n.To)); err != nil {
		return err
	}
	m.Subject(n.Subject)
	m.SetMessageIDWithValue(n.ID + "@" + greeting(c))
	m.SetGenHeader("Auto-Submitted", "auto-generated") // suppresses out-of-office replies (RFC 3834)
	m.SetBodyString(mail.TypeTextPlain, n.Body)
	err := s.withSession(ctx, c, func(client *mail.Client, conn *smtp.Client) error { return client.SendWithSMTPClient(conn, m) })
	if m.IsDelivered() {
		return nil // an error after the server accepted the mail must not cause a duplicate
	}
	return err
}

// Check logs in, and offers a mail to an address without sending it. Many servers check the greeting and the sender
// only then. An empty address skips that step.
func (s *Sender) Check(ctx context.Context, c *policy.Config, to string) error {
	return s.withSession(ctx, c, func(_ *mail.Client, conn *smtp.Client) error {
		if to == "" {
			return nil
		}
		if err := conn.Mail("<" + senderAddress(c) + ">"); err != nil {
			return fmt.Errorf("the sender is refused: %w", err)
		}
		if err := conn.Rcpt("<" + to + ">"); err != nil {
			return fmt.Errorf("a mail to %s %w: %w", to, ErrRecipientRefused, err)
		}
		return nil
	})
}

func (s *Sender) withSession(ctx context.Context, c *policy.Config, use func(*mail.Client, *smtp.Client) error) error {
	ctx, cancel := context.WithTimeout(ctx, sessionTimeout)
	defer cancel()
	login, refused, err := s.login(ctx, c.SMTP)
	if err != nil {
		return err
	}
	client, err := mail.NewClient(c.SMTP.Host, slices.Concat(clientOptions(ctx, c.SMTP), login, []mail.Option{mail.WithHELO(greeting(c))})...)
	if err != nil {
		return err
	}
	conn, err := client.DialToSMTPClientWithContext(ctx)
	if err != nil {
		if _, fromServer := errors.AsType[*textproto.Error](err); fromServer {
			refused()
		}
		return fmt.Errorf("connect to the mail server: %w", err)
	}
	defer client.CloseWithSMTPClient(conn) //nolint:errcheck // a failed QUIT changes nothing
	return use(client, conn)
}

// login returns the options that log in. refused drops a cached token, so that the next session gets a new one.
func (s *Sender) login(ctx context.Context, c policy.SMTP) (options []mail.Option, refused func(), err error) {
	switch {
	case c.Username == "":
		return nil, func() {}, nil
	case c.Auth == nil:
		return []mail.Option{
			mail.WithOpportunisticSMTPAuth(mail.SMTPAuthPlain, mail.SMTPAuthLogin), mail.WithUsername(c.Username), mail.WithPassword(c.Password.Reveal()),
		}, func() {}, nil
	}
	settings, _ := json.Marshal(c.Auth) // plain data; the cache adds the secrets to this key
	auth, err := s.tokens.Get(ctx, policy.Upstream{Auth: c.Auth, Digest: string(settings)}, egress.Upstream{RootCAs: trusted(c.CA.Reveal())})
	if err != nil {
		return nil, nil, err
	}
	carrier := &http.Request{Header: http.Header{}} // an authenticator reveals its token only by adding it to a request
	if _, err := auth.Authenticate(carrier, nil); err != nil {
		return nil, nil, err
	}
	token := strings.TrimPrefix(carrier.Header.Get("Authorization"), "Bearer ")
	return []mail.Option{mail.WithSMTPAuth(mail.SMTPAuthXOAUTH2), mail.WithUsername(c.Username), mail.WithPassword(token)},
		func() { auth.Responded(http.StatusUnauthorized) }, nil
}

// greeting returns the name for EHLO. Strict servers require a full name that resolves, and a machine's or a
// container's own name rarely is one.
func greeting(c *policy.Config) string {
	if c.SMTP.Helo != "" {
		return c.SMTP.Helo
	}
	var public string
	if u, err := url.Parse(c.Server.PublicURL); err == nil {
		public = u.Hostname()
	}
	from := senderAddress(c)
	for _, name := range []string{public, from[strings.LastIndex(from, "@")+1:]} {
		if strings.Contains(name, ".") && net.ParseIP(name) == nil {
			return name
		}
	}
	return "[127.0.0.1]"
}

// senderAddress returns smtp.from without its display name.
func senderAddress(c *policy.Config) string {
	if from, err := netmail.ParseAddress(c.SMTP.From); err == nil {
		return from.Address
	}
	return c.SMTP.From // checked when the configuration was loaded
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
	return []mail.Option{
		mail.WithPort(c.Port), mail.WithTLSPolicy(tlsPolicy), mail.WithTLSConfig(secure),
		mail.WithDialContextFunc(func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := connect(ctx, network, address)
			if err == nil {
				context.AfterFunc(session, func() { _ = conn.Close() })
			}
			return conn, err
		}),
	}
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

// ErrRecipientRefused means that the server accepted the session and the sender, but not the recipient of [Sender.Check].
var ErrRecipientRefused = errors.New("is refused")
