//go:build servers

package sdktest_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/test/harness"
)

// workload is a Job or a StatefulSet, as far as node needs it.
type workload struct {
	Spec struct {
		Template struct {
			Spec struct {
				InitContainers, Containers []container
				Volumes                    []struct {
					Name      string
					Projected struct {
						DefaultMode os.FileMode
						Sources     []struct{ Secret secretFiles }
					}
				}
			}
		}
		VolumeClaimTemplates []struct{ Metadata struct{ Name string } }
	}
}

type secretFiles struct {
	Name     string
	Optional bool
	Items    []struct{ Key, Path string }
}

type container struct {
	Name                                        string
	Args                                        []string
	EnvFrom                                     []struct{ SecretRef struct{ Name string } }
	VolumeMounts                                []struct{ Name, MountPath string }
	Ports                                       []struct{ ContainerPort int }
	StartupProbe, ReadinessProbe, LivenessProbe struct{ HTTPGet struct{ Path string } }
}

// node stands in for the kubelet. It runs the binary with the files, variables and arguments that the cluster has.
type node struct {
	cluster
	claim string // the directory of the persistent volume
}

func (n node) get(t *testing.T, object string, into any) {
	t.Helper()
	require.NoError(t, json.Unmarshal([]byte(n.run(t, n.direct+"kubectl get --output json "+object)), into))
}

func (n node) secret(t *testing.T, name string) map[string][]byte {
	t.Helper()
	var secret struct{ Data map[string][]byte }
	n.get(t, "secret/"+name, &secret)
	return secret.Data
}

// mount puts a Secret's files behind symbolic links, as in a pod.
func (n node) mount(t *testing.T, dir string, secret secretFiles, mode os.FileMode) {
	t.Helper()
	data := n.secret(t, secret.Name)
	for _, item := range secret.Items {
		if data[item.Key] == nil {
			require.True(t, secret.Optional, "the pod would not start without %s", item.Key)
			continue
		}
		path := filepath.Join(dir, "..data", item.Path)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o750))
		require.NoError(t, os.WriteFile(path, data[item.Key], mode))
		top, _, _ := strings.Cut(item.Path, "/")
		_ = os.Symlink("..data/"+top, filepath.Join(dir, top)) // the files of a directory share its link
	}
}

// process mounts a container's volumes below a new root.
func (n node) process(t *testing.T, w workload, c container) *harness.Server {
	t.Helper()
	root := t.TempDir()
	for _, mount := range c.VolumeMounts {
		dir := root + mount.MountPath
		if claims := w.Spec.VolumeClaimTemplates; len(claims) > 0 && claims[0].Metadata.Name == mount.Name {
			require.NoError(t, os.Symlink(n.claim, dir))
		}
		for _, v := range w.Spec.Template.Spec.Volumes {
			for _, source := range v.Projected.Sources {
				if v.Name == mount.Name {
					n.mount(t, dir, source.Secret, v.Projected.DefaultMode)
				}
			}
		}
	}
	log, err := os.Create(filepath.Join(root, "log")) //nolint:gosec // a file of this test
	require.NoError(t, err)
	p := &harness.Server{Name: c.Name, Binary: n.server.Binary, Log: log, Env: []string{"HOME=" + root}}
	for _, arg := range c.Args {
		if filepath.IsAbs(arg) {
			arg = root + arg
		}
		p.Args = append(p.Args, arg)
	}
	for _, from := range c.EnvFrom {
		for name, value := range n.secret(t, from.SecretRef.Name) {
			p.Env = append(p.Env, name+"="+string(value))
		}
	}
	t.Cleanup(func() {
		p.Kill()
		require.NoError(t, log.Close())
		if text, _ := os.ReadFile(log.Name()); t.Failed() {
			t.Logf("%s:\n%s", c.Name, text)
		}
	})
	return p
}

// jobComplete is the status that the job controller would write.
const jobComplete = `{"status": {"succeeded": 1, "startTime": "2026-01-01T00:00:00Z", "completionTime": "2026-01-01T00:00:00Z",
	"conditions": [{"type": "SuccessCriteriaMet", "status": "True"}, {"type": "Complete", "status": "True"}]}}`

