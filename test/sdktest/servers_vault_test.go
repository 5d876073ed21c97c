//go:build servers

package sdktest_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestVaultServer(t *testing.T) { //nolint:paralleltest // real servers are heavy
	s, address := newSite(t), "127.0.0.1:"+freePort(t)
	server := "http://" + address
	launch(t, "vault", func() bool { return responds(t, server+"/v1/sys/health", http.StatusOK) },
		"server", "-dev", "-dev-listen-address="+address, "-dev-root-token-id="+upstreamSecret, "-dev-no-store-token")
	s.server.Env = append(s.server.Env, "VAULT_TOKEN="+upstreamSecret)
	s.serve(t, install{recipe: "Vault", server: server})
	s.setUp(t, "Vault")

	s.costs(t, 1, "vault secrets enable -path=shop kv")
	s.costs(t, 1, "vault kv put shop/db user=orders")
	s.denied(t, "vault kv delete shop/db")
	require.Equal(t, "orders", s.run(t, "vault kv get -field=user shop/db"))
}
