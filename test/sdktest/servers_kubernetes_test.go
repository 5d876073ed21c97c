//go:build servers

package sdktest_test

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// cluster is a site in front of kube-apiserver.
type cluster struct {
	*site
	// direct, before a command, makes it bypass the gate.
	direct string
}

const kubeconfig = `
apiVersion: v1
kind: Config
current-context: direct
contexts: [{name: direct, context: {cluster: direct, user: direct}}]
clusters: [{name: direct, cluster: {server: %q}}]
users: [{name: direct, user: {token: %q}}]
`

// startCluster starts etcd and kube-apiserver. upstreamSecret is an administrator's token.
func startCluster(t *testing.T) cluster {
	t.Helper()
	s := newSite(t)
	etcd, peer := "http://127.0.0.1:"+freePort(t), "http://127.0.0.1:"+freePort(t)
	launch(t, "etcd", func() bool { return responds(t, etcd+"/health", http.StatusOK) },
		"--data-dir="+t.TempDir(), "--listen-client-urls="+etcd, "--advertise-client-urls="+etcd, "--unsafe-no-fsync",
		"--listen-peer-urls="+peer, "--initial-advertise-peer-urls="+peer, "--initial-cluster=default="+peer)
	port := freePort(t)
	address := "https://127.0.0.1:" + port
	c := cluster{site: s, direct: "KUBECONFIG=" + writeFile(t, "kubeconfig", fmt.Appendf(nil, kubeconfig, address, upstreamSecret)) + " "}
	launch(t, "kube-apiserver", func() bool { return s.command(t, "sleep 1; "+c.direct+"kubectl get --raw /readyz").Run() == nil },
		"--etcd-servers="+etcd, "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--secure-port="+port,
		"--endpoint-reconciler-type=none", "--tls-cert-file="+s.certificate, "--tls-private-key-file="+s.certificateKey, "--authorization-mode=RBAC",
		"--token-auth-file="+writeFile(t, "tokens.csv", []byte(upstreamSecret+",gate,1,system:masters\n")),
		"--service-account-issuer="+address, "--service-account-key-file="+s.certificateKey, "--service-account-signing-key-file="+s.certificateKey,
		"--service-cluster-ip-range=10.0.0.0/24")

	pair, err := tls.LoadX509KeyPair(s.certificate, s.certificateKey)
	require.NoError(t, err)
	config := &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12}
	config.RootCAs.AddCert(pair.Leaf)
	s.upstream = newRelay(t, address, &http.Transport{TLSClientConfig: config})
	s.upstream.TLS = config
	s.upstream.StartTLS()
	s.server.Env = append(s.server.Env, "CLUSTER_CA="+string(s.authority), "CLUSTER_TOKEN="+upstreamSecret)
	s.setUp(t, "kubernetes")
	return c
}

// write creates a ConfigMap. The namespace is the name, because only that is in the path.
func (c cluster) write(t *testing.T, name string) func() string {
	t.Helper()
	var output bytes.Buffer
	cmd := c.command(t, "kubectl create configmap settings --namespace "+name)
	cmd.Stdout, cmd.Stderr = &output, &output
	require.NoError(t, cmd.Start())
	return func() string {
		if err := cmd.Wait(); err != nil {
			return err.Error() + ": " + output.String()
		}
		require.Contains(t, output.String(), "configmap/settings created\n")
		return ""
	}
}

func (c cluster) exists(t *testing.T, name string) bool {
	t.Helper()
	return c.run(t, c.direct+"kubectl get configmap settings --ignore-not-found --namespace "+name) != ""
}

// version returns the version in a ConfigMap, as the cluster has it.
func (c cluster) version(t *testing.T, name string) string {
	t.Helper()
	return c.run(t, c.direct+"kubectl get configmap "+name+" --ignore-not-found --output 'jsonpath={.data.version}'")
}

