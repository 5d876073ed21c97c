package cli

import (
	"encoding/json"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/cmd/countersign/internal/doctor"
)

func TestOperatorHaltsResumesAndLogsInWithoutFlags(t *testing.T) {
	t.Parallel()
	upstream, calls := recorder(t, http.StatusOK)
	f := serveFolder(t, upstream)
	id := regexp.MustCompile(`tkt_\w+`).FindString(f.run(t, "submit", "billing", "POST", "/refunds"))
	require.Contains(t, f.run(t, "tickets", "--mine"), "/refunds")
	command(t, f.env, "halt", "--reason", "x", "--key-file", f.dir+"/keys/approver.key").requireRefused(t, exitNotAllowed, "only operators")
	command(t, f.env, "halt", "--reason", " ").requireRefused(t, exitFailed, "give a reason")

	f.put(t, "countersign.yaml", f.config+"  - {name: unfinished}\n")
	require.Contains(t, f.run(t, "halt", "--reason", "a leak"), "Calls are halted.", "also while the configuration has a mistake")
	var shown struct{ Digest string }
	require.NoError(t, json.Unmarshal([]byte(f.run(t, "tickets", id, "--json")), &shown))
	f.run(t, "approve", id, "--yes", "--digest", shown.Digest)
	require.Contains(t, f.run(t, "tickets", id, "--json"), `"state":"approved"`)
	require.Empty(t, calls)
	require.JSONEq(t, `{"halted":false}`, f.run(t, "resume", "--json"))
	require.Equal(t, id, arrival(t, calls, "the call").header.Get("Idempotency-Key"))
	requireNoted(t, f.env["DATABASE_URL"], "calls.halted", "a leak")
	requireNoted(t, f.env["DATABASE_URL"], "calls.resumed")

	link, found := strings.CutPrefix(strings.TrimSpace(f.run(t, "login")), f.base+"/console/login/key?")
	require.True(t, found, link)
	got := f.fetch(t, "POST", "/console/login/key", link, "Content-Type", "application/x-www-form-urlencoded")
	cookie, err := http.ParseSetCookie(got.header.Get("Set-Cookie"))
	require.NoError(t, err)
	require.True(t, cookie.Secure)
	require.Equal(t, http.StatusOK, f.fetch(t, "GET", "/console/audit", "", "Cookie", cookie.Name+"="+cookie.Value).status)
	require.Equal(t, http.StatusNotFound, f.fetch(t, "GET", "/console/login/key?"+link, "").status)
	token, err := url.ParseQuery(link)
	require.NoError(t, err)
	require.NotContains(t, f.stderr.String(), token.Get("token"))
	f.put(t, "countersign.yaml", f.config) // the log is verified with the keys that it names
}

func TestE2EDoctorFailsIfNoOperatorCanSignIn(t *testing.T) {
	t.Parallel()
	const login = "logins: [{issuer: \"http://127.0.0.1:1\", audience: countersign, email: true}]\n"
	for operators, level := range map[string]doctor.Level{
		"operators: [ana]":          doctor.LevelOK,   // she has a key
		"operators: [bo]":           doctor.LevelFail, // he has only Slack
		"":                          doctor.LevelFail,
		"operators: [security]":     doctor.LevelWarn, // its members are in Slack
		login + "operators: [chen]": doctor.LevelOK,
		login + "operators: [bo]":   doctor.LevelFail,
	} {
		c := newClinic(t)
		c.replace(t, "operators: [ana]", operators)
		c.replace(t, "slack: U02CHEN", "email: chen@example.com")
		findings, _ := c.examine(t, "--only", "logins")
		requireFound(t, findings, level, "can sign in")
	}
}
