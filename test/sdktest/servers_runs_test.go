//go:build servers

package sdktest_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
)

// runsExample returns the first code block of a language below a heading of docs/reference/runs.md.
func runsExample(t *testing.T, heading, language string) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/reference/runs.md")
	require.NoError(t, err)
	_, section, _ := strings.Cut(string(page), "# "+heading+"\n")
	_, block, found := strings.Cut(section, "```"+language+"\n")
	require.True(t, found, "docs/reference/runs.md has no %s block for %s", language, heading)
	block, _, _ = strings.Cut(block, "```")
	return block
}

// serveRun serves an installation with the run "deploy", and returns the shell code that makes countersign usable.
func (s *site) serveRun(t *testing.T, in install, covers string, settings ...string) (setUp string) {
	t.Helper()
	s.serve(t, in)
	text, err := os.ReadFile(s.config)
	require.NoError(t, err)
	fields := strings.Join(append(settings, "stages: "+stages), ", ")
	s.restart(t, fmt.Sprintf("%s\nruns: [{name: deploy, callers: [bot], covers: [%s], %s}]\n", text, covers, fields))
	return "export PATH=" + filepath.Dir(s.server.Binary) + ":$PATH COUNTERSIGN_URL=https://" + publicHost + "\n"
}

// awaitRunEnd returns the note about the end of a run.
func (s *site) awaitRunEnd(t *testing.T, c card) (note string) {
	t.Helper()
	dbtest.Eventually(t, "the run's end is in Slack", func() bool {
		for _, m := range s.slack.Messages(channel) {
			if m.ThreadTS != "" && strings.Contains(fmt.Sprint(m), c.ticket) {
				note = m.Text
			}
		}
		return note != ""
	})
	t.Logf("thread:\n%s", note)
	require.Contains(t, note, "exit status 0")
	return note
}

func TestHelmRunServer(t *testing.T) { //nolint:paralleltest // one cluster at a time
	c := startCluster(t)
	setUp := c.serveRun(t, install{recipe: "kubernetes", server: c.upstream.URL}, "secrets, write") + runsExample(t, "kubectl and Helm", "sh")
	c.chart(t)
	for _, step := range []struct{ command, version string }{
		{"helm install shop ./chart --set version=v1", "v1"},
		{"helm upgrade shop ./chart --set version=v2", "v2"},
		{`kubectl patch configmap shop --patch '{"data":{"version":"v3"}}'`, "v3"},
		{"helm uninstall shop", ""},
	} {
		cards, _ := c.costs(t, 1, setUp+"countersign run deploy --justification 'release 4.2' -- "+step.command)
		require.Contains(t, cards[0].text, "any method on cluster")
		require.Equal(t, step.version, c.version(t, "shop"))
		c.awaitRunEnd(t, cards[0])
	}
	require.Empty(t, c.run(t, c.direct+"helm list --short"))
}

func TestS3RunServer(t *testing.T) { //nolint:paralleltest // one server at a time
	s, server := newSite(t), startSeaweedFS(t)
	s.server.Env = append(s.server.Env, "AWS_ACCESS_KEY_ID="+s3AccessKey, "AWS_SECRET_ACCESS_KEY="+upstreamSecret)
	s.setUp(t, "aws")
	direct := "AWS_ACCESS_KEY_ID=" + s3AccessKey + " AWS_SECRET_ACCESS_KEY=" + upstreamSecret + " aws --endpoint-url " + server
	s.run(t, direct+" s3 mb s3://docs; mkdir site; for n in $(seq 300); do echo page $n >site/$n.html; done")

	setUp := s.serveRun(t, install{recipe: "aws", server: server}, "write", "max_calls: 500")
	cards, _ := s.costs(t, 1, setUp+"countersign run deploy -- aws s3 sync ./site s3://docs/site")
	s.run(t, direct+" s3 sync s3://docs/site copy; diff -r site copy")
	note := s.awaitRunEnd(t, cards[0])
	require.Regexp(t, `3\d\d of 500 calls used`, note, "300, and the CLI's retries if the server has only just started")
	require.Regexp(t, `and \d\d\d more calls`, note)
	require.Len(t, s.slack.Messages(channel), 2, "one card and one reply")
}

// The step's script runs against a stand-in for GitHub's token endpoint, whose every token differs.
func TestActionsWorkflowAndTokenServer(t *testing.T) {
	t.Parallel()
	text := runsExample(t, "The workflow", "yaml")
	lint := exec.CommandContext(t.Context(), program(t, "actionlint"), writeFile(t, "deploy.yaml", []byte(text))) //nolint:gosec // our own page
	lint.Env = offline(t)
	output, err := lint.CombinedOutput()
	require.NoError(t, err, "%s", output)

	var workflow struct {
		Jobs map[string]struct{ Steps []struct{ Run string } }
	}
	require.NoError(t, yaml.Unmarshal([]byte(text), &workflow))
	tokens := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") == "Bearer request" && r.URL.Query().Get("audience") == "countersign" {
			_, _ = fmt.Fprintf(w, `{"value": %q}`, r.RemoteAddr)
		}
	}))
	t.Cleanup(tokens.Close)
	dir := t.TempDir()
	const waitsForRenewal = "#!/bin/sh\nfirst=$(cat \"$4\")\nwhile [ \"$first\" = \"$(cat \"$4\")\" ]; do sleep 0.1; done\necho \"$first $(cat \"$4\")\"\n"
	require.NoError(t, os.WriteFile(filepath.Join(dir, "countersign"), []byte(waitsForRenewal), 0o700)) //nolint:gosec // a program
	script := strings.Replace(workflow.Jobs["deploy"].Steps[1].Run, "sleep 60", "sleep 0.1", 1)
	step := exec.CommandContext(t.Context(), "/bin/bash", "-eo", "pipefail", "-c", "PATH="+dir+":$PATH\n"+script) //nolint:gosec // our own page
	step.Env = append(offline(t), "RUNNER_TEMP="+dir, "GITHUB_SHA=5a8088d", "ACTIONS_ID_TOKEN_REQUEST_TOKEN=request", "ACTIONS_ID_TOKEN_REQUEST_URL="+tokens.URL+"/?api-version=2")
	output, err = step.CombinedOutput()
	require.NoError(t, err, "%s", output)
	require.Regexp(t, `^127\S+ 127\S+\n$`, string(output), "the token was renewed")
}