// withManifest returns a kubectl command whose input is a ConfigMap.
func withManifest(command, name, version string) string {
	return fmt.Sprintf("kubectl %s --filename - <<EOF\n---\n{apiVersion: v1, kind: ConfigMap, metadata: {name: %s}, data: {version: %s}}\nEOF\n", command, name, version)
}

func TestKubernetesServer(t *testing.T) { //nolint:paralleltest // the subtests share one cluster
	c := startCluster(t)
	c.run(t, "for name in prod allowed-write held denied lost later watched; do "+c.direct+"kubectl create namespace $name; done")
	in := install{recipe: "kubernetes", server: c.upstream.URL}

	c.with(t, "ReadsAndDryRunsCostNoCard", in, c.readsAreFree)
	c.with(t, "DeleteCostsOneCardThatNamesTheObject", in, c.deleteNamesTheObject)
	c.with(t, "SecretStaysOutOfSlack", in, c.secretStaysOutOfSlack)
	c.with(t, "HelmInstallsAndUpgrades", in, c.helmInstalls)
	t.Run("HelmApprovedLateLeavesNoRelease", c.helmApprovedLate)
	c.forEachLateApproval(t, "ApplyRollBackApply", in, c.applyRollBackApply)
	c.forEachLateApproval(t, "TofuApplyRollBackApply", in, c.tofuApplyRollBackApply)

	t.Run("PreviewAgreesWithTheCluster", c.previewAgrees)

	in.rules = []string{allowedByName}
	c.with(t, "Held", in, func(t *testing.T) { runHeld(t, c.gate, c) })
	in.hold, in.settings = "1s", []string{"timeout: " + clusterTimeout.String(), "idle_timeout: 5m"}
	c.with(t, "Late", in, func(t *testing.T) { runApprovedLater(t, c.gate, c) })
	c.with(t, "WatchOutlivesTheTimeout", in, c.watchStreams)
}

func (c cluster) readsAreFree(t *testing.T) {
	t.Helper()
	c.run(t, c.direct+withManifest("apply", "read", "v1"))
	_, output := c.costs(t, 0, "kubectl get configmaps; kubectl get clusterrole system:discovery; kubectl auth can-i delete deployments")
	require.Regexp(t, `(?s)read.*system:discovery.*yes`, output)
	for _, diff := range []string{"diff", "diff --server-side --force-conflicts"} {
		_, output = c.costs(t, 0, "{ "+withManifest(diff, "read", "v2")+"} || test $? = 1") // 1 says that there are differences
		require.Contains(t, output, "+  version: v2")
	}
	_, output = c.costs(t, 0, "{ "+withManifest("diff", "unborn", "v1")+"} || test $? = 1")
	require.Contains(t, output, "+  name: unborn")
	require.Equal(t, "v1", c.version(t, "read"))
	require.Empty(t, c.version(t, "unborn"))
}

func (c cluster) deleteNamesTheObject(t *testing.T) {
	t.Helper()
	cards, _ := c.costs(t, 1, "kubectl create deployment web --image web:1 --namespace prod")
	require.Contains(t, cards[0].text, "Create deployment web in prod")
	cards, _ = c.costs(t, 1, "kubectl delete deployment web --namespace prod")
	require.Contains(t, cards[0].text, "Delete deployment web in prod")
	require.Empty(t, c.run(t, c.direct+"kubectl get deployments --namespace prod --output name"))
}

const deploymentWithSidecar = `
apiVersion: apps/v1
kind: Deployment
metadata: {name: shop}
spec:
  selector: {matchLabels: {app: shop}}
  template:
    metadata: {labels: {app: shop}}
    spec:
      containers:
        - {name: web, image: "web:1", securityContext: {runAsNonRoot: true}}
        - {name: sidecar, image: "sidecar:1"}
`

