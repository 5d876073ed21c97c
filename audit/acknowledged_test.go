package audit_test

import (
	"encoding/hex"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
)

// acknowledge returns an acknowledgement of an event, signed with a key.
func acknowledge(t *testing.T, e audit.BundleEvent, by *audit.Signer) audit.BundleAcknowledged {
	t.Helper()
	bytes := audit.Leaf(e.Canon)
	said := audit.Acknowledged{Stream: e.Stream, Seq: e.Seq, Hash: hex.EncodeToString(e.Hash), Bytes: hex.EncodeToString(bytes[:]), Reason: "a stolen login"}
	r, err := audit.SealRecord(audit.Record{
		Stream: audit.Stream, Seq: 1, Prev: audit.Genesis(audit.Stream), Type: audit.TypeAcknowledged, At: at,
		Actor: approvals.Actor{Kind: approvals.ActorPerson, Name: "ana"},
	}, said, by)
	require.NoError(t, err)
	return audit.BundleAcknowledged{Canon: r.Bytes, Signature: r.Signature}
}

// forgedWorld is a log in which an attacker rewrote a ticket's second event before it entered the log. The third links
// to the forged one.
func forgedWorld(t *testing.T) (w *world, forged int) {
	t.Helper()
	s, other := named(1), named(2)
	for _, who := range []string{"ana", "dora", "bo"} {
		s.approve(who)
		other.approve(who)
	}
	s.entries[1].Signature = thief.Sign(s.entries[1].Canon)
	w = worldOf(s, other)
	forged = slices.IndexFunc(w.events, func(e audit.BundleEvent) bool { return e.Stream == s.ticket.ID && e.Seq == 2 })
	return w, forged
}

func TestAcknowledgedEventIsListedAndIsNoFinding(t *testing.T) {
	t.Parallel()
	w, forged := forgedWorld(t)
	require.Equal(t, map[audit.Class]int64{audit.ClassSignature: 1}, w.verify(t, audit.VerifyConfig{}).Counts)
	w.acknowledged = []audit.BundleAcknowledged{acknowledge(t, w.events[forged], signer)}
	r := w.verify(t, audit.VerifyConfig{})
	require.Empty(t, r.Findings)
	require.Len(t, r.Acknowledged, 1)
	require.Equal(t, "ana", r.Acknowledged[0].By.Name)
	require.Equal(t, "a stolen login", r.Acknowledged[0].Reason)
	text, err := json.Marshal(r)
	require.NoError(t, err)
	require.Contains(t, string(text), `"by":{"kind":"person","name":"ana"}`, "machines are told who answers for it as well")
}

// Other tampering with the ticket is still found.
func TestAcknowledgementCoversOnlyItsEvent(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		do   func(w *world, forged int)
		want audit.Class
	}{
		"its bytes are changed again": {func(w *world, i int) { w.events[i].Canon = append(slices.Clone(w.events[i].Canon), 'x') }, audit.ClassCanon},
		"its hash is changed":         {func(w *world, i int) { w.events[i].Hash[0]++ }, audit.ClassHash},
		"another stands in its place of the log": {func(w *world, i int) {
			at := slices.IndexFunc(w.leaves, func(l logged) bool { return l.Stream == w.events[i].Stream && l.Seq == 2 })
			w.leaves[at].hash[0]++
		}, audit.ClassLeaf},
		"the event before it is gone": {func(w *world, i int) { w.events = slices.Delete(w.events, i-1, i) }, audit.ClassSequence},
		"the event after it is gone":  {func(w *world, i int) { w.events = slices.Delete(w.events, i+1, i+2) }, audit.ClassSequence},
		"the event after it is forged": {func(w *world, i int) {
			w.events[i+1].Signature = thief.Sign(w.events[i+1].Canon)
		}, audit.ClassSignature},
		"the last event is gone": {func(w *world, i int) {
			last := i
			for w.events[last+1].Stream == w.events[i].Stream {
				last++
			}
			w.events = slices.Delete(w.events, last, last+1)
		}, audit.ClassSequence},
		"the ticket has another last event": {func(w *world, _ int) { w.tickets[0].Head[0]++ }, audit.ClassTicket},
		"the ticket has another call":       {func(w *world, _ int) { w.tickets[0].Digest += "x" }, audit.ClassTicket},
		"the ticket is gone":                {func(w *world, _ int) { w.tickets = w.tickets[1:] }, audit.ClassTicket},
		"a thief answers for it": {func(w *world, i int) {
			w.acknowledged = []audit.BundleAcknowledged{acknowledge(t, w.events[i], thief)}
		}, audit.ClassSignature},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w, forged := forgedWorld(t)
			w.acknowledged = []audit.BundleAcknowledged{acknowledge(t, w.events[forged], signer)}
			c.do(w, forged)
			r := w.verify(t, audit.VerifyConfig{})
			require.Positive(t, r.Counts[c.want], "%+v", r.Findings)
		})
	}
}

