//go:build servers

package sdktest_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMotoSecretsServer(t *testing.T) { //nolint:paralleltest // the subtests share one server
	s, port := newSite(t), freePort(t)
	server := "http://127.0.0.1:" + port
	launch(t, "moto_server", func() bool { return responds(t, server+"/moto-api/", http.StatusOK) }, "--host", "127.0.0.1", "--port", port)
	s.server.Env = append(s.server.Env, "AWS_ACCESS_KEY_ID="+s3AccessKey, "AWS_SECRET_ACCESS_KEY="+upstreamSecret)
	s.setUp(t, "aws")
	s.env = append(s.env, "AWS_ENDPOINT_URL_SECRETS_MANAGER=https://"+publicHost+"/proxy/secretsmanager", "AWS_ENDPOINT_URL_SSM=https://"+publicHost+"/proxy/ssm")
	direct := "AWS_ACCESS_KEY_ID=" + s3AccessKey + " aws --output text --endpoint-url " + server

	s.with(t, "PutSecretValue", install{recipe: "aws", service: "secretsmanager", server: server}, func(t *testing.T) {
		s.run(t, direct+" secretsmanager create-secret --name shop-db --secret-string first")
		cards, _ := s.costs(t, 1, "aws secretsmanager put-secret-value --secret-id shop-db --secret-string hunter2-secret")
		require.Contains(t, cards[0].text, "Put secret value shop-db")
		require.Equal(t, "hunter2-secret", s.run(t, direct+" secretsmanager get-secret-value --secret-id shop-db --query SecretString"))
		s.requireHidden(t, cards[0], "hunter2")
	})

	s.with(t, "PutSecureString", install{recipe: "aws", service: "ssm", server: server}, func(t *testing.T) {
		cards, _ := s.costs(t, 1, "aws ssm put-parameter --name shop-key --type SecureString --value hunter2-parameter")
		require.Equal(t, "hunter2-parameter", s.run(t, direct+" ssm get-parameter --name shop-key --with-decryption --query Parameter.Value"))
		s.requireHidden(t, cards[0], "hunter2")
	})
}

func TestVaultSecretsServer(t *testing.T) { //nolint:paralleltest // real servers are heavy
	s, address := newSite(t), "127.0.0.1:"+freePort(t)
	server := "http://" + address
	launch(t, "vault", func() bool { return responds(t, server+"/v1/sys/health", http.StatusOK) },
		"server", "-dev", "-dev-listen-address="+address, "-dev-root-token-id="+upstreamSecret, "-dev-no-store-token")
	s.server.Env = append(s.server.Env, "VAULT_TOKEN="+upstreamSecret)
	var rules []string
	for _, rule := range strings.Split(recipe(t, "Rules for Vault", "yaml"), "\n  - ")[1:] {
		rules = append(rules, strings.ReplaceAll(strings.TrimSpace(rule), "security", "bo"))
	}
	s.serve(t, install{recipe: "Vault", server: server, rules: rules})
	s.setUp(t, "Vault")

	cards, _ := s.costs(t, 1, "vault kv put secret/c pw=hunter2-v2")
	s.requireHidden(t, cards[0], "hunter2")
	_, value := s.costs(t, 1, "vault kv get -field=pw secret/c")
	require.Equal(t, "hunter2-v2", value)

	cards, _ = s.costs(t, 1, "vault secrets enable -path=shop kv")
	require.NotContains(t, cards[0].text, "[redacted]")
	cards, _ = s.costs(t, 1, "vault kv put shop/c pw=hunter2-v1")
	s.requireHidden(t, cards[0], "hunter2")
	cards, _ = s.costs(t, 1, `echo 'path "shop/*" { capabilities = ["read"] }' | vault policy write readers -`)
	require.Contains(t, cards[0].text, "capabilities")
}

// requireHidden checks that a card hides a value or the whole body, and that the value is in no request to Slack and not
// in the approver's view of the ticket.
func (s *site) requireHidden(t *testing.T, c card, value string) {
	t.Helper()
	s.awaitState(t, c.ticket, "succeeded")
	require.Regexp(t, `\[redacted\]|The body is sensitive`, c.text)
	require.NotContains(t, s.sentToSlack(), value)
	var shown struct{ Call struct{ Body any } }
	s.asApprover(t, http.MethodGet, "/v1/tickets/"+c.ticket, nil, &shown)
	require.Contains(t, fmt.Sprint(shown), "[redacted]")
	require.NotContains(t, fmt.Sprint(shown), value)
}
