//go:build examples

package sdktest_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/policy"
	"countersign/test/ports"
)

// roleServer is Gitea with the user eve and the release team.
type roleServer struct{ url, token string }

func (e *example) startRoleServer(t *testing.T) roleServer {
	t.Helper()
	address, dir := ports.Reserve(t), t.TempDir()
	_, port, _ := strings.Cut(address, ":")
	s, config := roleServer{url: "http://" + address}, filepath.Join(dir, "app.ini")
	require.NoError(t, os.WriteFile(config, fmt.Appendf(nil, giteaConfiguration, dir, port, s.url), 0o600))
	gitea := []string{"unshare", "--map-user=1000", "--map-group=1000", examplePath(t, "bin/examples/bin/gitea"), "--config", config} // it refuses root
	run := func(args string) string {
		cmd := exec.CommandContext(t.Context(), gitea[0], slices.Concat(gitea[1:], strings.Fields(args))...) //nolint:gosec // fixed words
		cmd.Env, cmd.Stderr = e.env, t.Output()
		out, err := cmd.Output()
		require.NoError(t, err, "%s", out)
		return strings.TrimSpace(string(out))
	}
	run("migrate")
	for _, name := range []string{"admin1", "eve"} {
		run("admin user create --random-password --must-change-password=false --username " + name + " --email " + name + "@example.com")
	}
	s.token = run("admin user generate-access-token --username admin1 --scopes all --raw")
	e.start(t, append(gitea, "web")...)
	e.awaitListener(t, address)
	require.Equal(t, http.StatusCreated, s.status(t, http.MethodPost, "/orgs", `{"username": "acme"}`))
	require.Equal(t, http.StatusCreated, s.status(t, http.MethodPost, "/orgs/acme/teams", `{"name": "release", "permission": "write", "units": ["repo.code"]}`))
	return s
}

func (s roleServer) status(t *testing.T, method, path, body string) int {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, s.url+"/api/v1"+path, strings.NewReader(body))
	require.NoError(t, err)
	req.Header = http.Header{"Authorization": {"Bearer " + s.token}, "Content-Type": {"application/json"}}
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	return resp.StatusCode
}

func (s roleServer) hasEve(t *testing.T) bool {
	t.Helper()
	return s.status(t, http.MethodGet, "/teams/2/members/eve", "") == http.StatusOK
}

var hiddenInput = regexp.MustCompile(`<input type="hidden" name="([a-z]+)" value="([^"]*)">`)

// askForRole submits the form in the console, and returns its ticket.
func (e *example) askForRole(t *testing.T, personKey string) string {
	t.Helper()
	jar, err := cookiejar.New(nil)
	require.NoError(t, err)
	load := func(method, address string, form url.Values) (hidden url.Values, page string) {
		req, err := http.NewRequestWithContext(t.Context(), method, address, strings.NewReader(form.Encode()))
		require.NoError(t, err)
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		resp, err := (&http.Client{Jar: jar}).Do(req)
		require.NoError(t, err)
		defer resp.Body.Close() //nolint:errcheck // only read
		raw, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		require.Equal(t, http.StatusOK, resp.StatusCode, "%s", raw)
		hidden = url.Values{}
		for _, input := range hiddenInput.FindAllStringSubmatch(string(raw), -1) {
			hidden.Set(input[1], input[2])
		}
		return hidden, string(raw)
	}
	var link struct{ URL string }
	e.callAPI(t, personKey, http.MethodPost, "/v1/login-links", nil, &link)
	form, page := load(http.MethodGet, link.URL, nil)
	load(http.MethodPost, e.url+regexp.MustCompile(`method="post" action="([^"]+)"`).FindStringSubmatch(page)[1], form)
	form, _ = load(http.MethodGet, e.url+"/console/forms/role", nil)
	form.Set("field.team", "2")
	form.Set("field._why", "it is due")
	_, page = load(http.MethodPost, e.url+"/console/forms/role", form)
	return regexp.MustCompile(`tkt_\w{26}`).FindString(page)
}

func TestExampleRoleEndsByItself(t *testing.T) {
	t.Parallel()
	e := newExample(t)
	gitea := e.startRoleServer(t)
	page, err := os.ReadFile(examplePath(t, "examples/temporary-role.md"))
	require.NoError(t, err)
	_, config, _ := strings.Cut(string(page), "```yaml\n")
	config, _, _ = strings.Cut(config, "```")
	config = strings.NewReplacer("https://git.example.com", gitea.url, "127.0.0.1:9000", e.receiver, "REVOKER_KEY_SHA256", "CALLER_HASH").Replace(config)
	eveKey, eveHash, err := policy.NewPersonKey()
	require.NoError(t, err)
	e.server.Env = append(e.server.Env, "GITEA_TOKEN="+gitea.token)
	service, _, _ := strings.Cut(fmt.Sprintf(exampleConfiguration, e.server.Addr, "", ""), "egress:")
	e.restart(t, service+config+fmt.Sprintf("people: [{name: bo, key_sha256: env:APPROVER_HASH}, {name: eve, key_sha256: %q}]\n", eveHash))
	_, port, _ := strings.Cut(e.receiver, ":")
	receive := func(seconds string) process {
		return e.start(t, append(commandFor(t, "python/temporary_role.py"), port, seconds)...)
	}
	revocations := func(grant string) []ticket {
		var list struct{ Items []ticket }
		e.callAPI(t, e.key, http.MethodGet, "/v1/tickets?metadata=revokes:"+grant, nil, &list)
		return list.Items
	}
	grant := func() string {
		id := e.askForRole(t, eveKey)
		require.False(t, gitea.hasEve(t))
		e.decideTicket(t, id, "approve", "")
		dbtest.Eventually(t, "eve has the role", func() bool { return gitea.hasEve(t) })
		return id
	}

	receiver := receive("15") // it missed the challenge at the gate's start
	e.awaitListener(t, e.receiver)
	first := grant()
	dbtest.Eventually(t, "the revocation is scheduled", func() bool { return len(revocations(first)) == 1 })
	receiver.kill()
	require.Equal(t, "approved", revocations(first)[0].State)
	require.True(t, gitea.hasEve(t))
	dbtest.Eventually(t, "the role ends", func() bool { return !gitea.hasEve(t) })

	second := grant()
	receive("0") // it is back after the hour
	dbtest.Eventually(t, "the second role ends", func() bool { return !gitea.hasEve(t) })
	require.Len(t, revocations(second), 1)
}
