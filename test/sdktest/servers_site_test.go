//go:build servers

package sdktest_test

import (
	"bytes"
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/internal/call/preset"
	"countersign/slack/emulator"
)

// site is an installation as the manual describes it: nginx serves https://countersign.example.com and its subdomains,
// and cards go to Slack. A client reaches those names through an HTTP proxy, so the recipes run as they are written.
type site struct {
	*gate
	// certificate and certificateKey are the paths of PEM files, for nginx and for real servers.
	certificate, certificateKey string
	authority                   []byte
	slack                       *emulator.Server
	slackURL                    string
	// env and dir are those of the user's shell.
	env []string
	dir string
	// seen holds the tickets that nextCard has returned, or that an earlier test has left.
	seen map[string]bool

	mu      sync.Mutex
	toSlack bytes.Buffer
}

const (
	publicHost = "countersign.example.com"
	channel    = "C01BILLING"
	stages     = "[{name: peer, need: [{from: [bo], approvals: 1}]}]"
)

func newSite(t *testing.T) *site {
	t.Helper()
	s := &site{gate: newGate(t), dir: t.TempDir(), seen: map[string]bool{}}
	s.issueCertificate(t)
	s.startSlack(t)
	proxy := startTunnel(t, s.startNginx(t))
	s.env = append(offline(t), "COUNTERSIGN_KEY="+s.key, "HTTPS_PROXY="+proxy, "HTTP_PROXY="+proxy, "NO_PROXY=127.0.0.1")
	for _, name := range []string{"SSL_CERT_FILE", "AWS_CA_BUNDLE", "GIT_SSL_CAINFO", "REQUESTS_CA_BUNDLE"} {
		s.env = append(s.env, name+"="+s.certificate)
	}
	return s
}

func (s *site) issueCertificate(t *testing.T) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotAfter: time.Unix(1<<33, 0), IsCA: true, BasicConstraintsValid: true,
		DNSNames: []string{publicHost, "*." + publicHost}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
	}
	template.Subject.CommonName, template.NotBefore = publicHost, time.Unix(0, 0)
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	require.NoError(t, err)
	private, err := x509.MarshalECPrivateKey(key)
	require.NoError(t, err)
	s.authority = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	s.certificate = writeFile(t, "certificate.pem", s.authority)
	s.certificateKey = writeFile(t, "key.pem", pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: private}))
}

// startSlack starts the emulator, and records every request to it.
func (s *site) startSlack(t *testing.T) {
	t.Helper()
	s.slack = emulator.New(emulator.Config{Workspace: emulator.Demo()})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		form, _ := url.QueryUnescape(string(body))
		s.mu.Lock()
		s.toSlack.WriteString(string(body) + form)
		s.mu.Unlock()
		r.Body = io.NopCloser(bytes.NewReader(body))
		s.slack.ServeHTTP(w, r)
	}))
	t.Cleanup(func() {
		s.slack.Close()
		server.Close()
	})
	s.slackURL = server.URL
	s.server.Env = append(s.server.Env, "SLACK_BOT_TOKEN=xoxb-emulator", "SLACK_SIGNING_SECRET=emulator-signing-secret")
}

func (s *site) sentToSlack() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.toSlack.String()
}

// nginxConfiguration runs the manual's server block with nginx's defaults.
const nginxConfiguration = `
daemon off; master_process off; pid DIR/pid; error_log stderr;
events {}
http {
  access_log off;
  client_body_temp_path DIR/body; proxy_temp_path DIR/proxy; fastcgi_temp_path DIR/f; uwsgi_temp_path DIR/u; scgi_temp_path DIR/s;
SERVER}
`

func (s *site) startNginx(t *testing.T) (address string) {
	t.Helper()
	address = "127.0.0.1:" + freePort(t)
	server := strings.NewReplacer("443", address, "/etc/nginx/countersign.crt", s.certificate, "/etc/nginx/countersign.key", s.certificateKey,
		"http://127.0.0.1:8080", s.url).Replace(recipe(t, "Behind nginx", "nginx"))
	text := strings.NewReplacer("DIR", t.TempDir(), "SERVER", server).Replace(nginxConfiguration)
	launch(t, "nginx", func() bool {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", address)
		return err == nil && conn.Close() == nil
	}, "-e", "stderr", "-c", writeFile(t, "nginx.conf", []byte(text)))
	return address
}

