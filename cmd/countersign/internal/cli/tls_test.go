package cli

import (
	"bufio"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/policy"
)

// issued is a certificate for 127.0.0.1 with its key, both also in PEM.
type issued struct {
	cert            *x509.Certificate
	key             *ecdsa.PrivateKey
	certPEM, keyPEM string
}

// issue signs a certificate. Without an issuer, it makes a private CA.
func issue(t *testing.T, by *issued, serial int64, life time.Duration) *issued {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	now := time.Now() //nolint:forbidigo // TLS uses the real clock
	template := &x509.Certificate{
		SerialNumber: big.NewInt(serial), NotBefore: now.Add(-time.Hour), NotAfter: now.Add(life),
		IsCA: by == nil, BasicConstraintsValid: true, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1), net.IPv4zero},
	}
	template.Subject.CommonName = fmt.Sprint("certificate ", serial)
	if by == nil {
		by = &issued{cert: template, key: key}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, by.cert, key.Public(), by.key)
	require.NoError(t, err)
	cert, err := x509.ParseCertificate(der)
	require.NoError(t, err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	require.NoError(t, err)
	encode := func(kind string, b []byte) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: b}))
	}
	return &issued{cert, key, encode("CERTIFICATE", der), encode("PRIVATE KEY", private)}
}

// folder is a running installation with TLS from a private CA, laid out as init does.
type folder struct {
	*hot
	dir, config string
	ca          *issued
	env         map[string]string
	client      *http.Client
	keys        map[string]string
}

const folderConfig = `
server: {listen: %q, tls: {cert: file:tls.crt, key: file:tls.key}}
encryption: {keyset: env:KEYSET}
audit: {event_key: env:EVENT_KEY, checkpoint_key: env:CHECKPOINT_KEY}
operations: {token: env:OPERATIONS_TOKEN}
callers: [{name: bot, key_sha256: %s, upstreams: [billing]}]
people: [{name: operator, key_sha256: %s}, {name: approver, key_sha256: %s}]
operators: [operator]
upstreams: [{name: billing, preset: generic, hosts: [billing.test], base_url: %q, mcp: true}]
rules:
  - {name: read, match: {upstream: billing, methods: [GET]}, action: allow}
  - {name: write, match: {upstream: billing}, stages: [{name: one, need: [{from: [approver], approvals: 1}]}]}
`

func serveFolder(t *testing.T, upstream string) *folder {
	t.Helper()
	f := &folder{dir: t.TempDir(), ca: issue(t, nil, 1, 24*time.Hour), env: servingEnv(dbtest.Database(t)), keys: map[string]string{}}
	require.NoError(t, os.Mkdir(filepath.Join(f.dir, "keys"), 0o700))
	hashes := map[string]string{}
	for holder, generate := range map[string]func() (string, string, error){"caller": policy.NewKey, "operator": policy.NewPersonKey, "approver": policy.NewPersonKey} {
		var err error
		f.keys[holder], hashes[holder], err = generate()
		require.NoError(t, err)
		f.put(t, "keys/"+holder+".key", f.keys[holder]+"\n")
	}
	first := issue(t, f.ca, 2, 24*time.Hour)
	f.put(t, "tls.crt", first.certPEM)
	f.put(t, "tls.key", first.keyPEM)
	configure := func(listen string) {
		f.config = fmt.Sprintf(folderConfig, listen, hashes["caller"], hashes["operator"], hashes["approver"], upstream)
		f.put(t, "countersign.yaml", f.config)
	}
	configure("127.0.0.1:0")
	f.env["COUNTERSIGN_CONFIG"] = filepath.Join(f.dir, "countersign.yaml")
	f.hot = &hot{served: served{running: launch(t, f.env, "serve")}}
	line := f.logged(t, "serving")
	f.base = fmt.Sprint("https://", line["address"])
	require.Equal(t, f.base, line["public_url"])
	configure(strings.TrimPrefix(f.base, "https://")) // where commands find the port
	roots := x509.NewCertPool()
	roots.AddCert(f.ca.cert)
	f.client = &http.Client{
		Transport:     &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}, DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	require.Eventually(t, func() bool { return f.fetch(t, "GET", "/readyz", "").status == http.StatusOK }, startLimit, 10*time.Millisecond)
	return f
}

func (f *folder) put(t *testing.T, name, text string) {
	t.Helper()
	replace(t, filepath.Join(f.dir, name), text)
}

// open makes a request over TLS. headers are names and values in turn.
func (f *folder) open(t *testing.T, method, path, body string, headers ...string) *http.Response {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, f.base+path, strings.NewReader(body))
	require.NoError(t, err)
	for ; len(headers) >= 2; headers = headers[2:] {
		req.Header.Set(headers[0], headers[1])
	}
	req.Host = req.Header.Get("Host")
	resp, err := f.client.Do(req)
	require.NoError(t, err)
	return resp
}

