package api_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestE2EConditionOfAnAddedRuleMustHold(t *testing.T) {
	t.Parallel()
	const stages = `stages: [{name: peer, need: [{from: [bo], approvals: 1}], notify: {channel: "#c"}}]`
	w := setupHold(t, "rules:\n", "rules:\n  - {name: refunds, match: {path: /refunds}, success: [200], success_when: 'response.body.ok == true', "+stages+"}\n")
	for path, c := range map[string]struct {
		status     int
		body, want string
	}{
		"/refunds/":     {http.StatusOK, `{"ok":false}`, "unmet"},
		"/Refunds":      {http.StatusAccepted, `{"ok":true}`, "in doubt"},
		"/refunds.json": {http.StatusOK, `{"ok":true}`, "succeeded"},
	} {
		w.handle(path, func(rw http.ResponseWriter, r *http.Request) {
			rw.WriteHeader(c.status)
			respondsWith(c.body)(rw, r)
		})
		response := postAsync(t, w.a, "/proxy/api"+path)
		w.b.approve(t, w.awaitHeld(t, path, 1), "bo")
		receive(t, response)
		require.Equal(t, c.want, w.ending(t, path), path)
	}
}
