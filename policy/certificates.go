package policy

import (
	"crypto/tls"
	"time"
)

// CertificatesEnd returns when each certificate expires. The key is "server.tls" for the listener, "upstream billing"
// for an upstream, or the origin for a callback endpoint. If several callers share an origin, it has the earliest expiry.
func (c *Config) CertificatesEnd() map[string]time.Time {
	out := make(map[string]time.Time)
	add := func(to string, certificate, key Secret) {
		if certificate.IsZero() {
			return
		}
		pair, err := tls.X509KeyPair([]byte(certificate.Reveal()), []byte(key.Reveal()))
		if err != nil || pair.Leaf == nil {
			return
		}
		if first, known := out[to]; !known || pair.Leaf.NotAfter.Before(first) {
			out[to] = pair.Leaf.NotAfter.UTC()
		}
	}
	if t := c.Server.TLS; t != nil {
		add("server.tls", t.Cert, t.Key)
	}
	for _, u := range c.Upstreams {
		add("upstream "+u.Name, u.Certificate, u.CertificateKey)
	}
	for _, caller := range c.Callers {
		for _, e := range caller.Endpoints {
			add(e.Origin, e.Certificate, e.CertificateKey)
		}
	}
	return out
}
