//go:build servers

package sdktest_test

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/test/harness"
)

// TestOwnTLSServer runs kubectl through the manual's nginx, and then against server.tls with no proxy.
func TestOwnTLSServer(t *testing.T) { //nolint:paralleltest // one cluster at a time
	c := startCluster(t)
	c.run(t, "for name in held watched; do "+c.direct+"kubectl create namespace $name; done")
	c.serve(t, install{recipe: "kubernetes", server: c.upstream.URL, settings: []string{"timeout: " + clusterTimeout.String(), "idle_timeout: 5m"}})
	require.Contains(t, c.run(t, "kubectl get namespaces"), "watched")

	text, err := os.ReadFile(c.config)
	require.NoError(t, err)
	require.NoError(t, c.server.Drain(t.Context()))
	secure := fmt.Sprintf(`tls: {cert: "file:%s", key: "file:%s"}`, c.certificate, c.certificateKey)
	require.NoError(t, os.WriteFile(c.config, []byte(strings.Replace(string(text), `public_url: "https://`+publicHost+`"`, secure, 1)), 0o600))
	require.NoError(t, c.server.Launch())
	address := "https://" + c.server.Addr
	c.run(t, "kubectl config set-cluster gated --server "+address+"/proxy/cluster --certificate-authority "+c.certificate)
	require.Eventually(t, func() bool { return c.command(t, "kubectl get namespaces").Run() == nil }, harness.StartTimeout, time.Second)

	created := c.write(t, "held")
	approver := fmt.Sprintf("COUNTERSIGN_URL=%s COUNTERSIGN_KEY=%s %s ", address, c.approverKey, c.server.Binary)
	var pending ticket
	require.NoError(t, json.Unmarshal([]byte(c.run(t, "until "+approver+"tickets --state pending --json | grep tkt_; do sleep 0.2; done")), &pending))
	require.False(t, c.exists(t, "held"))
	c.run(t, approver+"approve --yes --digest "+pending.Digest+" "+pending.ID)
	require.Empty(t, created())
	require.True(t, c.exists(t, "held"))
	c.watchStreams(t)
}
