package approvals_test

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

// withoutMember returns the office after a person has left the team.
func withoutMember(name string) approvals.Directory {
	dir := office()
	dir.Groups["team"] = slices.DeleteFunc(dir.Groups["team"], func(member string) bool { return member == name })
	return dir
}

func lapsed(t approvals.Ticket) (people []string) {
	for _, d := range t.Decisions {
		if d.Lapsed() {
			people = append(people, d.Person)
		}
	}
	return people
}

func TestLapseIsRecordedOnceWithItsReason(t *testing.T) {
	t.Parallel()
	tk := must(t)(vote(submit(t, planOf(stage("peer", set(2, "team"))), office()), "bo", approvals.Approve, office(), start))
	removed, inactive, owner := office(), office(), office()
	delete(removed.People, "bo")
	inactive.Inactive = map[string]string{"bo": "deactivated"}
	owner.Owners[caller] = []string{"bo"}
	for why, dir := range map[string]approvals.Directory{
		"bo is no longer an approver of this stage": withoutMember("bo"),
		"bo is no longer known to Countersign":      removed,
		"bo is inactive (deactivated)":              inactive,
		"bo now counts as the requester":            owner,
	} {
		tr, err := tk.Reassess(dir, after(time.Minute))
		require.NoError(t, err)
		require.Equal(t, []approvals.EventType{approvals.EventApprovalLapsed}, types(tr.Events))
		require.Equal(t, approvals.Data{Stage: new(0), Number: 1, Reason: "the approval of bo no longer counts: " + why}, tr.Events[0].Data)
		require.Equal(t, after(time.Minute), tr.Ticket.Decisions[0].LapsedAt)
		require.Contains(t, tr.Effects, approvals.Notify{TicketID: ticketID, Seq: tr.Ticket.Version})
		again, err := tr.Ticket.Reassess(dir, after(time.Hour))
		require.NoError(t, err)
		require.True(t, again.Empty())
	}
}

func TestLapsedApprovalCountsAgainOnlyForAFreePlace(t *testing.T) {
	t.Parallel()
	gone := withoutMember("bo")
	tk := must(t)(vote(submit(t, planOf(stage("peer", set(2, "team"))), office()), "bo", approvals.Approve, office(), start))
	tk = must(t)(vote(tk, "ana", approvals.Approve, gone, start))
	require.Equal(t, []string{"bo"}, lapsed(tk))

	back, err := tk.Reassess(office(), start)
	require.NoError(t, err)
	require.Equal(t, []approvals.EventType{approvals.EventApprovalRestored, approvals.EventApproved}, types(back.Events))
	require.Empty(t, lapsed(back.Ticket))

	tk = must(t)(vote(tk, "chen", approvals.Approve, gone, start))
	require.Equal(t, []string{"bo"}, lapsed(must(t)(tk.Claim(worker, office(), tk.Plan, start))), "chen has taken the place")
}

func TestRecheckRecordsTheLapseBeforeItsConsequence(t *testing.T) {
	t.Parallel()
	for onStale, want := range map[approvals.OnStale]approvals.EventType{approvals.StaleReopen: approvals.EventReopened, approvals.StaleEnd: approvals.EventFailed} {
		tk := approved(t, func(p *approvals.Plan) { p.OnStale = onStale })
		tr, err := tk.Claim(worker, withoutMember("ana"), tk.Plan, after(2*time.Minute))
		requireCode(t, approvals.CodeConflict, err)
		require.Equal(t, []approvals.EventType{approvals.EventApprovalLapsed, want}, types(tr.Events))
	}
}

func TestBreakGlassLapses(t *testing.T) {
	t.Parallel()
	plan := planOf(stage("peer", set(1, "oncall")))
	plan.BreakGlass = &approvals.BreakGlass{From: []string{"team"}}
	tk := must(t)(breakGlass(submit(t, plan, office()), "bo", office(), start))
	require.Empty(t, lapsed(must(t)(tk.Claim(worker, office(), plan, start))))
	tr, err := tk.Claim(worker, withoutMember("bo"), plan, start)
	requireCode(t, approvals.CodeConflict, err)
	require.Equal(t, []string{"bo"}, lapsed(tr.Ticket))
}

