//go:build servers

package sdktest_test

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
)

const mailConfiguration = `
server: {listen: %q, public_url: "https://countersign.example.com"}
encryption: {keyset: env:KEYSET}
audit: {event_key: env:EVENT_KEY, checkpoint_key: env:CHECKPOINT_KEY}
people: [{name: bo, email: bo@example.com, key_sha256: env:APPROVER_HASH}]
callers: [{name: bot, key_sha256: env:CALLER_HASH, upstreams: [billing]}]
upstreams: [{name: billing, base_url: "http://127.0.0.1:9"}]
rules: [{name: ask, match: {}, stages: [{name: peer, need: [{from: [bo], approvals: 1}]}]}]
smtp:
  address: %q
  from: gate@example.com
  tls: starttls
  ca: file:%s
  username: gate@example.com
  auth: {oauth2: {token_url: %q, client_id: gate, client_secret: env:UPSTREAM_SECRET}}
`

// TestMailServer sends a notice to aiosmtpd. The server refuses the first token, and then the configured greeting.
func TestMailServer(t *testing.T) { //nolint:paralleltest // like the other servers
	s := &site{gate: newGate(t), dir: t.TempDir()}
	s.issueCertificate(t)
	s.env = append(offline(t), s.server.Env...)
	var issued atomic.Int32
	tokens := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = fmt.Fprintf(w, `{"access_token": "token-%d", "token_type": "Bearer", "expires_in": 3600}`, min(issued.Add(1), 2))
	}))
	t.Cleanup(tokens.Close)
	port, maildir := freePort(t), filepath.Join(t.TempDir(), "mail")
	launch(t, "python3", func() bool {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", "127.0.0.1:"+port)
		return err == nil && conn.Close() == nil
	}, "testdata/strict_smtp.py", port, s.certificate, s.certificateKey, maildir)

	config := fmt.Sprintf(mailConfiguration, s.server.Addr, "127.0.0.1:"+port, s.certificate, tokens.URL)
	s.restart(t, config+"  helo: bare\n")
	s.run(t, "COUNTERSIGN_KEY="+s.key+" "+s.server.Binary+" submit billing POST /refunds --why test --server "+s.url)
	dbtest.Eventually(t, "the second token is accepted, and the greeting is refused", func() bool {
		return s.command(t, "grep -q 'Helo command rejected' "+s.server.Log.Name()).Run() == nil
	})
	require.EqualValues(t, 2, issued.Load(), "a token is kept until it is refused")
	doctor := s.server.Binary + " doctor --only smtp --config " + s.config
	require.Contains(t, s.fail(t, doctor), "need fully-qualified hostname")

	s.restart(t, config)
	s.run(t, doctor)
	var mails []string
	dbtest.Eventually(t, "the notice arrives", func() bool {
		mails, _ = filepath.Glob(maildir + "/new/*")
		return len(mails) > 0
	})
	require.Len(t, mails, 1, "doctor sends nothing")
	mail, err := os.ReadFile(mails[0])
	require.NoError(t, err)
	require.Contains(t, string(mail), "Subject: Approval needed: POST billing /refunds")
}
