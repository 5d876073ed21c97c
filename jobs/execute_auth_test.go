package jobs_test

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/test/jobstest"
)

// withOAuth2 replaces the upstream's fixed credential with tokens from a token service.
func withOAuth2(tokens *jobstest.Server, scope string) func(*jobstest.Shape) {
	return func(s *jobstest.Shape) {
		s.Swap = []string{
			`credentials: {header: Authorization, value: "env:BILLING_TOKEN"}`,
			fmt.Sprintf(`auth: {oauth2: {token_url: "%s/token", client_id: gate, client_secret: "env:SIGNING", scopes: [%s]}}`, tokens.URL(), scope),
		}
	}
}

func TestE2EUpstreamAuth(t *testing.T) {
	t.Parallel()
	tokens := jobstest.Serve(t)
	w := setup(t, withOAuth2(tokens, "read"))
	var minted atomic.Int32
	mint := func(rw http.ResponseWriter, _ *http.Request) {
		rw.Header().Set("Content-Type", "application/json")
		_, _ = fmt.Fprintf(rw, `{"access_token": "minted-%d", "expires_in": 3600}`, minted.Add(1))
	}
	w.Run()
	get := func() string { return w.Submit(jobstest.Call{Method: http.MethodGet, Quiet: true}).ID }

	// The token is fetched before the send intent.
	asked, proceed := make(chan struct{}), make(chan struct{})
	tokens.Answers(func(rw http.ResponseWriter, r *http.Request) {
		close(asked)
		<-proceed
		mint(rw, r)
	})
	id := get()
	jobstest.Receive(t, "the token request", asked)
	trail := w.Trail(id)
	close(proceed)
	require.NotContains(t, trail, approvals.EventExecuting)
	w.AwaitState(id, approvals.Succeeded)

	// A 401 is the call's result. Only the next call gets a new token.
	tokens.Answers(mint)
	w.Upstream.Status(http.StatusUnauthorized)
	w.AwaitState(get(), approvals.Failed)
	w.Upstream.Status(http.StatusOK)
	w.AwaitState(get(), approvals.Succeeded)
	require.Equal(t, []string{"Bearer minted-1", "Bearer minted-1", "Bearer minted-2"}, w.Upstream.Authorizations())

	// An approval does not cover another scope.
	id = w.Submit(jobstest.Call{Quiet: true}).ID
	w.Reload(withOAuth2(tokens, "admin"))
	w.Decide(id, "ana", approvals.Approve)
	ended := w.Await(id, "it has ended", func(t approvals.Ticket) bool { return t.Problem != nil })
	require.Equal(t, "binding_violation", ended.Problem.Code)

	// Without a token, nothing is sent.
	tokens.Status(http.StatusServiceUnavailable)
	w.Reload(withOAuth2(tokens, "write"))
	id = get()
	w.AwaitState(id, approvals.Failed)
	require.Equal(t, "credential_unavailable", w.Ticket(id).Problem.Code)
	require.Len(t, w.Upstream.Requests(), 3)
}

func TestE2ETokenThatAWSRejectsWith400IsDropped(t *testing.T) {
	t.Parallel()
	keys := jobstest.Serve(t)
	var fetched atomic.Int32
	keys.Answers(func(rw http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprintf(rw, `{"AccessKeyId": "KEY%d", "SecretAccessKey": "made-up-secret", "Token": "made-up-token", "Expiration": "2999-01-01T00:00:00Z"}`, fetched.Add(1))
	})
	w := setup(t, func(s *jobstest.Shape) {
		s.Swap = []string{
			`credentials: {header: Authorization, value: "env:BILLING_TOKEN"}`,
			fmt.Sprintf(`auth: {aws: {region: eu-west-1, service: dynamodb, metadata_url: %q, container_path: /keys}}`, keys.URL()),
		}
	})
	w.Run()
	for _, step := range []struct {
		code    string
		fetched int32
	}{{"ValidationException", 1}, {"ExpiredTokenException", 1}, {"ValidationException", 2}} {
		w.Upstream.Answers(func(rw http.ResponseWriter, _ *http.Request) {
			rw.WriteHeader(http.StatusBadRequest)
			_, _ = fmt.Fprintf(rw, `{"__type": "com.amazon.coral.service#%s"}`, step.code)
		})
		w.AwaitState(w.Submit(jobstest.Call{Method: http.MethodGet, Quiet: true}).ID, approvals.Failed)
		require.Equal(t, step.fetched, fetched.Load(), step.code)
	}
}
