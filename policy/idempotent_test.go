package policy_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestIdempotentNamesAHeader(t *testing.T) {
	t.Parallel()
	plain := parse(t, billingWith(`idempotent: true`)).Upstreams[0]
	require.Equal(t, plain.Digest, parse(t, billingWith(`idempotent: idempotency-key`)).Upstreams[0].Digest)

	named := parse(t, billingWith(`idempotent: PayPal-Request-Id`)).Upstreams[0]
	require.True(t, named.Idempotent)
	require.Contains(t, named.RequestHeaders, "paypal-request-id")
	require.NotContains(t, named.CompatibleDigests([]string{plain.Settings()}), plain.Digest, "its tickets would be retried with the wrong header")
	never := parse(t, billingWith(`idempotent: false`)).Upstreams[0]
	require.Contains(t, named.CompatibleDigests([]string{never.Settings()}), never.Digest)

	for fields, want := range map[string]string{
		`idempotent: ture`:                         "must be true or false",
		`idempotent: Content-Type`:                 "names no header",
		`idempotent: X-Forwarded-For`:              "names no header",
		`idempotent: "a request-id"`:               "names no header",
		`idempotent: X-Id, set_headers: {x-id: a}`: "needs its own value",
		`set_headers: {PayPal-Request-Id: a}`:      "cannot be set",
	} {
		require.ErrorContains(t, problems(t, sections(billingWith(fields))), want, fields)
	}
}
