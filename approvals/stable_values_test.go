package approvals_test

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

// Stored rows, trails and older clients depend on these values.
func TestStoredAndSentValuesAreStable(t *testing.T) {
	t.Parallel()
	var text []byte
	for _, words := range [][]any{
		{approvals.States()},
		{approvals.CallbackStates()},
		{approvals.EventTypes()},
		{approvals.Verdicts()},
		{approvals.Confirms()},
		{approvals.HoldNone, approvals.Holds},
		{approvals.AssuranceNone, approvals.AssurancePasskey},
		{approvals.PayloadFull, approvals.PayloadThin},
		{approvals.OmittedTooLarge, approvals.OmittedSensitive, approvals.OmittedThin},
		{approvals.ActorCaller, approvals.ActorPerson, approvals.ActorStranger, approvals.ActorPolicy, approvals.ActorTimer, approvals.ActorWorker},
		{approvals.Answered, approvals.NotSent, approvals.Unknown},
		{approvals.ActionApprove, approvals.ActionAllow, approvals.ActionDeny},
		{approvals.DistinctTicket, approvals.DistinctStage},
		{approvals.StaleReopen, approvals.StaleEnd},
		{approvals.CommentNever, approvals.CommentApprove, approvals.CommentDeny, approvals.CommentBoth},
		{approvals.ModeAdd, approvals.ModeReplace},
		{approvals.CommitRendering, approvals.CommitRequest, approvals.CommitButton, approvals.CommitChange},
		{approvals.TicketID([16]byte{1}), approvals.MessageID([16]byte{1}), approvals.RecoveryID([16]byte{1})},
		{
			approvals.CodeConflict, approvals.CodeAlreadyFinal, approvals.CodeAlreadyDecided, approvals.CodeStale, approvals.CodeDigestMismatch,
			approvals.CodeNotApprover, approvals.CodeSelfApproval, approvals.CodeNotOperator, approvals.CodeNotRequester, approvals.CodeNeededLater,
			approvals.CodeNotNeeded, approvals.CodeAway, approvals.CodeCommentRequired, approvals.CodeAssuranceRequired, approvals.CodeStalePolicy,
			approvals.CodeExpired, approvals.CodeNotDue, approvals.CodeInvalid, approvals.CodeUnsatisfiable, approvals.CodeNotFound, approvals.CodeShredded,
			approvals.CodeUnchecked,
		},
	} {
		text = fmt.Appendf(text, "%q\n", words)
	}
	golden(t, "words.golden", text)
}

func keyedSum(text []byte) string {
	secret := ticketKey.Secret()
	h := hmac.New(sha256.New, secret[:])
	h.Write(text)
	return hex.EncodeToString(h.Sum(nil))
}

// A ticket that waits while the service is upgraded must have the same digest afterwards.
func TestKeyedDigestIsStable(t *testing.T) {
	t.Parallel()
	b := approvals.Binding{
		Caller: "bot", OnBehalfOf: "ana", UpstreamDigest: "up", CallbackURL: "url", ExpiresAt: after(time.Hour), NotBefore: start,
		Justification: "why", Metadata: map[string]string{"k": "v"}, Call: submission().Call,
	}
	b.Call.Key = ticketKey
	body := keyedSum(append(framed("countersign-body/v1"), b.Call.Body...))
	one := []byte{7: 1}
	require.Equal(t, keyedSum(slices.Concat(
		framed("countersign-request/v2", "why"), one, framed("k", "v", "bot", "ana", "billing", "up", "DELETE", "/customers/42", "force=true"),
		one, framed("Accept", "application/json", body, "url", "2026-03-02T10:00:00Z", "2026-03-02T09:00:00Z"),
	)), b.Digest())
}

func TestResponseDigestInEventsIsKeyed(t *testing.T) {
	t.Parallel()
	tk := executing(t, nil)
	tk.Call.Key = ticketKey
	tk = must(t)(tk.FinishExecution(1, worker, answer(200), after(3*time.Minute)))
	require.Equal(t, keyedSum(append(framed("countersign-result/v1"), "d"...)), tk.Result.Digest)
}

func TestUnkeyedDigestIsStable(t *testing.T) {
	t.Parallel()
	b := approvals.Binding{Caller: "bot", Justification: "not in it", ExpiresAt: start}
	want := sha256.Sum256(slices.Concat(
		framed("countersign-request/v1", "bot", "", "", "", "", "", ""), make([]byte, 8),
		framed(fmt.Sprintf("%x", sha256.Sum256(nil)), "", "2026-03-02T09:00:00Z"),
	))
	require.Equal(t, hex.EncodeToString(want[:]), b.Digest())
}

func TestFingerprintIsAGroupedHMACPrefix(t *testing.T) {
	t.Parallel()
	require.Equal(t, "5bdc c146 bf60 754e", approvals.Fingerprint([]byte("Jefe"), "what do ya want for nothing?"), "RFC 4231, case 2")
}
