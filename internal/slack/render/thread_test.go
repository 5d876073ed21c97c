package render_test

import (
	"fmt"
	"testing"
	"time"

	slackgo "github.com/slack-go/slack"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/slack/render"
	"countersign/internal/slack/webapi"
)

func said(m render.Message) string { return m.Blocks[0].(*slackgo.SectionBlock).Text.Text }

func TestReminderMentionsPendingApprovers(t *testing.T) {
	t.Parallel()
	ticket := approved(t, submitted(t, submission(), plan()), "bo")
	m := render.Reminder(viewOf(ticket, 0), 2)
	require.NoError(t, render.Lint(m))
	require.Equal(t, ":bell: Reminder 2. <@U02CHEN> and *eve*, please decide by <!date^1795532400^{date_short_pretty} {time}|2026-11-24 15:00 UTC> "+
		"if the request is still open. It had 1 of 2 approvals at <!date^1795447200^{time}|15:20 UTC>.", said(m))
	golden(t, "reminder", map[string]any{"text": m.Text, "blocks": m.Blocks})
}

func escalated(t *testing.T, p approvals.Plan) approvals.Ticket {
	t.Helper()
	ticket := submitted(t, submission(), p)
	tr, err := ticket.Escalate(0, 1, directory(), start.Add(15*time.Minute))
	return next(t, tr, err)
}

// escalationOf returns the event data for a tier that fires. It is nearly empty for an unknown tier.
func escalationOf(v render.View, number int) approvals.Data {
	e := approvals.Data{Number: number}
	if v.Stage < 0 || v.Stage >= len(v.Ticket.Plan.Stages) {
		return e
	}
	if tiers := v.Ticket.Plan.Stages[v.Stage].Escalate; number >= 1 && number <= len(tiers) {
		e.Tier, e.Reason = &tiers[number-1], "no decision after "+tiers[number-1].After.String()
		e.Asked = approvals.Names(v.Directory.Members(e.Tier.To))
	}
	return e
}

func TestEscalationMentionsThePeopleOfItsTier(t *testing.T) {
	t.Parallel()
	m := render.Escalation(viewOf(escalated(t, plan()), 0), escalationOf(viewOf(escalated(t, plan()), 0), 1))
	require.NoError(t, render.Lint(m))
	require.Equal(t, ":rotating_light: No decision after 15 min. <@U02DEV>, please decide "+
		"by <!date^1795532400^{date_short_pretty} {time}|2026-11-24 15:00 UTC> if the request is still open.", said(m))
	golden(t, "escalation", map[string]any{"text": m.Text, "blocks": m.Blocks})
}

func TestEscalationNeverMentionsTheRequesterOrWhoHasDecided(t *testing.T) {
	t.Parallel()
	p := plan()
	p.Stages[0].Escalate[0].To = []string{"ana", "bo", "chen"}
	v := viewOf(approved(t, escalated(t, p), "bo"), 0)
	require.Contains(t, said(render.Escalation(v, escalationOf(v, 1))), "No decision after 15 min. <@U02CHEN>, please decide")
	require.NotContains(t, said(render.Escalation(v, escalationOf(v, 1))), "U02ANA")
}

func TestEscalationOfAnUnknownTierStillAsks(t *testing.T) {
	t.Parallel()
	for _, tier := range []int{-1, 0, 2, 99} {
		m := render.Escalation(pendingView(t, nil), escalationOf(pendingView(t, nil), tier))
		require.NoError(t, render.Lint(m))
		require.Contains(t, said(m), "No decision. <@U02BO>, <@U02CHEN> and *eve*, please decide")
	}
}

func TestAtMostTwentyPeopleAreMentioned(t *testing.T) {
	t.Parallel()
	v := pendingView(t, nil)
	v.Ticket.Plan.Roster = nil
	v.Directory.People = map[string]approvals.Person{}
	v.Directory.Groups = map[string][]string{"security": nil}
	for i := range 50 {
		name := fmt.Sprintf("p%02d", i)
		v.Directory.People[name] = approvals.Person{Name: name, Slack: fmt.Sprintf("U%08d", i)}
		v.Directory.Groups["security"] = append(v.Directory.Groups["security"], name)
	}
	for _, m := range messagesOf(v)[2:4] {
		require.NoError(t, render.Lint(m))
		require.Contains(t, said(m), "<@U00000019>")
		require.NotContains(t, said(m), "<@U00000020>")
		require.Contains(t, said(m), "30 more")
	}
}

func TestAReminderReachesThoseItMentions(t *testing.T) {
	t.Parallel()
	emu, client := workspace(t)
	v := viewOf(approved(t, submitted(t, submission(), plan()), "bo"), 0)
	ref, err := client.Post(t.Context(), channel, render.Card(v), webapi.PostOptions{})
	require.NoError(t, err)
	before := len(emu.Notifications("U02CHEN"))
	_, err = client.Post(t.Context(), channel, render.Reminder(v, 1), webapi.PostOptions{ThreadTS: ref.TS, Broadcast: true})
	require.NoError(t, err)
	require.Greater(t, len(emu.Notifications("U02CHEN")), before)
	messages := emu.Messages(channel)
	require.Equal(t, ref.TS, messages[len(messages)-1].ThreadTS)
	require.Contains(t, messages[len(messages)-1].Text, "Reminder 1. @chen and eve, please decide by")
}

