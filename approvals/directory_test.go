package approvals_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

func TestAddressFoldsOnlyASCIICase(t *testing.T) {
	t.Parallel()
	require.Equal(t, "@amz[az\u212aÄ", approvals.Address("@AMZ[az\u212aÄ"), "the Kelvin sign is no k")
}

func TestNextReturnIsTheEarliestFutureReturn(t *testing.T) {
	t.Parallel()
	dir := approvals.Directory{Away: map[string]approvals.Absence{}}
	for i := range 10 {
		dir.Away[strconv.Itoa(i)] = approvals.Absence{Until: after(time.Duration(i) * time.Hour)}
	}
	for i := range time.Duration(9) {
		require.Equal(t, after((i+1)*time.Hour), dir.NextReturn(after(i*time.Hour)))
	}
	require.Zero(t, dir.NextReturn(after(9*time.Hour)))
}

func TestDelegateChainIsBounded(t *testing.T) {
	t.Parallel()
	for length, want := range map[int][]string{10: {"bo", "p9"}, 11: {"bo"}} {
		dir, from := office(), "ana"
		for i := range length {
			to := "p" + strconv.Itoa(i)
			dir.People[to] = approvals.Person{Name: to}
			dir, from = away(dir, from, to, 48), to
		}
		require.Equal(t, want, submit(t, planOf(stage("peer", set(1, "ana", "bo"))), dir).WaitingFor(dir.At(start)))
	}
}

func TestRefusalsSayWhy(t *testing.T) {
	t.Parallel()
	tk := submit(t, planOf(stage("peer", set(1, "team")), stage("last", set(1, "oncall"))), office())
	dir := away(office(), "bo", "", 1)
	dir.Groups["team"] = append(dir.Groups["team"], "gus")
	for who, why := range map[string]string{
		"bo":  "away: you are marked as away until 2026-03-02T10:00:00Z and cannot decide before then",
		"gus": "not_approver: you became an approver after this request was submitted; you can decide only on newer requests",
		"eve": "not_approver: you are not an approver of this stage",
	} {
		_, err := vote(tk, who, approvals.Approve, dir, start)
		require.EqualError(t, err, why)
	}
	_, err := tk.Decide(person("fay"), approvals.Decision{Person: "fay", Verdict: approvals.Approve, Stage: 1, Digest: tk.Digest}, dir, start)
	require.EqualError(t, err, "stale: the request is in stage 1 of 2; you can only decide on that stage")
}

func TestEligibleListsApproversAndDelegates(t *testing.T) {
	t.Parallel()
	dir := away(office(), "bo", "gus", 1).At(start)
	tk := submit(t, planOf(stage("peer", set(1, "team"))), dir)
	dir.Inactive = map[string]string{"chen": "left"}
	team := []string{"team"}
	require.Equal(t, []approvals.Eligibility{
		{Person: "ana", Can: true, Sets: team},
		{Person: "bo", Code: approvals.CodeAway, Reason: "is marked as away until 2026-03-02T10:00:00Z and cannot decide before then"},
		{Person: "chen", Code: approvals.CodeNotApprover, Reason: "is inactive and so cannot decide: left"},
		{Person: "dee", Sets: team, Code: approvals.CodeSelfApproval, Reason: "counts as the requester of this call and so cannot decide on it"},
		{Person: "gus", Can: true, For: "bo", Sets: team},
	}, tk.Eligible(dir))
	require.Empty(t, approved(t, nil).Eligible(dir))
}

func TestOnlyActiveRequestersMayAnswer(t *testing.T) {
	t.Parallel()
	dir := office()
	dir.Owners[caller], dir.Inactive = []string{"dee", "gus", "unknown"}, map[string]string{"gus": "left"}
	require.Equal(t, []string{"dee"}, submit(t, planOf(stage("peer", set(1, "team"))), dir).Answering(dir))
}

func TestDelegateVoteCountsAfterTheDelegateGoesAway(t *testing.T) {
	t.Parallel()
	dir := away(office(), "ana", "gus", 48)
	tk := must(t)(vote(submit(t, planOf(stage("peer", set(1, "ana"))), dir), "gus", approvals.Approve, dir, start))
	require.True(t, tk.Tally(0, away(dir, "gus", "fay", 48).At(start)).Met())
}

func TestTierFreezesOnlyNewNames(t *testing.T) {
	t.Parallel()
	dir, s := office(), stage("peer", set(1, "team"))
	dir.Live = map[string]string{"team": "S1", "security": "S2"}
	s.Escalate = []approvals.Tier{{After: time.Hour, Mode: approvals.ModeAdd, To: []string{"security", "oncall"}}}
	tk := submit(t, planOf(s), dir)
	require.Equal(t, dir.Live, tk.Plan.Live)
	dir = away(away(dir, "chen", "gus", 48), "eve", "gus", 48)
	dir.Live["oncall"] = "S3"
	tk = must(t)(tk.Escalate(0, 1, dir, after(time.Hour)))
	require.Equal(t, map[string]string{"chen": "gus", "eve": "gus"}, tk.Plan.Delegates)
	require.Equal(t, map[string][]string{"oncall": {}}, tk.Plan.Roster, "it is not the group that it was")
}