// startTunnel starts an HTTP proxy that connects the site's names to nginx. A request for any other host fails the test.
func startTunnel(t *testing.T, nginx string) (address string) {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		host, _, _ := net.SplitHostPort(r.Host)
		if r.Method != http.MethodConnect || !strings.HasSuffix("."+host, "."+publicHost) {
			t.Errorf("a client tried to reach %s", r.Host)
			w.WriteHeader(http.StatusForbidden)
			return
		}
		back, err := new(net.Dialer).DialContext(r.Context(), "tcp", nginx)
		if !assert.NoError(t, err) {
			return
		}
		defer back.Close() //nolint:errcheck // nothing is buffered
		front, buffered, err := http.NewResponseController(w).Hijack()
		if !assert.NoError(t, err) {
			return
		}
		_, _ = io.WriteString(front, "HTTP/1.1 200 OK\r\n\r\n")
		go func() {
			_, _ = io.Copy(front, back)
			_ = front.Close()
		}()
		_, _ = io.Copy(back, buffered)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// install describes the one upstream of a site.
type install struct {
	// recipe is the heading in docs/reference/clients.md, and server replaces the origin of its base_url.
	recipe, server string
	// service replaces s3 in the recipe for AWS.
	service string
	// hold defaults to a time that outlasts every approval. late is its late_approval.
	hold, late string
	// rules come before init's. settings are added to the upstream.
	rules, settings []string
	// direct makes Countersign's own address its public_url, for a client that does not go through nginx.
	direct bool
}

// lateApprovals are the values of late_approval. The truth must not depend on it.
var lateApprovals = []string{"on_repeat", "send"}

const siteConfiguration = `
server: {listen: %q, public_url: "https://countersign.example.com"}
encryption: {keyset: env:KEYSET}
audit: {event_key: env:EVENT_KEY, checkpoint_key: env:CHECKPOINT_KEY}
slack: {bot_token: env:SLACK_BOT_TOKEN, signing_secrets: [env:SLACK_SIGNING_SECRET], api_url: "%s/api/", team_ids: [T0EMULATOR], app_id: A0EMULATOR, channel: C01BILLING}
people:
  - {name: ana, slack: U02ANA}
  - {name: bo, slack: U02BO, key_sha256: env:APPROVER_HASH}
callers:
  - {name: bot, key_sha256: env:CALLER_HASH, owners: [ana], upstreams: [%s], limits: {submit: 120/m}}
`

var recipeHead = regexp.MustCompile(`name: (\S+)\n  preset: (\S+)`)

// serve starts or restarts the binary with a recipe's upstream, and with the rules and settings that init writes for it.
func (s *site) serve(t *testing.T, in install) {
	t.Helper()
	entry := origin.ReplaceAllString(recipe(t, in.recipe, "yaml"), in.server)
	entry = strings.NewReplacer("s3", cmp.Or(in.service, "s3"), "stripe."+publicHost, "localhost").Replace(entry)
	head := recipeHead.FindStringSubmatch(entry)
	starter := preset.Starter{Preset: head[2], Upstream: head[1], Stages: stages}
	if starter.Preset == "aws" {
		starter.Service = head[1]
	}
	entry = indent(entry)
	for line := range strings.Lines(starter.Settings()) {
		if name, _, _ := strings.Cut(line, ":"); !strings.Contains(entry, name) {
			entry += line
		}
	}
	if in.late != "" {
		entry += "    late_approval: " + in.late + "\n"
	}
	text := fmt.Sprintf(siteConfiguration, s.server.Addr, s.slackURL, head[1]) + "upstreams:\n" + entry
	if in.direct {
		text = strings.Replace(text, "https://"+publicHost, s.url, 1)
	}
	for _, line := range append(in.settings, "hold: "+cmp.Or(in.hold, "3m")) {
		text += "    " + line + "\n"
	}
	text += "rules:\n"
	for _, rule := range in.rules {
		text += "  - " + rule + "\n"
	}
	s.restart(t, text+withReads(starter.Rules()))
	for _, earlier := range s.tickets(t) {
		s.seen[earlier.ID] = true
	}
}

func indent(text string) (out string) {
	for line := range strings.Lines(text) {
		out += "  " + line
	}
	return out
}

// command returns a shell script of the user. Its output is collected.
func (s *site) command(t *testing.T, script string) *exec.Cmd {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "/bin/bash", "-euo", "pipefail", "-c", script) //nolint:gosec // a script of this test
	cmd.Env, cmd.Dir, cmd.WaitDelay = s.env, s.dir, time.Second
	return cmd
}

// run runs a script that must succeed, and returns its standard output.
func (s *site) run(t *testing.T, script string) string {
	t.Helper()
	var stderr bytes.Buffer
	cmd := s.command(t, script)
	cmd.Stderr = &stderr
	output, err := cmd.Output()
	require.NoError(t, err, "%s\n%s%s", script, output, &stderr)
	return strings.TrimSpace(string(output))
}

// fail runs a script that must fail, and returns all that it printed.
func (s *site) fail(t *testing.T, script string) string {
	t.Helper()
	output, err := s.command(t, script).CombinedOutput()
	require.Error(t, err, "%s\n%s", script, output)
	t.Logf("%s\n%s", script, output)
	return string(output)
}

// setUp runs the shell block of a recipe, and keeps the variables that it exports.
func (s *site) setUp(t *testing.T, heading string) {
	t.Helper()
	s.env = strings.Split(strings.Trim(s.run(t, "{\n"+recipe(t, heading, "sh")+"} >&2; env -0 -u PWD -u SHLVL -u _"), "\x00"), "\x00")
}

