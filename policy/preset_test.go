package policy_test

import (
	"fmt"
	"net/url"
	"path"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/policy"
)

// withPreset loads rules, each written as "name action path [condition]", for an upstream with a preset. The action is
// allow, deny, or the person who must approve.
func withPreset(t *testing.T, preset string, rules ...string) *policy.Config {
	t.Helper()
	text := "rules:\n"
	for _, rule := range rules {
		f := strings.SplitN(rule, " ", 4)
		action, when := "action: "+f[1], ""
		if f[1] != "allow" && f[1] != "deny" {
			action = "stages: [{name: one, need: [{from: [" + f[1] + "], approvals: 1}]}]"
		}
		if len(f) == 4 {
			when = ", when: '" + f[3] + "'"
		}
		text += fmt.Sprintf("  - {name: %s, match: {path: %q%s}, %s}\n", f[0], f[2], when, action)
	}
	return parse(t, map[string]string{"rules": text, "upstreams": presetUpstream("preset: " + preset)})
}

func presetUpstream(fields string) string {
	return "upstreams:\n  - {name: billing, base_url: 'https://billing.internal/v1', " + fields + "}\n"
}

func TestPresetPathsGetTheStrictestRule(t *testing.T) {
	t.Parallel()
	const none = "" // denied without a rule
	for name, c := range map[string]struct {
		preset string
		rules  []string
		want   map[string]string
	}{
		"any server": {
			"generic",
			[]string{"admin deny /admin/{rest...}", "edit allow /customers/{id}", "refund bo /customers/{id}/refund", "root allow /", "files allow /files/{name...}"},
			map[string]string{
				"": "root", "/customers/auth0|7": "edit", "/customers/7;v=2": "edit", "/files/a//b%2Fc;d": "files",
				"/customers/7%2Frefund": "refund", "/customers/7%2Fclose": none, "/admin//users": "admin",
				"/files/..%2Fadmin/x": none, "/files/..;/admin/x": none, "//files/a": none, "/files/a%252Fb": none,
			},
		},
		"two different approvals": {
			"generic",
			[]string{"light bo /customers/{id}", "strict chen /{rest...}"},
			map[string]string{"/customers/7": "light", "/customers/7%2Frefund": "light strict"},
		},
		"GitLab ids": {
			"gitlab",
			[]string{
				"variables deny /projects/{id}/variables", "project allow /projects/{id}",
				`shop allow /projects/{id}/files/{rest...} vars.id == "acme/shop"`, "rest bo /{rest...}",
			},
			map[string]string{
				"/projects/acme%2Fshop": "project", "/projects/acme%2Fshop/files/lib%2Fa%2Erb/raw": "shop", "/projects/acme%2Fbank/files/a": "rest",
				"/projects/acme%2Fshop/variables": "variables", "/projects/7%2Fvariables": "variables", "/projects/7/files/%2E%2E/x": none,
			},
		},
		"GitHub refs and files": {
			"github",
			[]string{
				"main chen /refs/heads/main", "release deny /refs/heads%2Frelease", "refs bo /refs/{ref...}", "labels allow /labels/{name}",
				`public allow /contents/{file...} !vars.file.startsWith("secrets/")`,
			},
			map[string]string{
				"/refs/heads%2Fmain": "refs main", "/refs/heads%2Ffix": "refs", "/refs/heads/release": "release", "/refs/heads%2frelease": "release",
				"/labels/area%2Fapi": "labels", "/contents/docs%2Fa.md": "public", "/contents/secrets%2Fkey": none, "/contents/%2Fsecrets%2Fkey": none,
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			config := withPreset(t, c.preset, c.rules...)
			bot, _ := config.Caller("bot")
			for target, rules := range c.want {
				rule, added, _ := strings.Cut(rules, " ")
				got := config.Explain(bot, "", approvals.Call{Upstream: "billing", Method: "POST", Path: target}, noon)
				require.Equal(t, rule, got.Plan.Rule, "%s: %s", target, got.Plan.Reason)
				if rule == none {
					require.Equal(t, approvals.ActionDeny, got.Plan.Action, target)
					continue
				}
				if added != "" {
					require.Equal(t, []string{rule, added}, got.Plan.Rules, target)
					require.Len(t, got.Plan.Stages, 2, target)
					continue
				}
				require.Equal(t, rule, got.Steps[len(got.Steps)-1].Rule, "the explanation of %s", target)
			}
		})
	}
}

var servletParameters = regexp.MustCompile(`;[^/]*`)

// servers route a request target in the ways that real ones do. They share no code with the policy.
var servers = map[string]func(target string) string{
	"decodes and merges": func(target string) string { return path.Clean(unescaped(target)) },
	"servlet container": func(target string) string {
		return path.Clean(unescaped(servletParameters.ReplaceAllString(target, "")))
	},
	"servlet container behind a decoding proxy": func(target string) string {
		return path.Clean(servletParameters.ReplaceAllString(unescaped(target), ""))
	},
	"semicolon starts the query": func(target string) string {
		before, _, _ := strings.Cut(target, ";")
		return path.Clean(unescaped(before))
	},
}

func unescaped(target string) string {
	text, _ := url.PathUnescape(target)
	return text
}

