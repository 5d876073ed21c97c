package jobs_test

import (
	"testing"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
	"github.com/stretchr/testify/require"

	"countersign/test/jobstest"
)

// requireSigned verifies a callback with the library callers use.
func requireSigned(tb testing.TB, r jobstest.Received) {
	tb.Helper()
	webhook, err := standardwebhooks.NewWebhook(jobstest.CallbackSecret)
	require.NoError(tb, err)
	require.NoError(tb, webhook.Verify([]byte(r.Body), r.Header), "verify the signature of a callback")
}
