package cli

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
)

// trustFlag names certificates that a command trusts in addition to the system's.
type trustFlag struct {
	CAFile string `help:"Also trust the certificates in this PEM file, such as a private CA (or $COUNTERSIGN_CA_FILE)." placeholder:"FILE" name:"ca-file" type:"path"`
}

// transport returns a transport that trusts the file, or nil if none is named.
//
//nolint:forbidigo // a command-line client of the user's own server
func (f trustFlag) transport(env environment) (http.RoundTripper, error) {
	file := cmp.Or(f.CAFile, env.getenv("COUNTERSIGN_CA_FILE"))
	if file == "" {
		return nil, nil //nolint:nilnil // each client has its own default
	}
	text, err := readUpTo(env, file, 4<<20)
	if err != nil {
		return nil, usageError{fmt.Errorf("--ca-file: %w", err)}
	}
	roots, err := x509.SystemCertPool()
	if err != nil {
		roots = x509.NewCertPool()
	}
	if !roots.AppendCertsFromPEM([]byte(text)) {
		return nil, usageError{fmt.Errorf("--ca-file: %s has no PEM certificate", file)}
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.TLSClientConfig = &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
	transport.DisableCompression = true // digests cover the raw bytes
	return transport, nil
}

// httpClient returns a client with that transport, or nil if no file is named.
//
//nolint:forbidigo // a command-line client of the user's own server
func (f trustFlag) httpClient(env environment) (*http.Client, error) {
	transport, err := f.transport(env)
	if transport == nil {
		return nil, err
	}
	return &http.Client{Transport: transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}, nil
}
