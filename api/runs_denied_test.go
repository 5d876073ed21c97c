package api_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

func TestRunCoversACallThatWasDeniedBeforeIt(t *testing.T) {
	t.Parallel()
	b := setupRuns(t)
	b.decide(t, b.keyed(t, b.key, "/v1/tickets", deletion).id(t), "bo", approvals.Deny)
	_, key := b.startedRun(t, b.key, "deploy")
	require.Equal(t, "approved", b.keyed(t, key, "/v1/tickets", deletion).field(t, "state"))
}
