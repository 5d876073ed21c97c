package console

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/big"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-webauthn/webauthn/protocol"
	"github.com/go-webauthn/webauthn/protocol/webauthncose"
	"github.com/go-webauthn/webauthn/webauthn"

	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/db/sessions"
	"countersign/internal/call/describe"
)

// newRelyingParty returns the WebAuthn relying party for the public URL's domain. It returns nil if passkeys cannot be bound
// to the host, as with an IP address.
func newRelyingParty(publicURL string) *webauthn.WebAuthn {
	u, err := url.Parse(strings.ToLower(publicURL)) // as browsers send it
	if err != nil || u.Hostname() == "" {
		return nil
	}
	party, err := webauthn.New(&webauthn.Config{RPID: u.Hostname(), RPDisplayName: "Countersign", RPOrigins: []string{originOf(u.String())}})
	if err != nil {
		return nil
	}
	return party
}

// passkeyUser implements [webauthn.User] for a person.
type passkeyUser struct {
	name string
	keys []sessions.Passkey
	// backupEligible is the flag of the assertion that is being verified.
	backupEligible bool
}

// WebAuthnID is the person's name.
func (u passkeyUser) WebAuthnID() []byte { return []byte(cut(u.name, 64)) }

// WebAuthnName is shown by authenticators.
func (u passkeyUser) WebAuthnName() string { return u.name }

// WebAuthnDisplayName is the same name.
func (u passkeyUser) WebAuthnDisplayName() string { return u.name }

// WebAuthnCredentials returns the person's passkeys.
func (u passkeyUser) WebAuthnCredentials() []webauthn.Credential {
	out := make([]webauthn.Credential, 0, len(u.keys))
	for _, k := range u.keys {
		var c webauthn.Credential
		if json.Unmarshal(k.Credential, &c) == nil {
			// The library refuses a passkey whose flag has changed, as it does after a first sync. No rule uses the flag.
			c.Flags.BackupEligible = u.backupEligible
			out = append(out, c)
		}
	}
	return out
}

// passkeyUser returns the visitor with all their passkeys, or only the confirmed ones.
func (v *visit) passkeyUser(counting bool) (passkeyUser, error) {
	keys, err := v.store.Passkeys(v.ctx(), v.name)
	keys = slices.DeleteFunc(keys, func(k sessions.Passkey) bool { return !v.owns(k.Person, k.CreatedAt) })
	if counting {
		keys = slices.DeleteFunc(keys, func(k sessions.Passkey) bool { return k.ConfirmedAt.IsZero() })
	}
	return passkeyUser{name: v.name, keys: keys}, err
}

// ceremonyLife is how long an authenticator may take.
const ceremonyLife = 5 * time.Minute

// ceremony is the state between a challenge and its response.
type ceremony struct {
	Session webauthn.SessionData `json:"session"`
	Nonce   []byte               `json:"nonce,omitempty"`
}

// challenge stores a ceremony, and sends the options for the authenticator to the browser.
func (v *visit) challenge(c ceremony, options any) error {
	raw, err := json.Marshal(c)
	if err != nil {
		return err
	}
	id, err := v.store.KeepCeremony(v.ctx(), v.session.ID, raw, ceremonyLife)
	if err != nil {
		return err
	}
	v.w.Header().Set("Content-Type", "application/json")
	return json.NewEncoder(v.w).Encode(map[string]any{"ceremony": id, "options": options})
}

// takeCeremony reads and deletes the ceremony that the form names, so each challenge works once.
func (v *visit) takeCeremony() (c ceremony, err error) {
	raw, err := v.store.TakeCeremony(v.ctx(), v.session.ID, v.r.PostFormValue("ceremony"))
	if errors.Is(err, &approvals.Error{Code: approvals.CodeNotFound}) {
		return c, errCeremony
	}
	if err != nil {
		return c, err
	}
	return c, json.Unmarshal(raw, &c)
}

// passkeysPage lists the visitor's passkeys. For an operator, it also lists other people's.
type passkeysPage struct {
	Keys, Waiting []sessions.Passkey
	Others        []sessions.PasskeyEntry
	Possible      bool
	Operator      bool
	// FromKey is set if the visitor logged in with a personal key, and so can change nothing here.
	FromKey bool
	// FormerName is set if the visitor was renamed.
	FormerName string
}

