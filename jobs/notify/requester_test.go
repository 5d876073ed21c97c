package notify_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/test/jobstest"
	"countersign/test/settle"
)

func TestE2EOutcomeRecipients(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		behalf string
		slack  string
		state  approvals.State
		told   []string // of dora, who owns the caller, fay and ana, who decides
	}{
		"whom it was for, of success":                    {behalf: "fay", state: approvals.Succeeded, told: []string{"U0FAY"}},
		"whom it was for, of a refusal":                  {behalf: "fay", state: approvals.Denied, told: []string{"U0FAY"}},
		"whom it was for, when it is withdrawn":          {behalf: "fay", state: approvals.Cancelled, told: []string{"U0FAY"}},
		"whom it was for, by their Slack id":             {behalf: "U0FAY", state: approvals.Failed, told: []string{"U0FAY"}},
		"the caller's people, of failure":                {state: approvals.Failed, told: []string{"U0DORA"}},
		"the caller's people, of a refusal":              {state: approvals.Denied, told: []string{"U0DORA"}},
		"nobody, of success that was for nobody":         {state: approvals.Succeeded},
		"nobody, where only questions are told":          {behalf: "fay", slack: ", tell_requesters: questions", state: approvals.Denied},
		"nobody, where requesters are not to be written": {behalf: "fay", slack: ", tell_requesters: none", state: approvals.Denied},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w, space := jobstest.Setup(t, func(s *jobstest.Shape) { s.Slack = c.slack }), jobstest.NewWorkspace(t)
			if c.state == approvals.Failed {
				w.Upstream.Status(500)
			}
			w.Run(w.WithSlack(space.Client()))
			id := w.Submit(jobstest.Call{Behalf: c.behalf}).ID
			space.AwaitTitles("Approval needed")
			w.Ends(id, c.state)
			var told []string
			for _, user := range []string{"U0ANA", "U0DORA", "U0FAY"} {
				all := space.Direct(user)
				if len(all) == 0 {
					continue
				}
				told = append(told, user)
				require.Len(t, all, 1, "once")
				require.Contains(t, all[0].Text, "Your request, made by payroll-bot under rule ask")
				require.Empty(t, all[0].Buttons)
			}
			require.Equal(t, c.told, told)
		})
	}
}

// The denial comes before the workers start, because they cancel an open ticket whose requester is gone.
func TestE2EOwnersAreToldIfTheRequesterIsGone(t *testing.T) {
	t.Parallel()
	w, space := jobstest.Setup(t), jobstest.NewWorkspace(t)
	id := w.Decide(w.Submit(jobstest.Call{Behalf: "leaver"}).ID, "ana", approvals.Deny).ID
	w.Run(w.WithSlack(space.Client()))
	w.AwaitTold(id, approvals.Denied, approvals.CallbackDelivered)
	settle.Wait(t, w.URL)
	told := space.Direct("U0DORA")
	require.Len(t, told, 1)
	require.Contains(t, told[0].Text, "Your request, made by payroll-bot under rule ask")
	require.Empty(t, space.Direct("U0ANA"))
	require.Empty(t, space.Direct("U0FAY"))
}

func TestE2EResolvedOutcomeIsSentAgain(t *testing.T) {
	t.Parallel()
	w, space := jobstest.Setup(t, func(s *jobstest.Shape) { s.Timeout = 300 * time.Millisecond }), jobstest.NewWorkspace(t)
	w.Upstream.Hangs()
	w.Run(jobstest.Sweeping, w.WithSlack(space.Client()))
	id := w.Submit(jobstest.Call{Behalf: "fay"}).ID
	space.AwaitTitles("Approval needed")
	w.Decide(id, "ana", approvals.Approve)
	w.AwaitTold(id, approvals.OutcomeUnknown, approvals.CallbackDelivered)
	space.AwaitDirect("U0FAY", "Your request. Outcome unknown")
	w.Advance(id, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.Resolve(approvals.Actor{Kind: approvals.ActorPerson, Name: "hal", Via: "api"}, true, "seen upstream", now)
	})
	first := space.AwaitDirect("U0FAY", "Succeeded", "Your request. Succeeded")[0]
	require.Regexp(t, `^Succeeded: [^\n]+$`, first.Text)
	settle.Wait(w.TB, w.URL)
	require.Len(t, space.Direct("U0FAY"), 2)
}

func TestE2EHiddenPartsOfACallAreHiddenFromItsRequesterToo(t *testing.T) {
	t.Parallel()
	w, space := jobstest.Setup(t), jobstest.NewWorkspace(t)
	w.Run(w.WithSlack(space.Client()))
	id := w.Submit(jobstest.Call{Behalf: "fay", Body: `{"ssn":"078-05-1120"}`, Plan: func(p *approvals.Plan) { p.Redact = []string{"body.ssn"} }}).ID
	space.AwaitTitles("Approval needed")
	w.Ask(id, "bo", "Which customer?")
	space.AwaitDirect("U0FAY", "Question about your request")
	w.Answer(id, "Number 42")
	w.Ends(id, approvals.Denied)
	for _, c := range space.Snapshot().Channels {
		for _, m := range c.Messages {
			require.NotContains(t, m.Text, "078-05-1120")
		}
	}
}

func TestQuestionsFollowTellRequesters(t *testing.T) {
	t.Parallel()
	w, space := jobstest.Setup(t, func(s *jobstest.Shape) { s.Slack = ", tell_requesters: none" }), jobstest.NewWorkspace(t)
	w.Run(w.WithSlack(space.Client()))
	id := w.Submit(jobstest.Call{Behalf: "fay"}).ID
	space.AwaitTitles("Approval needed")
	w.Ask(id, "bo", "Which customer?")
	space.AwaitTitles("Question open", "@bo asked @dora and @fay for details")
	settle.Wait(w.TB, w.URL)
	require.Empty(t, space.Direct("U0FAY"))
	require.Empty(t, space.Direct("U0DORA"))
}

func TestE2EEachQuestionHasItsOwnMessage(t *testing.T) {
	t.Parallel()
	w, space := jobstest.Setup(t), jobstest.NewWorkspace(t)
	w.Run(w.WithSlack(space.Client()))
	id := w.Submit(jobstest.Call{}).ID
	space.AwaitTitles("Approval needed")
	w.Ask(id, "bo", "Which customer?")
	first := space.AwaitDirect("U0DORA", "Question about your request")[0]
	w.Answer(id, "Number 42")
	w.Ask(id, "ana", "And why?")
	all := space.AwaitDirect("U0DORA", "Question answered", "Question about your request")
	require.Contains(t, all[0].Text, "Number 42")
	require.Contains(t, all[1].Text, "> And why?")
	require.NotEqual(t, first.Buttons[0].Value, all[1].Buttons[0].Value, "a button answers one question")
	w.Ends(id, approvals.Denied)
	all = space.AwaitDirect("U0DORA", "Question answered", "Question about your request", "Your request. Denied")
	require.Empty(t, all[1].Buttons)
	require.Contains(t, all[1].Text, "No answer is needed")
}
