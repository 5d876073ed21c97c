package audit_test

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
)

func executed(decisions int) (approvals.Ticket, approvals.Event) {
	at := time.Date(2026, 3, 2, 9, 12, 31, 0, time.UTC)
	t := approvals.Ticket{ID: "tkt_01jd8xk3r4f6v8w9y0z1a2b3c4", Caller: "payroll-bot", Digest: "d1"}
	t.Call = approvals.Call{Upstream: "billing", Method: "POST", Path: "/refunds", Query: "dry=false", Body: []byte(`{"amount":42}`)}
	t.Plan = approvals.Plan{Rule: "refund", Action: approvals.ActionApprove, PolicyDigest: "p1", Stages: []approvals.Stage{{
		Name: "peers", Need: []approvals.ApproverSet{{From: []string{"payments"}, Approvals: decisions}},
	}}}
	for range decisions {
		t.Decisions = append(t.Decisions, approvals.Decision{
			Person: "bo", Verdict: approvals.Approve, Digest: "d1", At: at, Via: "slack", Rendered: strings.Repeat("ab", 32),
		})
	}
	t.Result = &approvals.ResultSummary{Status: 200, Digest: "r1", ExecutedAt: at}
	return t, approvals.Event{TicketID: t.ID, Seq: 7, Type: approvals.EventSucceeded, At: at, State: approvals.Succeeded}
}

func TestReceiptAndProofVerifyWithTheLogKey(t *testing.T) {
	t.Parallel()
	log, event := newSigner("gate/1"), newSigner("gate/1/events")
	certificate, err := audit.Certify(log, public(event))
	require.NoError(t, err)
	ticket, e := executed(2)
	made := audit.NewReceipt(ticket, e, leafOf(3))
	text, err := made.Sign(event, certificate)
	require.NoError(t, err)

	tiles := forest{}
	edge, err := audit.ReadEdge(0, tiles.read)
	require.NoError(t, err)
	for n := range int64(10) {
		edge.Append(leafOf(n))
	}
	tiles.keep(t, edge.Grown())
	hashes, err := audit.ProveLeaf(10, 3, tiles.read)
	require.NoError(t, err)
	second, err := log.Named("gate/2")
	require.NoError(t, err)
	for _, signer := range []*audit.Signer{log, second} { // the log may have been continued
		note, err := audit.SignCheckpoint(signer, 10, edge.Root())
		require.NoError(t, err)
		doc := audit.ReceiptDocument{Receipt: text, Proof: audit.NewReceiptProof(3, hashes, note)}
		whole, err := json.Marshal(doc)
		require.NoError(t, err)
		got, err := audit.VerifyReceipt(whole, public(log))
		require.NoError(t, err)
		require.Equal(t, int64(10), got.Proven.Size)
		got.Proven, got.SignedBy = nil, ""
		require.Equal(t, made, got)

		doc.Proof.LeafIndex = 4
		moved, err := json.Marshal(doc)
		require.NoError(t, err)
		_, err = audit.VerifyReceipt(moved, public(log))
		require.ErrorIs(t, err, audit.ErrReceipt, "a proof of another leaf")
	}
	for name, key := range map[string]audit.PublicKey{"the log's": public(log), "its own": public(event)} {
		got, err := audit.VerifyReceipt([]byte(text+"\n"), key)
		require.NoError(t, err, name)
		require.Equal(t, event.ID(), got.SignedBy)
		require.Nil(t, got.Proven)
	}
}

func TestInvalidReceiptsAreRejected(t *testing.T) {
	t.Parallel()
	log, event, other := newSigner("gate/1"), newSigner("gate/1/events"), newSigner("gate/1")
	certificate, err := audit.Certify(log, public(event))
	require.NoError(t, err)
	ticket, e := executed(1)
	text, err := audit.NewReceipt(ticket, e, leafOf(3)).Sign(event, certificate)
	require.NoError(t, err)
	parts := strings.Split(text, ".")
	bare, err := audit.NewReceipt(ticket, e, leafOf(3)).Sign(event, "")
	require.NoError(t, err)
	ticket.Caller = "somebody-else"
	changed, err := audit.NewReceipt(ticket, e, leafOf(3)).Sign(event, certificate)
	require.NoError(t, err)
	for name, c := range map[string]struct {
		text string
		key  audit.PublicKey
	}{
		"another key":             {text, public(other)},
		"no key":                  {text, audit.PublicKey{}},
		"without its certificate": {bare, public(log)},
		"another payload":         {parts[0] + "." + strings.Split(changed, ".")[1] + "." + parts[2], public(log)},
		"no signature":            {parts[0] + "." + parts[1] + ".", public(log)},
		"two parts":               {parts[0] + "." + parts[1], public(log)},
		"nothing":                 {"", public(log)},
		"an empty document":       {"{}", public(log)},
		"a checkpoint":            {certificate, public(log)},
	} {
		_, err := audit.VerifyReceipt([]byte(c.text), c.key)
		require.ErrorIs(t, err, audit.ErrReceipt, name)
	}
}

