package policy_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestS3KeysAreOpaque(t *testing.T) {
	t.Parallel()
	ruleFor := func(service, path string) string {
		signIn := "preset: aws, auth: {aws: {region: eu-west-1, service: " + service + ", access_key_id: AKIA1, secret_access_key: env:HOOKS_TOKEN}}"
		return plan(t, parse(t, map[string]string{"upstreams": presetUpstream(signIn), "rules": `rules:
  - {name: private, match: {path: "/docs/private/{key...}"}, action: deny}
  - {name: docs, match: {path: "/docs/{key...}"}, action: allow}
`}), "bot", "PUT", path).Rule
	}
	for _, key := range []string{"10%253A30", "a%252Fb", "a%5Cb", "a%0Ab", "%E2%80%A6", "...", "./a", "a/../b"} {
		require.Equal(t, "docs", ruleFor("s3", "/docs/"+key), key)
		require.Empty(t, ruleFor("execute-api", "/docs/"+key), key)
	}
	for _, key := range []string{"a/../private/x", "./private/x", "a%2F..%2Fprivate/x", "a//../private/x"} {
		require.Equal(t, "private", ruleFor("s3", "/docs/"+key), "a server that resolves %s", key)
	}
	for _, path := range []string{"/docs/../docs/x", "/docs//../x", "/docs/..%5Cx", "/docs/a%5Cb/../../x", "/docs/..;/x", "/../docs/x", "//docs/x", "/docs/a%00", "/docs/%FF"} {
		require.Empty(t, ruleFor("s3", path), path)
	}
}
