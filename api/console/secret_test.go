package console_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheValuesOfASecretAreOnNoPage(t *testing.T) {
	t.Parallel()
	h := setup(t)
	h.reload(t, strings.Replace(configuration, `base_url: "https://billing.internal/v1"`, `preset: kubernetes, base_url: "https://billing.internal"`, 1))
	const secret = `{"metadata":{"name":"db"},"data":{"password":"canary"}}`
	id := h.submit(t, "/api/v1/namespaces/prod/secrets", secret).ID
	h.send(t, id)
	h.respond(t, id, secret)
	for page, want := range map[string]string{"": "password", "/result": "only the caller can read it"} {
		got := h.as(t, "ana").get("/console/t/" + id + page).body
		require.Contains(t, got, want)
		require.NotContains(t, got, "canary")
	}
}
