package callcheck_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/internal/call/callcheck"
)

func TestWildcardNeverAdmitsReservedFramingOrCredentialHeaders(t *testing.T) {
	t.Parallel()
	everything := callcheck.Allowlist{Names: []string{"*"}, Credentials: []string{"X-Gate"}}
	for _, name := range []string{
		"Authorization", "Cookie", "Host", "Content-Length", "Transfer_Encoding", "Connection", "Accept-Encoding", "User-Agent",
		"X-Forwarded-For", "X_Forwarded_For", "X-HTTP-Method-Override", "Destination", "Impersonate-User", "X-User", "Countersign-Receipt",
		"Proxy-Authorization", "X-Vault-Token", "Private-Token", "X-Goog-Api-Key", "Apikey", "X-Amz-Security-Token", "x-gate", "X_Gate",
	} {
		require.False(t, everything.Accepts(name), name)
	}
	for _, name := range []string{"Accept", "Idempotency-Key", "X-Idempotency-Key", "Stripe-Account", "X-Anything"} {
		require.True(t, everything.Accepts(name), name)
	}
}

func TestListed(t *testing.T) {
	t.Parallel()
	list := []string{"x-amz-*", "x-*-id", "x-page-token"}
	for name, want := range map[string]bool{
		"X-Amz-Copy-Source": true, "X-Tenant-Id": true, "X-Page-Token": true, "X-Amzn-Requestid": false, "Y-X-Amz-Acl": false,
	} {
		require.Equal(t, want, callcheck.Listed(list, name), name)
	}
}

func TestObjectMetadataIsNotACredential(t *testing.T) {
	t.Parallel()
	require.True(t, callcheck.Listed([]string{"x-amz-*"}, "X-Amz-Meta-Cache-Key"))
	require.False(t, callcheck.Listed([]string{"x-amz-*"}, "X-Amz-Server-Side-Encryption-Customer-Key"))
}
