//go:build deploy

package deploytest_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/test/harness"
)

const (
	testdata = `"$CHECKOUT"/test/deploytest/testdata/`
	// inFolder begins a script in init's folder, which is outside the cluster.
	inFolder = helpers + "cd gate\n"
	rollout  = "kubectl rollout status statefulset countersign --timeout 15m\n" +
		"await '\"calls\":' curl -fs --max-time 10 http://127.0.0.1:8080/readyz\n"
)

// TestChart installs the last release with its own chart. It then upgrades and restores by docs/reference/kubernetes.md.
func TestChart(t *testing.T) { //nolint:paralleltest // a guest needs two whole cores, and its ports are fixed
	s := newSite(t)
	s.createPostgres(t)
	startCluster(t, s)
	page := blocks(t, "reference/kubernetes.md", "")
	installLastRelease(t, s, page[0])
	upgradeWithOpenTickets(t, s, page[1])
	restoreDatabase(t, s)

	tickets, err := filepath.Glob(s.dir + "/gate/*.id")
	require.NoError(t, err)
	want := map[string]int{}
	for _, file := range tickets {
		want["/"+strings.TrimSuffix(filepath.Base(file), ".id")] = 1
	}
	require.Equal(t, want, s.received())
	t.Logf("each of %d calls was sent once", len(want))
}

func startCluster(t *testing.T, s *site) {
	t.Helper()
	require.NoError(t, harness.LastRelease().Build(t.Context(), s.dir+"/bin/countersign-old"))
	s.run(t, `ln -s "$CHECKOUT"/bin/servers/bin/{etcd,kube*,helm} bin/
cp bin/kubelet bin/kube-proxy files/
tar -xzf "$CHECKOUT"/out/release/*_linux_amd64.tar.gz -C bin countersign
image() { go -C "$CHECKOUT" run ./test/image -binary "$SITE/bin/$1" -version $2 -out "$SITE/files/$2.tar"; }
image countersign-old 1.2.3
image countersign 1.3.0
echo secret,admin,1,system:masters >tokens.csv
kubectl config set-cluster test --server https://$OUTSIDE:6443 --certificate-authority files/ca.pem --embed-certs
kubectl config set-credentials test --token secret
kubectl config set-context test --cluster test --user test
kubectl config use-context test`)
	s.launch(t, "etcd --unsafe-no-fsync")
	s.launch(t, `kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address $OUTSIDE --advertise-address $OUTSIDE
--tls-cert-file tls.crt --tls-private-key-file tls.key --token-auth-file tokens.csv --authorization-mode RBAC
--service-account-issuer https://$OUTSIDE:6443 --service-account-key-file tls.crt --service-account-signing-key-file tls.key
--service-cluster-ip-range 10.0.0.0/24 --kubelet-preferred-address-types InternalIP`)
	s.run(t, helpers+"await '^ok' kubectl get --raw /readyz")
	const component = ` --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0`
	s.launch(t, "kube-controller-manager"+component+" --service-account-private-key-file tls.key --root-ca-file files/ca.pem --node-monitor-grace-period 5m")
	s.launch(t, "kube-scheduler"+component)
	s.run(t, "ip address replace 10.0.2.15/32 dev lo") // the node's address, for kubectl exec and logs
	s.launch(t, "socat TCP-LISTEN:10250,bind=10.0.2.15,fork TCP:127.0.0.1:10250")

	node, err := os.ReadFile("testdata/node.sh")
	require.NoError(t, err)
	newGuest(t, s).run(t, string(node))
	t.Cleanup(func() {
		if t.Failed() {
			_, _ = s.try(t, "kubectl get pods,events; kubectl logs --all-containers --prefix --tail 30 --selector app.kubernetes.io/name=countersign")
		}
	})
	s.run(t, helpers+`await ' Ready' kubectl get nodes
kubectl label namespace default pod-security.kubernetes.io/enforce=restricted
kubectl apply --filename `+testdata+"cluster.yaml")
}

// installLastRelease mounts the database's CA by hand, as the users of 0.9.0 had to.
func installLastRelease(t *testing.T, s *site, install string) {
	t.Helper()
	tree, err := harness.Checkout(t.Context(), harness.LastRelease().Commit)
	require.NoError(t, err)
	s.run(t, `MIGRATE_DATABASE_URL='`+server+`/postgres?sslmode=verify-full&sslrootcert=files/ca.pem' countersign-old init --dir gate --upstream shop=`+shopURL)
	s.run(t, inFolder+`cp ../files/ca.pem keys/database-ca.pem
sed -i 's|sslrootcert=[^&"]*|sslrootcert=keys/database-ca.pem|' countersign.env
files=$(echo countersign.{yaml,env} keys/{keyset.json,event.key,checkpoint.key,checkpoint.pub,metrics.token,database-ca.pem})
`+strings.TrimSpace(strings.ReplaceAll(install, "$CHECKOUT", tree))+` --timeout 15m --set "config.files={${files// /,}}"
`+rollout)
}

// upgradeWithOpenTickets stops the pods while one call is in flight and another waits for approval. It also adds a sidecar.
func upgradeWithOpenTickets(t *testing.T, s *site, upgrade string) {
	t.Helper()
	s.run(t, inFolder+`submit waiting; submit slow; approve slow
`+strings.TrimSpace(upgrade)+" --timeout 15m --values "+testdata+"sidecar.yaml\n"+rollout+`ends slow succeeded
approve waiting; ends waiting succeeded
test "$(kubectl get pods --output 'jsonpath={.items[*].spec.containers[*].image}')" = "$(echo registry.example.com/countersign:{1.3.0,1.3.0})"
test "$(kubectl get pods --no-headers | grep -c '2/2 *Running *0 ')" = 2
kubectl exec countersign-0 -- countersign doctor`)
}

// restoreDatabase goes back to a backup with an approved call that has been sent since.
func restoreDatabase(t *testing.T, s *site) {
	t.Helper()
	s.run(t, inFolder+`countersign halt --reason backup; submit approved; approve approved
countersign backup --out monday.dump
countersign resume --reason backup; ends approved succeeded

kubectl scale statefulset countersign --replicas 0
await 'No resources' kubectl get pods
psql `+server+`/postgres -c 'ALTER DATABASE countersign RENAME TO lost'
`+blocks(t, "recovery.md", "postgres")[0]+`countersign restore monday.dump
kubectl scale statefulset countersign --replicas 2
`+rollout+`countersign resume --reason restored
curl -fsS http://127.0.0.1:8080/readyz | grep '"calls":"log_held"'
kubectl exec countersign-0 -- countersign audit continue --reason restored
ends approved outcome_unknown
submit last; approve last; ends last succeeded
countersign doctor --deep --only database`)
}
