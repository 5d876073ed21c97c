package audit

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"countersign/approvals"
)

const (
	// receiptType is the typ of the JWS, so that nothing else signed by the key can be mistaken for a receipt.
	receiptType = "countersign-receipt+json"
	// maxReceipt bounds a receipt when it is read, in bytes.
	maxReceipt = 1 << 20
	// MaxReceiptHeader is the maximum size of a receipt that is sent as a header.
	MaxReceiptHeader = 6 << 10
)

// ErrReceipt means that a text is not a valid receipt for the key.
var ErrReceipt = errors.New("not a valid receipt for this key")

// Receipt states which call was approved, by whom and under which policy. After the call was sent, it also states the
// outcome.
type Receipt struct {
	TicketID string `json:"ticket_id"`
	// Event is the event that the receipt was issued with, which is ticket.executing before the call. Leaf is that
	// event's hash in the audit log.
	Event    approvals.EventType `json:"event"`
	Sequence int64               `json:"sequence"`
	Leaf     string              `json:"leaf"`
	At       time.Time           `json:"at"`

	Caller     string      `json:"caller"`
	OnBehalfOf string      `json:"on_behalf_of,omitempty"`
	Call       ReceiptCall `json:"call"`
	// RequestDigest is what every decision was bound to.
	RequestDigest string `json:"request_digest"`
	PolicyDigest  string `json:"policy_digest"`
	Rule          string `json:"rule"`
	// Action is allow if the rule required no approval.
	Action approvals.Action `json:"action"`
	// Stages are the plan's requirements. They are omitted from a header that would be too long.
	Stages    []ReceiptStage    `json:"stages,omitempty"`
	Decisions []ReceiptDecision `json:"decisions"`
	// Grant is the standing approval or the run that covered the call, or nil. With one, Decisions is empty.
	Grant *ReceiptGrant `json:"grant,omitempty"`
	// Shortened reports that fields were omitted to fit a header.
	Shortened bool           `json:"shortened,omitempty"`
	Result    *ReceiptResult `json:"result,omitempty"`

	// Proven is the checkpoint that the event was proven to be in, or nil if the receipt had no proof.
	Proven *Checkpoint `json:"-"`
	// SignedBy is the id of the key that signed it.
	SignedBy string `json:"-"`
}

// ReceiptCall is the call as the upstream receives it, relative to its base URL.
type ReceiptCall struct {
	Upstream string `json:"upstream"`
	Method   string `json:"method"`
	// TargetSHA256 is the hash of the path under the base URL, with "?" and the query if there is one. It and
	// BodySHA256 are empty in a receipt for a person from whom the rule hides parts of the call.
	TargetSHA256 string `json:"target_sha256,omitempty"`
	// BodySHA256 is also empty in a receipt requested after the ticket was shredded. So is TargetSHA256, if the rule
	// redacts a part of the query.
	BodySHA256 string `json:"body_sha256,omitempty"`
}

// ReceiptStage is the requirement of one stage of the plan.
type ReceiptStage struct {
	Name string                  `json:"name"`
	Need []approvals.ApproverSet `json:"need"`
}

// ReceiptDecision is a decision. Stages count from 1.
type ReceiptDecision struct {
	Person  string            `json:"person"`
	For     string            `json:"for,omitempty"`
	Verdict approvals.Verdict `json:"verdict"`
	Stage   int               `json:"stage"`
	At      time.Time         `json:"at"`
	// Method is how they decided: slack, api.
	Method string `json:"method"`
	// Rendered is the SHA-256 of what the person was shown, or "" if Countersign did not render it.
	Rendered string `json:"rendered,omitempty"`
	// LapsedAt is when this approval stopped counting. It is zero if the approval counted when the call was sent.
	LapsedAt time.Time `json:"lapsed_at,omitzero"`
	// OwnCall is true if the person broke the glass on their own call.
	OwnCall bool `json:"own_call,omitempty"`
}

// ReceiptResult is the outcome of the call.
type ReceiptResult struct {
	State approvals.State `json:"state"`
	// Status and Digest describe the upstream's response. They are zero if there was none.
	Status     int        `json:"status,omitempty"`
	Digest     string     `json:"digest,omitempty"`
	ExecutedAt *time.Time `json:"executed_at,omitempty"`
	// ExitStatus is what the caller reported for a run.
	ExitStatus *int `json:"exit_status,omitempty"`
}

