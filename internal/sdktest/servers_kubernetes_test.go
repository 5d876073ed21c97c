//go:build servers

package sdktest_test

import (
	"bufio"
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// kubectl runs the program with fixed flags, and without the user's kubeconfig.
type kubectl struct {
	flags []string
	home  string
}

func (k kubectl) command(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program(t, "kubectl"), append(args, k.flags...)...) //nolint:gosec // a program of this test
	cmd.Env = []string{"HOME=" + k.home}
	return cmd
}

func (k kubectl) run(t *testing.T, args ...string) string {
	t.Helper()
	output, err := k.command(t, args...).CombinedOutput()
	require.NoError(t, err, "%s", output)
	return string(output)
}

// cluster creates a ConfigMap through the gate. The namespace is the name, because only that is in the path.
type cluster struct{ direct, gated kubectl }

func (c cluster) write(t *testing.T, name string) func() string {
	t.Helper()
	var output bytes.Buffer
	cmd := c.gated.command(t, "create", "configmap", "settings", "--namespace", name)
	cmd.Stdout, cmd.Stderr = &output, &output
	require.NoError(t, cmd.Start())
	return func() string {
		if err := cmd.Wait(); err != nil {
			return err.Error() + ": " + output.String()
		}
		require.Equal(t, "configmap/settings created\n", output.String())
		return ""
	}
}

func (c cluster) exists(t *testing.T, name string) bool {
	t.Helper()
	return c.direct.run(t, "get", "configmap", "settings", "--namespace", name, "--ignore-not-found") != ""
}

// startAPIServer starts etcd and kube-apiserver, with the certificate of a test server. upstreamSecret is an
// administrator's token.
func startAPIServer(t *testing.T, certificate, key string) (address string, direct kubectl) {
	t.Helper()
	etcd, peer := "http://127.0.0.1:"+freePort(t), "http://127.0.0.1:"+freePort(t)
	launch(t, "etcd", func() bool { return responds(t, etcd+"/health", http.StatusOK) },
		"--data-dir="+t.TempDir(), "--listen-client-urls="+etcd, "--advertise-client-urls="+etcd,
		"--listen-peer-urls="+peer, "--initial-advertise-peer-urls="+peer, "--initial-cluster=default="+peer)
	port := freePort(t)
	address = "https://127.0.0.1:" + port
	direct = kubectl{home: t.TempDir(), flags: []string{"--server", address, "--token", upstreamSecret, "--certificate-authority", certificate}}
	launch(t, "kube-apiserver", func() bool { return direct.command(t, "get", "--raw", "/readyz").Run() == nil },
		"--etcd-servers="+etcd, "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--secure-port="+port,
		"--endpoint-reconciler-type=none", "--tls-cert-file="+certificate, "--tls-private-key-file="+key, "--authorization-mode=RBAC",
		"--token-auth-file="+writeFile(t, "tokens.csv", []byte(upstreamSecret+",gate,1,system:masters\n")),
		"--service-account-issuer="+address, "--service-account-key-file="+key, "--service-account-signing-key-file="+key,
		"--service-cluster-ip-range=10.0.0.0/24")
	return address, direct
}

// startCluster puts the gate between a TLS proxy, because kubectl sends its token only over https, and an API server.
func startCluster(t *testing.T, g *gate) cluster {
	t.Helper()
	front := httptest.NewTLSServer(forward(t, g.url, nil))
	t.Cleanup(front.Close)
	der, err := x509.MarshalPKCS8PrivateKey(front.TLS.Certificates[0].PrivateKey)
	require.NoError(t, err)
	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: front.Certificate().Raw})
	certificate := writeFile(t, "certificate.pem", authority)
	address, direct := startAPIServer(t, certificate, writeFile(t, "key.pem", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})))

	g.upstream = newRelay(t, address, front.Client().Transport)
	g.upstream.StartTLS()
	g.server.Env = append(g.server.Env, "CLUSTER_CA="+string(authority), "CLUSTER_TOKEN="+upstreamSecret)
	flags, _, _ := strings.Cut(recipe(t, "kubernetes", "sh"), " create ")
	flags = strings.NewReplacer("kubectl ", "", "https://countersign.example.com", front.URL, `"$COUNTERSIGN_KEY"`, g.key).Replace(flags)
	return cluster{direct: direct, gated: kubectl{home: t.TempDir(), flags: append(strings.Fields(flags), "--certificate-authority", certificate)}}
}

const (
	clusterTimeout = 3 * time.Second
	manifest       = "{apiVersion: v1, kind: ConfigMap, metadata: {name: applied, namespace: allowed-apply}, data: {color: COLOR}}"
)

func TestKubernetesServer(t *testing.T) { //nolint:paralleltest // the subtests share one cluster
	g := newGate(t)
	c := startCluster(t, g)
	for _, namespace := range []string{"allowed-write", "allowed-apply", "held", "denied", "lost", "later", "watched"} {
		c.direct.run(t, "create", "namespace", namespace)
	}
	g.serveRecipe(t, "kubernetes", "cluster", "hold: 1m")
	runHeld(t, g, c)
	t.Run("ApplyGetAndDelete", func(t *testing.T) { //nolint:paralleltest // the subtests share state
		for _, color := range []string{"red", "blue"} {
			c.gated.run(t, "apply", "--filename", writeFile(t, "manifest.yaml", []byte("# a ConfigMap\n"+strings.ReplaceAll(manifest, "COLOR", color))))
			require.Equal(t, color, c.gated.run(t, "get", "configmap", "applied", "--namespace", "allowed-apply", "--output", "jsonpath={.data.color}"))
		}
		require.Contains(t, c.gated.run(t, "get", "clusterrole", "system:discovery"), "system:discovery")
		require.Contains(t, c.gated.run(t, "delete", "configmap", "applied", "--namespace", "allowed-apply"), "deleted")
	})

	g.serveRecipe(t, "kubernetes", "cluster", "hold: 1s", "timeout: "+clusterTimeout.String(), "idle_timeout: 5m")
	runApprovedLater(t, g, c)
	t.Run("WatchOutlivesTheTimeout", func(t *testing.T) { //nolint:paralleltest // the subtests share state
		watch := c.gated.command(t, "get", "configmaps", "--namespace", "watched", "--watch", "--output", "name")
		watch.Stderr = t.Output()
		stdout, err := watch.StdoutPipe()
		require.NoError(t, err)
		require.NoError(t, watch.Start())
		t.Cleanup(func() { _ = watch.Wait() }) // the test's context has killed it
		lines := bufio.NewScanner(stdout)
		for _, name := range []string{"first", "second", "third"} {
			c.direct.run(t, "create", "configmap", name, "--namespace", "watched")
			require.True(t, lines.Scan(), "the watch ended before %s", name)
			require.Equal(t, "configmap/"+name, lines.Text())
			time.Sleep(clusterTimeout) //nolint:forbidigo // the timeout must pass
		}
	})
}