func (f *folder) fetch(t *testing.T, method, path, body string, headers ...string) answer {
	t.Helper()
	resp := f.open(t, method, path, body, headers...)
	defer resp.Body.Close() //nolint:errcheck // read to its end
	b, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	return answer{resp.StatusCode, resp.Header, b}
}

// run runs a command that must succeed, and returns its output.
func (f *folder) run(t *testing.T, args ...string) string {
	t.Helper()
	r := command(t, f.env, args...)
	require.Equal(t, 0, r.code, "%v: %s%s", args, r.stdout, r.stderr)
	return r.stdout.String()
}

func TestE2ECertificateIsReplacedOnlyByAWholePair(t *testing.T) {
	t.Parallel()
	f := serveFolder(t, nowhere)
	serial := func() int64 {
		resp := f.open(t, "GET", "/healthz", "")
		require.NoError(t, resp.Body.Close())
		return resp.TLS.PeerCertificates[0].SerialNumber.Int64()
	}
	next := issue(t, f.ca, 3, time.Hour)
	f.put(t, "tls.crt", next.certPEM)
	f.hangUp()
	f.awaitLine(t, "problem in the new configuration", "is not a matching certificate and key")
	require.EqualValues(t, 2, serial())
	f.put(t, "tls.crt", next.certPEM+f.ca.certPEM[:200])
	f.put(t, "tls.key", next.keyPEM)
	f.hangUp()
	f.awaitLine(t, "problem in the new configuration", "has an incomplete PEM block")

	expired := issue(t, f.ca, 4, -time.Minute)
	f.put(t, "tls.crt", expired.certPEM)
	f.put(t, "tls.key", expired.keyPEM)
	f.hangUp()
	f.awaitLine(t, "problem in the new configuration", "has expired")
	require.EqualValues(t, 2, serial())
	require.Contains(t, command(t, f.env, "serve", "--check").stderr.String(), "server.tls expired at")

	f.put(t, "tls.key", next.keyPEM)
	f.put(t, "tls.crt", next.certPEM+f.ca.certPEM)
	f.hangUp()
	require.Eventually(t, func() bool { return serial() == 3 }, startLimit, 10*time.Millisecond)
	require.Regexp(t, `warn +configuration +the certificate for server.tls expires at`, f.run(t, "doctor", "--only", "configuration"))
	require.NotContains(t, f.stderr.String(), "PRIVATE KEY")
}

func TestE2EStreamsMetricsAndCommandsWorkOverTLS(t *testing.T) {
	t.Parallel()
	read := make(chan struct{})
	upstream := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, "first\n")
		if r.URL.Path == "/watch" {
			_ = http.NewResponseController(w).Flush()
			select {
			case <-read:
			case <-r.Context().Done():
			}
		}
	}))
	t.Cleanup(upstream.Close)
	f := serveFolder(t, upstream.URL)
	caller := "Bearer " + f.keys["caller"]

	resp := f.open(t, "GET", "/proxy/billing/watch", "", "Authorization", caller)
	line, err := bufio.NewReader(resp.Body).ReadString('\n')
	close(read)
	require.NoError(t, err)
	require.Equal(t, "first\n", line, "it arrives while the upstream's response is open")
	require.NoError(t, resp.Body.Close())

	require.Equal(t, http.StatusUnauthorized, f.fetch(t, "GET", "/metrics", "", "Authorization", caller).status)
	require.Contains(t, string(f.fetch(t, "GET", "/metrics", "", "Authorization", "Bearer "+operationsToken).body), `countersign_certificate_end_timestamp_seconds{to="server.tls"}`)
	require.Equal(t, http.StatusNotFound, f.fetch(t, "GET", "/debug/pprof/", "", "Authorization", "Bearer "+operationsToken).status)
	require.Equal(t, "first\n", string(f.fetch(t, "GET", "/metrics", "", "Authorization", caller, "Host", "billing.test").body), "the upstream's own /metrics")

	require.Contains(t, f.run(t, "tickets"), "/watch")
	elsewhere, ca := map[string]string{"COUNTERSIGN_URL": f.base, "COUNTERSIGN_KEY": f.keys["caller"]}, write(t, "ca.pem", f.ca.certPEM)
	command(t, elsewhere, "tickets").requireRefused(t, exitFailed, "--ca-file")
	require.Equal(t, 0, command(t, elsewhere, "tickets", "--ca-file", ca).code)
	bridge := launchWith(t, elsewhere, strings.NewReader(
		`{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"billing_request","arguments":{"method":"GET","path":"/a"}}}`+"\n"), "mcp", "--ca-file", ca)
	require.Equal(t, 0, bridge.end(t, commandLimit), bridge.stderr)
	require.Contains(t, bridge.stdout.String(), `first\n`)

	command(t, f.env, "tickets", "--server", "https://127.0.0.1:1").requireRefused(t, exitUsage, "COUNTERSIGN_KEY") // another server gets no key of this one
}
