package console_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/go-webauthn/webauthn/webauthn"
	"github.com/stretchr/testify/require"

	"countersign/api/console"
	"countersign/approvals"
	"countersign/db/sessions"
)

// authenticator is a passkey in software.
type authenticator struct {
	t     *testing.T
	id    []byte
	key   *ecdsa.PrivateKey
	uses  uint32
	flags byte
}

const presentAndVerified = 0x05

func newAuthenticator(t *testing.T) *authenticator {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err, "make a key")
	id := make([]byte, 32)
	rand.Read(id)
	return &authenticator{t: t, id: id, key: key, flags: presentAndVerified}
}

// credential returns what the console stores, with the public key in COSE format.
func (a *authenticator) credential() json.RawMessage {
	a.t.Helper()
	raw, err := a.key.PublicKey.Bytes()
	require.NoError(a.t, err, "encode the key")
	cose := append([]byte{0xa5, 1, 2, 3, 0x26, 0x20, 1, 0x21, 0x58, 32}, raw[1:33]...)
	cose = append(append(cose, 0x22, 0x58, 32), raw[33:]...)
	out, err := json.Marshal(webauthn.Credential{ID: a.id, PublicKey: cose, Flags: webauthn.CredentialFlags{UserPresent: true, UserVerified: true}})
	require.NoError(a.t, err, "encode the credential")
	return out
}

// addPasskey registers the passkey for a person. olga confirms it if requested.
func (h *fixture) addPasskey(t *testing.T, person string, a *authenticator, confirmed bool) string {
	t.Helper()
	by := func(name string) approvals.Actor {
		return approvals.Actor{Kind: approvals.ActorPerson, Name: name, Via: "console"}
	}
	k, err := h.store.AddPasskey(t.Context(), sessions.Passkey{Person: person, Label: "test", CredentialID: a.id, Credential: a.credential()}, by(person))
	require.NoError(t, err, "add a passkey")
	if confirmed {
		require.NoError(t, h.store.ConfirmPasskey(t.Context(), k.ID, by("olga")), "confirm it")
	}
	return k.ID
}

// sign signs a challenge and encodes the result as a browser does.
func (a *authenticator) sign(challenge, origin string) string {
	a.t.Helper()
	a.uses++
	client, err := json.Marshal(map[string]any{"type": "webauthn.get", "challenge": challenge, "origin": origin, "crossOrigin": false})
	require.NoError(a.t, err, "encode client data")
	party := sha256.Sum256([]byte("localhost"))
	data := binary.BigEndian.AppendUint32(append(party[:], a.flags), a.uses)
	hash := sha256.Sum256(client)
	sum := sha256.Sum256(append(append([]byte{}, data...), hash[:]...))
	signature, err := ecdsa.SignASN1(rand.Reader, a.key, sum[:])
	require.NoError(a.t, err, "sign")
	out, err := json.Marshal(map[string]any{
		"id": b64(a.id), "rawId": b64(a.id), "type": "public-key", "clientExtensionResults": map[string]any{},
		"response": map[string]any{"clientDataJSON": b64(client), "authenticatorData": b64(data), "signature": b64(signature)},
	})
	require.NoError(a.t, err, "encode the assertion")
	return string(out)
}

// signed fetches a form's challenge, signs it, and returns the form with the assertion.
func (g *browser) signed(id string, form url.Values, a *authenticator) url.Values {
	g.t.Helper()
	got := g.send(http.MethodPost, "/console/t/"+id+"/sign", form, nil)
	require.Equal(g.t, http.StatusOK, got.status, "ask for a challenge: %s", got.body)
	var asked struct {
		Ceremony string
		Options  struct{ Challenge string }
	}
	fromJSON(g.t, []byte(got.body), &asked)
	return with(clone(form), "ceremony", asked.Ceremony, "assertion", a.sign(asked.Options.Challenge, g.h.url))
}

const payout = `{"to":"DE02","amount":1000000}`

