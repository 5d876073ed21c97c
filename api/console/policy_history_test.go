package console_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/auditlog"
)

func (h *fixture) noteVersion(t *testing.T, revision string, state *auditlog.DatabaseState) {
	t.Helper()
	data := map[string]any{"process": "p", "policy": h.policy().Digest, "database": state}
	settings := []byte(`{"revision":"` + revision + `"}`)
	require.NoError(t, h.store.NoteConfigVersion(t.Context(), audit.TypeConfigLoaded, approvals.Actor{Kind: approvals.ActorWorker}, settings, data))
}

func TestHistoryPagesDoNotKnowWhatARestoreLost(t *testing.T) {
	t.Parallel()
	h := setup(t)
	h.noteVersion(t, "older", &auditlog.DatabaseState{Copy: "one"})
	before, during, stop := h.submit(t, "/refunds", ""), h.submit(t, "/refunds", ""), h.submit(t, "/refunds", "")
	h.noteVersion(t, "newer", &auditlog.DatabaseState{Copy: "two", LastActive: during.CreatedAt, RestoreStop: stop.CreatedAt})
	vera := h.as(t, "vera")
	require.Regexp(t, `(?s)newer.*not known: a restore lost.*older`, vera.get("/console/policies/history").body)
	require.Contains(t, vera.get("/console/t/"+before.ID+"/rules").body, "older")
	page := vera.get("/console/t/" + during.ID + "/rules").body
	require.Contains(t, page, "not known")
	require.NotContains(t, page, "revision")
}

func TestHistoryPagesHaveEachVersionOnce(t *testing.T) {
	t.Parallel()
	h := setup(t)
	for i := range 22 {
		h.noteVersion(t, fmt.Sprint("r", i), nil)
	}
	vera := h.as(t, "vera")
	first, older := vera.get("/console/policies/history").body, vera.get("/console/policies/history?before=3").body
	require.Equal(t, 20, strings.Count(first, "<p>Version"))
	require.Contains(t, first, "?before=3")
	require.Equal(t, 2, strings.Count(older, "<p>Version"))
	require.Contains(t, older, "revision <code>r1</code>")
}

func TestHistoryShowsAChangeAsYAML(t *testing.T) {
	t.Parallel()
	h := setup(t)
	const rule = "rules:\n  - {name: big, match: {when: \"body.amount > 9\"}, action: deny}\n"
	for _, text := range []string{configuration, strings.NewReplacer("rules:\n", rule, "[olga]", "[sam]").Replace(configuration)} {
		h.reload(t, text)
		data := map[string]any{"process": "p", "policy": h.policy().Digest}
		require.NoError(t, h.store.NoteConfigVersion(t.Context(), audit.TypeConfigLoaded, approvals.Actor{Kind: approvals.ActorWorker}, h.policy().Settings([]byte("key")), data))
	}
	page := h.as(t, "vera").get("/console/policies/history")
	require.Contains(t, plain(page), "operators - operators: [olga] + operators: [sam]")
	require.Contains(t, plain(page), "rules.big added first + name: big + action: deny")
	require.Contains(t, page.body, "+   when: body.amount &gt; 9<")
}
