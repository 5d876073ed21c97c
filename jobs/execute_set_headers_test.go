package jobs_test

import (
	"io"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/test/jobstest"
)

func TestSetHeadersAreSentAndNotScrubbed(t *testing.T) {
	t.Parallel()
	w := setup(t, func(s *jobstest.Shape) {
		s.Swap = []string{"idempotent: false", `set_headers: {X-Api-Version: "2022-06-28", Accept: a/b, User-Agent: acme}`}
	})
	w.Upstream.Answers(func(rw http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(rw, "2022-06-28T10:00:00Z "+r.Header.Get("Authorization"))
	})
	w.Run()
	id := w.approved(jobstest.Call{Quiet: true, Header: approvals.Header{Name: "Accept", Value: "*/*"}}).ID
	w.AwaitState(id, approvals.Succeeded)
	sent := w.Upstream.Requests()[0].Header
	require.Equal(t, [][]string{{"2022-06-28"}, {"a/b"}, {"acme"}}, [][]string{sent["X-Api-Version"], sent["Accept"], sent["User-Agent"]})
	require.Equal(t, "2022-06-28T10:00:00Z [redacted]", string(w.result(id).Body))
}
