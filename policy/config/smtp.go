package config

import (
	"net"
	"net/mail"
	"regexp"
	"strconv"
	"time"

	"github.com/goccy/go-yaml/ast"

	"countersign/policy/yamlfile"
)

// SMTP configures e-mail notices to approvers.
type SMTP struct {
	// Host and Port name the server. Host is "" if there is no smtp section.
	Host string
	Port int
	// From is the sender, with or without a display name.
	From string
	// TLS is "starttls", "implicit" or "none". CA holds further certificate authorities to trust, as PEM.
	TLS string
	CA  Secret
	// Helo is the name in the greeting, or "" for the default.
	Helo string `json:",omitempty"`
	// Username logs in with either Password or Auth, which gets a token for XOAUTH2. It is "" without a login.
	Username string
	Password Secret
	Auth     *Auth `json:",omitempty"`
	// FallbackAfter is how long Slack may fail to deliver a notice before it is mailed. Zero: never.
	FallbackAfter time.Duration
}

// Configured reports whether there is an smtp section.
func (s SMTP) Configured() bool { return s.Host != "" }

// The values of smtp.tls.
const (
	smtpStartTLS = "starttls"
	smtpImplicit = "implicit"
	smtpNoTLS    = "none"
)

// smtpsPort is the port for implicit TLS (RFC 8314).
const smtpsPort = 465

// heloName matches a host name or an address literal (RFC 5321, section 4.1.3).
var heloName = regexp.MustCompile(`^([A-Za-z0-9][A-Za-z0-9.-]{0,252}|\[[A-Za-z0-9.:]{1,50}\])$`)

// SMTP decodes the smtp section.
func (d *Decoder) SMTP(n ast.Node) {
	s := &d.Service.SMTP
	var address, from, mode, user yamlfile.Word
	var passwordAt yamlfile.Pos
	d.Object(n, "smtp", yamlfile.Fields{
		"address":        d.Word(&address),
		"from":           d.Word(&from),
		"tls":            d.Choice(&mode, smtpStartTLS, smtpImplicit, smtpNoTLS),
		"ca":             d.Secret(&s.CA, Authorities),
		"helo":           d.textMatching(&s.Helo, heloName, "helo is a host name, such as countersign.example.com"),
		"auth":           d.Auth(&s.Auth),
		"username":       d.Word(&user),
		"password":       d.WithPos(&passwordAt, d.Secret(&s.Password, nil)),
		"fallback_after": d.Duration(&s.FallbackAfter, time.Second, 30*day),
	}, "address", "from")
	host, port, err := net.SplitHostPort(address.Text)
	number, bad := strconv.ParseUint(port, 10, 16)
	if address.Text != "" && (err != nil || bad != nil || host == "" || number == 0) {
		d.Problem(address.At, "write host:port, such as smtp.example.com:587", "address needs a host and a port")
	}
	if _, err := mail.ParseAddress(from.Text); from.Text != "" && err != nil {
		d.Problem(from.At, "write an address, such as countersign@example.com", "from is not an e-mail address")
	}
	s.Host, s.Port, s.From, s.Username, s.TLS = host, int(number), from.Text, user.Text, mode.Text
	if s.TLS == "" {
		s.TLS = s.defaultTLS()
	}
	switch {
	case s.Auth != nil && (passwordAt.Src != nil || user.Text == ""):
		d.Problem(d.At(n), "set username to the mailbox, and remove password", "smtp.auth needs a username and no password")
	case s.Auth != nil && s.Auth.OAuth2 == nil && s.Auth.GCP == nil:
		d.Problem(d.At(n), "", "smtp.auth takes oauth2 or gcp")
	case s.Auth == nil && (user.Text != "") != (passwordAt.Src != nil):
		d.Problem(d.At(n), "set both, or neither", "smtp has only one of username and password")
	case user.Text != "" && s.TLS == smtpNoTLS && !IsLoopback(host):
		d.Problem(mode.At, "use TLS, or remove username and password", "with tls: none, the password would be sent unencrypted")
	}
}

func (s SMTP) defaultTLS() string {
	switch {
	case s.Port == smtpsPort:
		return smtpImplicit
	case IsLoopback(s.Host):
		return smtpNoTLS
	}
	return smtpStartTLS
}
