package service

import (
	"crypto/tls"
	"errors"
	"net"
	"net/url"
	"time"

	"countersign/policy"
)

// withTLS makes a listener speak TLS if server.tls is set. Each handshake takes the certificate from the current
// configuration, so a reload replaces it and open connections continue.
func (s *Service) withTLS(l net.Listener) net.Listener {
	if s.cfg.Policy.Server.TLS == nil {
		return l
	}
	return tls.NewListener(l, &tls.Config{
		MinVersion: tls.VersionTLS12,
		// Streams and refused bodies end their connection, which under HTTP/2 other requests would share.
		NextProtos: []string{"http/1.1"},
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			return s.config.snapshot().Server.TLS.Certificate(), nil
		},
	})
}

// certificateWarnings lists the reasons why clients would reject the listener's certificate.
func certificateWarnings(path string, c *policy.Config) (out policy.Problems) {
	pair := c.Server.TLS.Certificate()
	if pair == nil {
		return nil
	}
	warn := func(what, hint string) {
		out = append(out, policy.Problem{File: path, Message: "the certificate in server.tls " + what, Hint: hint})
	}
	if hasExpired(c) {
		warn("expired at "+pair.Leaf.NotAfter.UTC().Format(time.RFC3339), "clients cannot connect until you replace it")
	}
	if u, err := url.Parse(c.Server.PublicURL); err == nil && u.Host != "" && pair.Leaf.VerifyHostname(u.Hostname()) != nil {
		warn("is not valid for "+u.Hostname(), "use one for the host of server.public_url, unless a proxy in front has one")
	}
	return out
}

func hasExpired(c *policy.Config) bool {
	pair := c.Server.TLS.Certificate()
	return pair != nil && time.Now().After(pair.Leaf.NotAfter) //nolint:forbidigo // TLS uses the real clock
}

// checkNewCertificate refuses to replace a working certificate with an expired one.
func checkNewCertificate(before, next *policy.Config) error {
	if before.Server.TLS != nil && hasExpired(next) && !hasExpired(before) {
		return errors.New("the new certificate in server.tls has expired; replace it with a valid one")
	}
	return nil
}
