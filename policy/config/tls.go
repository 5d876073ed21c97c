package config

import (
	"crypto/tls"
	"encoding/pem"
	"errors"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"countersign/policy/yamlfile"
)

// TLS is the certificate of the service's own listener.
type TLS struct {
	// Cert is the certificate followed by its intermediates, and Key is its private key. Both are PEM.
	Cert, Key Secret
	// pair is a function, so that printing the configuration cannot reach the private key.
	pair func() *tls.Certificate
}

// Certificate returns the parsed pair. It returns nil if t is nil, or if the secrets were not read.
func (t *TLS) Certificate() *tls.Certificate {
	if t == nil || t.pair == nil {
		return nil
	}
	return t.pair()
}

// Scheme returns the scheme that the listener speaks: http or https.
func (s Server) Scheme() string {
	if s.TLS != nil {
		return "https"
	}
	return "http"
}

// serverTLS decodes server.tls.
func (d *Decoder) serverTLS(n ast.Node) {
	t, before := &TLS{}, len(d.Problems)
	d.Service.Server.TLS = t
	d.Object(n, "tls", yamlfile.Fields{"cert": d.Secret(&t.Cert, wholeChain), "key": d.Secret(&t.Key, nil)}, "cert", "key")
	if len(d.Problems) > before || d.NoSecrets {
		return
	}
	pair, err := tls.X509KeyPair([]byte(t.Cert.Reveal()), []byte(t.Key.Reveal()))
	if err != nil {
		d.Problem(d.At(n), "replace both files; the key must have no passphrase, and the server's certificate must come first",
			"what %s and %s hold is not a matching certificate and key", t.Cert.Ref(), t.Key.Ref())
		return
	}
	t.pair = func() *tls.Certificate { return &pair }
}

// wholeChain accepts certificates in PEM. It refuses a file that is cut off, which would lose an intermediate.
func wholeChain(value string) error {
	blocks := 0
	for block, rest := pem.Decode([]byte(value)); block != nil; block, rest = pem.Decode(rest) {
		blocks++
	}
	if blocks < strings.Count(value, "-----BEGIN") {
		return errors.New("has an incomplete PEM block")
	}
	return Authorities(value)
}
