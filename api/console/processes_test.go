package console_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/db/execution"
)

func TestSessionSurvivesProcessWithOlderConfig(t *testing.T) {
	t.Parallel()
	h := setup(t)
	bo, now := h.as(t, "bo"), h.policy().Digest
	h.reload(t, strings.NewReplacer("  - {name: bo, email: bo@example.com}\n", "", "[ana, bo, chen]", "[ana, chen, olga]").Replace(configuration))
	for _, config := range []string{h.policy().Digest, now} {
		require.NoError(t, h.store.ReportProcess(t.Context(), execution.Process{ID: execution.NewProcessID(), Host: "api", PID: 7, Version: "1", Works: true, Config: config}))
	}
	require.Contains(t, bo.get("/console/").body, "<h1>Log in</h1>")
	h.reload(t, configuration)
	require.NotContains(t, bo.get("/console/").body, "<h1>Log in</h1>", "the session is still theirs")
}

func TestDifferingConfigurationsAreReported(t *testing.T) {
	t.Parallel()
	h := setup(t)
	vera := h.as(t, "vera")
	report := func(id, host, config string) {
		require.NoError(t, h.store.ReportProcess(t.Context(), execution.Process{ID: id, Host: host, PID: 7, Version: "1", Works: true, Config: config}))
	}
	here, other := h.policy().Digest, strings.Repeat("0", 64)
	one, two := execution.NewProcessID(), execution.NewProcessID()
	report(one, "api-1", here)
	report(two, "api-2", here)
	const loud = "Processes have different configurations"
	require.NotContains(t, vera.get("/console/policies").body, loud)
	before, err := h.store.Processes(t.Context())
	require.NoError(t, err)

	report(two, "api-2", other)
	for _, page := range []string{"/console/policies", "/console/operations"} {
		require.Contains(t, vera.get(page).body, loud, page)
	}
	require.Regexp(t, "api-2.*>different<", vera.get("/console/policies").body)
	after, err := h.store.Processes(t.Context())
	require.NoError(t, err)
	require.Equal(t, before[0].ConfigAt, after[0].ConfigAt, "it has had its configuration since then")
	require.True(t, after[1].ConfigAt.After(before[1].ConfigAt))

	require.NoError(t, h.store.ForgetProcess(t.Context(), two))
	require.NotContains(t, vera.get("/console/operations").body, loud)
}