func (v *visit) passkeys() error {
	page := passkeysPage{Possible: v.relyingParty != nil, Operator: v.roles.Operator && !v.session.FromKey(), FromKey: v.session.FromKey()}
	user, err := v.passkeyUser(false)
	if err != nil {
		return err
	}
	page.Keys = user.keys
	page.FormerName = v.dir().Register.FormerName(v.name)
	if page.Operator {
		if page.Waiting, err = v.store.Passkeys(v.ctx(), ""); err != nil {
			return err
		}
		page.Waiting = slices.DeleteFunc(page.Waiting, func(k sessions.Passkey) bool {
			return k.Person == v.name || !v.dir().Register.Had(k.Person, k.CreatedAt)
		})
		if page.Others, err = v.store.ConfirmedPasskeys(v.ctx()); err != nil {
			return err
		}
		page.Others = slices.DeleteFunc(page.Others, func(k sessions.PasskeyEntry) bool { return v.owns(k.Person, k.CreatedAt) })
		for i, k := range page.Others {
			page.Others[i].Person = story.NameAt(v.dir(), k.Person, k.CreatedAt)
		}
	}
	return v.render(http.StatusOK, "passkeys", page)
}

// beginPasskey begins the registration of a passkey. It requires user verification.
func (v *visit) beginPasskey() error {
	if v.relyingParty == nil {
		return errNoPasskeys
	}
	h, err := v.passkeyUser(false)
	if err != nil {
		return err
	}
	var known []protocol.CredentialDescriptor
	for _, c := range h.WebAuthnCredentials() {
		known = append(known, c.Descriptor())
	}
	options, session, err := v.relyingParty.BeginRegistration(h, webauthn.WithExclusions(known), webauthn.WithAuthenticatorSelection(protocol.AuthenticatorSelection{
		UserVerification: protocol.VerificationRequired, ResidentKey: protocol.ResidentKeyRequirementPreferred,
	}))
	if err != nil {
		return err
	}
	return v.challenge(ceremony{Session: *session}, options.Response)
}

// addPasskey stores a new passkey. It counts only after an operator has confirmed it.
func (v *visit) addPasskey() error {
	if v.relyingParty == nil {
		return errNoPasskeys
	}
	if err := v.dir().Register.Check(v.name); err != nil {
		return err
	}
	c, err := v.takeCeremony()
	if err != nil {
		return err
	}
	got, err := protocol.ParseCredentialCreationResponseBytes([]byte(v.r.PostFormValue("credential")))
	if err != nil {
		return passkeyRefused(err)
	}
	made, err := v.relyingParty.CreateCredential(passkeyUser{name: v.name}, c.Session, got)
	if err != nil {
		v.c.Logger.WarnContext(v.ctx(), "a passkey was refused", slog.String("person", v.name), slog.Any("error", err))
		return passkeyRefused(err)
	}
	raw, err := json.Marshal(made)
	if err != nil {
		return err
	}
	label := cut(strings.TrimSpace(describe.Spelled(v.r.PostFormValue("label"))), 100)
	if label == "" {
		label = "passkey"
	}
	if v.session.FromSlack() { // tells the confirming operator that only a Slack account vouches for it
		label = "[Slack login] " + cut(label, 80)
	}
	if _, err := v.store.AddPasskey(v.ctx(), sessions.Passkey{Person: v.name, Label: label, CredentialID: made.ID, Credential: raw}, v.actor()); err != nil {
		return err
	}
	return v.redirect("/console/passkeys")
}

func (v *visit) confirmPasskey() error {
	if err := v.store.ConfirmPasskey(v.ctx(), v.r.PostFormValue("passkey"), v.actor()); err != nil {
		return err
	}
	return v.redirect("/console/passkeys")
}

// revokePasskey revokes one of the visitor's passkeys. An operator can revoke anyone's.
func (v *visit) revokePasskey() error {
	h, err := v.passkeyUser(false)
	if err != nil {
		return err
	}
	id := v.r.PostFormValue("passkey")
	if !v.roles.Operator && !slices.ContainsFunc(h.keys, func(k sessions.Passkey) bool { return k.ID == id }) {
		return errNoPasskey
	}
	if err := v.store.RevokePasskey(v.ctx(), id, v.actor()); err != nil {
		return err
	}
	return v.redirect("/console/passkeys")
}

// decision parses the decision form.
func (v *visit) decision() (approvals.Decision, error) {
	stage, err := strconv.Atoi(v.r.PostFormValue("stage"))
	if err != nil {
		return approvals.Decision{}, errForm
	}
	return approvals.Decision{
		Person: v.name, Verdict: approvals.Verdict(v.r.PostFormValue("verdict")), Stage: stage - 1, Digest: v.r.PostFormValue("digest"), Comment: v.typed("comment"),
		Grant: v.grantTerms(),
	}, nil
}