func TestHeaderReceiptIsBounded(t *testing.T) {
	t.Parallel()
	event := newSigner("gate/1/events")
	for _, decisions := range []int{1, 10, 100} {
		ticket, e := executed(decisions)
		text, err := audit.NewReceipt(ticket, e, leafOf(3)).SignHeader(event, "")
		require.NoError(t, err)
		require.NotEmpty(t, text)
		require.LessOrEqual(t, len(text), audit.MaxReceiptHeader)
		got, err := audit.VerifyReceipt([]byte(text), public(event))
		require.NoError(t, err)
		require.Equal(t, decisions > 10, got.Decisions == nil, "%d decisions", decisions)
		require.Equal(t, got.Decisions == nil, got.Shortened)
	}
}

func TestReceiptDescribesTheTicketAtItsEvent(t *testing.T) {
	t.Parallel()
	sum := func(text string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(text))) }
	ticket, e := executed(1)
	want := audit.Receipt{
		TicketID: ticket.ID, Event: e.Type, Sequence: 7, Leaf: fmt.Sprintf("%x", leafOf(3)), At: e.At, Caller: "payroll-bot",
		Call:          audit.ReceiptCall{Upstream: "billing", Method: "POST", TargetSHA256: sum("/refunds?dry=false"), BodySHA256: sum(`{"amount":42}`)},
		RequestDigest: "d1", PolicyDigest: "p1", Rule: "refund", Action: approvals.ActionApprove,
		Stages:    []audit.ReceiptStage{{Name: "peers", Need: ticket.Plan.Stages[0].Need}},
		Decisions: []audit.ReceiptDecision{{Person: "bo", Verdict: approvals.Approve, Stage: 1, At: e.At, Method: "slack", Rendered: strings.Repeat("ab", 32)}},
		Result:    &audit.ReceiptResult{State: approvals.Succeeded, Status: 200, Digest: "r1", ExecutedAt: &e.At},
	}
	require.Equal(t, want, audit.NewReceipt(ticket, e, leafOf(3)))
	ticket.Call.Query, want.Call.TargetSHA256 = "", sum("/refunds")
	require.Equal(t, want, audit.NewReceipt(ticket, e, leafOf(3)), "without a query")
	ticket.ShreddedAt, want.Call.BodySHA256 = at, ""
	require.Equal(t, want, audit.NewReceipt(ticket, e, leafOf(3)), "shredded")
	ticket.Result, want.Result = nil, &audit.ReceiptResult{State: approvals.Succeeded}
	require.Equal(t, want, audit.NewReceipt(ticket, e, leafOf(3)), "without an answer")
	e.State, want.Result = approvals.Executing, nil
	require.Equal(t, want, audit.NewReceipt(ticket, e, leafOf(3)), "before the call")
}

func TestReceiptOmitsFieldsOnlyIfShortened(t *testing.T) {
	t.Parallel()
	s := full(1)
	end := len(s.entries) - 2 // before the callback
	for name, c := range map[string]struct {
		change func(*audit.Receipt)
		agrees bool
	}{
		"shortened by its stages":     {func(r *audit.Receipt) { r.Stages, r.Shortened = nil, true }, true},
		"its own digest of an answer": {func(r *audit.Receipt) { r.Result.Digest = "x" }, true},
		"without stages, unsaid":      {func(r *audit.Receipt) { r.Stages = nil }, false},
		"without a result":            {func(r *audit.Receipt) { r.Result = nil }, false},
		"another status":              {func(r *audit.Receipt) { r.Result.Status++ }, false},
	} {
		e, receipt := evidenceOfTickets(s), audit.NewReceipt(s.ticket, s.entries[end].Event, s.entries[end].Hash)
		c.change(&receipt)
		e.keep(end)
		e.against.Kept[0].Receipt = &receipt
		want := map[audit.Class]int64{}
		if !c.agrees {
			want["receipt_contradicted"] = 1
		}
		require.Equal(t, want, e.verify(t).Counts, name)
	}
}

