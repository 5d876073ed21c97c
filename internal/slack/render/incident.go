package render

import (
	"cmp"
	"slices"
	"strings"
	"time"

	slackgo "github.com/slack-go/slack"

	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/internal/call/describe"
	"countersign/internal/incident"
	"countersign/internal/text/duration"
)

// The members of the alert channel need not be approvers, so its messages hold no part of a call other than its summary's title.

// IncidentBegan renders the beginning of an incident, or what has been added to it. console is [View.PublicURL]. titled
// are those of its tickets whose titles the message may show.
func IncidentBegan(i incident.Incident, console string, titled ...approvals.Ticket) Message {
	v, words, title := View{PublicURL: console}, i.Words(), "Incident"
	if i.Grown {
		title = "Incident update"
	}
	small := "Since " + date(i.Since)
	if page := v.consolePage("/operations"); page != "" {
		small += " · <" + page + "|Open System>"
	}
	m := withSign("🚨", alert(title, words.What, small, "To do: "+words.Do+"."))
	var rows []slackgo.RichTextElement
	for _, id := range incident.Named(i) {
		name, page := id, v.pageOf(id)
		if at := slices.IndexFunc(titled, func(t approvals.Ticket) bool { return t.ID == id }); at >= 0 {
			name = cmp.Or(WithTicket(v, titled[at]).summaryTitle(roomTitle), id)
		}
		if page == "" && name != id {
			name += " (" + id + ")"
		}
		rows = append(rows, slackgo.NewRichTextSection(linked(name, page)))
	}
	if len(rows) == incident.MaxDoubts && i.Count > len(rows) {
		rows = append(rows, slackgo.NewRichTextSection(literal("The console's System page lists any others.")))
	}
	if rows != nil {
		m.Blocks = slices.Insert(m.Blocks, 2, rich(blockRequest, rows...))
	}
	return m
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
	t := v.Ticket
	what := "a scheduled call of " + t.Caller + " to " + t.Call.Upstream + " ended as " + story.Word(t.State)
	if t.Problem != nil && t.Problem.Code != string(t.State) {
		what += " (" + t.Problem.Code + ")"
	}
	return alert("A scheduled call did not succeed", what, "It was due "+date(t.NotBefore)+". "+v.ticketLink(),
		"No requester was told. For the details, run countersign tickets "+t.ID+".")
}

// LateResponse renders the finding of a response that contradicts an operator's resolution.
func LateResponse(v View) Message {
	t := v.Ticket
	effect, advice := "had no effect", "Ask again if the call is still needed."
	if t.Finding.TookEffect() {
		effect, advice = "took effect", "Do not ask for it again. If it was repeated, check the upstream for a duplicate."
	}
	what := "a call of " + t.Caller + " to " + t.Call.Upstream + " " + effect + ": " + t.Finding.Reason
	return alert("A late response contradicts a resolution", what, "It was sent "+date(t.ExecutionStartedAt)+". "+v.ticketLink(),
		advice, "The ticket keeps its state. For the details, run countersign tickets "+t.ID+".")
}

// alert lays out plain sentences, and a line of small print in mrkdwn.
func alert(title, what, small string, more ...string) Message {
	text := strings.Join(append([]string{describe.Capital(what) + "."}, more...), "\n")
	return Message{Text: title + ": " + mrkdwn(what, roomReason), Blocks: []slackgo.Block{
		header(title), newSection(blockOutcome, plainText(describe.ShortText(text, roomLine))), contextLine(blockFacts, small),
	}}
}
