package approvals

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
)

// Assurance is the extra proof that an approval must carry.
type Assurance string

const (
	// AssuranceNone is the default: being authenticated by the API, Slack or the console is enough.
	AssuranceNone Assurance = ""
	// AssurancePasskey requires the approver's passkey signature over the decision. Slack cannot provide one.
	AssurancePasskey Assurance = "passkey"
)

// Assertion is a passkey signature (WebAuthn level 2, section 7.2), with everything needed to verify it offline.
type Assertion struct {
	CredentialID []byte `json:"credential_id"`
	// PublicKey is the key in PKIX DER form. Its registration events say who owns it.
	PublicKey []byte `json:"public_key"`
	// RelyingParty is the domain that the passkey was registered for.
	RelyingParty string `json:"relying_party"`
	// Nonce is random and makes each challenge unique.
	Nonce             []byte `json:"nonce"`
	AuthenticatorData []byte `json:"authenticator_data"`
	ClientData        []byte `json:"client_data"`
	Signature         []byte `json:"signature"`
}

// maxAssertion bounds each part of an assertion, in bytes.
const maxAssertion = 4096

// Challenge returns what a passkey signs for a decision. It covers the request digest, ticket, stage, verdict, person,
// comment, grant terms and a nonce, so the signature cannot be used for anything else.
func (d Decision) Challenge(ticketID string, nonce []byte) []byte {
	h := sha256.New()
	for _, s := range []string{
		"countersign decision/v1", ticketID, d.Digest, strconv.Itoa(d.Stage), string(d.Verdict), d.Person, d.Comment, string(nonce),
	} {
		writeField(h, s)
	}
	if d.Grant != nil {
		writeField(h, fmt.Sprintf("grant %d %d", d.Grant.Duration, d.Grant.Calls))
	}
	return h.Sum(nil)
}

// VerifyAssertion checks that a decision's assertion signs that decision with the key it names. It needs only the
// decision and the ticket ID.
func (d Decision) VerifyAssertion(ticketID string) error {
	a := d.Assertion
	if a == nil {
		return errors.New("there is no signature")
	}
	for _, part := range [][]byte{a.CredentialID, a.PublicKey, a.Nonce, a.AuthenticatorData, a.ClientData, a.Signature, []byte(a.RelyingParty)} {
		if len(part) == 0 || len(part) > maxAssertion {
			return errors.New("a part of it is missing or too long")
		}
	}
	var client struct {
		Type      string `json:"type"`
		Challenge string `json:"challenge"`
	}
	if err := json.Unmarshal(a.ClientData, &client); err != nil || client.Type != "webauthn.get" {
		return errors.New("it is not a WebAuthn assertion")
	}
	want := base64.RawURLEncoding.EncodeToString(d.Challenge(ticketID, a.Nonce))
	if subtle.ConstantTimeCompare([]byte(client.Challenge), []byte(want)) != 1 {
		return errors.New("it does not sign this decision")
	}
	if err := a.checkAuthenticator(); err != nil {
		return err
	}
	return a.checkSignature()
}

// revoked reports whether a decision was signed with a passkey that has been revoked.
func (d Directory) revoked(decision Decision) bool {
	return decision.Assertion != nil && d.RevokedPasskeys[string(decision.Assertion.CredentialID)]
}

// checkAuthenticator checks the domain in the authenticator data, and that the user was present and verified (flags UP
// and UV).
func (a *Assertion) checkAuthenticator() error {
	const present, verified = 1 << 0, 1 << 2
	party := sha256.Sum256([]byte(a.RelyingParty))
	switch {
	case len(a.AuthenticatorData) < 37:
		return errors.New("the authenticator data is too short")
	case subtle.ConstantTimeCompare(a.AuthenticatorData[:32], party[:]) != 1:
		return errors.New("it was made for another domain")
	case a.AuthenticatorData[32]&present == 0, a.AuthenticatorData[32]&verified == 0:
		return errors.New("the authenticator did not verify the user")
	}
	return nil
}

func (a *Assertion) checkSignature() error {
	key, err := x509.ParsePKIXPublicKey(a.PublicKey)
	if err != nil {
		return fmt.Errorf("its key cannot be read: %w", err)
	}
	client := sha256.Sum256(a.ClientData)
	signed := append(append([]byte{}, a.AuthenticatorData...), client[:]...)
	sum := sha256.Sum256(signed)
	var good bool
	switch k := key.(type) {
	case *ecdsa.PublicKey:
		good = ecdsa.VerifyASN1(k, sum[:], a.Signature)
	case ed25519.PublicKey:
		good = ed25519.Verify(k, signed, a.Signature)
	case *rsa.PublicKey:
		good = rsa.VerifyPKCS1v15(k, crypto.SHA256, sum[:], a.Signature) == nil
	}
	if !good {
		return errors.New("the signature is wrong")
	}
	return nil
}

// Unassured returns a refusal if the decision lacks the assurance that the current stage, or break-glass, requires. A
// denial needs none. A signature that is present must be valid, even if it was not required.
func (t Ticket) Unassured(d Decision) *Error {
	demanded := false
	switch d.Verdict {
	case Deny:
		return nil
	case GlassBroken:
		d.Stage = t.Stage // break glass is recorded in the current stage
		demanded = t.Plan.BreakGlass != nil && t.Plan.BreakGlass.Assurance != AssuranceNone
	case Approve:
		demanded = t.Stage < len(t.Plan.Stages) && t.Plan.Stages[t.Stage].Assurance != AssuranceNone
	}
	switch {
	case d.Assertion == nil && !demanded:
		return nil
	case d.Assertion == nil:
		return refuse(CodeAssuranceRequired, "this request needs a passkey; approve it on the ticket's page")
	}
	if err := d.VerifyAssertion(t.ID); err != nil {
		return refuse(CodeDigestMismatch, "the passkey signature is not valid: %s", err)
	}
	return nil
}