func TestHeaderReceiptDropsStagesBeforeDecisions(t *testing.T) {
	t.Parallel()
	ticket, e := executed(1)
	r := audit.NewReceipt(ticket, e, leafOf(3))
	r.Rule += padded("", (6<<10-len(must(r.Sign(signer, ""))))*3/4-1)
	for len(must(r.Sign(signer, ""))) < 6<<10 {
		r.Rule += " "
	}
	require.Len(t, must(r.SignHeader(signer, "")), 6<<10)
	r.Rule += " "
	got := must(audit.VerifyReceipt([]byte(must(r.SignHeader(signer, ""))), public(signer)))
	require.True(t, got.Shortened)
	require.Empty(t, got.Stages)
	require.Equal(t, r.Decisions, got.Decisions)
	r.Rule = padded("", 6<<10)
	require.Empty(t, must(r.SignHeader(signer, "")), "nothing helps")
}

// jws signs any header and payload with the key for events.
func jws(header, payload string) string {
	encode := base64.RawURLEncoding.EncodeToString
	text := encode([]byte(header)) + "." + encode([]byte(payload))
	return text + "." + encode(signer.Sign([]byte(text)))
}

func TestMalformedReceiptIsRejectedEvenIfSigned(t *testing.T) {
	t.Parallel()
	header := func(more string) string {
		return fmt.Sprintf(`{"alg":"EdDSA","typ":"countersign-receipt+json","kid":%q,"cert":%q%s}`, signer.ID(), certified, more)
	}
	good := jws(header(""), "{}")
	document := func(size int) string { return padded(`{"receipt":"`+good+`"`, size-1) + "}" }
	require.Equal(t, signer.ID(), must(audit.VerifyReceipt([]byte(" "+document(1<<20)), public(gate))).SignedBy)
	for _, c := range []struct{ text, why string }{
		{document(1<<20 + 1), "it is too long"},
		{"{", "unexpected end of JSON input"},
		{good + ".", "it is not a compact JWS"},
		{good + "=", "it is not a compact JWS"},
		{jws(header(`,"alg":"none"`), "{}"), "its header is not a receipt header"},
		{jws(header(`,"typ":"JWT"`), "{}"), "its header is not a receipt header"},
		{jws(header(`,"kid":1`), "{}"), "its header is not a receipt header"},
		{jws(header(`,"kid":"x"`), "{}"), `the key "x", which signed it, is not certified`},
		{jws(header(""), "[]"), "cannot unmarshal array"},
	} {
		_, err := audit.VerifyReceipt([]byte(c.text), public(gate))
		require.ErrorIs(t, err, audit.ErrReceipt, c.why)
		require.ErrorContains(t, err, c.why)
	}
	_, err := audit.VerifyReceipt([]byte(good), audit.PublicKey{})
	require.ErrorContains(t, err, "there is no key")
}

func TestMalformedProofIsRejectedWithTheLogKey(t *testing.T) {
	t.Parallel()
	const malformed = "the proof is malformed"
	leaf, checkpoint := strings.Repeat("00", 32), signedNote("gate/1", "1", zeros(32))
	for _, c := range []struct {
		leaf, checkpoint string
		hashes           []string
		why              string
	}{
		{leaf, "", nil, audit.ErrCheckpoint.Error()},
		{leaf[2:], checkpoint, nil, malformed},
		{leaf + "x", checkpoint, nil, malformed},
		{leaf, checkpoint, []string{zeros(31)}, malformed},
		{leaf, checkpoint, []string{zeros(32) + "!"}, malformed},
		{leaf, checkpoint, slices.Repeat([]string{zeros(32)}, 65), malformed},
		{leaf, checkpoint, slices.Repeat([]string{zeros(32)}, 64), audit.ErrTree.Error()},
	} {
		document := must(json.Marshal(audit.ReceiptDocument{
			Receipt: must(audit.Receipt{Leaf: c.leaf}.Sign(signer, certified)), Proof: &audit.ReceiptProof{Hashes: c.hashes, Checkpoint: c.checkpoint},
		}))
		_, err := audit.VerifyReceipt(document, public(gate))
		require.ErrorIs(t, err, audit.ErrReceipt, "%+v", c)
		require.ErrorContains(t, err, c.why, "%+v", c)
		require.Nil(t, must(audit.VerifyReceipt(document, public(signer))).Proven, "the key for events proves nothing")
	}
}
