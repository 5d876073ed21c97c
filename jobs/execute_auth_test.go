package jobs_test

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

// withOAuth2 replaces the upstream's fixed credential with tokens from a token service.
func withOAuth2(tokens *server, scope string) func(*shape) {
	return func(s *shape) {
		s.swap = []string{
			`credentials: {header: Authorization, value: "env:BILLING_TOKEN"}`,
			fmt.Sprintf(`auth: {oauth2: {token_url: "%s/token", client_id: gate, client_secret: "env:SIGNING", scopes: [%s]}}`, tokens.url(), scope),
		}
	}
}

func TestE2EUpstreamAuth(t *testing.T) {
	t.Parallel()
	tokens := serve(t)
	w := setup(t, withOAuth2(tokens, "read"))
	var minted atomic.Int32
	mint := func(rw http.ResponseWriter, _ *http.Request) {
		rw.Header().Set("Content-Type", "application/json")
		_, _ = fmt.Fprintf(rw, `{"access_token": "minted-%d", "expires_in": 3600}`, minted.Add(1))
	}
	w.run()
	get := func() string { return w.submit(call{method: http.MethodGet, quiet: true}).ID }

	// The token is fetched before the send intent.
	asked, proceed := make(chan struct{}), make(chan struct{})
	tokens.answers(func(rw http.ResponseWriter, r *http.Request) {
		close(asked)
		<-proceed
		mint(rw, r)
	})
	id := get()
	receive(t, "the token request", asked)
	trail := w.trail(id)
	close(proceed)
	require.NotContains(t, trail, approvals.EventExecuting)
	w.awaitState(id, approvals.Succeeded)

	// A 401 is the call's result. Only the next call gets a new token.
	tokens.answers(mint)
	w.upstream.status(http.StatusUnauthorized)
	w.awaitState(get(), approvals.Failed)
	w.upstream.status(http.StatusOK)
	w.awaitState(get(), approvals.Succeeded)
	require.Equal(t, []string{"Bearer minted-1", "Bearer minted-1", "Bearer minted-2"}, w.upstream.authorizations())

	// An approval does not cover another scope.
	id = w.submit(call{quiet: true}).ID
	w.reload(withOAuth2(tokens, "admin"))
	w.decide(id, "ana", approvals.Approve)
	ended := w.await(id, "it has ended", func(t approvals.Ticket) bool { return t.Problem != nil })
	require.Equal(t, "binding_violation", ended.Problem.Code)

	// Without a token, nothing is sent.
	tokens.status(http.StatusServiceUnavailable)
	w.reload(withOAuth2(tokens, "write"))
	id = get()
	w.awaitState(id, approvals.Failed)
	require.Equal(t, "credential_unavailable", w.ticket(id).Problem.Code)
	require.Len(t, w.upstream.requests(), 3)
}

func TestE2ETokenThatAWSRejectsWith400IsDropped(t *testing.T) {
	t.Parallel()
	keys := serve(t)
	var fetched atomic.Int32
	keys.answers(func(rw http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprintf(rw, `{"AccessKeyId": "KEY%d", "SecretAccessKey": "made-up-secret", "Token": "made-up-token", "Expiration": "2999-01-01T00:00:00Z"}`, fetched.Add(1))
	})
	w := setup(t, func(s *shape) {
		s.swap = []string{
			`credentials: {header: Authorization, value: "env:BILLING_TOKEN"}`,
			fmt.Sprintf(`auth: {aws: {region: eu-west-1, service: dynamodb, metadata_url: %q, container_path: /keys}}`, keys.url()),
		}
	})
	w.run()
	for _, step := range []struct {
		code    string
		fetched int32
	}{{"ValidationException", 1}, {"ExpiredTokenException", 1}, {"ValidationException", 2}} {
		w.upstream.answers(func(rw http.ResponseWriter, _ *http.Request) {
			rw.WriteHeader(http.StatusBadRequest)
			_, _ = fmt.Fprintf(rw, `{"__type": "com.amazon.coral.service#%s"}`, step.code)
		})
		w.awaitState(w.submit(call{method: http.MethodGet, quiet: true}).ID, approvals.Failed)
		require.Equal(t, step.fetched, fetched.Load(), step.code)
	}
}
