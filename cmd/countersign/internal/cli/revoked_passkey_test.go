package cli

import (
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/db/sessions"
	"countersign/db/tickets"
	"countersign/policy"
)

const passkeyPolicy = `audit: {event_key: env:EVENT_KEY, checkpoint_key: env:CHECKPOINT_KEY}
encryption: {keyset: env:KEYSET}
callers: [{name: ci, key_sha256: %s, upstreams: [billing]}]
people: [{name: bo, email: bo@example.com}, {name: chen, key_sha256: %s}]
operators: [chen]
upstreams: [{name: billing, base_url: %q}]
rules:
  - {name: write, match: {upstream: billing}, assurance: passkey, redact: [query.token], stages: [{name: one, need: [{from: [bo, chen], approvals: 1}]}]}
runs:
  - {name: deploy, callers: [ci], covers: [write], assurance: passkey, stages: [{name: one, need: [{from: [bo, chen], approvals: 1}]}]}
`

// signedApproval is an approval with a passkey whose credential ID is the person's name.
func signedApproval(t *testing.T, person string, tk approvals.Ticket) approvals.Decision {
	t.Helper()
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	require.NoError(t, err)
	d := approvals.Decision{Person: person, Verdict: approvals.Approve, Digest: tk.Digest}
	party, nonce := sha256.Sum256([]byte("localhost")), []byte("nonce")
	client := fmt.Appendf(nil, `{"type":"webauthn.get","challenge":%q}`, base64.RawURLEncoding.EncodeToString(d.Challenge(tk.ID, nonce)))
	data, sum := append(party[:], 0b101, 0, 0, 0, 0), sha256.Sum256(client)
	d.Assertion = &approvals.Assertion{
		CredentialID: []byte(person), PublicKey: public, RelyingParty: "localhost", Nonce: nonce,
		AuthenticatorData: data, ClientData: client, Signature: ed25519.Sign(key, slices.Concat(data, sum[:])),
	}
	return d
}

func TestE2ERevokedPasskeyEndsWhatItSignedWithoutSlack(t *testing.T) {
	t.Parallel()
	queries := make(chan string, 10)
	upstream := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { queries <- r.URL.RawQuery }))
	t.Cleanup(upstream.Close)
	operatorKey, operatorHash, err := policy.NewPersonKey()
	require.NoError(t, err)
	database, config := dbtest.Database(t), write(t, "gate.yaml", fmt.Sprintf(passkeyPolicy, hashOf("bot"), operatorHash, upstream.URL))
	s, vars := serve(t, database, config), servingEnv(database)
	vars["COUNTERSIGN_CONFIG"] = config
	env := environment{ctx: t.Context(), getenv: func(name string) string { return vars[name] }}
	in, err := databaseFlags{}.open(env)
	require.NoError(t, err)
	t.Cleanup(in.close)
	store, err := in.store(env)
	require.NoError(t, err)
	actor := func(name string) approvals.Actor {
		return approvals.Actor{Kind: approvals.ActorPerson, Name: name, Via: "console"}
	}
	approve := func(id, person string) {
		_, err := store.Advance(t.Context(), tickets.Ref{ID: id}, func(tk approvals.Ticket, now time.Time) (approvals.Transition, error) {
			return tk.Decide(actor(person), signedApproval(t, person, tk), in.config.Directory(), now)
		})
		require.NoError(t, err)
	}
	stolen, err := store.AddPasskey(t.Context(), sessions.Passkey{Person: "bo", Label: "key", CredentialID: []byte("bo"), Credential: []byte(`{}`)}, actor("bo"))
	require.NoError(t, err)
	require.NoError(t, store.ConfirmPasskey(t.Context(), stolen.ID, actor("chen")))

	var run struct{ ID string }
	require.NoError(t, json.Unmarshal(s.do(t, http.MethodPost, "/v1/runs", []byte(`{"name":"deploy"}`)).body, &run))
	approve(run.ID, "bo")
	require.Equal(t, http.StatusOK, s.do(t, http.MethodPost, "/v1/runs/"+run.ID+"/start", nil).status)
	id, _ := s.submitted(t, map[string]any{"upstream": "billing", "method": "POST", "path": "/refunds", "query": map[string]string{"token": "s3cret"}})
	operator := map[string]string{"COUNTERSIGN_URL": s.base, "COUNTERSIGN_KEY": operatorKey}
	require.Contains(t, command(t, operator, "halt", "--reason", "a theft").stdout.String(), "Calls are halted.")
	approve(id, "bo")

	require.NoError(t, store.RevokePasskey(t.Context(), stolen.ID, actor("chen")))
	require.Zero(t, command(t, operator, "resume").code)
	s.state(t, id, "pending")
	require.Empty(t, queries)
	dbtest.Eventually(t, "the run ends", func() bool {
		tk, err := store.Ticket(t.Context(), tickets.Ref{ID: run.ID})
		return err == nil && tk.RunEnd(store.Now()) == approvals.RunInvalid
	})

	approve(id, "chen")
	require.Equal(t, "token=s3cret", arrival(t, queries, "the call"), "a redacted value is sent as it was written")
}