// The test tries every path of up to five parts. If one is allowed, no server may route it to a protected operation.
func TestE2ENoSpellingOfAPathBypassesARule(t *testing.T) {
	t.Parallel()
	protected := regexp.MustCompile(`^/a/[^/]+/b$|^/b(/|$)`)
	parts := []string{"a", "b", "/", "/a/", "%2F", ";", "%3B", "..", "|"}
	config := withPreset(t, "generic", "refund bo /a/{id}/b", "admin deny /b", "below deny /b/{rest...}", "rest allow /{rest...}")
	allowed := 0
	var try func(target string, more int)
	try = func(target string, more int) {
		if plan(t, config, "bot", "POST", target).Action == approvals.ActionAllow {
			allowed++
			for name, route := range servers {
				if routed := route(target); protected.MatchString(routed) {
					require.Fail(t, "a rule is bypassed", "%s is allowed, and the server that %s reads %s", target, name, routed)
				}
			}
		}
		for i := 0; more > 0 && i < len(parts); i++ {
			try(target+parts[i], more-1)
		}
	}
	try("/", 5)
	require.Greater(t, allowed, 10_000)
}

func TestTheRuleOfAnotherReadingGivesNoSummary(t *testing.T) {
	t.Parallel()
	config := parse(t, map[string]string{"upstreams": presetUpstream("preset: generic"), "rules": `rules:
  - name: refund
    match: {path: "/customers/{id}/refund"}
    summary: {title: "Refund {{ vars.id }}"}
    stages: [{name: one, need: [{from: [bo], approvals: 1}]}]
  - {name: rest, match: {}, action: allow}
`})
	for _, target := range []string{"/customers//7/refund", "/customers/7%2Frefund"} {
		s := approvals.Submission{Caller: "bot", Call: approvals.Call{Upstream: "billing", Method: "POST", Path: target}}
		got := plan(t, config, "bot", "POST", target)
		require.Nil(t, config.Summarize(got, s, noon), target)
		require.Contains(t, got.Reason, `Rule "refund" was added: it matches /customers/7/refund, which is how a server may read the path.`, target)
	}
}

func TestEachPartOfAPresetCanBeOverridden(t *testing.T) {
	t.Parallel()
	u := parse(t, map[string]string{"upstreams": presetUpstream(`preset: openai, hosts: [AI.example.com], key_from: [preset, x-api-key],
      error_format: stripe, paths: [], request_headers: [preset, x-request-id], response_headers: [etag]`)}).Upstreams[0]
	require.Equal(t, []string{"ai.example.com"}, u.Hosts)
	require.Equal(t, []string{"bearer", "x-api-key"}, u.KeyFrom)
	require.Equal(t, "stripe", u.ErrorFormat)
	require.Empty(t, u.Paths)
	require.Equal(t, []string{"etag"}, u.ResponseHeaders)
	for name, want := range map[string]bool{"OpenAI-Project": true, "X-Request-Id": true, "X-Stainless-Lang": false} {
		require.Equal(t, want, u.Allowlist().Accepts(name), name)
	}
}

func TestAddingAPresetKeepsWaitingTickets(t *testing.T) {
	t.Parallel()
	before := parse(t, nil).Upstreams[0]
	after := parse(t, map[string]string{"upstreams": presetUpstream("preset: stripe, hosts: [stripe.example.com]")}).Upstreams[0]
	require.Contains(t, after.CompatibleDigests([]string{before.Settings()}), before.Digest)
}

func TestMistakesInAPresetAreNamed(t *testing.T) {
	t.Parallel()
	for fields, want := range map[string]string{
		"preset: strip":                                       `did you mean "stripe"`,
		"hosts: [a.example.com]":                              "hosts is set, but the upstream has no preset",
		"preset: aws, key_from: [baerer]":                     `did you mean "bearer"?`,
		"preset: aws, key_from: [cookie]":                     "name a header of its own",
		"preset: aws, key_from: [content-type]":               "name a header of its own",
		"preset: aws, key_from: []":                           "key_from is empty",
		"preset: aws, paths: [slashes]":                       `cannot be "slashes"`,
		"preset: aws, hosts: ['https://a.example.com']":       "is not a host",
		"preset: aws, hosts: [a.example, A.example]":          "already belongs to the upstream",
		"preset: aws, hosts: [countersign.example.com]":       "Countersign's own address",
		"preset: aws, hosts: ['countersign.example.com:443']": "Countersign's own address",
	} {
		text := sections(map[string]string{"server": "server: {public_url: 'https://countersign.example.com'}\n", "upstreams": presetUpstream(fields)})
		require.ErrorContains(t, problems(t, text), want, fields)
	}
}

func TestTheRuleOfAnotherReadingAddsItsSettings(t *testing.T) {
	t.Parallel()
	config := parse(t, map[string]string{"upstreams": presetUpstream("preset: generic"), "rules": `rules:
  - {name: issue, match: {path: "/projects/{id}/issues"}, redact: [body.a], summary: {title: "Issue in {{ vars.id }}"}, stages: ` + stageForBo + `}
  - {name: write, match: {}, redact: [body.b], summary: {title: Hi}, expires_in: 1h, stages: ` + stageForBo + "}\n"})
	e := explainWire(config, "POST /projects/grp%2Fproj/issues")
	require.Equal(t, []any{"issue", "Issue in grp/proj", []string{"body.a", "body.b"}, time.Hour}, []any{e.Plan.Rule, e.Summary.Title, e.Plan.Redact, e.Plan.ExpiresIn})
	require.Len(t, e.Plan.Stages, 1)
}