func TestEscalationFormatsDelay(t *testing.T) {
	t.Parallel()
	for after, want := range map[time.Duration]string{
		30 * time.Second: "30 s", 90 * time.Minute: "1 h 30 min", 49 * time.Hour: "2 d 1 h", 15*time.Minute + time.Second: "15 min",
	} {
		v := pendingView(t, func(_ *approvals.Submission, p *approvals.Plan) { p.Stages[0].Escalate[0].After = after })
		require.Contains(t, said(render.Escalation(v, escalationOf(v, 1))), "No decision after "+want+".")
	}
}

func TestNotesMatchGoldenFiles(t *testing.T) {
	t.Parallel()
	pending := submitted(t, submission(), plan())
	open := asked(t, pending, "Which *ticket* is this for?")
	after, question := replied(t, open, "Case 991 <@U02BO>")
	yes := approved(t, pending, "bo", "chen")
	again, tightened := changed(t, yes, directory(), stricter())
	back, reopened := changed(t, yes, without("bo"), yes.Plan)
	glass := broken(t, approved(t, submitted(t, submission(), breakable()), "bo"), "Production is *down* <!channel>")
	tr, err := pending.Reassess(without("bo", "chen"), start.Add(time.Minute))
	early := next(t, tr, err)
	for name, m := range map[string]render.Message{
		"asked":         render.Asked(viewOf(open, 0), *open.Question, true),
		"answered":      render.Answered(viewOf(after, 0), question, approvals.Actor{Kind: approvals.ActorCaller, Name: "payroll-bot"}),
		"answered_by":   render.Answered(viewOf(after, 0), question, approvals.Actor{Kind: approvals.ActorPerson, Name: "ana"}),
		"stalled":       render.Stalled(states(t)["stalled"], approvals.Data{Reason: states(t)["stalled"].Ticket.Stalled.Reason}),
		"tightened":     render.AskedAgain(viewOf(again, 0), tightened.Data.Reason),
		"reopened":      render.AskedAgain(viewIn(back, without("bo")), reopened.Data.Reason),
		"glass_broken":  render.GlassBroken(viewOf(glass, 0), glass.Decisions[1]),
		"out_of_reach":  render.Escalation(viewIn(early, without("bo", "chen")), tr.Events[0].Data),
		"glass_at_once": render.GlassBroken(viewOf(broken(t, submitted(t, submission(), breakable()), "now"), 0), approvals.Decision{Person: "dev", Comment: "now"}),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.NoError(t, render.Lint(m))
			golden(t, "note_"+name, map[string]any{"text": m.Text, "blocks": m.Blocks})
		})
	}
}

func TestAQuestionMentionsThoseWhoCanAnswerIt(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		behalf string
		owners []string
		want   string
	}{
		"the owner":                {"", []string{"ana"}, "<@U02BO> asked <@U02ANA> for details"},
		"for whom, by name":        {"chen", nil, "<@U02BO> asked <@U02CHEN> for details"},
		"for whom, by Slack id":    {"u02chen", nil, "<@U02BO> asked <@U02CHEN> for details"},
		"both, once each":          {"ana", []string{"ana", "chen"}, "<@U02BO> asked <@U02ANA> and <@U02CHEN> for details"},
		"nobody in Slack":          {"eve", nil, "<@U02BO> asked *payroll-bot* for details"},
		"somebody who is not ours": {"<!channel>", nil, "<@U02BO> asked *payroll-bot* for details"},
	} {
		v := viewOf(asked(t, submitted(t, submission(), plan()), "Which ticket?"), 0)
		v.Ticket.OnBehalfOf, v.Directory.Owners = test.behalf, map[string][]string{"payroll-bot": test.owners}
		require.Contains(t, said(render.Asked(v, *v.Ticket.Question, true)), test.want, name)
	}
}

func TestAnEscalationSaysWhyAndWhomItAsksInstead(t *testing.T) {
	t.Parallel()
	p := plan()
	p.Stages[0].Escalate[0].Mode, p.Stages[0].Escalate[0].To = approvals.ModeReplace, []string{"dev", "dan"}
	v := viewOf(escalated(t, p), 0)
	require.Contains(t, said(render.Escalation(v, escalationOf(v, 1))), "<@U02DAN> and <@U02DEV>, please decide")
	require.Contains(t, said(render.Escalation(v, escalationOf(v, 1))), "The previous approvers were replaced.")
}

func TestAbsentApproverIsNotMentioned(t *testing.T) {
	t.Parallel()
	v := viewIn(standIn(t), absent())
	for _, m := range []render.Message{render.Card(v), render.Reminder(v, 1)} {
		text := textsOf(t, m.Blocks).all()
		require.NotContains(t, text, "<@U02CHEN>")
		require.Contains(t, text, "<@U02DAN>", "who decides in chen's place")
	}
	v.Now = start.Add(48 * time.Hour) // chen is back
	require.Contains(t, said(render.Reminder(v, 1)), "<@U02CHEN>")
}

func TestLaterMemberIsNotWaitedFor(t *testing.T) {
	t.Parallel()
	v := pendingView(t, nil)
	v.Directory.Groups["security"] = append(v.Directory.Groups["security"], "dan")
	require.NotContains(t, textsOf(t, render.Card(v).Blocks).all(), "<@U02DAN>")
	require.Contains(t, textsOf(t, render.Card(v).Blocks).all(), "waiting for <@U02BO>, <@U02CHEN>, *eve* ·")
}
