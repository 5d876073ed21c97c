package story_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/approvals/story"
)

var start = time.Date(2026, 3, 2, 9, 0, 0, 0, time.UTC)

// finance returns a directory in which the group finance has some members.
func finance(members ...string) approvals.Directory {
	dir := approvals.Directory{People: map[string]approvals.Person{}, Groups: map[string][]string{"finance": members}}
	for _, name := range []string{"ana", "bo", "chen"} {
		dir.People[name] = approvals.Person{Name: name}
	}
	return dir
}

var everyone = finance("ana", "bo", "chen")

func person(name string) approvals.Actor {
	return approvals.Actor{Kind: approvals.ActorPerson, Name: name}
}

type step func(approvals.Ticket) (approvals.Transition, error)

// play opens a ticket that needs some approvals from finance, and applies steps to it.
func play(t *testing.T, needed int, steps ...step) approvals.Ticket {
	t.Helper()
	tr, err := approvals.Submit(
		approvals.Submission{ID: "tkt_01jnbm3q00000000000000000a", Caller: "bot", Call: approvals.Call{Upstream: "billing", Method: "POST", Path: "/refunds"}},
		approvals.Plan{
			Rule: "refunds", Action: approvals.ActionApprove, PolicyDigest: "policy", UpstreamDigest: "upstream", ExpiresIn: time.Hour, ExecuteWithin: time.Hour,
			Stages: []approvals.Stage{{Name: "finance", Need: []approvals.ApproverSet{{From: []string{"finance"}, Approvals: needed}}, Denials: 1}},
		}, everyone, start)
	require.NoError(t, err)
	for _, next := range steps {
		tr, err = next(tr.Ticket)
		require.NoError(t, err)
	}
	return tr.Ticket
}

func vote(name string, verdict approvals.Verdict, dir approvals.Directory) step {
	return func(t approvals.Ticket) (approvals.Transition, error) {
		return t.Decide(person(name), approvals.Decision{Person: name, Verdict: verdict, Digest: t.Digest, Comment: "says " + name}, dir, start)
	}
}

var approve = vote("chen", approvals.Approve, everyone)

func begin(t approvals.Ticket) (approvals.Transition, error) {
	tr, err := t.Claim("worker", everyone, t.Plan, start)
	if err != nil {
		return tr, err
	}
	return tr.Ticket.BeginExecution(1, "worker", t.Digest, everyone, t.Plan, start)
}

func finish(kind approvals.OutcomeKind, success bool) step {
	return func(t approvals.Ticket) (approvals.Transition, error) {
		outcome := approvals.Outcome{Kind: kind, Success: success, Result: &approvals.Result{}}
		if !success {
			outcome.Problem = &approvals.Problem{Code: "some_failure", Detail: "it failed"}
		}
		return t.FinishExecution(1, "worker", outcome, start)
	}
}

func resolve(succeeded bool) step {
	return func(t approvals.Ticket) (approvals.Transition, error) {
		return t.Resolve(person("dora"), succeeded, "checked the ledger", start)
	}
}

func cancel(by approvals.Actor) step {
	return func(t approvals.Ticket) (approvals.Transition, error) { return t.Cancel(by, "wrong amount", start) }
}

func expire(t approvals.Ticket) (approvals.Transition, error) { return t.Expire(t.ExpiresAt) }

func TestFinishedTicketIgnoresTheDirectory(t *testing.T) {
	t.Parallel()
	sent := play(t, 1, approve, begin, finish(approvals.Answered, true))
	got := story.Of(sent, finance("ana"), start.Add(time.Hour))
	require.Equal(t, story.Of(sent, everyone, time.Time{}), got)
	stage, staged := got.Current()
	require.True(t, staged)
	require.Equal(t, []any{1, 1, []string{"chen"}}, []any{stage.Have, stage.Needed, stage.Approvers()})
	require.True(t, got.Votes[0].Counts)
}

func TestOpenTicketFollowsTheDirectory(t *testing.T) {
	t.Parallel()
	got := story.Of(play(t, 2, approve), finance("ana", "bo"), time.Time{})
	require.Zero(t, got.Stage(0).Have)
	require.False(t, got.Votes[0].Counts)
	require.Equal(t, []string{"ana", "bo"}, got.WaitingFor)
	require.Nil(t, got.End)
}