func TestPasskeyApprovalIsVerifiable(t *testing.T) {
	t.Parallel()
	h := setup(t)
	id, key := h.submit(t, "/payouts", payout).ID, newAuthenticator(t)
	h.addPasskey(t, "bo", key, true)
	bo := h.as(t, "bo")
	form := with(bo.form(id), "verdict", "approve", "comment", "as agreed")
	got := bo.post("/console/t/"+id+"/decide", clone(form))
	require.Equal(t, http.StatusConflict, got.status, "without a signature")
	require.Contains(t, got.body, "needs a passkey")
	require.Empty(t, h.ticket(t, id).Decisions)

	got = bo.post("/console/t/"+id+"/decide", bo.signed(id, form, key))
	require.Equal(t, http.StatusOK, got.status, got.body)
	ticket := h.ticket(t, id)
	require.Equal(t, approvals.Approved, ticket.State)
	d := ticket.Decisions[0]
	require.NoError(t, d.VerifyAssertion(id), "by the decision alone")
	for what, change := range map[string]func(*approvals.Decision){
		"another call":    func(d *approvals.Decision) { d.Digest = strings.Repeat("0", 64) },
		"another person":  func(d *approvals.Decision) { d.Person = "chen" },
		"another verdict": func(d *approvals.Decision) { d.Verdict = approvals.GlassBroken },
		"another comment": func(d *approvals.Decision) { d.Comment = "whatever" },
		"another stage":   func(d *approvals.Decision) { d.Stage++ },
	} {
		forged := d
		change(&forged)
		require.Error(t, forged.VerifyAssertion(id), what)
	}
	require.Error(t, d.VerifyAssertion(h.submit(t, "/payouts", payout).ID), "another ticket")
}

func TestE2ESignatureMustMatchDecision(t *testing.T) {
	t.Parallel()
	h := setup(t)
	id, other, key := h.submit(t, "/payouts", payout).ID, h.submit(t, "/payouts", `{"amount":1}`).ID, newAuthenticator(t)
	h.addPasskey(t, "bo", key, true)
	bo := h.as(t, "bo")
	yes := func(id string) url.Values { return with(bo.form(id), "verdict", "approve") }
	taken := func(form url.Values) int { return bo.post("/console/t/"+id+"/decide", form).status }

	cheap := bo.signed(other, yes(other), key)
	require.Equal(t, http.StatusConflict, taken(with(yes(id), "ceremony", cheap.Get("ceremony"), "assertion", cheap.Get("assertion"))), "that of another call")
	require.Equal(t, http.StatusConflict, taken(with(bo.signed(id, yes(id), key), "comment", "added later")), "of another comment")

	absent := *key
	absent.flags = 0x01
	require.Equal(t, http.StatusConflict, taken(bo.signed(id, yes(id), &absent)), "without user verification")
	require.Equal(t, http.StatusConflict, taken(bo.signed(id, yes(id), newAuthenticator(t))), "with an unregistered key")

	form := bo.signed(id, yes(id), key)
	chen := h.as(t, "chen")
	require.Equal(t, http.StatusConflict, chen.post("/console/t/"+id+"/decide", with(clone(form), "csrf", chen.form(id).Get("csrf"))).status, "in another session")
	require.Empty(t, h.ticket(t, id).Decisions)
	require.Equal(t, http.StatusOK, taken(form))
	require.Equal(t, http.StatusConflict, taken(form), "a second time")
	require.Len(t, h.ticket(t, id).Decisions, 1)
}

