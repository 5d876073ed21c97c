package approvals_test

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

const useID = "tkt_01kmkc3e8q2h5v7n4c6d0x1r7s"

var halfHour = approvals.GrantTerms{Duration: 30 * time.Minute, Calls: 2}

// grantPlan needs two approvals, and offers grants that pin the customer.
func grantPlan(customer string) approvals.Plan {
	p := planOf(stage("peer", set(2, "team")))
	p.Grants = &approvals.GrantOffer{MaxDuration: time.Hour, MaxCalls: 50, Same: []string{"body.customer"}, Values: []string{customer}}
	return p
}

func voteWith(t approvals.Ticket, name string, terms *approvals.GrantTerms) (approvals.Transition, error) {
	d := approvals.Decision{Person: name, Verdict: approvals.Approve, Stage: t.Stage, Digest: t.Digest, Grant: terms}
	return t.Decide(person(name), d, office(), after(time.Minute))
}

func offering(t *testing.T) approvals.Ticket {
	t.Helper()
	s := submission()
	s.Call.Key = approvals.NewKey([32]byte{7}, false)
	return must(t)(approvals.Submit(s, grantPlan("cus_1"), office(), start))
}

// granted is a ticket on which ana and bo approved a grant, one minute in.
func granted(t *testing.T) approvals.Ticket {
	t.Helper()
	return must(t)(voteWith(must(t)(voteWith(offering(t), "ana", &halfHour)), "bo", &halfHour))
}

func similarCall(edit func(*approvals.Submission, *approvals.Plan, *approvals.Directory)) approvals.Accepted {
	s, plan, dir := submission(), grantPlan("cus_1"), office()
	s.ID, s.Call.Key = useID, approvals.NewKey([32]byte{8}, false)
	if edit != nil {
		edit(&s, &plan, &dir)
	}
	a, err := approvals.Accept(s, plan, dir)
	if err != nil {
		panic(err)
	}
	return a
}

// grantUse is an approved ticket that uses the grant of granted, two minutes in.
func grantUse(t *testing.T, edit func(*approvals.Submission, *approvals.Plan, *approvals.Directory)) approvals.Ticket {
	t.Helper()
	_, a, err := granted(t).UseGrant(similarCall(edit), after(2*time.Minute))
	require.NoError(t, err)
	return a.Open(after(2 * time.Minute)).Ticket
}

func TestGrantNeedsTheFullQuorum(t *testing.T) {
	t.Parallel()
	first := must(t)(voteWith(offering(t), "ana", &halfHour))
	require.Nil(t, first.Grant)
	offer, ok := first.GrantOffer(grantPlan("cus_1"))
	require.True(t, ok)
	require.Equal(t, []approvals.GrantTerms{{Duration: 10 * time.Minute, Calls: 2}, halfHour}, offer.Choices())
	_, ok = first.GrantOffer(grantPlan("cus_2"))
	require.False(t, ok, "the values to show are not the frozen ones")

	once := must(t)(voteWith(first, "bo", nil))
	require.Equal(t, approvals.Approved, once.State)
	require.Nil(t, once.Grant)
	_, ok = must(t)(voteWith(offering(t), "ana", nil)).GrantOffer(grantPlan("cus_1"))
	require.False(t, ok)

	both := must(t)(voteWith(first, "bo", &approvals.GrantTerms{Duration: 10 * time.Minute, Calls: 50}))
	require.Equal(t, approvals.GrantTerms{Duration: 10 * time.Minute, Calls: 2}, both.Grant.Terms)
	require.Equal(t, after(11*time.Minute), both.Grant.ExpiresAt)
	require.Equal(t, []string{"ana", "bo"}, both.Grant.Approvers())
	stored, err := json.Marshal([]any{both.Plan, both.Grant})
	require.NoError(t, err)
	require.NotContains(t, string(stored), "cus_1")
}

func TestGrantTermsOutsideTheOfferAreRefused(t *testing.T) {
	t.Parallel()
	for _, terms := range []approvals.GrantTerms{{Duration: 2 * time.Hour, Calls: 1}, {Duration: time.Hour, Calls: 51}, {Calls: 1}, {Duration: time.Hour}} {
		_, err := voteWith(offering(t), "ana", &terms)
		requireCode(t, approvals.CodeInvalid, err)
	}
	_, err := voteWith(submit(t, planOf(stage("peer", set(1, "team"))), office()), "ana", &halfHour)
	requireCode(t, approvals.CodeInvalid, err)
	d := approvals.Decision{Person: "ana", Verdict: approvals.Approve}
	plain := d.Challenge(ticketID, nil)
	d.Grant = &halfHour
	require.NotEqual(t, plain, d.Challenge(ticketID, nil), "a passkey signs the terms")
}

