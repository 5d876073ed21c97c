package audit_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
)

// step is an event, the ticket before it, and the number of sends including it.
type step struct {
	approvals.Ticket
	event approvals.Event
	sends int
}

// breaches maps names to an edit of a valid step and the expected "promise: detail".
type breaches map[string]struct {
	change func(*step)
	want   string
}

// try starts from a ticket that ana or bo may approve, and an event with the data of every type.
func (all breaches) try(t *testing.T, typ approvals.EventType, prepare func(*step)) {
	t.Helper()
	for name, c := range all {
		s := step{sends: 1, Ticket: approvals.Ticket{State: approvals.Pending, Digest: "d", ExpiresAt: at.Add(1), Plan: approvals.Plan{
			Action: approvals.ActionApprove, Roster: map[string][]string{"security": {"ana", "bo"}},
			Stages: []approvals.Stage{{Name: "peer", Need: []approvals.ApproverSet{{From: []string{"security"}, Approvals: 1}}}},
		}}}
		s.event = approvals.Event{Seq: 7, Type: typ, At: at, Data: approvals.Data{
			Digest: "d", Epoch: 1, Worker: "w1", Decision: &approvals.Decision{Person: "ana", Verdict: approvals.Approve, Digest: "d"},
		}}
		prepare(&s)
		c.change(&s)
		var want audit.Breach
		if promise, detail, broken := strings.Cut(c.want, ": "); broken {
			want = audit.Breach{Seq: 7, Promise: audit.Promise(promise), Detail: detail}
		}
		require.Equal(t, want, audit.BreachOf(s.Ticket, s.event, s.sends), name)
	}
}

func asItIs(*step) {}

func (s *step) voted(person string, verdict approvals.Verdict) *approvals.Decision {
	s.Decisions = append(s.Decisions, approvals.Decision{Person: person, Verdict: verdict, At: at})
	return &s.Decisions[len(s.Decisions)-1]
}

func TestDecisionInvariants(t *testing.T) {
	t.Parallel()
	const (
		requester   = "unapproved: ana counts as the requester, and decided"
		mislabelled = "unapproved: the decision does not match its event"
	)
	breaches{
		"in order":                 {asItIs, ""},
		"closed":                   {func(s *step) { s.State = approvals.Approved }, "redecided: a decision was made while no stage was open"},
		"at the deadline":          {func(s *step) { s.ExpiresAt = at }, "late: the decision came after the deadline"},
		"another call":             {func(s *step) { s.Digest = "x" }, "altered: the decision is on another call"},
		"the requester":            {func(s *step) { s.Plan.Excluded = []string{"ana"} }, requester},
		"a yes as broken glass":    {func(s *step) { s.event.Type = approvals.EventGlassBroken }, mislabelled},
		"broken glass as a yes":    {func(s *step) { s.event.Data.Decision.Verdict = approvals.GlassBroken }, mislabelled},
		"twice":                    {func(s *step) { s.voted("ana", approvals.Deny) }, "redecided: ana decided twice"},
		"after another":            {func(s *step) { s.voted("bo", approvals.Approve) }, ""},
		"in another stage":         {func(s *step) { s.voted("ana", approvals.Approve).Stage = 1 }, ""},
		"after breaking the glass": {func(s *step) { s.voted("ana", approvals.GlassBroken) }, ""},
		"the glass after a yes": {func(s *step) {
			s.voted("ana", approvals.Approve)
			s.event.Type, s.event.Data.Decision.Verdict = approvals.EventGlassBroken, approvals.GlassBroken
		}, ""},
	}.try(t, approvals.EventDecided, asItIs)
	breaches{
		"as a delegate":             {func(s *step) { s.Plan.Delegates = map[string]string{"bo": "ana"} }, ""},
		"unasked":                   {asItIs, "unapproved: ana decided for bo, who had named another delegate"},
		"before there were rosters": {func(s *step) { s.Plan.Roster = nil }, ""},
		"for the requester":         {func(s *step) { s.Plan.Excluded = []string{"bo"} }, requester},
	}.try(t, approvals.EventDecided, func(s *step) { s.event.Data.Decision.For = "bo" })
}