// previewAgrees changes one container with each kind of patch. Only a merge patch removes what it leaves out.
func (c cluster) previewAgrees(t *testing.T) {
	t.Helper()
	const path = `"/apis/apps/v1/namespaces/{namespace}/deployments/{name}"`
	c.serve(t, install{recipe: "kubernetes", server: c.upstream.URL, rules: []string{
		"{name: previewed, match: {methods: [PATCH], path: " + path + "}, preview: {path: " + path + ", full_view_only: false}, stages: [{name: one, need: [{from: [bo], approvals: 1}]}]}",
	}})
	c.run(t, c.direct+"kubectl create --filename "+writeFile(t, "shop.yaml", []byte(deploymentWithSidecar)))
	containers := func() string {
		return c.run(t, c.direct+"kubectl get deployment shop --output 'jsonpath={..containers[*].image} {..runAsNonRoot}'")
	}
	spec := func(image string) string {
		return `"spec":{"template":{"spec":{"containers":[{"name":"web","image":"` + image + `"}]}}}`
	}
	for i, script := range []string{
		"kubectl set image deployment/shop web=web:2",
		`kubectl patch deployment shop --type json --patch '[{"op":"replace","path":"/spec/template/spec/containers/0/image","value":"web:3"}]'`,
		`kubectl apply --server-side --force-conflicts --filename - <<<'{"apiVersion":"apps/v1","kind":"Deployment","metadata":{"name":"shop"},` + spec("web:4") + "}'",
	} {
		cards, _ := c.costs(t, 1, script)
		require.Equal(t, fmt.Sprintf("web:%d sidecar:1 true", i+2), containers())
		require.Contains(t, cards[0].text, "cannot be compared")
		require.NotRegexp(t, `\((removed|left out)\)`, cards[0].text)
	}
	cards, _ := c.costs(t, 1, `kubectl patch deployment shop --type merge --patch '{"metadata":{},`+spec("web:5")+"}'")
	require.Equal(t, "web:5", strings.TrimSpace(containers()))
	require.Regexp(t, `(?s)"web:4" → "web:5".*securityContext.*\(left out\).*sidecar.*\(removed\)`, cards[0].text)
	require.NotContains(t, cards[0].text, "→ {}")
}

func (c cluster) secretStaysOutOfSlack(t *testing.T) {
	t.Helper()
	const value = "correct-horse-battery"
	encoded := func(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }
	apply := func(flags, name, data string) string {
		return fmt.Sprintf("kubectl apply %s --filename - <<EOF\n---\n{apiVersion: v1, kind: Secret, metadata: {name: %s}, %s}\nEOF\n", flags, name, data)
	}
	c.costs(t, 1, "kubectl create secret generic created --from-literal password="+value)
	c.costs(t, 2, apply("", "applied", "data: {password: "+encoded(value)+"}")) // it reads the Secret first
	c.costs(t, 2, apply("", "applied", "stringData: {password: "+value+"2}"))
	c.costs(t, 1, "kubectl get secret created --output name")
	c.approved(t, apply("--server-side", "server-side", "stringData: {password: "+value+"}"))
	c.approved(t, `kubectl patch secret created --type json --patch '[{"op":"add","path":"/data/other","value":"`+encoded(value)+`"}]'`)
	require.Equal(t, encoded(value+"2"), c.run(t, c.direct+"kubectl get secret applied --output 'jsonpath={.data.password}'"))
	require.Contains(t, c.sentToSlack(), "server-side")
	require.NotContains(t, c.sentToSlack(), value)
	require.NotContains(t, c.sentToSlack(), encoded(value))
}

// chart writes a chart with one ConfigMap, which has the release's name.
func (c cluster) chart(t *testing.T) {
	t.Helper()
	c.run(t, `mkdir -p chart/templates
printf 'apiVersion: v2\nname: shop\nversion: 1.0.0\n' >chart/Chart.yaml
printf 'apiVersion: v1\nkind: ConfigMap\nmetadata: {name: "{{.Release.Name}}"}\ndata: {version: "{{.Values.version}}"}\n' >chart/templates/map.yaml`)
}