func TestGrantCoversOnlyItsScope(t *testing.T) {
	t.Parallel()
	type (
		sub  = approvals.Submission
		plan = approvals.Plan
		dir  = approvals.Directory
	)
	owner := granted(t)
	require.True(t, owner.GrantCovers(similarCall(nil), after(30*time.Minute)))
	require.False(t, owner.GrantCovers(similarCall(nil), after(31*time.Minute)))
	require.True(t, owner.GrantCovers(similarCall(func(s *sub, _ *plan, _ *dir) { s.OnBehalfOf = "gus" }), after(2*time.Minute)))
	for name, edit := range map[string]func(*sub, *plan, *dir){
		"another value":          func(_ *sub, p *plan, _ *dir) { *p = grantPlan("cus_2") },
		"another caller":         func(s *sub, _ *plan, _ *dir) { s.Caller = "other" },
		"another rule":           func(_ *sub, p *plan, _ *dir) { p.Rule = "other" },
		"another upstream":       func(s *sub, _ *plan, _ *dir) { s.Call.Upstream = "other" },
		"on an approver's part":  func(s *sub, _ *plan, _ *dir) { s.OnBehalfOf = "ana@example.com" },
		"scheduled after expiry": func(s *sub, _ *plan, _ *dir) { s.NotBefore = after(time.Hour) },
		"superseding":            func(s *sub, _ *plan, _ *dir) { s.Supersedes = "tkt_01kmkc3e8q2h5v7n4c6d0x1r7r" },
		"approver left":          func(_ *sub, _ *plan, d *dir) { d.Groups["team"] = []string{"bo", "chen"} },
		"stricter stages":        func(_ *sub, p *plan, _ *dir) { *p = stricter(*p) },
		"shorter offer":          func(_ *sub, p *plan, _ *dir) { p.Grants.MaxDuration = time.Minute },
		"no offer":               func(_ *sub, p *plan, _ *dir) { p.Grants = nil },
	} {
		require.False(t, owner.GrantCovers(similarCall(edit), after(2*time.Minute)), name)
	}
	for range halfHour.Calls {
		tr, _, err := owner.UseGrant(similarCall(nil), after(2*time.Minute))
		owner = must(t)(tr, err)
	}
	require.Equal(t, approvals.GrantExhausted, owner.Grant.State(after(2*time.Minute)))
	require.False(t, owner.GrantCovers(similarCall(nil), after(2*time.Minute)))
}

func TestGrantEndsForAnUnsentUse(t *testing.T) {
	t.Parallel()
	use, today, left := grantUse(t, nil), grantPlan("cus_1"), office()
	left.Groups["team"] = []string{"bo", "chen"}
	require.True(t, use.UsesGrant())
	require.Equal(t, worker, must(t)(use.Claim(worker, office(), today, after(3*time.Minute))).Worker)

	scheduled := grantUse(t, func(s *approvals.Submission, _ *approvals.Plan, _ *approvals.Directory) {
		s.NotBefore = after(30 * time.Minute)
	})
	reopens := func(tr approvals.Transition, _ error) {
		t.Helper()
		require.Equal(t, approvals.Pending, tr.Ticket.State)
		require.False(t, tr.Ticket.UsesGrant())
	}
	reopens(use.Claim(worker, left, today, after(3*time.Minute)))
	reopens(use.Claim(worker, office(), stricter(today), after(3*time.Minute)))
	reopens(scheduled.Claim(worker, office(), today, after(32*time.Minute)))
	tr, _ := use.Claim(worker, office(), approvals.Plan{Action: approvals.ActionDeny}, after(3*time.Minute))
	require.Equal(t, approvals.Failed, tr.Ticket.State)

	revoked := approvals.GrantEnd{State: approvals.GrantRevoked, By: "chen"}
	tr, err := use.EndGrant(person("chen"), revoked, office(), after(3*time.Minute))
	reopens(tr, err)
	again := must(t)(voteWith(must(t)(voteWith(tr.Ticket, "ana", nil)), "chen", nil))
	require.Equal(t, worker, must(t)(again.Claim(worker, office(), today, after(4*time.Minute))).Worker, "a quorum can still approve it")

	sent := grantUse(t, func(_ *approvals.Submission, p *approvals.Plan, _ *approvals.Directory) { p.Idempotent = true })
	sent = must(t)(sent.Claim(worker, office(), today, after(3*time.Minute)))
	sent = must(t)(sent.BeginExecution(1, worker, sent.Digest, office(), today, after(3*time.Minute)))
	sent = must(t)(sent.EndGrant(person("chen"), revoked, office(), after(3*time.Minute)))
	sent = must(t)(sent.FinishExecution(1, worker, outcome(approvals.Unknown), after(3*time.Minute)))
	tr, _ = sent.Claim(worker, office(), today, after(4*time.Minute))
	require.Equal(t, approvals.OutcomeUnknown, tr.Ticket.State, "it is not sent again")
}

func TestGrantOverSaysWhy(t *testing.T) {
	t.Parallel()
	owner, today, left := granted(t), grantPlan("cus_1"), office()
	left.Inactive = map[string]string{"ana": "deactivated"}
	require.Nil(t, owner.GrantOver(office(), today, after(2*time.Minute)))
	require.Equal(t, "expired", owner.GrantOver(office(), today, after(31*time.Minute)).String())
	require.Equal(t, "ended: an approval is no longer valid (from ana)", owner.GrantOver(left, today, after(2*time.Minute)).String())
	require.Contains(t, owner.GrantOver(office(), stricter(today), after(2*time.Minute)).Reason, "requires more than was approved")
}
