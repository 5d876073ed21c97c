package sdktest_test

import (
	"io"
	"net/http"
	"net/http/cgi" //nolint:gosec // the fault was in Go before 1.6.3
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/client"
	"countersign/db/dbtest"
)

// latest waits until the caller's newest ticket has ended.
func (g *gate) latest(t *testing.T) client.Ticket {
	t.Helper()
	var list struct{ Items []client.Ticket }
	dbtest.Eventually(t, "the ticket has ended", func() bool {
		g.callAPI(t, g.key, http.MethodGet, "/v1/tickets?page_size=1", nil, &list)
		return list.Items[0].Done
	})
	return list.Items[0]
}

// updateHook refuses the branches named locked, and prints a message that looks like a rejection for any branch.
const updateHook = `#!/bin/sh
echo "ng $1 words of the hook"
case $1 in *locked*) exit 1;; esac
`

func TestE2EPushEndsAsGitSays(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	shell := func(script string) (string, error) {
		cmd := exec.CommandContext(t.Context(), "sh", "-ec", script) //nolint:gosec // the test's own
		cmd.Dir, cmd.Env = dir, []string{"PATH=" + os.Getenv("PATH"), "HOME=" + dir, "GIT_CONFIG_NOSYSTEM=1"}
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	git, err := exec.LookPath("git")
	require.NoError(t, err)
	server := httptest.NewServer(&cgi.Handler{
		Path: git, Args: []string{"http-backend"}, Stderr: io.Discard, Env: []string{"GIT_PROJECT_ROOT=" + dir, "GIT_HTTP_EXPORT_ALL=1", "REMOTE_USER=gate"},
	})
	t.Cleanup(server.Close)
	g := newGate(t)
	fromInit(t, g, "generic", server.URL, func(text string) string {
		return strings.Replace(withReads(text), "# the first match decides", "\n  - {name: push, match: {methods: [POST]}, action: allow}", 1)
	})
	out, err := shell(`git init -q --bare -b main shop.git; git init -q -b main; git config user.name Tester; git config user.email tester@example.com
		git remote add origin http://git:` + g.key + "@" + g.server.Addr + "/proxy/api/shop.git")
	require.NoError(t, err, out)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "shop.git/hooks/update"), []byte(updateHook), 0o700)) //nolint:gosec // git runs it

	const commit = "head -c 100000 /dev/urandom >file; git add file; git commit -qm change; "
	for _, c := range []struct {
		script, says, branches string
		inDoubt                bool
	}{
		{commit + "git -c http.postBuffer=70000 push origin main", "words of the hook", "main", false}, // it sends the probe first
		{"git push origin :main", "deletion of the current branch prohibited", "main", false},
		{"git push --atomic origin main:locked main:open", "atomic push fail", "main", false},
		{"git push origin main:locked main:open", "hook declined", "main open", true},
		{"git push origin :open", "[deleted]", "main", false},
		{commit + "git -C shop.git config receive.maxInputSize 10; git push origin main:large", "unpack", "main", false},
	} {
		out, failure := shell(c.script)
		require.Contains(t, out, c.says)
		got := g.latest(t)
		require.Equal(t, failure == nil, got.State == client.Succeeded, "%s: %s", out, got.Reason)
		require.Equal(t, c.inDoubt, got.MayHaveBeenMade, out)
		require.NotContains(t, got.Reason, "hook")
		out, err = shell("git -C shop.git branch --format '%(refname:short)'")
		require.NoError(t, err)
		require.Equal(t, strings.Fields(c.branches), strings.Fields(out))
	}
}

func TestE2ETicketFailsWhereTheSDKRaisesAnError(t *testing.T) {
	t.Parallel()
	g := newGate(t)
	var response atomic.Value
	g.upstream.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		body := response.Load().(string)
		if strings.Contains(body, "data: ") {
			w.Header().Set("Content-Type", "text/event-stream")
		}
		_, _ = io.WriteString(w, body)
	}))
	t.Cleanup(g.upstream.Close)
	g.serve(t, "20s")
	config, err := os.ReadFile(g.config)
	require.NoError(t, err)
	g.restart(t, strings.Replace(string(config), `{when: 'path.contains("allowed")'}`, "{methods: [GET, PUT, POST]}", 1))

	const (
		object  = `({Bucket: "b", Key: "k", CopySource: "b/old", UploadId: "u", PartNumber: 1})`
		s3Error = "<Error><Code>AccessDenied</Code><Message>its own words</Message></Error>"
		prompt  = `.create({model: "m", max_tokens: 9, messages: [], stream: true}));`
		chat    = "for await (const _ of await openai.chat.completions" + prompt
		message = "for await (const _ of await anthropic.messages" + prompt
		failure = `data: {"error": {"message": "its own words"}}` + "\n\n"
	)
	for _, c := range []struct{ preset, call, body, raises string }{
		{"aws", "await s3.copyObject" + object, "<CopyObjectResult><ETag>e</ETag></CopyObjectResult>", ""},
		{"aws", "await s3.copyObject" + object, s3Error, "its own words"},
		{"aws", "await s3.uploadPartCopy" + object, s3Error, "its own words"},
		{"aws", "await s3.completeMultipartUpload" + object, "", "S3 aborted request"},
		{"aws", "await (await s3.getObject" + object + ").Body.transformToString()", s3Error, ""},
		{"openai", chat, "data: {\"error\": null}\n\ndata: [DONE]\n\n", ""},
		{"openai", chat, "data: {}\n\n" + failure, "its own words"},
		{"anthropic", message, "event: message_stop\ndata: {}\n\n", ""},
		{"anthropic", message, "event: ping\ndata: {}\n\nevent: error\n" + failure, "its own words"},
	} {
		response.Store(c.body)
		raised := g.node(t, sdkRecipe(t, g, c.preset)+"try { "+c.call+" } catch (e) { console.log(e.message); }")
		require.Contains(t, raised, c.raises, c)
		got := g.latest(t)
		require.Equal(t, raised == "", got.State == client.Succeeded, "%v: %s", c, raised)
		require.Equal(t, raised != "", got.MayHaveBeenMade, c)
		require.NotContains(t, got.Reason, "its own words")
	}
}