func TestApprovalLapsesWithItsPasskey(t *testing.T) {
	t.Parallel()
	plan := planOf(stage("peer", set(1, "team")))
	plan.BreakGlass = &approvals.BreakGlass{From: []string{"ana"}}
	for _, verdict := range []approvals.Verdict{approvals.Approve, approvals.GlassBroken} {
		tk := submit(t, plan, office())
		d := signed(t, approvals.Decision{Person: "ana", Verdict: verdict, Digest: tk.Digest, Comment: "fine"}, passkey)
		tr, err := must(t)(tk.Decide(person("ana"), d, office(), start)).Claim(worker, afterRevocation(), plan, start)
		requireCode(t, approvals.CodeConflict, err)
		require.Equal(t, []approvals.EventType{approvals.EventApprovalLapsed, approvals.EventReopened}, types(tr.Events))
		require.Contains(t, tr.Events[0].Data.Reason, "the passkey that signed it was revoked")
	}
}

func TestNothingLapsesAfterTheSendIntent(t *testing.T) {
	t.Parallel()
	tk := must(t)(executing(t, idempotent).Abandon(1, after(3*time.Minute)))
	tr, err := tk.Claim(worker, withoutMember("ana"), tk.Plan, after(3*time.Minute))
	requireCode(t, approvals.CodeConflict, err)
	require.Equal(t, []approvals.EventType{approvals.EventOutcomeUnknown}, types(tr.Events))
}

func TestDenialCallbackHasTheReason(t *testing.T) {
	t.Parallel()
	s := stage("peer", set(1, "team"))
	s.Denials = 2
	tk := submit(t, planOf(s), office())
	tk = must(t)(tk.Decide(person("ana"), approvals.Decision{Person: "ana", Verdict: approvals.Deny, Digest: tk.Digest, Comment: "金额不对"}, office(), start))
	tr, err := vote(tk, "bo", approvals.Deny, office(), start)
	require.NoError(t, err)
	raw, err := tr.Ticket.CallbackPayload(tr.Events[len(tr.Events)-1], nil, "", approvals.Evidence{}, time.Time{})
	require.NoError(t, err)
	var body struct{ Data struct{ Reason string } }
	require.NoError(t, json.Unmarshal(raw, &body))
	require.Equal(t, "金额不对", body.Data.Reason)
}

func TestLastApprovalReopensAnEarlierStageThatHasLapsed(t *testing.T) {
	t.Parallel()
	gone := withoutMember("bo")
	tk := submit(t, planOf(stage("first", set(1, "team")), stage("second", set(1, "team"))), office())
	tk = must(t)(vote(tk, "bo", approvals.Approve, office(), start))
	tk = must(t)(tk.Reassess(gone, start))
	tk = must(t)(vote(tk, "ana", approvals.Approve, gone, start))
	require.Equal(t, []any{approvals.Pending, 0}, []any{tk.State, tk.Stage})
	require.Equal(t, approvals.Approved, must(t)(vote(tk, "chen", approvals.Approve, gone, start)).State)
}

func TestLastStageReturnsToALapsedOneWithoutApproving(t *testing.T) {
	t.Parallel()
	dir := office()
	tk := submit(t, planOf(stage("peer", set(1, "team")), stage("security", set(1, "security"))), dir)
	tk = must(t)(vote(tk, "ana", approvals.Approve, dir, after(time.Minute)))
	dir.Groups["team"] = []string{"bo"}
	tr, err := vote(tk, "eve", approvals.Approve, dir, after(2*time.Minute))
	require.NoError(t, err)
	require.NotContains(t, types(tr.Events), approvals.EventApproved)
	shown := tr.Events[len(tr.Events)-1].Shown()
	require.Equal(t, []any{approvals.EventReopened, 0, 0}, []any{shown.Type, *shown.Data.Stage, tr.Ticket.Stage})
	require.Equal(t, approvals.Approved, must(t)(vote(tr.Ticket, "bo", approvals.Approve, dir, after(3*time.Minute))).State)
}
