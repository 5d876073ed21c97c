package render_test

import (
	"strings"
	"testing"
	"time"

	slackgo "github.com/slack-go/slack"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/slack/render"
)

func cardText(t *testing.T, v render.View) string {
	t.Helper()
	card := render.Replacing(render.Card(v))
	require.NoError(t, render.Lint(card))
	return inOrder(t, card.Blocks)
}

func TestClosedCardSaysWhoEndedTheTicketAndWhy(t *testing.T) {
	t.Parallel()
	person := func(name string) approvals.Actor { return approvals.Actor{Kind: approvals.ActorPerson, Name: name} }
	after := func(tr approvals.Transition, err error) approvals.Ticket { return next(t, tr, err) }
	pending := submitted(t, submission(), plan())
	yes := approved(t, pending, "bo", "chen")
	unknown := finished(t, executing(t, yes), approvals.Outcome{Kind: approvals.Unknown})
	later := start.Add(30 * time.Minute)
	for name, c := range map[string]struct {
		ticket      approvals.Ticket
		says, lacks []string
	}{
		"expired with one approval": {
			after(approved(t, pending, "bo").Expire(start.Add(25 * time.Hour))),
			[]string{"expired with 1 of 2 approvals, from <@U02BO>", "No decision came from <@U02CHEN> or *eve*"},
			[]string{"without a decision"},
		},
		"withdrawn by its owner": {
			after(pending.Cancel(person("ana"), "wrong customer", later)), []string{"Withdrawn by <@U02ANA>", "wrong customer"}, []string{"caller"},
		},
		"stopped by an approver": {
			after(yes.Cancel(person("bo"), "wrong amount", later)), []string{"Stopped by <@U02BO>", "wrong amount"}, []string{"caller"},
		},
		"resolved as succeeded": {
			after(unknown.Resolve(person("dan"), true, "it is in the ledger", later)),
			[]string{"<@U02DAN> checked the upstream", "*found that the call took effect*", "it is in the ledger"},
			[]string{"unknown", "An operator must"},
		},
		"resolved as failed": {
			after(unknown.Resolve(person("dan"), false, "not in the ledger", later)),
			[]string{"*found that the call had no effect*", "not in the ledger", "No response was recorded"},
			[]string{"Nothing was sent", "may have"},
		},
	} {
		v := viewOf(c.ticket, 0)
		v.PublicURL = "" // so the card keeps the call
		for _, text := range []string{cardText(t, v), inOrder(t, render.OutcomeNotice(v).Blocks)} {
			for _, want := range append(c.says, `"gdpr erasure"`) {
				require.Contains(t, text, want, name)
			}
			for _, unwanted := range append(c.lacks, "s3cr3t-canary") {
				require.NotContains(t, text, unwanted, name)
			}
		}
	}
	require.Contains(t, cardText(t, render.WithResolvers(viewOf(unknown, 0), []string{"dan", "dev"})), "resolve the ticket: ask <@U02DAN> or <@U02DEV>.")
}

func TestClosedCardIgnoresLaterChangesOfGroups(t *testing.T) {
	t.Parallel()
	done := finished(t, executing(t, approved(t, submitted(t, submission(), plan()), "bo", "chen")), answered(200, true))
	v := viewOf(done, 0)
	before := cardText(t, v)
	v.Directory.Groups = nil
	require.Equal(t, before, cardText(t, v))
	require.Contains(t, before, "Approved by <@U02BO> and <@U02CHEN> · ")
}

func TestOpenCardNamesApproversInNormalType(t *testing.T) {
	t.Parallel()
	card := render.Card(viewOf(approved(t, submitted(t, submission(), twoStages()), "dev"), 1))
	votes, ok := block(card, "votes").(*slackgo.SectionBlock)
	require.True(t, ok)
	require.Contains(t, votes.Text.Text, "Stage 1 (peer) was approved by <@U02DEV>.")
	require.Contains(t, votes.Text.Text, "waiting for <@U02BO>, <@U02CHEN>")
}

