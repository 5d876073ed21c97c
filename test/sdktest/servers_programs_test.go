//go:build servers

package sdktest_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The tests in this file check the advice for each program in docs/reference/clients.md.

// refused runs a script that must fail without a card, and name the cause.
func (s *site) refused(t *testing.T, script, cause string) {
	t.Helper()
	cards, output, err := s.decideAll(t, script, "deny", "no card was expected")
	require.Error(t, err, output)
	require.Empty(t, cards)
	require.Contains(t, output, cause)
}

func TestS3ProgramsServer(t *testing.T) { //nolint:paralleltest // the subtests share one server
	s, server := newSite(t), startSeaweedFS(t)
	s.server.Env = append(s.server.Env, "AWS_ACCESS_KEY_ID="+s3AccessKey, "AWS_SECRET_ACCESS_KEY="+upstreamSecret)
	s.setUp(t, "aws")
	direct := "AWS_ACCESS_KEY_ID=" + s3AccessKey + " AWS_SECRET_ACCESS_KEY=" + upstreamSecret + " aws --endpoint-url " + server
	s.run(t, direct+" s3 mb s3://docs; head -c 20000000 /dev/urandom >large.bin")
	in := install{recipe: "aws", server: server}
	s.serve(t, in)

	t.Run("rclone", func(t *testing.T) {
		const rclone = "env -u AWS_CA_BUNDLE rclone --s3-provider Other --s3-env-auth --s3-endpoint $AWS_ENDPOINT_URL_S3 --s3-no-check-bucket "
		s.refused(t, rclone+"--retries 1 copyto large.bin :s3:docs/rclone", "max_body")
		s.costs(t, 1, rclone+"--s3-upload-cutoff 8M copyto large.bin :s3:docs/rclone")
		s.run(t, direct+" s3 cp s3://docs/rclone - | cmp large.bin")
	})
	t.Run("s5cmd", func(t *testing.T) {
		const s5cmd = "s5cmd --endpoint-url $AWS_ENDPOINT_URL_S3 cp "
		s.refused(t, s5cmd+"large.bin s3://docs/s5cmd", "max_body")
		s.costs(t, 1, s5cmd+"-p 8 large.bin s3://docs/s5cmd")
		s.run(t, direct+" s3 cp s3://docs/s5cmd - | cmp large.bin")
	})
	t.Run("restic", func(t *testing.T) {
		in.recipe, in.settings = "aws", []string{"hosts: [s3." + publicHost + "]"}
		setUp := s.serveRun(t, in, "write") + "export RESTIC_PASSWORD=test AWS_DEFAULT_REGION=eu-west-1 RESTIC_REPOSITORY=s3:https://s3." + publicHost + "/docs/restic\n"
		s.costs(t, 1, setUp+"countersign run deploy -- sh -c 'restic init && restic backup --pack-size 4 large.bin'")
		s.costs(t, 0, setUp+"restic --no-lock dump latest large.bin | cmp large.bin")
	})
}

func TestKubectlStreamsServer(t *testing.T) { //nolint:paralleltest // one cluster at a time
	c := startCluster(t)
	c.serve(t, install{recipe: "kubernetes", server: c.upstream.URL})
	c.run(t, "export "+c.direct+`
kubectl create serviceaccount default; kubectl run web --image web:1; kubectl create secret generic db
kubectl patch pod web --subresource status --patch '{"status": {"phase": "Running"}}'; touch file`)
	c.refused(t, "kubectl exec web -- true", "kubectl exec and kubectl cp are not supported")
	c.refused(t, "kubectl cp file web:/file", "kubectl exec and kubectl cp are not supported")
	c.refused(t, "kubectl port-forward web :80", "kubectl port-forward is not supported")

	cards, output, err := c.decideAll(t, "kubectl get secrets --watch", "approve", "fine")
	require.Error(t, err)
	require.Len(t, cards, 1, "for the list before the watch")
	require.Contains(t, output, "sensitive: true")
	cards, output, err = c.decideAll(t, "kubectl wait secret/db --for jsonpath={.data.absent} --timeout 10s", "approve", "fine")
	require.Error(t, err)
	require.Len(t, cards, 2, "for the get and the list before the watch")
	require.Contains(t, output, "sensitive: true")
}

func TestGitFeaturesServer(t *testing.T) { //nolint:paralleltest // the steps share one server
	s := newSite(t)
	server, token := startGitea(t, s)
	s.server.Env = append(s.server.Env, "GITHUB_TOKEN="+token)
	s.serve(t, install{recipe: "git", server: server})
	s.run(t, "git config --global user.name Tester; git config --global user.email tester@example.com; git lfs install\n"+recipe(t, "git", "sh"))
	s.dir += "/shop"
	for _, push := range [][2]string{
		{"git push origin main:y", "Create branch y in acme/shop"},
		{"git commit --allow-empty --message change; git push origin main:y", "Update branch y in acme/shop"},
		{"git tag v1; git push origin v1 :y", "Change 2 refs (delete 1, create 1) in acme/shop"},
		{"git push origin :v1", "Delete tag v1 in acme/shop"},
	} {
		cards, _ := s.costs(t, 1, push[0])
		require.Contains(t, cards[0].text, push[1])
	}

	const unsupported = "Git LFS is not supported"
	s.run(t, "git lfs track '*.bin'; echo large >a.bin; git add .; git commit --message large")
	s.refused(t, "git push origin main", unsupported)
	s.run(t, "git push --no-verify "+strings.Replace(server, "//", "//acme:"+token+"@", 1)+"/acme/shop.git main")
	const clone = "git clone https://countersign.example.com/proxy/git/acme/shop.git "
	s.refused(t, clone+"../second", unsupported)
	s.costs(t, 0, "GIT_LFS_SKIP_SMUDGE=1 "+clone+"../third")

	s.serve(t, install{recipe: "gh", server: server + "/api/v1"})
	s.setUp(t, "gh")
	s.run(t, "gh config set api_host gh."+publicHost+":8443 --host github.com")
	s.refused(t, "gh api repos/acme/shop", "GH_ENTERPRISE_TOKEN")
	s.costs(t, 0, "GH_ENTERPRISE_TOKEN=$COUNTERSIGN_KEY gh api repos/acme/shop")
}
