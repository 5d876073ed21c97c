package jobs_test

import (
	"io"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

func TestSetHeadersAreSentAndNotScrubbed(t *testing.T) {
	t.Parallel()
	w := setup(t, func(s *shape) {
		s.swap = []string{"idempotent: false", `set_headers: {X-Api-Version: "2022-06-28", Accept: a/b, User-Agent: acme}`}
	})
	w.upstream.answers(func(rw http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(rw, "2022-06-28T10:00:00Z "+r.Header.Get("Authorization"))
	})
	w.run()
	id := w.approved(call{quiet: true, header: approvals.Header{Name: "Accept", Value: "*/*"}}).ID
	w.awaitState(id, approvals.Succeeded)
	sent := w.upstream.requests()[0].header
	require.Equal(t, [][]string{{"2022-06-28"}, {"a/b"}, {"acme"}}, [][]string{sent["X-Api-Version"], sent["Accept"], sent["User-Agent"]})
	require.Equal(t, "2022-06-28T10:00:00Z [redacted]", string(w.result(id).Body))
}