func TestApprovalInvariants(t *testing.T) {
	t.Parallel()
	const (
		short  = `unapproved: approved with 0 of 1 approvals in stage "peer"`
		nobody = "unapproved: the rule does not let anybody approve this call"
		glass  = "unapproved: chen broke the glass without permission"
	)
	breaches{
		"by nobody":        {asItIs, short},
		"by the rule":      {func(s *step) { s.Plan.Action = approvals.ActionAllow }, ""},
		"against the rule": {func(s *step) { s.Plan.Action = approvals.ActionDeny }, nobody},
		"without stages":   {func(s *step) { s.Plan.Stages = nil }, nobody},
		"by a member":      {func(s *step) { s.voted("ana", approvals.Approve) }, ""},
		"against a no":     {func(s *step) { s.voted("ana", approvals.Approve); s.voted("bo", approvals.Deny) }, `unapproved: approved with 1 of 1 approvals in stage "peer"`},
	}.try(t, approvals.EventApproved, asItIs)
	breaches{
		"by an outsider":                   {asItIs, short},
		"for a member":                     {func(s *step) { s.Decisions[0].For = "bo" }, ""},
		"before there were rosters":        {func(s *step) { s.Plan.Roster = nil }, ""},
		"without a name":                   {func(s *step) { s.Plan.Roster, s.Decisions[0].Person = nil, "" }, short},
		"of a group that the roster lacks": {func(s *step) { clear(s.Plan.Roster) }, short},
		"of a group in Slack":              {func(s *step) { clear(s.Plan.Roster); s.Plan.Live = map[string]string{"security": "S1"} }, ""},
	}.try(t, approvals.EventApproved, func(s *step) { s.voted("chen", approvals.Approve) })
	breaches{
		"by the glass":            {asItIs, ""},
		"where there is none":     {func(s *step) { s.Plan.BreakGlass = nil }, glass},
		"that is for others":      {func(s *step) { s.Plan.BreakGlass.From = []string{"security"} }, glass},
		"that was broken earlier": {func(s *step) { s.event.At = at.Add(1) }, short},
	}.try(t, approvals.EventApproved, func(s *step) {
		s.voted("chen", approvals.GlassBroken)
		s.Plan.BreakGlass = &approvals.BreakGlass{From: []string{"chen"}}
	})
}

func TestSendInvariants(t *testing.T) {
	t.Parallel()
	const (
		held   = "doubled: the ticket was claimed while another worker held it"
		unheld = "doubled: the call was made by a process that did not hold the ticket"
	)
	breaches{
		"claimed":           {asItIs, ""},
		"from somebody":     {func(s *step) { s.Worker = "w2" }, held},
		"in the same epoch": {func(s *step) { s.Epoch = 1 }, held},
	}.try(t, approvals.EventClaimed, asItIs)
	breaches{
		"sent":               {asItIs, ""},
		"twice":              {func(s *step) { s.sends = 2 }, "doubled: the call was made twice"},
		"twice, idempotent":  {func(s *step) { s.sends, s.Plan.Idempotent = 2, true }, ""},
		"unapproved":         {func(s *step) { s.ApprovedAt = time.Time{} }, "unapproved: the call was made without an approval"},
		"another":            {func(s *step) { s.Digest = "x" }, "altered: what was sent is not what was approved"},
		"stale":              {func(s *step) { s.ExecuteBy = at }, "late: the call was made after its approval had gone stale"},
		"noted afterwards":   {func(s *step) { s.ExecuteBy, s.event.Data.Reason = at, "a restore" }, ""},
		"early":              {func(s *step) { s.NotBefore = at.Add(1) }, "late: the call was made before its scheduled time"},
		"by nobody":          {func(s *step) { s.Worker, s.event.Data.Worker = "", "" }, unheld},
		"by another":         {func(s *step) { s.Worker = "w2" }, unheld},
		"claimed with it":    {func(s *step) { s.Worker, s.Epoch = "", 0 }, ""},
		"taken with it":      {func(s *step) { s.Worker, s.Epoch = "w2", 0 }, unheld},
		"after its release":  {func(s *step) { s.Worker = "" }, unheld},
		"under an old claim": {func(s *step) { s.Epoch = 2 }, unheld},
	}.try(t, approvals.EventExecuting, func(s *step) {
		s.ApprovedAt, s.NotBefore, s.ExecuteBy, s.Worker, s.Epoch = at, at, at.Add(1), "w1", 1
	})
}

