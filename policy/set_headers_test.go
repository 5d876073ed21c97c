package policy_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/policy"
)

func billingWith(fields string) map[string]string {
	return map[string]string{"upstreams": "upstreams:\n  - {name: billing, base_url: 'https://billing.internal', " + fields + "}\n"}
}

func TestSetHeadersReplaceTheCallersAndBindApprovals(t *testing.T) {
	t.Parallel()
	u := parse(t, billingWith(`request_headers: ["x-*", accept], set_headers: {x-api-version: 2022-06-28, Accept: a/b}`)).Upstreams[0]
	require.Equal(t, map[string]string{"X-Api-Version": "2022-06-28", "Accept": "a/b"}, u.SetHeaders)
	for name, accepted := range map[string]bool{"X-Api-Version": false, "Accept": false, "X-Other": true} {
		require.Equal(t, accepted, u.Allowlist().Accepts(name), name)
	}
	changed := parse(t, billingWith(`request_headers: ["x-*", accept], set_headers: {x-api-version: 2023-01-01, Accept: a/b}`)).Upstreams[0]
	require.NotContains(t, changed.CompatibleDigests([]string{u.Settings()}), u.Digest)
}

func TestSetHeadersMistakes(t *testing.T) {
	t.Parallel()
	for fields, want := range map[string]string{
		`set_headers: [a]`:                                                          "must be a mapping",
		`set_headers: {"a b": c}`:                                                   "not a valid header name",
		`set_headers: {Authorization: Bearer canary}`:                               "is a secret",
		`set_headers: {Host: a}`:                                                    "cannot be set",
		`set_headers: {Content-Type: a/b}`:                                          "cannot be set",
		`set_headers: {X-HTTP-Method-Override: DELETE}`:                             "cannot be set",
		`set_headers: {Idempotency-Key: a}`:                                         "cannot be set",
		`set_headers: {X-A: a, x-a: b}`:                                             "set twice",
		`set_headers: {X-A: "env:A"}`:                                               "does not resolve references",
		`set_headers: {X-A: "canary\r\nb"}`:                                         "printable ASCII",
		`set_headers: {X-A: a}, credentials: {header: x-a, value: env:HOOKS_TOKEN}`: "both set",
	} {
		got := problems(t, sections(billingWith(fields)))
		require.ErrorContains(t, got, want, fields)
	}
}

func TestACredentialTooCommonToScrubIsAWarning(t *testing.T) {
	t.Parallel()
	for value, warned := range map[string]bool{
		"2022-06-28": true, "2025-03-31.basil": true, "v2": true, "production": true, "application/json": true, "12345678": true, "Bearer abc": true,
		"Bearer sk_live_4eC39HqLyjWD": false, "acct_1032D82eZvKYlo2C": false,
	} {
		c, err := policy.Parse("config.yaml", []byte(sections(billingWith(`credentials: {header: X-A, value: env:A}`))), func(string) string { return value })
		require.NoError(t, err)
		require.Equal(t, warned, len(c.Warnings()) == 1, value)
		if warned {
			require.ErrorContains(t, c.Warnings(), "set_headers")
			require.NotContains(t, c.Warnings().Error(), value)
		}
	}
}
