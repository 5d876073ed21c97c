package approvals_test

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/binary"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

var passkey = ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))

// signed signs a decision as an authenticator does (WebAuthn section 6.3.3), after applying edits.
func signed(t *testing.T, d approvals.Decision, key crypto.Signer, edits ...func(*approvals.Assertion)) approvals.Decision {
	t.Helper()
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	require.NoError(t, err)
	party, nonce := sha256.Sum256([]byte("example.com")), []byte("nonce")
	a := &approvals.Assertion{
		CredentialID: []byte{1}, PublicKey: public, RelyingParty: "example.com", Nonce: nonce,
		AuthenticatorData: append(party[:], 0b101, 0, 0, 0, 0),
		ClientData:        asJSON(map[string]string{"type": "webauthn.get", "challenge": base64.RawURLEncoding.EncodeToString(d.Challenge(ticketID, nonce))}),
	}
	for _, edit := range edits {
		edit(a)
	}
	hash, sum := crypto.SHA256, sha256.Sum256(a.ClientData)
	if _, whole := key.(ed25519.PrivateKey); whole {
		hash = 0
	}
	a.Signature, err = crypto.SignMessage(key, rand.Reader, slices.Concat(a.AuthenticatorData, sum[:]), hash)
	require.NoError(t, err)
	d.Assertion = a
	return d
}

// framed joins texts, each prefixed with its length.
func framed(texts ...string) (out []byte) {
	for _, s := range texts {
		out = append(binary.BigEndian.AppendUint64(out, uint64(len(s))), s...)
	}
	return out
}

func TestChallengeCoversTheWholeDecision(t *testing.T) {
	t.Parallel()
	d := approvals.Decision{Person: "ana", Verdict: approvals.Approve, Stage: 2, Digest: "digest", Comment: "fine"}
	want := sha256.Sum256(framed("countersign decision/v1", ticketID, "digest", "2", "approve", "ana", "fine", "nonce"))
	require.Equal(t, want[:], d.Challenge(ticketID, []byte("nonce")))
}

func TestPasskeysOfEachKindSignOneDecision(t *testing.T) {
	t.Parallel()
	es, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	rs, err := rsa.GenerateKey(rand.Reader, 2048)
	require.NoError(t, err)
	for name, key := range map[string]crypto.Signer{"EdDSA": passkey, "ES256": es, "RS256": rs} {
		d := signed(t, approvals.Decision{Person: "ana"}, key)
		require.NoError(t, d.VerifyAssertion(ticketID), name)
		require.EqualError(t, d.VerifyAssertion("tkt_other"), "it does not sign this decision", name)
		d.Assertion.AuthenticatorData[36]++
		require.EqualError(t, d.VerifyAssertion(ticketID), "the signature is wrong", name)
	}
}

func TestValidSignatureOverInvalidDataIsRejected(t *testing.T) {
	t.Parallel()
	type a = approvals.Assertion
	d := approvals.Decision{Person: "ana"}
	for _, c := range []struct {
		why  string
		edit func(*a)
	}{
		{"a part of it is missing or too long", func(a *a) { a.CredentialID = nil }},
		{"a part of it is missing or too long", func(a *a) { a.CredentialID = make([]byte, 4097) }},
		{"it is not a WebAuthn assertion", func(a *a) { a.ClientData = []byte(`{"type":"webauthn.create"}`) }},
		{"it is not a WebAuthn assertion", func(a *a) { a.ClientData = []byte(`{"type":"webauthn.get","challenge":7}`) }},
		{"it does not sign this decision", func(a *a) { a.Nonce = []byte("other") }},
		{"the authenticator data is too short", func(a *a) { a.AuthenticatorData = a.AuthenticatorData[:36] }},
		{"it was made for another domain", func(a *a) { a.RelyingParty = "example.org" }},
		{"the authenticator did not verify the user", func(a *a) { a.AuthenticatorData[32] = 0xff &^ 0b001 }},
		{"the authenticator did not verify the user", func(a *a) { a.AuthenticatorData[32] = 0xff &^ 0b100 }},
		{"its key cannot be read", func(a *a) { a.PublicKey = []byte("none") }},
	} {
		require.ErrorContains(t, signed(t, d, passkey, c.edit).VerifyAssertion(ticketID), c.why)
	}
	require.EqualError(t, d.VerifyAssertion(ticketID), "there is no signature")
	require.NoError(t, signed(t, d, passkey, func(a *a) { a.CredentialID = make([]byte, 4096) }).VerifyAssertion(ticketID))
}

func TestApprovalCountsOnlyWithItsSignature(t *testing.T) {
	t.Parallel()
	tk := submit(t, signedPlan(), office())
	d := signed(t, approvals.Decision{Person: "ana", Verdict: approvals.Approve, Digest: tk.Digest}, passkey)
	tk = must(t)(tk.Decide(person("ana"), d, office(), start))
	require.Equal(t, approvals.Approved, tk.State)
	today := now(signedPlan())
	today.Stages[0].Need = []approvals.ApproverSet{set(1, "ana")}
	must(t)(tk.Claim(worker, office(), today, start))
	tk.Decisions[0].Assertion = nil
	require.Zero(t, tk.Tally(0, office()).Have)
}

func TestBreakGlassSignsTheCurrentStage(t *testing.T) {
	t.Parallel()
	plan := planOf(stage("one", set(1, "team")), stage("two", set(1, "security")))
	plan.BreakGlass = &approvals.BreakGlass{From: []string{"oncall"}, Assurance: approvals.AssurancePasskey}
	tk := must(t)(vote(submit(t, plan, office()), "ana", approvals.Approve, office(), start))
	d := approvals.Decision{Person: "fay", Verdict: approvals.GlassBroken, Digest: tk.Digest, Comment: "outage"}
	_, err := tk.Decide(person("fay"), d, office(), start)
	requireCode(t, approvals.CodeAssuranceRequired, err)
	_, err = tk.Decide(person("fay"), signed(t, d, passkey), office(), start)
	requireCode(t, approvals.CodeDigestMismatch, err)
	d.Stage = 1
	tk = must(t)(tk.Decide(person("fay"), signed(t, d, passkey), office(), start))
	require.NoError(t, tk.Decisions[1].VerifyAssertion(tk.ID), "as it is on record")
	must(t)(tk.Claim(worker, office(), now(plan), start))
}

func TestBypassFailsANewPasskeyRequirement(t *testing.T) {
	t.Parallel()
	plan := planOf(stage("one", set(1, "team")))
	plan.BreakGlass = &approvals.BreakGlass{From: []string{"oncall"}}
	tk := must(t)(breakGlass(submit(t, plan, office()), "fay", office(), start))
	plan.BreakGlass = &approvals.BreakGlass{From: []string{"oncall"}, Assurance: approvals.AssurancePasskey}
	_, err := tk.Claim(worker, office(), now(plan), start)
	require.EqualError(t, err, "policy_tightened: the current policy does not let fay bypass its stages")
}