func TestFinalEventsNeedACause(t *testing.T) {
	t.Parallel()
	const guessed = "guessed: the outcome is recorded as known, but there is no response"
	answer := func(s *step) { s.event.Data.Result = &approvals.ResultSummary{} }
	problem := func(s *step) { s.event.Data.Problem = &approvals.Problem{} }
	breaches{"a success": {answer, ""}, "with a problem alone": {problem, guessed}}.try(t, approvals.EventSucceeded, asItIs)
	breaches{"a failure": {answer, ""}, "unsent": {problem, ""}, "unexplained": {asItIs, guessed}}.try(t, approvals.EventFailed, asItIs)
	breaches{
		"denied by nobody": {asItIs, "redecided: the call was denied without a denial"},
		"by somebody":      {func(s *step) { s.voted("bo", approvals.Deny) }, ""},
		"by the rule":      {func(s *step) { s.Plan.Action = approvals.ActionDeny }, ""},
	}.try(t, approvals.EventDenied, asItIs)
	breaches{
		"expired early":      {asItIs, "late: the ticket expired before its deadline"},
		"at the deadline":    {func(s *step) { s.ExpiresAt = at }, ""},
		"after its approval": {func(s *step) { s.State = approvals.Approved }, ""},
	}.try(t, approvals.EventExpired, asItIs)
}

func (s *story) events() (out []approvals.Event) {
	for _, e := range s.entries {
		out = append(out, e.Event)
	}
	return out
}

func TestJudgeStopsAtAnIllegalTransition(t *testing.T) {
	t.Parallel()
	pending, approved, over := named(1), approvedStory(), full(1)
	for _, c := range []struct {
		after *story
		typ   approvals.EventType
		want  audit.Promise
	}{
		{pending, approvals.EventExecuting, "unapproved"},
		{pending, approvals.EventApproved, "reopened"},
		{approved, approvals.EventApproved, "redecided"},
		{approved, approvals.EventDenied, "redecided"},
		{approved, approvals.EventExecuting, "reopened"},
		{over, approvals.EventExecuting, "reopened"},
	} {
		e := approvals.Event{Seq: 99, Type: c.typ, State: approvals.Failed}
		detail := fmt.Sprintf(`%s cannot take a ticket from %q to "failed"`, c.typ, c.after.ticket.State)
		require.Equal(t, []audit.Breach{{Seq: 99, Promise: c.want, Detail: detail}}, audit.Judge(append(c.after.events(), e, e)))
	}
}

func TestEachSendAfterTheFirstIsABreach(t *testing.T) {
	t.Parallel()
	s := onceOnly(t)
	s.must(s.ticket.Claim("w1", directory, s.ticket.Plan, at))
	s.must(s.ticket.BeginExecution(1, "w1", s.ticket.Digest, directory, s.ticket.Plan, at))
	sent := s.entries[len(s.entries)-1].Event
	twice := audit.Breach{Seq: sent.Seq, Promise: audit.Doubled, Detail: "the call was made twice"}
	require.Equal(t, []audit.Breach{twice, twice}, audit.Judge(append(s.events(), sent, sent)))
}

func TestSecondAttemptNeedsAListed429(t *testing.T) {
	t.Parallel()
	const twice = "doubled: the call was made twice"
	breaches{
		"listed":             {asItIs, ""},
		"GitHub's 403":       {func(s *step) { s.Attempts[0].Result.Status = 403 }, ""},
		"not listed":         {func(s *step) { s.Plan.RetryOn = nil }, twice},
		"a 502 called a 429": {func(s *step) { s.Attempts[0].Result.Status = 502 }, twice},
		"no response":        {func(s *step) { s.Attempts[0] = approvals.Attempt{Kind: approvals.Unknown} }, twice},
	}.try(t, approvals.EventExecuting, func(s *step) {
		s.sends, s.ApprovedAt, s.ExecuteBy, s.Worker, s.Epoch = 2, at, at.Add(1), "w1", 1
		s.Plan.RetryOn = []approvals.StatusRange{{From: 429, To: 429}}
		s.Attempts = approvals.Attempts{{Kind: approvals.Answered, RateLimited: true, Result: &approvals.ResultSummary{Status: 429}}}
	})
}