func TestSendState(t *testing.T) {
	t.Parallel()
	died := func(t approvals.Ticket) (approvals.Transition, error) { return t.Abandon(1, start) }
	for name, c := range map[string]struct {
		want  approvals.SendState
		steps []step
	}{
		"waiting":               {approvals.SendStateNotSent, nil},
		"denied":                {approvals.SendStateNotSent, []step{vote("bo", approvals.Deny, everyone)}},
		"stopped":               {approvals.SendStateNotSent, []step{approve, cancel(person("chen"))}},
		"connection refused":    {approvals.SendStateNotSent, []step{approve, begin, finish(approvals.NotSent, false)}},
		"in flight":             {approvals.SendStateUnknown, []step{approve, begin}},
		"the process died":      {approvals.SendStateUnknown, []step{approve, begin, died}},
		"resolved as failed":    {approvals.SendStateUnknown, []step{approve, begin, died, resolve(false)}},
		"resolved as succeeded": {approvals.SendStateSent, []step{approve, begin, died, resolve(true)}},
		"error response":        {approvals.SendStateSent, []step{approve, begin, finish(approvals.Answered, false)}},
	} {
		require.Equal(t, c.want, story.Of(play(t, 1, c.steps...), everyone, time.Time{}).Send, name)
	}
	restored := story.Of(play(t, 1), everyone, start.Add(time.Minute))
	require.Equal(t, approvals.SendStateUnknown, restored.Send)
	require.True(t, restored.Restored)
}

func TestEndNamesWhoAndWhy(t *testing.T) {
	t.Parallel()
	for detail, c := range map[string]struct {
		want  story.End
		steps []step
	}{
		"withdrawn by the caller: wrong amount": {
			story.End{ByCaller: true, Reason: "wrong amount"}, []step{cancel(approvals.Actor{Kind: approvals.ActorCaller, Name: "bot"})},
		},
		"withdrawn by olaf: wrong amount": {story.End{People: []string{"olaf"}, Reason: "wrong amount"}, []step{cancel(person("olaf"))}},
		"stopped by chen: wrong amount":   {story.End{People: []string{"chen"}, Reason: "wrong amount"}, []step{approve, cancel(person("chen"))}},
		"denied by bo":                    {story.End{People: []string{"bo"}, Reason: "says bo"}, []step{vote("bo", approvals.Deny, everyone)}},
		"resolved as failed by dora: checked the ledger": {
			story.End{People: []string{"dora"}, Reason: "checked the ledger", Resolved: true},
			[]step{approve, begin, finish(approvals.Unknown, false), resolve(false)},
		},
	} {
		got := *story.OfFinal(play(t, 1, c.steps...)).End
		require.Equal(t, detail, got.Problem.Detail)
		c.want.At, c.want.Problem = start, got.Problem
		require.Equal(t, c.want, got)
	}
}

func TestExpiredTicketSaysHowFarItGot(t *testing.T) {
	t.Parallel()
	got := story.OfFinal(play(t, 2, approve, expire))
	require.Equal(t, "the deadline passed with 1 of 2 approvals; no decision came from ana, bo", got.End.Problem.Detail)
	require.Equal(t, []string{"ana", "bo"}, got.Undecided)
	require.Equal(t, "nobody decided in time", story.OfFinal(play(t, 2, expire)).End.Problem.Detail)
}

func TestWrongDetailsOfEarlierReleasesAreCorrected(t *testing.T) {
	t.Parallel()
	for recorded, ticket := range map[string]approvals.Ticket{
		"nobody decided in time":                play(t, 2, approve, expire),
		"withdrawn by the caller: wrong amount": play(t, 2, cancel(person("olaf"))),
	} {
		want := story.OfFinal(ticket)
		ticket.Problem = &approvals.Problem{Code: ticket.Problem.Code, Detail: recorded}
		require.Equal(t, want, story.OfFinal(ticket))
	}
}

func TestLapsedApprovalStaysUncounted(t *testing.T) {
	t.Parallel()
	left := finance("ana", "bo")
	reassess := func(t approvals.Ticket) (approvals.Transition, error) { return t.Reassess(left, start) }
	reopened := play(t, 1, approve, reassess)
	require.Equal(t, approvals.Pending, reopened.State, "an approved ticket asks again at once")

	got := story.Of(play(t, 1, approve, reassess, vote("bo", approvals.Approve, left), cancel(person("bo"))), everyone, time.Time{})
	require.Equal(t, []string{"bo"}, got.Stage(0).Approvers())
	require.Equal(t, []bool{false, true}, []bool{got.Votes[0].Counts, got.Votes[1].Counts})
}