// sign sends the challenge for a decision. It covers the request's digest and the whole decision, so the signature is
// valid for nothing else.
func (v *visit) sign() error {
	t, err := v.ticketOf()
	if err != nil {
		return err
	}
	d, err := v.decision()
	if err != nil {
		return err
	}
	h, err := v.passkeyUser(true)
	switch {
	case err != nil:
		return err
	case v.relyingParty == nil || len(h.keys) == 0:
		return errNoPasskeys
	}
	nonce := make([]byte, 32)
	rand.Read(nonce)
	options, session, err := v.relyingParty.BeginLogin(h, webauthn.WithChallenge(d.Challenge(t.ID, nonce)), webauthn.WithUserVerification(protocol.VerificationRequired))
	if err != nil {
		return err
	}
	return v.challenge(ceremony{Session: *session, Nonce: nonce}, options.Response)
}

// signature returns the form's passkey assertion, or nil if it has none. The library verifies it here, including the
// counter. The domain verifies it again, in the same way as an auditor.
func (v *visit) signature() (*approvals.Assertion, error) {
	if v.r.PostFormValue("assertion") == "" {
		return nil, nil //nolint:nilnil // a decision may come without one
	}
	c, err := v.takeCeremony()
	if err != nil {
		return nil, err
	}
	h, err := v.passkeyUser(true)
	if err != nil {
		return nil, err
	}
	if v.relyingParty == nil {
		return nil, errNoPasskeys
	}
	got, err := protocol.ParseCredentialRequestResponseBytes([]byte(v.r.PostFormValue("assertion")))
	if err != nil {
		return nil, passkeyRefused(err)
	}
	h.backupEligible = got.Response.AuthenticatorData.Flags.HasBackupEligible()
	used, err := v.relyingParty.ValidateLogin(h, c.Session, got)
	if err != nil {
		v.c.Logger.WarnContext(v.ctx(), "a passkey's signature was refused", slog.String("person", v.name), slog.Any("error", err))
		return nil, passkeyRefused(err)
	}
	if used.Authenticator.CloneWarning {
		v.c.Logger.WarnContext(v.ctx(), "a passkey was refused because its counter did not increase; it may have been copied", slog.String("person", v.name))
		return nil, errCloned
	}
	if err := v.saveCounter(h, used); err != nil {
		return nil, err
	}
	key, err := pkixKey(used.PublicKey)
	if err != nil {
		return nil, err
	}
	return &approvals.Assertion{
		CredentialID: used.ID, PublicKey: key, RelyingParty: v.relyingParty.Config.RPID, Nonce: c.Nonce,
		AuthenticatorData: got.Raw.AssertionResponse.AuthenticatorData, ClientData: got.Raw.AssertionResponse.ClientDataJSON, Signature: got.Raw.AssertionResponse.Signature,
	}, nil
}

// saveCounter stores a passkey's new signature counter.
func (v *visit) saveCounter(u passkeyUser, c *webauthn.Credential) error {
	raw, err := json.Marshal(c)
	if err != nil {
		return err
	}
	for _, k := range u.keys {
		if bytes.Equal(k.CredentialID, c.ID) {
			return v.store.UsedPasskey(v.ctx(), k.ID, raw)
		}
	}
	return errCeremony
}

// pkixKey converts a COSE public key to PKIX, which any verifier can read.
func pkixKey(cose []byte) ([]byte, error) {
	parsed, err := webauthncose.ParsePublicKey(cose)
	if err != nil {
		return nil, err
	}
	switch k := parsed.(type) {
	case webauthncose.EC2PublicKeyData:
		key, err := ecdsa.ParseUncompressedPublicKey(elliptic.P256(), slices.Concat([]byte{4}, k.XCoord, k.YCoord))
		if err != nil {
			return nil, fmt.Errorf("only P-256 keys are supported: %w", err)
		}
		return x509.MarshalPKIXPublicKey(key)
	case webauthncose.OKPPublicKeyData:
		return x509.MarshalPKIXPublicKey(ed25519.PublicKey(k.XCoord))
	case webauthncose.RSAPublicKeyData:
		return x509.MarshalPKIXPublicKey(&rsa.PublicKey{N: new(big.Int).SetBytes(k.Modulus), E: int(new(big.Int).SetBytes(k.Exponent).Int64())})
	}
	return nil, fmt.Errorf("unsupported passkey type: %T", parsed)
}