// NewReceipt returns the receipt for a ticket as of the given event.
func NewReceipt(t approvals.Ticket, e approvals.Event, leaf Hash) Receipt {
	target := t.Call.Path
	if t.Call.Query != "" {
		target += "?" + t.Call.Query
	}
	r := Receipt{
		TicketID: t.ID, Event: e.Type, Sequence: e.Seq, Leaf: hex.EncodeToString(leaf[:]), At: e.At.UTC(),
		Caller: t.Caller, OnBehalfOf: t.OnBehalfOf,
		Call: ReceiptCall{
			Upstream: t.Call.Upstream, Method: t.Call.Method, TargetSHA256: hexSum([]byte(target)), BodySHA256: hexSum(t.Call.Body),
		},
		RequestDigest: t.Digest, PolicyDigest: t.Plan.PolicyDigest, Rule: t.Plan.Rule, Action: t.Plan.Action,
		Decisions: receiptDecisions(t.Decisions), Grant: receiptGrant(t),
	}
	for i, d := range t.Decisions {
		r.Decisions[i].OwnCall = t.OwnBypass(d)
	}
	if !t.ShreddedAt.IsZero() {
		r.Call.BodySHA256 = ""
		if len(t.Plan.Redact) > 0 && strings.Contains(t.Call.Query, "[redacted]") { // the real query is destroyed
			r.Call.TargetSHA256 = ""
		}
	}
	for _, s := range t.Plan.Stages {
		r.Stages = append(r.Stages, ReceiptStage{Name: s.Name, Need: s.Need})
	}
	if e.State.Final() {
		r.Result = &ReceiptResult{State: e.State}
		if t.Plan.Run != nil && t.Grant != nil {
			r.Result.ExitStatus = t.Grant.Run.ExitStatus
		}
		if t.Result != nil {
			at := t.Result.ExecutedAt.UTC()
			r.Result.Status, r.Result.Digest, r.Result.ExecutedAt = t.Result.Status, t.Result.Digest, &at
		}
	}
	return r
}

func receiptDecisions(decisions []approvals.Decision) []ReceiptDecision {
	out := make([]ReceiptDecision, 0, len(decisions))
	for _, d := range decisions {
		out = append(out, ReceiptDecision{
			Person: d.Person, For: d.For, Verdict: d.Verdict, Stage: d.Stage + 1, At: d.At.UTC(), Method: d.Via, Rendered: d.Rendered,
			LapsedAt: d.LapsedAt.UTC(),
		})
	}
	return out
}

// agrees reports whether a receipt matches one that was rebuilt from the events. It ignores the hashes that events do
// not hold, and what a shortened receipt omits.
func (r Receipt) agrees(made Receipt) bool {
	made.Call.BodySHA256, made.Shortened = r.Call.BodySHA256, r.Shortened
	if r.Call.TargetSHA256 == "" {
		made.Call.TargetSHA256 = ""
	}
	if r.Shortened {
		made.Stages = nil
		if r.Decisions == nil {
			made.Decisions, made.Grant = nil, made.Grant.withoutDecisions()
		}
	}
	if r.Result != nil && made.Result != nil {
		made.Result.Digest, made.Result.ExecutedAt = r.Result.Digest, r.Result.ExecutedAt
	}
	ours, errA := json.Marshal(made)
	theirs, errB := json.Marshal(r)
	return errA == nil && errB == nil && bytes.Equal(ours, theirs)
}

func hexSum(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}

// receiptHeader is the JWS header (RFC 7515). With Certificate, a verifier that pins only the log's key can check the
// signature of any event key.
type receiptHeader struct {
	Algorithm   string `json:"alg"`
	Type        string `json:"typ"`
	KeyID       string `json:"kid"`
	Certificate string `json:"cert,omitempty"`
}

// Sign encodes a receipt as a compact JWS. certificate is the signing key's certificate. If it is "", verifiers need
// the signing key itself.
func (r Receipt) Sign(s *Signer, certificate string) (string, error) {
	header, err := json.Marshal(receiptHeader{Algorithm: "EdDSA", Type: receiptType, KeyID: s.ID(), Certificate: certificate})
	if err != nil {
		return "", fmt.Errorf("sign the receipt of %s: %w", r.TicketID, err)
	}
	payload, err := json.Marshal(r)
	if err != nil {
		return "", fmt.Errorf("sign the receipt of %s: %w", r.TicketID, err)
	}
	text := base64.RawURLEncoding.EncodeToString(header) + "." + base64.RawURLEncoding.EncodeToString(payload)
	return text + "." + base64.RawURLEncoding.EncodeToString(s.Sign([]byte(text))), nil
}

// SignHeader is like Sign, but shortens the receipt to at most [MaxReceiptHeader] bytes. It keeps the decisions as long
// as they fit. It returns "" if the receipt cannot be made to fit.
func (r Receipt) SignHeader(s *Signer, certificate string) (string, error) {
	for _, shorten := range []func(){
		func() {},
		func() { r.Stages, r.Shortened = nil, true },
		func() { r.Decisions, r.Grant = nil, r.Grant.withoutDecisions() },
	} {
		shorten()
		text, err := r.Sign(s, certificate)
		if err != nil || len(text) <= MaxReceiptHeader {
			return text, err
		}
	}
	return "", nil
}

