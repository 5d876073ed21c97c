//go:build servers

package sdktest_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// These tests approve a command late, undo its effect, and run it again. It must then take effect.

// repeatAfterBypass approves a script late, runs bypass, which changes the upstream without the gate, and runs the script again.
func (s *site) repeatAfterBypass(t *testing.T, late, script, bypass string) {
	t.Helper()
	s.approvedLate(t, late, script)
	s.run(t, bypass)
	s.approvedLate(t, late, script)
}

func TestRepeatsAtVaultServer(t *testing.T) { //nolint:paralleltest // real servers are heavy
	s, address := newSite(t), "127.0.0.1:"+freePort(t)
	server := "http://" + address
	launch(t, "vault", func() bool { return responds(t, server+"/v1/sys/health", http.StatusOK) },
		"server", "-dev", "-dev-listen-address="+address, "-dev-root-token-id="+upstreamSecret, "-dev-no-store-token")
	s.server.Env = append(s.server.Env, "VAULT_TOKEN="+upstreamSecret)
	s.setUp(t, "Vault")
	in, direct := install{recipe: "Vault", server: server}, "VAULT_ADDR="+server+" VAULT_TOKEN="+upstreamSecret+" vault "

	s.forEachLateApproval(t, "EnableDisableEnable", in, func(t *testing.T, late string) {
		enable := "vault secrets enable -path=pki-" + late + " pki"
		s.approvedLate(t, late, enable)
		s.approvedLate(t, late, "vault secrets disable pki-"+late)
		require.NotContains(t, s.run(t, direct+"secrets list"), "pki-"+late)
		s.approvedLate(t, late, enable)
		require.Contains(t, s.run(t, direct+"secrets list"), "pki-"+late)
	})
	for _, engine := range []string{"kv-v1", "kv-v2"} {
		s.run(t, direct+"secrets enable -path="+engine+" -version="+engine[len(engine)-1:]+" kv")
		s.forEachLateApproval(t, "PutBypassPut/"+engine, in, func(t *testing.T, late string) {
			secret := engine + "/" + late
			s.repeatAfterBypass(t, late, "vault kv put "+secret+" user=orders", direct+"kv put "+secret+" user=other")
			require.Equal(t, "orders", s.run(t, direct+"kv get -field=user "+secret))
		})
	}
}

func TestRepeatsAtGitServer(t *testing.T) { //nolint:paralleltest // the subtests share one server
	s := newSite(t)
	server, token := startGitea(t, s)
	s.server.Env = append(s.server.Env, "GITHUB_TOKEN="+token)
	in := install{recipe: "git", server: server}
	s.serve(t, in)
	s.costs(t, 0, recipe(t, "git", "sh"))
	s.dir += "/shop"
	direct := strings.Replace(server, "//", "//acme:"+token+"@", 1)
	create := func(branch string) string { return "git push " + direct + "/acme/shop.git HEAD:refs/heads/" + branch }
	exists := func(t *testing.T, branch string) bool {
		t.Helper()
		return s.run(t, "git ls-remote "+direct+"/acme/shop.git refs/heads/"+branch) != ""
	}

	for name, restore := range map[string]string{
		"Push": "git push https://" + publicHost + "/proxy/git/acme/shop HEAD:refs/heads/BRANCH",
		"API": `curl -sS --fail-with-body --cacert "$SSL_CERT_FILE" -H "Authorization: Bearer $COUNTERSIGN_KEY" --json '{"new_branch_name":"BRANCH"}' ` +
			"https://" + publicHost + "/proxy/git/api/v1/repos/acme/shop/branches",
	} {
		s.forEachLateApproval(t, "DeleteRestoreDelete/"+name, in, func(t *testing.T, late string) {
			branch := name + "-" + late
			s.run(t, create(branch))
			s.approvedLate(t, late, "git push origin :refs/heads/"+branch)
			s.approvedLate(t, late, strings.ReplaceAll(restore, "BRANCH", branch))
			require.True(t, exists(t, branch))
			s.approvedLate(t, late, "git push origin :refs/heads/"+branch)
			require.False(t, exists(t, branch))
		})
	}
	s.forEachLateApproval(t, "DeleteBypassDelete", in, func(t *testing.T, late string) {
		s.run(t, create(late))
		s.repeatAfterBypass(t, late, "git push origin :refs/heads/"+late, create(late))
		require.False(t, exists(t, late))
	})
	s.forEachLateApproval(t, "ProtectUnprotectProtect", install{recipe: "gh", server: server + "/api/v1"}, func(t *testing.T, late string) {
		s.setUp(t, "gh")
		const rules = "repos/acme/shop/branch_protections"
		protect := "gh api " + rules + " -f rule_name=rel-" + late
		s.approvedLate(t, late, protect)
		s.approvedLate(t, late, "gh api --method DELETE "+rules+"/rel-"+late)
		require.NotContains(t, s.run(t, "gh api "+rules), "rel-"+late)
		s.approvedLate(t, late, protect)
		require.Contains(t, s.run(t, "gh api "+rules), "rel-"+late)
	})
}

func TestRetriesOfADenialAtS3Server(t *testing.T) { //nolint:paralleltest // real servers are heavy
	s, server := newSite(t), startSeaweedFS(t)
	s.server.Env = append(s.server.Env, "AWS_ACCESS_KEY_ID="+s3AccessKey, "AWS_SECRET_ACCESS_KEY="+upstreamSecret)
	s.setUp(t, "aws")
	direct := "AWS_ACCESS_KEY_ID=" + s3AccessKey + " AWS_SECRET_ACCESS_KEY=" + upstreamSecret
	const restic = " RESTIC_PASSWORD=test AWS_DEFAULT_REGION=eu-west-1 "
	s.run(t, direct+" aws --endpoint-url "+server+" s3 mb s3://docs; echo text >small.txt; "+direct+restic+"restic -r s3:"+server+"/docs/restic init")
	s.serve(t, install{recipe: "aws", server: server, settings: []string{"hosts: [s3." + publicHost + "]"}})

	for _, script := range []string{
		"env -u AWS_CA_BUNDLE rclone --s3-provider Other --s3-env-auth --s3-endpoint $AWS_ENDPOINT_URL_S3 --s3-no-check-bucket copyto small.txt :s3:docs/small",
		restic + "timeout -s KILL 30 restic -r s3:https://s3." + publicHost + "/docs/restic backup small.txt", // it would retry for 15 minutes
	} {
		require.Contains(t, s.denied(t, script), "no approver was asked", "the program has retried")
	}
}
