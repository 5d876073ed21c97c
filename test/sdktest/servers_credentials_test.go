//go:build servers

package sdktest_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/client"
	"countersign/db/dbtest"
)

const upstreamRecipes = "upstream-recipes.md"

const credentialSections = `
callers: [{name: bot, key_sha256: env:CALLER_HASH, owners: [ana], upstreams: [billing]}]
rules: [{name: ask, match: {}, stages: [{name: peer, need: [{from: [bo], approvals: 1}]}]}]
upstreams:
`

// secretManager is a real server behind a relay that can drop every connection.
type secretManager struct {
	*site
	url  string
	down atomic.Bool
}

func newSecretManager(t *testing.T, server string) *secretManager {
	t.Helper()
	g, proxy := newGate(t), forward(t, server, nil)
	m := &secretManager{site: &site{gate: g, dir: filepath.Dir(g.config), env: offline(t)}}
	relay := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if m.down.Load() {
			panic(http.ErrAbortHandler)
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(relay.Close)
	m.url, g.server.Env = relay.URL, append(g.server.Env, m.env...)
	return m
}

// approve submits a call and approves it.
func (m *secretManager) approve(t *testing.T, name string) {
	t.Helper()
	caller, err := client.New(client.Config{BaseURL: m.gate.url, Key: client.Secret(m.key)})
	require.NoError(t, err)
	_, err = caller.Submit(t.Context(), client.Call{Upstream: "billing", Method: http.MethodPost, Path: "/" + name})
	require.NoError(t, err)
	m.decide(t, name, "approve", "")
}

func (m *secretManager) requireSentOnce(t *testing.T, name, secret string) {
	t.Helper()
	m.awaitTicket(t, name, "succeeded")
	got := m.upstream.receivedFor(name)
	require.Len(t, got, 1)
	require.Equal(t, "Bearer "+secret, got[0].header.Get("Authorization"))
}

// followRecipe runs a recipe, and then a rotation and an outage. installed is where the recipe expects the program.
func (m *secretManager) followRecipe(t *testing.T, heading, installed, rotate string) {
	t.Helper()
	const first, second = "first-billing-secret", "second-billing-secret"
	m.run(t, "umask 077; BILLING_TOKEN="+first+"\n"+recipeIn(t, upstreamRecipes, heading, "sh"))
	entry := origin.ReplaceAllString(recipeIn(t, upstreamRecipes, heading, "yaml"), m.upstream.URL)
	m.serveWith(t, credentialSections+strings.Replace(entry, installed, program(t, filepath.Base(installed)), 1))
	doctor := "env " + strings.Join(m.server.Env, " ") + " " + m.server.Binary + " doctor --only upstreams"
	require.Contains(t, m.run(t, doctor), "printed a credential")
	m.approve(t, "before")
	m.requireSentOnce(t, "before", first)

	m.run(t, rotate+second)
	m.approve(t, "rotated")
	m.requireSentOnce(t, "rotated", second)

	m.down.Store(true)
	m.approve(t, "outage")
	var log []byte
	dbtest.Eventually(t, "the log names the program", func() bool {
		log, _ = os.ReadFile(m.server.Log.Name())
		return strings.Contains(string(log), "its only variables were")
	})
	diagnosis := m.fail(t, doctor)
	require.Contains(t, diagnosis, filepath.Base(installed))
	require.NotContains(t, diagnosis+string(log), "billing-secret")
	m.awaitTicket(t, "outage", "approved")
	require.Empty(t, m.upstream.receivedFor("outage"))
	m.down.Store(false)
	m.requireSentOnce(t, "outage", second)
}

func TestCredentialFromVaultServer(t *testing.T) { //nolint:paralleltest // real servers are heavy
	address := "127.0.0.1:" + freePort(t)
	launch(t, "vault", func() bool { return responds(t, "http://"+address+"/v1/sys/health", http.StatusOK) },
		"server", "-dev", "-dev-listen-address="+address, "-dev-root-token-id=root", "-dev-no-store-token")
	m := newSecretManager(t, "http://"+address)
	m.env = append(m.env, "VAULT_ADDR="+m.url, "VAULT_TOKEN=root")
	m.followRecipe(t, "Vault", "/usr/bin/vault", "vault kv put secret/billing token=")
}

func TestCredentialFromSecretsManagerServer(t *testing.T) { //nolint:paralleltest // real servers are heavy
	port := freePort(t)
	server := "http://127.0.0.1:" + port
	launch(t, "moto_server", func() bool { return responds(t, server+"/moto-api/", http.StatusOK) }, "--host", "127.0.0.1", "--port", port)
	m := newSecretManager(t, server)
	m.env = append(m.env, "AWS_ACCESS_KEY_ID=admin", "AWS_SECRET_ACCESS_KEY=admin", "READER_KEY_ID=reader", "READER_SECRET=reader")
	m.run(t, "aws configure set endpoint_url "+m.url) // the service has the same home
	m.followRecipe(t, "AWS Secrets Manager", "/usr/local/bin/aws",
		"aws secretsmanager put-secret-value --region eu-west-1 --secret-id billing --secret-string ")
}
