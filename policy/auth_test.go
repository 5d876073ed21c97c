package policy_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/policy"
)

func withAuth(auth string) map[string]string {
	return map[string]string{"upstreams": `upstreams: [{name: billing, base_url: "https://billing.internal/api/graphql", auth: {` + auth + "}}]\n"}
}

const (
	awsKeys   = `region: eu-west-1, service: s3, access_key_id: AKID, secret_access_key: env:UPSTREAM_SECRET`
	oauth2    = `token_url: "https://login.internal/token/?p=1", client_id: gate, client_secret: env:UPSTREAM_SECRET`
	githubApp = `app_id: 1, installation_id: 2, private_key: env:UPSTREAM_SECRET`
)

func TestAuthSettingsChangeTheDigest(t *testing.T) {
	t.Parallel()
	seen := map[string]string{parse(t, nil).Upstreams[0].Digest: "no auth"}
	for _, auth := range []string{
		`aws: {` + awsKeys + `}`,
		`aws: {` + awsKeys + `, role: "arn:aws:iam::1:role/a"}`,
		`aws: {` + awsKeys + `, role: "arn:aws:iam::1:role/b"}`,
		`aws: {` + awsKeys + `, session_token: env:HOOKS_TOKEN}`,
		`aws: {region: eu-west-1, service: s3, access_key_id: env:HOOKS_TOKEN, secret_access_key: env:UPSTREAM_SECRET}`,
		`aws: {region: eu-west-1, service: s3, role: "arn:aws:iam::1:role/a", web_identity_token: env:UPSTREAM_SECRET}`,
		`oauth2: {` + oauth2 + `}`,
		`oauth2: {` + oauth2 + `, scopes: [read]}`,
		`oauth2: {` + oauth2 + `, scopes: [read, write]}`,
		`oauth2: {` + oauth2 + `, params: {audience: a}}`,
		`gcp: {key: env:UPSTREAM_SECRET}`,
		`gcp: {key: env:HOOKS_TOKEN}`,
		`gcp: {key: env:HOOKS_TOKEN, subject: a@example.com}`,
		`github_app: {` + githubApp + `}`,
		`github_app: {` + githubApp + `, permissions: {contents: write}}`,
		`github_app: {` + githubApp + `, repositories: [a]}`,
		`basic: {username: a, password: env:UPSTREAM_SECRET}`,
		`basic: {username: b, password: env:UPSTREAM_SECRET}`,
		`basic: {username: env:UPSTREAM_SECRET}`,
		`query: {name: key, value: env:UPSTREAM_SECRET}`,
	} {
		u, text := parse(t, withAuth(auth)).Upstreams[0], []byte(sections(withAuth(auth)))
		for _, digest := range u.CompatibleDigests([]string{u.Settings()}) {
			require.Empty(t, seen[digest], auth)
			seen[digest] = auth
		}
		unresolved, err := policy.ParseUnresolved("config.yaml", text)
		require.NoError(t, err)
		require.Equal(t, u.Digest, unresolved.Upstreams[0].Digest, "the digest does not depend on secret values: %s", auth)
	}
	reordered := parse(t, withAuth(`oauth2: {`+oauth2+`, scopes: [write, read]}`))
	require.Contains(t, seen, reordered.Upstreams[0].Digest)
}

func TestAuthDefaults(t *testing.T) {
	t.Parallel()
	c := parse(t, withAuth(`aws: {`+awsKeys+`, role: "arn:aws:iam::1:role/a"}`))
	require.Equal(t, "https://sts.eu-west-1.amazonaws.com", c.Upstreams[0].Auth.AWS.STSURL)
	require.Empty(t, c.Upstreams[0].Auth.AWS.MetadataURL)
	require.Equal(t, []string{"canary-upstream"}, c.Secrets(), "an id that is written out is not a secret")
	require.Equal(t, "https://billing.internal/api/v3", parse(t, withAuth(`github_app: {`+githubApp+`}`)).Upstreams[0].Auth.GitHubApp.APIURL)
	require.Equal(t, "https://login.internal/token/?p=1", parse(t, withAuth(`oauth2: {`+oauth2+`}`)).Upstreams[0].Auth.OAuth2.TokenURL)
}

func TestCallerCannotSetTheAuthParameter(t *testing.T) {
	t.Parallel()
	c := parse(t, withAuth(`query: {name: api_key, value: env:UPSTREAM_SECRET}`))
	bot, _ := c.Caller("bot")
	problem := func(query string) string {
		return c.ExplainSubmit(bot, "", approvals.Call{Upstream: "billing", Method: "GET", Path: "/a", Query: query}, noon, time.Time{}).Problem
	}
	require.Contains(t, problem("a=1&api_key=mine"), "api_key carries the upstream's credential")
	require.Empty(t, problem("api_keys=1&b=api_key"))
}

func TestAuthMistakes(t *testing.T) {
	t.Parallel()
	for auth, want := range map[string]string{ //nolint:gosec // not a real credential
		`aws: {` + awsKeys + `}, oauth2: {` + oauth2 + `}`:                                                 "auth needs exactly one of",
		`aws: {region: eu-west-1, service: s3}`:                                                            "aws needs exactly one of",
		`aws: {region: eu-west-1, service: s3, role: "arn:aws:iam::1:role/a"}`:                             "aws needs exactly one of",
		`aws: {region: eu-west-1, service: s3, access_key_id: AKID}`:                                       "access_key_id needs secret_access_key",
		`aws: {region: a, service: s3, web_identity_token: env:UPSTREAM_SECRET}`:                           "web_identity_token needs role",
		`aws: {region: a, service: s3, access_key_id: A, secret_access_key: hunter2}`:                      "a secret must not be written",
		`aws: {` + awsKeys + `, role: admin}`:                                                              "role must be an ARN",
		`gcp: {scopes: [a]}`:                                                                               "gcp needs exactly one of",
		`gcp: {key: env:UPSTREAM_SECRET, scopes: [a], audience: b}`:                                        "has no scopes",
		`oauth2: {` + oauth2 + `, scopes: ["a b"]}`:                                                        "list each one separately",
		`oauth2: {` + oauth2 + `, params: {client_secret: hunter2}}`:                                       "params must not set client_secret",
		`oauth2: {token_url: /token, client_id: a, client_secret: env:HOOKS_TOKEN}`:                        "token_url is not an absolute URL",
		`github_app: {` + githubApp + `, repositories: [acme/site]}`:                                       "without its owner",
		`github_app: {` + githubApp + `, repositories: []}`:                                                "repositories",
		`github_app: {` + githubApp + `, permissions: {}}`:                                                 "permissions must be a mapping",
		`aws: {` + awsKeys + `, role: ""}`:                                                                 "role is empty",
		`basic: {username: hunter2}`:                                                                       "the username is the secret",
		`basic: {username: "a:b", password: env:UPSTREAM_SECRET}`:                                          "has a colon",
		`query: {name: "a=b", value: env:UPSTREAM_SECRET}`:                                                 "a parameter name has",
		`basic: {username: env:HOOKS_TOKEN}}, credentials: {header: authorization, value: env:HOOKS_TOKEN`: "both set the Authorization header",
	} {
		got := problems(t, sections(withAuth(auth))).Error()
		require.Contains(t, got, want, auth)
		require.NotContains(t, got, "hunter2")
	}
}