func (s *site) tickets(t *testing.T) []ticket {
	t.Helper()
	var list struct{ Items []ticket }
	s.asApprover(t, http.MethodGet, "/v1/tickets?page_size=100", nil, &list)
	return list.Items
}

// card is a request for approval, with its text in Slack.
type card struct{ ticket, text string }

// newPending returns the pending tickets that no test has seen.
func (s *site) newPending(t *testing.T) []ticket {
	t.Helper()
	return slices.DeleteFunc(s.tickets(t), func(k ticket) bool { return k.State != "pending" || s.seen[k.ID] })
}

// nextCard waits for a new pending ticket and its card.
func (s *site) nextCard(t *testing.T) (c card) {
	t.Helper()
	dbtest.Eventually(t, "a new ticket is pending", func() bool { return len(s.newPending(t)) > 0 })
	c.ticket = s.newPending(t)[0].ID
	s.seen[c.ticket] = true
	dbtest.Eventually(t, "its card is in Slack", func() bool {
		for _, m := range s.slack.Messages(channel) {
			if m.ThreadTS == "" && strings.Contains(fmt.Sprint(m), c.ticket) {
				c.text = m.Text
			}
		}
		return c.text != ""
	})
	t.Logf("card:\n%s", c.text)
	assert.Regexp(t, `\[(Approve|Review)`, c.text, "the tests decide over the API, but a person must be able to approve in Slack")
	return c
}

// decideAll runs a script, and gives a verdict on each card that it costs.
func (s *site) decideAll(t *testing.T, script, verdict, comment string) (cards []card, output string, err error) {
	t.Helper()
	var printed []byte
	done := make(chan struct{})
	go func() {
		defer close(done)
		printed, err = s.command(t, script).CombinedOutput()
	}()
	for ended := false; !ended; {
		select {
		case <-done:
			ended = true
		case <-time.After(100 * time.Millisecond): //nolint:forbidigo // a new ticket gives no signal
		}
		for range s.newPending(t) {
			cards = append(cards, s.nextCard(t))
			s.decideTicket(t, cards[len(cards)-1].ticket, verdict, comment)
		}
	}
	t.Logf("%s\n%s", script, printed)
	return cards, strings.TrimSpace(string(printed)), err
}

// approved runs a script that must succeed if all its cards are approved.
func (s *site) approved(t *testing.T, script string) (cards []card, output string) {
	t.Helper()
	cards, output, err := s.decideAll(t, script, "approve", "fine")
	require.NoError(t, err, output)
	return cards, output
}

// costs runs a script that must succeed with so many approvals.
func (s *site) costs(t *testing.T, approvals int, script string) (cards []card, output string) {
	t.Helper()
	cards, output = s.approved(t, script)
	require.Len(t, cards, approvals)
	return cards, output
}

// denied runs a script whose one card is denied. The user must see the reason.
func (s *site) denied(t *testing.T, script string) (output string) {
	t.Helper()
	cards, output, err := s.decideAll(t, script, "deny", "not during the freeze")
	require.Error(t, err, output)
	require.Len(t, cards, 1)
	require.Contains(t, output, "not during the freeze")
	return output
}

// approvedLate runs a script that gives up before its one card is approved. With on_repeat the user then runs it again.
// With send the call is sent by itself, and they read its result.
func (s *site) approvedLate(t *testing.T, late, script string) {
	t.Helper()
	require.Contains(t, s.fail(t, script), "still waiting")
	require.Len(t, s.newPending(t), 1, "the command has a card of its own")
	id := s.nextCard(t).ticket
	s.decideTicket(t, id, "approve", "fine")
	if late == "on_repeat" {
		s.run(t, script)
	}
	s.awaitState(t, id, "succeeded")
	if late == "send" {
		s.collect(t, id)
	}
}

// collect reads a ticket's result, after which the same request is a new call.
func (s *site) collect(t *testing.T, id string) {
	t.Helper()
	s.asCaller(t, http.MethodGet, "/v1/tickets/"+id+"/result", "")
}

func (s *site) awaitState(t *testing.T, id, state string) {
	t.Helper()
	dbtest.Eventually(t, id+" is "+state, func() bool {
		var now ticket
		s.asApprover(t, http.MethodGet, "/v1/tickets/"+id, nil, &now)
		return now.State == state
	})
}

// forEachLateApproval runs a test with a short hold, once for each value of late_approval.
func (s *site) forEachLateApproval(t *testing.T, name string, in install, test func(t *testing.T, late string)) {
	t.Helper()
	for _, late := range lateApprovals {
		t.Run(name+"/"+late, func(t *testing.T) {
			in.hold, in.late = "1s", late
			s.serve(t, in)
			test(t, late)
		})
	}
}

// with runs a test on an installation.
func (s *site) with(t *testing.T, name string, in install, test func(t *testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		s.serve(t, in)
		test(t)
	})
}
