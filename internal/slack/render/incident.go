package render

import (
	"cmp"
	"strings"
	"time"

	slackgo "github.com/slack-go/slack"

	"countersign/internal/account"
	"countersign/internal/call/describe"
	"countersign/internal/incident"
	"countersign/internal/text/duration"
)

// The messages for the alert channel hold no part of a call, because its members need not be approvers.

// IncidentBegan renders the beginning of an incident, or what has been added to it. console is [View.PublicURL].
func IncidentBegan(i incident.Incident, console string) Message {
	words, title := i.Words(), "Incident"
	if i.Grown {
		title = "Incident update"
	}
	more := []string{"To do: " + words.Do + "."}
	if tickets := i.NewDoubts(); tickets != "" {
		more = append(more, "New in doubt: "+tickets+".")
	}
	small := "Since " + date(i.Since) + ". " + words.Runbook + " has more."
	if page := (View{PublicURL: console}).consolePage("/operations"); page != "" {
		small += " <" + page + "|Open Operations>"
	}
	return withSign("🚨", alert(title, words.What, small, more...))
}

// IncidentEnded renders the end of an incident. It stands alone, because Slack may not have heard of the beginning.
func IncidentEnded(i incident.Tracked) Message {
	if i.Unrecovered() {
		return alert("Incident closed", i.Words().Ended, "It began "+date(i.Since)+".")
	}
	lasted := duration.TwoUnits(max(cmp.Or(i.RecoveredAt, i.MissingSince).Sub(i.Since), time.Second).Round(time.Second))
	return withSign("✅", alert("Incident ended", i.Words().Ended, "It began "+date(i.Since)+", and lasted "+lasted+"."))
}

// withSign adds a sign to the header of an alert, so that a beginning and an end differ at a glance.
func withSign(sign string, m Message) Message {
	title := m.Blocks[0].(*slackgo.HeaderBlock).Text
	title.Text = sign + " " + title.Text
	return m
}

// ScheduledFailure renders the end of a scheduled call that did not succeed, and whose requesters cannot be told.
func ScheduledFailure(v View) Message {
	v = v.masked()
	t := v.Ticket
	what := "a scheduled call of " + t.Caller + " to " + t.Call.Upstream + " ended as " + account.Word(t.State)
	if t.Problem != nil && t.Problem.Code != string(t.State) {
		what += " (" + t.Problem.Code + ")"
	}
	return alert("A scheduled call did not succeed", what, "It was due "+date(t.NotBefore)+". "+v.ticketLink(),
		"No requester was told. For the details, run countersign tickets "+t.ID+".")
}

// LateResponse renders the finding of a response that contradicts an operator's resolution.
func LateResponse(v View) Message {
	v = v.masked()
	t := v.Ticket
	effect, advice := "had no effect", "Ask again if the call is still needed."
	if t.Finding.TookEffect() {
		effect, advice = "took effect", "Do not ask for it again. If it was repeated, check the upstream for a duplicate."
	}
	what := "a call of " + t.Caller + " to " + t.Call.Upstream + " " + effect + ": " + t.Finding.Reason
	return alert("A late response contradicts a resolution", what, "It was sent "+date(t.ExecutionStartedAt)+". "+v.ticketLink(),
		advice, "The ticket keeps its state. Only a caller with callbacks.findings gets a callback. For the details, run countersign tickets "+t.ID+".")
}

// alert lays out plain sentences, and a line of small print in mrkdwn.
func alert(title, what, small string, more ...string) Message {
	text := strings.Join(append([]string{describe.Capital(what) + "."}, more...), "\n")
	return Message{Text: title + ": " + mrkdwn(what, roomReason), Blocks: []slackgo.Block{
		header(title), newSection(blockOutcome, plainText(describe.ShortText(text, roomLine))), contextLine(blockFacts, small),
	}}
}