// ReceiptDocument is a receipt with the proof that its event is in the log.
type ReceiptDocument struct {
	// Receipt is the JWS.
	Receipt string `json:"receipt"`
	// Proof is nil until a checkpoint covers the event, which takes seconds.
	Proof *ReceiptProof `json:"proof"`
}

// ReceiptProof is an inclusion proof from the event to a checkpoint's root (RFC 6962).
type ReceiptProof struct {
	LeafIndex  int64    `json:"leaf_index"`
	Hashes     []string `json:"hashes"` // in base64
	Checkpoint string   `json:"checkpoint"`
}

// NewReceiptProof encodes an inclusion proof.
func NewReceiptProof(index int64, hashes []Hash, checkpoint string) *ReceiptProof {
	p := &ReceiptProof{LeafIndex: index, Hashes: make([]string, 0, len(hashes)), Checkpoint: checkpoint}
	for _, h := range hashes {
		p.Hashes = append(p.Hashes, base64.StdEncoding.EncodeToString(h[:]))
	}
	return p
}

// VerifyReceipt parses and verifies a receipt, given as a JWS or as a document with a proof. The key is either the
// log's key, which auditors pin, or the event key that signed the receipt. A proof can be checked only with the log's
// key, and must then be valid. Errors are ErrReceipt.
func VerifyReceipt(receipt []byte, key PublicKey) (Receipt, error) {
	receipt = bytes.TrimSpace(receipt)
	if len(receipt) > maxReceipt || key.note == nil {
		return Receipt{}, fmt.Errorf("%w: it is too long, or there is no key", ErrReceipt)
	}
	doc := ReceiptDocument{Receipt: string(receipt)}
	if bytes.HasPrefix(receipt, []byte("{")) {
		doc = ReceiptDocument{}
		if err := json.Unmarshal(receipt, &doc); err != nil {
			return Receipt{}, fmt.Errorf("%w: %w", ErrReceipt, err)
		}
	}
	r, err := openReceipt(doc.Receipt, key)
	if err != nil {
		return Receipt{}, fmt.Errorf("%w: %w", ErrReceipt, err)
	}
	if doc.Proof == nil || r.SignedBy == key.ID {
		return r, nil
	}
	r.Proven, err = doc.Proof.check(r.Leaf, key)
	if err != nil {
		return Receipt{}, fmt.Errorf("%w: %w", ErrReceipt, err)
	}
	return r, nil
}

func openReceipt(text string, key PublicKey) (r Receipt, err error) {
	parts := strings.Split(text, ".")
	if len(parts) != 3 {
		return r, errors.New("it is not a compact JWS")
	}
	var decoded [3][]byte
	for i, part := range parts {
		if decoded[i], err = base64.RawURLEncoding.Strict().DecodeString(part); err != nil {
			return r, errors.New("it is not a compact JWS")
		}
	}
	var header receiptHeader
	if err := json.Unmarshal(decoded[0], &header); err != nil || header.Algorithm != "EdDSA" || header.Type != receiptType {
		return r, errors.New("its header is not a receipt header")
	}
	signer := key
	if header.KeyID != key.ID {
		if signer, err = openAnyCertificate(header.Certificate, key); err != nil || signer.ID != header.KeyID {
			return r, fmt.Errorf("the key %q, which signed it, is not certified by %s", header.KeyID, key.ID)
		}
	}
	if !signer.Verify([]byte(parts[0]+"."+parts[1]), decoded[2]) {
		return r, errors.New("the signature is wrong")
	}
	if err := json.Unmarshal(decoded[1], &r); err != nil {
		return r, err
	}
	r.SignedBy = header.KeyID
	return r, nil
}

func (p *ReceiptProof) check(leaf string, key PublicKey) (*Checkpoint, error) {
	c, err := OpenAnyCheckpoint(p.Checkpoint, key)
	if err != nil {
		return nil, err
	}
	hash, err := hex.DecodeString(leaf)
	if err != nil || len(hash) != len(Hash{}) || len(p.Hashes) > 64 {
		return nil, errors.New("the proof is malformed")
	}
	hashes := make([]Hash, 0, len(p.Hashes))
	for _, text := range p.Hashes {
		b, err := base64.StdEncoding.Strict().DecodeString(text)
		if err != nil || len(b) != len(Hash{}) {
			return nil, errors.New("the proof is malformed")
		}
		hashes = append(hashes, Hash(b))
	}
	return &c, CheckLeaf(hashes, c, p.LeafIndex, Hash(hash))
}