// helm runs a script that installs or upgrades the chart, and runs the hook that Helm waits for.
func (n node) helm(t *testing.T, script string) {
	t.Helper()
	var output strings.Builder
	cmd := n.command(t, "export "+n.direct+"\n"+script)
	cmd.Stdout, cmd.Stderr = &output, &output
	require.NoError(t, cmd.Start())
	n.run(t, n.direct+"kubectl wait --for=create --timeout=5m job/countersign-migrate")
	var job workload
	n.get(t, "job/countersign-migrate", &job)
	for _, c := range append(job.Spec.Template.Spec.InitContainers, job.Spec.Template.Spec.Containers...) {
		p := n.process(t, job, c)
		n.run(t, "env -i '"+strings.Join(append(append(p.Env, p.Binary), p.Args...), "' '")+"'")
	}
	n.run(t, n.direct+"kubectl patch job/countersign-migrate --subresource status --type merge --patch '"+jobComplete+"'")
	require.NoError(t, cmd.Wait(), "%s", &output)
	require.NotContains(t, output.String(), "PodSecurity")
}

// startPod starts the service in a new pod, and checks its probes.
func (n node) startPod(t *testing.T) *harness.Server {
	t.Helper()
	var set workload
	n.get(t, "statefulset/countersign", &set)
	c := set.Spec.Template.Spec.Containers[0]
	require.Empty(t, c.EnvFrom, "the service must not get the owner's login")
	p := n.process(t, set, c)
	p.Addr = fmt.Sprintf("127.0.0.2:%d", c.Ports[0].ContainerPort) // init's own address is 127.0.0.1
	require.NoError(t, p.Start(t.Context()))
	for _, path := range []string{c.StartupProbe.HTTPGet.Path, c.ReadinessProbe.HTTPGet.Path, c.LivenessProbe.HTTPGet.Path} {
		require.True(t, responds(t, "http://"+p.Addr+path, http.StatusOK), path)
	}
	return p
}

// TestChartServer runs the commands of docs/reference/kubernetes.md in a folder that init wrote.
func TestChartServer(t *testing.T) { //nolint:paralleltest // the chart's port is fixed
	n := node{cluster: startCluster(t), claim: t.TempDir()}
	postgres, err := dbtest.StartCluster(t.Context(), slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, postgres.Stop(context.WithoutCancel(t.Context()))) })
	owner, err := url.Parse(postgres.URL().Reveal())
	require.NoError(t, err)
	owner.Path = "/postgres"
	admin, err := pgx.Connect(t.Context(), owner.String())
	require.NoError(t, err)
	defer admin.Close(t.Context()) //nolint:errcheck // the server is stopped next
	sql := func(statements ...string) {
		for _, statement := range statements {
			_, err := admin.Exec(t.Context(), statement)
			require.NoError(t, err)
		}
	}
	owner.Path = "/countersign"
	chart, err := filepath.Abs("../../deploy/helm/countersign")
	require.NoError(t, err)
	page, err := os.ReadFile("../../docs/reference/kubernetes.md")
	require.NoError(t, err)
	blocks := strings.Split(strings.NewReplacer("deploy/helm/countersign", chart, "postgres://admin:…@db/countersign?sslmode=verify-full", owner.String()).Replace(string(page)), "<!-- run -->\n```sh\n")
	install, _, _ := strings.Cut(blocks[1], "```")
	upgrade, _, _ := strings.Cut(blocks[2], "```")

	n.env = append(offline(t), "SSL_CERT_FILE="+n.certificate, "PATH="+filepath.Dir(n.server.Binary)+":"+filepath.Dir(program(t, "helm"))+":/usr/bin:/bin")
	n.run(t, n.direct+"kubectl label namespace default pod-security.kubernetes.io/warn=restricted")
	n.run(t, "MIGRATE_DATABASE_URL='"+postgres.URL().Reveal()+"' countersign init --upstream self=http://127.0.0.1:8080")
	n.helm(t, install)
	require.NoError(t, n.startPod(t).Drain(t.Context()))
	sql("CREATE DATABASE backup TEMPLATE countersign")

	n.helm(t, upgrade)
	pod := n.startPod(t)
	n.run(t, `export COUNTERSIGN_URL=http://`+pod.Addr+`
id=$(countersign submit self GET /healthz --why test --key-file keys/caller.key --json | grep -o 'tkt_[A-Za-z0-9]*' | sed -n 1p)
countersign wait "$id" --key-file keys/caller.key
curl -sf -H "Authorization: Bearer $(cat keys/metrics.token)" $COUNTERSIGN_URL/metrics | grep countersign_build_info`)
	require.NoError(t, pod.Drain(t.Context()))

	sql("DROP DATABASE countersign WITH (FORCE)", "ALTER DATABASE backup RENAME TO countersign")
	require.Contains(t, n.run(t, "curl -s http://"+n.startPod(t).Addr+"/readyz"), `"audit_log":"held"`, "a new pod detects the restore")
}
