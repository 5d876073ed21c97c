//go:build servers

package sdktest_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// startGitea starts a server with the private repository acme/shop, which has three issues. The token is acme's.
func startGitea(t *testing.T, s *site) (address, token string) {
	t.Helper()
	port := freePort(t)
	address = "http://127.0.0.1:" + port
	config := writeFile(t, "app.ini", fmt.Appendf(nil, giteaConfiguration, t.TempDir(), port, address))
	gitea := "gitea --config " + config
	s.run(t, gitea+" migrate; "+gitea+" admin user create --username acme --email acme@example.com --random-password --must-change-password=false")
	token = s.run(t, gitea+" admin user generate-access-token --username acme --scopes all --raw")
	launch(t, "gitea", func() bool { return responds(t, address+"/api/healthz", http.StatusOK) }, "--config", config, "web")
	post := func(path, body string) {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, address+"/api/v1"+path, strings.NewReader(body))
		require.NoError(t, err)
		req.Header = http.Header{"Authorization": {"Bearer " + token}, "Content-Type": {"application/json"}}
		resp, err := http.DefaultClient.Do(req)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		require.Equal(t, http.StatusCreated, resp.StatusCode)
	}
	post("/user/repos", `{"name": "shop", "private": true, "auto_init": true, "default_branch": "main"}`)
	for _, title := range []string{"first", "second", "third"} {
		post("/repos/acme/shop/issues", `{"title": "`+title+`"}`)
	}
	return address, token
}

func TestGitServer(t *testing.T) { //nolint:paralleltest // the subtests share one server
	s := newSite(t)
	server, token := startGitea(t, s)
	s.server.Env = append(s.server.Env, "GITHUB_TOKEN="+token)
	s.run(t, "git config --global user.name Tester; git config --global user.email tester@example.com")
	in := install{recipe: "git", server: server}
	s.serve(t, in)
	s.costs(t, 0, recipe(t, "git", "sh")+"test -f shop/README.md") // the recipe clones
	s.dir += "/shop"
	head := func(t *testing.T, branch string) string {
		t.Helper()
		return s.run(t, "git ls-remote "+strings.Replace(server, "//", "//acme:"+token+"@", 1)+"/acme/shop.git "+branch+" | cut -f1")
	}
	commit := func(t *testing.T, bytes int) string {
		t.Helper()
		return s.run(t, fmt.Sprintf("head -c %d /dev/urandom >file; git add file; git commit --quiet --message change; git rev-parse HEAD", bytes))
	}

	// git sends each command's first request without its key, and that must not count as a failed sign-in.
	s.with(t, "ManyFetchesCostNoCard", in, func(t *testing.T) { s.costs(t, 0, "for i in {1..15}; do git fetch; done") })
	s.with(t, "WrongKeyIsRefused", in, func(t *testing.T) {
		require.Contains(t, s.fail(t, "COUNTERSIGN_KEY=csk_wrong git fetch"), "send a valid Countersign key")
	})
	s.with(t, "DeniedPushShowsTheReason", in, func(t *testing.T) {
		commit(t, 10)
		require.NotContains(t, s.denied(t, "git push origin HEAD:refs/heads/denied"), "up-to-date")
		require.Empty(t, head(t, "denied"))
	})
	s.with(t, "LargePushCostsOneCard", in, func(t *testing.T) {
		want := commit(t, 2<<20)
		cards, _ := s.costs(t, 1, "git push origin main")
		require.Contains(t, cards[0].text, want+" refs/heads/main")
		require.Equal(t, want, head(t, "main"))
	})
	s.forEachLateApproval(t, "PushRollBackPush", in, func(t *testing.T, late string) {
		v1 := commit(t, 10)
		s.approvedLate(t, late, "git push origin main")
		v2 := commit(t, 10)
		for _, version := range []string{v2, v1, v2} {
			s.approvedLate(t, late, "git push --force origin "+version+":main")
			require.Equal(t, version, head(t, "main"))
		}
	})

	// Gitea's API is close enough to GitHub's for these calls.
	s.with(t, "GhPaginates", install{recipe: "gh", server: server + "/api/v1"}, func(t *testing.T) {
		s.setUp(t, "gh")
		_, titles := s.costs(t, 0, "gh api --paginate 'repos/acme/shop/issues?limit=1' --jq '.[].title'")
		require.ElementsMatch(t, []string{"first", "second", "third"}, strings.Fields(titles))
		s.denied(t, "gh api --method DELETE repos/acme/shop")
	})
	s.with(t, "PyGithubFollowsLinksThroughTheGate", install{recipe: "github", server: server + "/api/v1"}, func(t *testing.T) {
		const script = `python -c 'import github, os
client = github.Github(base_url="https://countersign.example.com/proxy/github", auth=github.Auth.Token(os.environ["COUNTERSIGN_KEY"]), lazy=%s)
print(len(list(client.get_repo("acme/shop").get_issues())))'`
		require.Equal(t, "3", s.run(t, fmt.Sprintf(script, "True")))
		require.Equal(t, "3", s.run(t, fmt.Sprintf(script, "False")))
	})
}