func (c cluster) helmInstalls(t *testing.T) {
	t.Helper()
	c.chart(t)
	for _, version := range []string{"v1", "v2"} {
		c.approved(t, "helm upgrade --install shop ./chart --set version="+version)
		require.Equal(t, version, c.version(t, "shop"))
	}
	require.Contains(t, c.run(t, c.direct+"helm status shop"), "STATUS: deployed")
}

// Helm writes its release first, with the time in it, so no later run repeats that request.
func (c cluster) helmApprovedLate(t *testing.T) {
	t.Helper()
	c.serve(t, install{
		recipe: "kubernetes", server: c.upstream.URL, hold: "1s",
		rules: []string{"{name: releases, match: {operation: ['list secrets', 'get secrets']}, action: allow}"},
	})
	c.chart(t)
	require.Contains(t, c.fail(t, "helm install late ./chart --set version=v1"), "still waiting")
	id := c.nextCard(t).ticket
	c.decideTicket(t, id, "approve", "fine")
	c.serve(t, install{recipe: "kubernetes", server: c.upstream.URL})
	require.NotContains(t, c.run(t, c.direct+"kubectl get secrets --output name"), "late")
	c.approved(t, "helm install late ./chart --set version=v1")
	require.Contains(t, c.run(t, c.direct+"helm status late"), "STATUS: deployed")
	c.awaitState(t, id, "approved")
}

func (c cluster) applyRollBackApply(t *testing.T, late string) {
	t.Helper()
	name := "applied-" + strings.ReplaceAll(late, "_", "-")
	c.run(t, c.direct+withManifest("apply", name, "v1"))
	for _, version := range []string{"v2", "v1", "v2"} {
		c.approvedLate(t, late, withManifest("apply", name, version))
		require.Equal(t, version, c.version(t, name))
	}
	if late == "on_repeat" { // no result is stored, so not even a change that the gate did not see makes one stale
		c.run(t, c.direct+withManifest("apply", name, "v1"))
		c.approvedLate(t, late, withManifest("apply", name, "v2"))
		require.Equal(t, "v2", c.version(t, name))
	}
}

const tofuModule = `
terraform {
  required_providers {
    kubernetes = { source = "registry.terraform.io/hashicorp/kubernetes" }
  }
}
variable "v" {}
resource "kubernetes_config_map_v1" "settings" {
  metadata { name = %q }
  data = { version = var.v }
}
`

func (c cluster) tofuApplyRollBackApply(t *testing.T, late string) {
	t.Helper()
	name := "tofu-" + strings.ReplaceAll(late, "_", "-")
	tofu := "KUBE_CONFIG_PATH=${KUBECONFIG:-$HOME/.kube/config} tofu -chdir=" + filepath.Dir(writeFile(t, "main.tf", fmt.Appendf(nil, tofuModule, name)))
	apply := tofu + " apply -auto-approve -no-color -var v="
	c.run(t, tofu+" init -plugin-dir "+filepath.Join(program(t, "tofu"), "../../plugins")+"; export "+c.direct+"; "+apply+"v1")
	for _, version := range []string{"v2", "v1", "v2"} {
		c.approvedLate(t, late, apply+version)
		require.Equal(t, version, c.version(t, name))
	}
}

const clusterTimeout = 3 * time.Second

// watchStreams also shows that nginx does not buffer a stream.
func (c cluster) watchStreams(t *testing.T) {
	t.Helper()
	watch := c.command(t, "exec kubectl get configmaps --namespace watched --watch --output name --request-timeout 1m")
	watch.Stderr = t.Output()
	stdout, err := watch.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, watch.Start())
	t.Cleanup(func() { _ = watch.Wait() }) // the test's context has killed it
	lines := bufio.NewScanner(stdout)
	for _, name := range []string{"first", "second", "third"} {
		c.run(t, c.direct+"kubectl create configmap --namespace watched "+name)
		require.True(t, lines.Scan(), "the watch ended before %s", name)
		require.Equal(t, "configmap/"+name, lines.Text())
		time.Sleep(clusterTimeout) //nolint:forbidigo // the timeout must pass
	}
}
