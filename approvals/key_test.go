package approvals_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

// The audit trail and a list of likely bodies must not reveal the body.
func TestDigestsCannotBeGuessedWithoutTheKey(t *testing.T) {
	t.Parallel()
	s := submission()
	s.Call.Key = ticketKey
	tr, err := approvals.Submit(s, planOf(stage("peer", set(1, "team"))), office(), start)
	require.NoError(t, err)
	created := tr.Events[0].Data.Created
	plain := approvals.Call{Body: s.Call.Body}.BodyDigest()
	require.Empty(t, created.BodyDigest)
	require.Equal(t, ticketKey.Commit("countersign-body/v1", s.Call.Body), created.BodyCommitment)
	require.NotEqual(t, plain, created.BodyCommitment)
	without := tr.Ticket
	without.Call.Key = approvals.Key{}
	require.NotEqual(t, tr.Ticket.Digest, without.Binding(upstream).Digest())
	require.Equal(t, tr.Ticket.Digest, tr.Ticket.Binding(upstream).Digest())
}

func TestATicketThatGotItsKeyLateKeepsItsDigest(t *testing.T) {
	t.Parallel()
	tk := submit(t, planOf(stage("peer", set(1, "team"))), office())
	tk.Call.Key = approvals.NewKey([32]byte{1}, true)
	require.Equal(t, tk.Digest, tk.Binding(upstream).Digest())
}

func TestKeyIsNeverPrinted(t *testing.T) {
	t.Parallel()
	k := approvals.NewKey([32]byte([]byte("0123456789abcdef0123456789abcdef")), false)
	call := approvals.Call{Upstream: "billing", Key: k}
	asJSON, err := json.Marshal(map[string]any{"key": k, "call": call})
	require.NoError(t, err)
	for _, shown := range []string{fmt.Sprintf("%v %+v %#v %s %x %d %q", k, k, k, k, k, k, k), fmt.Sprintf("%v %+v %#v", call, call, &call), string(asJSON)} {
		require.Contains(t, shown, "***")
		require.NotContains(t, shown, "0123")
		require.NotContains(t, shown, "3031")
		require.NotContains(t, shown, "48 49")
		require.NotContains(t, strings.ReplaceAll(shown, " ", ""), "0x30,0x31")
	}
}

func TestShredNeedsAFinalTicketAndAReason(t *testing.T) {
	t.Parallel()
	s := submission()
	s.Call.Key = ticketKey
	actor := approvals.Actor{Kind: approvals.ActorPerson, Name: "ana", Via: "api"}
	open, err := approvals.Submit(s, planOf(stage("peer", set(1, "team"))), office(), start)
	require.NoError(t, err)
	_, err = open.Ticket.Shred(actor, "gdpr", start)
	require.Equal(t, approvals.CodeConflict, approvals.ErrorCode(err), "while it is open")
	over, err := open.Ticket.Cancel(actor, "changed my mind", start)
	require.NoError(t, err)
	_, err = over.Ticket.Shred(actor, "", start)
	require.Equal(t, approvals.CodeInvalid, approvals.ErrorCode(err), "without a reason")
	keyless := over.Ticket
	keyless.Call.Key = approvals.Key{}
	_, err = keyless.Shred(actor, "gdpr", start)
	require.Equal(t, approvals.CodeConflict, approvals.ErrorCode(err), "without a key to destroy")
	require.ErrorContains(t, err, "countersign audit retain", "the only way that there is")
	doubtful := over.Ticket
	doubtful.State = approvals.OutcomeUnknown
	_, err = doubtful.Shred(actor, "gdpr", start)
	require.Equal(t, approvals.CodeConflict, approvals.ErrorCode(err), "while its outcome is in doubt")

	tr, err := over.Ticket.Shred(actor, "gdpr", start)
	require.NoError(t, err)
	require.Equal(t, approvals.EventShredded, tr.Events[0].Type)
	require.Equal(t, "gdpr", tr.Events[0].Data.Reason)
	require.Equal(t, over.Ticket.State, tr.Ticket.State)
	require.Empty(t, tr.Ticket.Call.Body)
	require.True(t, tr.Ticket.Call.Key.IsZero())
	require.Equal(t, approvals.CallbackExhausted, tr.Ticket.CallbackState, "what is owed is given up")
	_, err = tr.Ticket.Shred(actor, "again", start)
	require.Equal(t, approvals.CodeShredded, approvals.ErrorCode(err))
	_, err = tr.Ticket.RequestRedelivery(actor, 1, 2, start)
	require.Equal(t, approvals.CodeShredded, approvals.ErrorCode(err))
}