func TestOnlyAnUnsentCallWithAnApprovalHasAStopButton(t *testing.T) {
	t.Parallel()
	for name, v := range states(t) {
		want := v.Ticket.State == approvals.Approved || v.Ticket.State.Open() && readerApproved(v)
		card := string(render.Card(v).JSON())
		require.Equal(t, want, strings.Contains(card, `"Stop…"`) || strings.Contains(card, `"Stop or withdraw…"`), name)
		require.LessOrEqual(t, strings.Count(card, `"style":"danger"`), 1, "only Deny is red")
	}
}

func TestCardSaysHowItDiffersFromTheOneThatItReplaces(t *testing.T) {
	t.Parallel()
	view := func(rule, body string, redact ...string) render.View {
		return pendingView(t, func(s *approvals.Submission, p *approvals.Plan) {
			s.Call.Body, p.Rule, p.Redact = []byte(body), rule, redact
		})
	}
	current := view("refund", `{"amount":42,"pin":"2222","to":"a"}`)
	text := cardText(t, replacing(current, view("refund", `{"amount":4200,"pin":"1111","to":"a"}`, "body.pin").Ticket))
	require.Contains(t, text, "amount: 4200 → 42")
	require.NotContains(t, text, "1111")
	require.Equal(t, 2, strings.Count(text, "→"), "the heading and the amount")

	text = cardText(t, replacing(current, view("private", `{"amount":4200,"to":"a","name":"x"}`).Ticket))
	require.Contains(t, text, "amount: (under another rule) → 42")
	require.NotContains(t, text, "4200")
	require.NotContains(t, text, "name")
	require.Contains(t, cardText(t, replacing(current, current.Ticket)), "No visible value differs")
}

func TestBrokenGlassIsSaidOnce(t *testing.T) {
	t.Parallel()
	ticket := broken(t, submitted(t, submission(), breakable()), "Production is down")
	v := viewOf(ticket, 0)
	for _, m := range []render.Message{render.Card(v), render.GlassBroken(v, ticket.Decisions[0]), render.OutcomeNotice(v)} {
		require.Equal(t, 1, strings.Count(strings.ToLower(inOrder(t, m.Blocks)), "glass broken"))
	}
}

func TestNotesDoNotStateTheCurrentState(t *testing.T) {
	t.Parallel()
	v := pendingView(t, nil)
	q := approvals.Question{Person: "bo", Text: "Why?", Answer: "Because."}
	for _, m := range []render.Message{
		render.Reminder(v, 1), render.Escalation(v, approvals.Data{Number: 1}), render.Asked(v, q, true), render.Answered(v, q, approvals.Actor{}),
		render.Stalled(v, approvals.Data{Reason: "x"}), render.AskedAgain(v, "x"), render.NowAwaited(v, []string{"U02BO"}),
		render.Batch{First: v, Tickets: []approvals.Ticket{v.Ticket}}.Note(approvals.Event{Type: approvals.EventReminded}),
	} {
		require.NotRegexp(t, `(?i)approval needed|waiting for|please review|nothing (was|has been) sent|you can`, string(m.JSON()))
	}
}

func TestCardsSayThatAnEarlierStageLostItsApproval(t *testing.T) {
	t.Parallel()
	gone := directory()
	gone.Groups["oncall"] = []string{"dan"}
	tr, err := approved(t, submitted(t, submission(), twoStages()), "dev").Reassess(gone, start.Add(17*time.Minute))
	ticket := next(t, tr, err)
	for stage := range 2 {
		v := viewOf(ticket, stage)
		v.Directory = gone
		text := cardText(t, v)
		require.Contains(t, text, "The approval of <@U02DEV> no longer counts. Stage 1 (peer) needs approval again")
		require.NotContains(t, text, "complete")
	}
}

func TestCardShowsAQuestionThatGotNoAnswer(t *testing.T) {
	t.Parallel()
	v := viewOf(approved(t, submitted(t, submission(), plan()), "bo", "chen"), 0)
	v.Answered = []approvals.Question{{Person: "bo", Text: "Which one?", Answer: "42"}, {Person: "chen", Text: "Delete all?"}}
	require.Contains(t, cardText(t, v), "2 questions, 1 not answered")
	require.Contains(t, cardText(t, v), "Delete all?")
}