func TestE2EPasskeyNeedsConfirmation(t *testing.T) {
	t.Parallel()
	h := setup(t)
	id, key := h.submit(t, "/payouts", payout).ID, newAuthenticator(t)
	passkey := h.addPasskey(t, "bo", key, false)
	bo, olga, chen := h.as(t, "bo"), h.as(t, "olga"), h.as(t, "chen")
	form := with(bo.form(id), "verdict", "approve")
	require.Equal(t, http.StatusConflict, bo.post("/console/t/"+id+"/sign", clone(form)).status, "not yet")
	require.Contains(t, bo.get("/console/passkeys").body, "waiting for an operator")
	chen.get("/console/passkeys")
	require.Equal(t, http.StatusForbidden, chen.post("/console/passkeys/confirm", url.Values{"passkey": {passkey}}).status, "chen is no operator")

	own := h.addPasskey(t, "olga", newAuthenticator(t), false)
	page := olga.get("/console/passkeys").body
	require.Contains(t, page, "digits that bo read to me")
	require.NotContains(t, page, "digits that olga read to me")
	require.Equal(t, http.StatusNotFound, olga.post("/console/passkeys/confirm", url.Values{"passkey": {own}}).status, "not one's own")
	require.Equal(t, http.StatusOK, olga.post("/console/passkeys/confirm", url.Values{"passkey": {passkey}}).status)
	require.Equal(t, http.StatusOK, bo.post("/console/t/"+id+"/decide", bo.signed(id, form, key)).status)
	events := strings.Join(h.serviceEvents(t, "person/bo"), "\n")
	require.Contains(t, events, "passkey.registered")
	require.Contains(t, events, "passkey.confirmed")

	require.Contains(t, bo.get("/console/passkeys").body, `<summary>Revoke</summary><form method="post" action="/console/passkeys/revoke">`, "it takes two presses: another one takes an operator")
	require.Equal(t, http.StatusOK, bo.post("/console/passkeys/revoke", url.Values{"passkey": {passkey}}).status)
	next := h.submit(t, "/payouts", payout).ID
	require.Equal(t, http.StatusConflict, bo.post("/console/t/"+next+"/sign", with(bo.form(next), "verdict", "approve")).status, "a revoked one signs nothing")
}

func TestOperatorRevokesAnotherPersonsPasskey(t *testing.T) {
	t.Parallel()
	h := setup(t)
	passkey := h.addPasskey(t, "bo", newAuthenticator(t), true)
	olga, chen := h.as(t, "olga"), h.as(t, "chen")
	form := url.Values{"passkey": {passkey}}
	require.NotContains(t, chen.get("/console/passkeys").body, passkey)
	require.Equal(t, http.StatusNotFound, chen.post("/console/passkeys/revoke", clone(form)).status)

	require.Contains(t, olga.get("/console/passkeys").body, `value="`+passkey+`"><button class="deny" aria-label="Revoke test of bo permanently">`)
	require.Equal(t, http.StatusOK, olga.post("/console/passkeys/revoke", form).status)
	require.NotContains(t, olga.get("/console/passkeys").body, passkey)
	require.Contains(t, strings.Join(h.serviceEvents(t, "person/bo"), "\n"), "passkey.revoked")
}

func TestPasskeyStillWorksAfterItsFirstSync(t *testing.T) {
	t.Parallel()
	h := setup(t)
	key, bo := newAuthenticator(t), h.as(t, "bo")
	h.addPasskey(t, "bo", key, true)
	approve := func(a *authenticator) (int, string) {
		id := h.submit(t, "/payouts", payout).ID
		got := bo.post("/console/t/"+id+"/decide", bo.signed(id, with(bo.form(id), "verdict", "approve"), a))
		return got.status, got.body
	}
	const backupEligibleAndBackedUp = 0x18
	key.flags |= backupEligibleAndBackedUp
	copied := *key
	status, page := approve(key)
	require.Equal(t, http.StatusOK, status, page)

	_, page = approve(&copied)
	require.Contains(t, page, "may have been copied")
	key.flags = 0x01
	_, page = approve(key)
	require.Contains(t, strings.ToLower(page), "user verification")
	require.NotContains(t, page, "another action")
}

func TestConsoleStartsWithAnyPublicURL(t *testing.T) {
	t.Parallel()
	for address, hasPasskeys := range map[string]bool{
		"https://Gate.Example.com": true, "https://gate": true,
		"https://gate.example.com.": false, "https://bücher.example": false, "https://192.0.2.1": false,
	} {
		h := setup(t, func(_ *fixture, c *console.Config) { c.PublicURL = address })
		require.Equal(t, hasPasskeys, h.pages.HasPasskeys(), address)
	}
}