func TestSendAfterAcknowledgedEventIsAFinding(t *testing.T) {
	t.Parallel()
	s := named(1)
	for _, who := range []string{"ana", "dora", "bo"} {
		s.approve(who)
	}
	require.Equal(t, approvals.Approved, s.ticket.State)
	s.must(s.ticket.Claim("w1", directory, s.ticket.Plan, s.now))
	s.must(s.ticket.BeginExecution(1, "w1", s.ticket.Digest, directory, s.ticket.Plan, s.now))
	s.entries[1].Signature = thief.Sign(s.entries[1].Canon)
	w := worldOf(s)
	w.acknowledged = []audit.BundleAcknowledged{acknowledge(t, w.events[1], signer)}
	require.Equal(t, map[audit.Class]int64{audit.ClassInvariant: 1}, w.verify(t, audit.VerifyConfig{}).Counts)

	known := make(audit.Acknowledgements)
	require.True(t, known.Add(keys, w.acknowledged[0].Canon, w.acknowledged[0].Signature))
	genuine, err := audit.VerifyAnswered(s.ticket.ID, s.entries, keys, known)
	require.Equal(t, 1, genuine)
	var fault *audit.Fault
	require.ErrorAs(t, err, &fault)
	require.Equal(t, audit.ClassInvariant, fault.Class)
	require.Equal(t, "the call was sent after an event that failed verification", fault.Detail)
	_, err = audit.VerifyAnswered(s.ticket.ID, s.entries[:len(s.entries)-1], keys, known)
	require.NoError(t, err, "before the call, all was well")
	require.ErrorAs(t, s.verify(), &fault)
	require.Equal(t, audit.ClassSignature, fault.Class, "what is done on the word of a trail heeds no acknowledgement")
}

func TestInvalidAcknowledgementsAreRejected(t *testing.T) {
	t.Parallel()
	hash := `{"hash":"` + strings.Repeat("0", 64) + `"`
	for name, e := range map[string]audit.BundleEvent{
		"":               opening("audit", "audit.acknowledged", hash+"}", signer),
		"no event":       {},
		"another stream": opening("config", "audit.acknowledged", hash+"}", signer),
		"another type":   opening("audit", "audit.retained", hash+"}", signer),
		"a thief's":      opening("audit", "audit.acknowledged", hash+"}", thief),
		"a short hash":   opening("audit", "audit.acknowledged", `{"hash":"00"}`, signer),
		"half readable":  opening("audit", "audit.acknowledged", hash+`,"seq":"x"}`, signer),
	} {
		known := make(audit.Acknowledgements)
		require.Equal(t, name == "", known.Add(keys, e.Canon, e.Signature), name)
		require.Equal(t, name == "", len(known) == 1, name)
	}
}

func TestOnlyTheTransitionAfterAnAcknowledgedEventIsUnchecked(t *testing.T) {
	t.Parallel()
	s, known := approvedStory(), make(audit.Acknowledgements)
	require.Equal(t, 5, must(audit.VerifyAnswered(s.ticket.ID, s.entries, keys, known)))
	said := acknowledge(t, row(s.entries[0]), signer)
	require.True(t, known.Add(keys, said.Canon, said.Signature))
	require.Zero(t, must(audit.VerifyAnswered(s.ticket.ID, s.entries, keys, known)))
	s.entries[2].Event.State = approvals.Denied
	s.reseal(2)
	_, err := audit.VerifyAnswered(s.ticket.ID, s.entries, keys, known)
	requireFault(t, err, audit.ClassReplay, 3, "the step after that")
}
