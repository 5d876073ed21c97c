package dev

import (
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/policy"
	"countersign/test/manual"
)

func TestDevSaysWhatHappensInWords(t *testing.T) {
	t.Parallel()
	for _, typ := range []approvals.EventType{approvals.EventViewed, approvals.EventUnstalled, approvals.EventRedeliveryRequested} {
		require.NotEmpty(t, describe(approvals.Event{Type: typ, Actor: approvals.Actor{Name: "bo"}}), typ)
	}
	unmatched := approvals.Data{Created: &approvals.CreatedData{Caller: "ci", Method: "GET", Upstream: "ops", Path: "/x"}}
	require.Equal(t, "ci asks for GET ops/x, no rule", describe(approvals.Event{Type: approvals.EventCreated, Data: unmatched}))
	unreached := approvals.Data{Delivery: &approvals.DeliveryAttempt{Number: 2, Error: "no connection could be made"}}
	require.Equal(t, "attempt 2: no connection could be made", describe(approvals.Event{Type: approvals.EventCallbackFailed, Data: unreached}))
}

func TestStateOfAnOlderStartGetsAPersonalKeyAndKeepsTheRest(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "keys.json")
	require.NoError(t, os.WriteFile(path, []byte(`{"api_key": "csk_a", "callback_secret": "b", "slack_signing_secret": "c", "upstream_token": "d", "ports": [1,2,3,4]}`), 0o600))
	first, err := loadSecrets(path, false)
	require.NoError(t, err)
	require.Equal(t, "csk_a", first.APIKey)
	require.NotEmpty(t, first.PersonKey)
	again, err := loadSecrets(path, false)
	require.NoError(t, err)
	require.Equal(t, first, again)
}

func TestTheDemoWaivesVerificationForThisMachineOnly(t *testing.T) {
	t.Parallel()
	secrets, err := loadSecrets(filepath.Join(t.TempDir(), "keys.json"), false)
	require.NoError(t, err)
	d := &demo{dir: t.TempDir(), addresses: addresses{
		Listen: "127.0.0.1:1", API: "http://127.0.0.1:1", Slack: "http://127.0.0.1:2", Upstream: "http://127.0.0.1:3", Callback: "http://127.0.0.1:4",
	}}
	require.NoError(t, d.writePolicy())
	config, err := policy.Load(d.configPath(), secrets.getenv)
	require.NoError(t, err)
	text, err := os.ReadFile(d.configPath())
	require.NoError(t, err)
	require.NoError(t, manual.CheckSchema(t, string(text)))
	require.Empty(t, config.Advice())
	endpoints := 0
	for _, c := range config.Callers {
		for _, e := range c.Endpoints {
			u, err := url.Parse(e.Origin)
			require.NoError(t, err)
			require.True(t, e.Waived, "%s need not agree", e.Origin)
			require.True(t, netip.MustParseAddr(u.Hostname()).IsLoopback(), "%s is this machine", e.Origin)
			endpoints++
		}
	}
	require.Positive(t, endpoints, "there is a receiver")
	require.Empty(t, config.Egress.Callbacks.AllowPrefixes, "no other network is open")
}

func TestEventOutputIsEscaped(t *testing.T) {
	t.Parallel()
	const hostileText = "a\x1b[2J\u009b2J\rb\u202ec"
	var out strings.Builder
	refused := approvals.Event{
		TicketID: "tkt_00000000000000000000000000", Type: approvals.EventRefused, Actor: approvals.Actor{Name: hostileText},
		Data: approvals.Data{Refusal: &approvals.Refusal{}},
	}
	newPrinter(&out, false).event(refused)
	newPrinter(&out, true).event(refused)
	require.Equal(t, 2, strings.Count(out.String(), `\u001b[2J`))
	require.False(t, strings.ContainsAny(out.String(), "\x1b\u009b\r\u202e"), out.String())
}

func TestDevPrintsOneScreenAndSavesTheRest(t *testing.T) {
	t.Parallel()
	secrets, err := loadSecrets(filepath.Join(t.TempDir(), "keys.json"), false)
	require.NoError(t, err)
	d := &demo{dir: t.TempDir(), secrets: secrets, backup: "old.yaml", addresses: addresses{Slack: "http://127.0.0.1:2"}}
	var out strings.Builder
	d.announce(&out, "postgres://demo", false)
	require.LessOrEqual(t, strings.Count(out.String(), "\n"), 20)
	for _, want := range []string{d.addresses.Slack, "KEY=" + secrets.APIKey, d.examplesPath()} {
		require.Contains(t, out.String(), want)
	}
	require.NoError(t, d.saveExamples("postgres://demo"))
	saved, err := os.ReadFile(d.examplesPath())
	require.NoError(t, err)
	for _, want := range []string{"postgres://demo", secrets.PersonKey, "/contacts/7", "claude mcp add"} {
		require.Contains(t, string(saved), want)
	}
}

func TestEditedPolicyOfAnEarlierVersionGetsTheNewKeys(t *testing.T) {
	t.Parallel()
	secrets, err := loadSecrets(filepath.Join(t.TempDir(), "keys.json"), false)
	require.NoError(t, err)
	d := &demo{dir: t.TempDir(), addresses: addresses{
		Listen: "127.0.0.1:1", API: "http://127.0.0.1:1", Slack: "http://127.0.0.1:2", Upstream: "http://127.0.0.1:3", Callback: "http://127.0.0.1:4",
	}}
	require.NoError(t, d.writePolicy())
	current, err := os.ReadFile(d.configPath())
	require.NoError(t, err)
	earlier := strings.NewReplacer(", key_sha256: env:DEMO_APPROVER_KEY_SHA256", "", ", key_sha256: env:DEMO_OPERATOR_KEY_SHA256", "").Replace(string(current))
	require.NoError(t, replaceFile(d.configPath(), []byte(earlier+"# an edit\n")))

	require.NoError(t, d.writePolicy())
	kept, err := os.ReadFile(d.configPath())
	require.NoError(t, err)
	require.Equal(t, string(current)+"# an edit\n", string(kept))
	_, err = policy.Load(d.configPath(), secrets.getenv)
	require.NoError(t, err)
}
