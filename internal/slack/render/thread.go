package render

import (
	"fmt"
	"slices"
	"strings"
	"time"

	slackgo "github.com/slack-go/slack"

	"countersign/approvals"
	"countersign/internal/text/plural"
)

// Reminder renders a reminder for a card's thread. number counts from 1. It mentions the pending approvers, because
// editing a card notifies no one.
func Reminder(v View, number int) Message {
	missing := max(v.Tally.Needed-v.Tally.Have, 0)
	text := fmt.Sprintf(":bell: Reminder %d: still waiting for %s", number, plural.Count(missing, "approval", "approvals"))
	if who := v.deciders(); len(who) > 0 {
		text += " from " + list(who, " or ")
	}
	return v.threadMessage("rem", text+"; expires "+date(v.Ticket.ExpiresAt)+".", fmt.Sprintf("Reminder %d", number))
}

// Escalation renders a ticket.escalated event for a card's thread. It gives the reason and mentions the tier's eligible
// approvers. v.Ticket must be the ticket after the tier fired.
func Escalation(v View, e approvals.Data) Message {
	stage, _ := v.stage()
	heading := fmt.Sprintf("Escalation %d", e.Number)
	if e.Number >= 1 && e.Number <= len(stage.Escalate) {
		heading += fmt.Sprintf(" of %d", len(stage.Escalate))
	}
	text := ":rotating_light: " + why(e) + ". "
	if who := v.mentionAsked(e.Asked); len(who) > 0 {
		text += list(who, " and ") + ", please review"
	} else {
		text += "Please review"
	}
	if e.Tier != nil && e.Tier.Mode == approvals.ModeReplace {
		text += " in place of the previous approvers"
	}
	return v.threadMessage("esc", text+"; expires "+date(v.Ticket.ExpiresAt)+".", heading)
}

// why returns the reason for an escalation, with its delay.
func why(e approvals.Data) string {
	switch {
	case e.Reason == "":
		return "No decision"
	case e.Tier != nil && strings.HasPrefix(e.Reason, "no decision after "):
		return "No decision after " + spoken(e.Tier.After)
	}
	return capital(mrkdwn(e.Reason, roomReason))
}

// mentionAsked mentions the eligible approvers among asked, or all eligible approvers if there are none.
func (v View) mentionAsked(asked []string) []string {
	if len(v.Mention) > 0 {
		return v.deciders()
	}
	out := v.waiting(func(name string) bool { return slices.Contains(asked, name) })
	if len(out) == 0 {
		return v.deciders()
	}
	return out
}

// Asked renders a question for a card's thread. It mentions the known requesters.
func Asked(v View, q approvals.Question) Message {
	text := ":question: " + v.person(q.Person) + " asks "
	if who := v.requesters(); len(who) > 0 {
		text += list(who, " and ") + " for details. Answer in the direct message from Countersign, or with "
	} else {
		text += "*" + mrkdwn(v.Ticket.Caller, roomName) + "* for details. Answer with "
	}
	text += code("POST /v1/tickets/"+v.Ticket.ID+"/answers", 80) + ". Reminders and escalation pause until the question is answered. The request still expires " + date(v.Ticket.ExpiresAt) + "."
	return v.threadMessage("ask", text, "Question", quote(shorten(orDash(q.Text), roomThread, lines)))
}

// Answered renders an answer for a card's thread. It mentions the approver who asked.
func Answered(v View, q approvals.Question, by approvals.Actor) Message {
	name := "*" + mrkdwn(by.Name, roomName) + "*"
	if by.Kind == approvals.ActorPerson {
		name = v.person(by.Name)
	}
	return v.threadMessage("ans", ":speech_balloon: "+v.person(q.Person)+", your question has an answer from "+name+
		". You can approve or deny the request on its card.", "Answer",
		label("Question: "), quote(shorten(orDash(q.Text), roomThread/2, lines)),
		label("Answer: "), quote(shorten(orDash(q.Answer), roomThread, lines)))
}

// Stalled renders the thread note that too few approvers remain to complete the ticket.
func Stalled(v View, reason string) Message {
	text := ":warning: *Too few eligible approvers remain:* " + mrkdwn(orDash(reason), roomReason) +
		". It expires " + date(v.Ticket.ExpiresAt) + " unless more approvers become eligible, an approver denies it, or the caller cancels it."
	if who := v.requesters(); len(who) > 0 {
		text += " Requested by " + list(who, " and ") + "."
	}
	return v.threadMessage("stall", text, "Stalled")
}

// ApproversChanged renders a ticket.delegated or ticket.approval_lapsed event for a card's thread. It mentions the new
// delegates, or else everyone who can approve now.
func ApproversChanged(v View, e approvals.Event) Message {
	heading, text := approverChange(e)
	who := v.waiting(func(name string) bool {
		return e.Type != approvals.EventDelegated || slices.Contains(e.Data.Asked, name)
	})
	if len(who) > 0 {
		text += " " + list(who, " and ") + ", please review; expires " + date(v.Ticket.ExpiresAt) + "."
	}
	return v.threadMessage("changed", text, heading)
}

// approverChange puts the event of [ApproversChanged] into words.
func approverChange(e approvals.Event) (heading, text string) {
	reason := mrkdwn(orDash(e.Data.Reason), roomReason)
	if e.Type == approvals.EventDelegated {
		return "Delegated", ":bell: An approver is away: " + reason + "."
	}
	return "Approval lapsed", ":leftwards_arrow_with_hook: " + capital(reason) + "."
}

// AskedAgain renders the thread note that explains why and where an approved ticket needs approval again.
func AskedAgain(v View, reason string) Message {
	now := v.Ticket.Stage
	text := ":leftwards_arrow_with_hook: The approval of this request no longer counts: " + prose(orDash(reason), roomReason) +
		". " + v.nothingSent()
	if now >= 0 && now < len(v.Ticket.Plan.Stages) {
		text += fmt.Sprintf(" Stage %d of %d needs approval", now+1, len(v.Ticket.Plan.Stages))
		if channel := v.Ticket.Plan.Stages[now].Channel; now != v.Stage && channel != "" {
			text += " in " + channelMention(channel)
		}
		if who := v.deciders(); len(who) > 0 {
			text += ": " + list(who, " and ") + ", please review"
		}
		text += "; expires " + date(v.Ticket.ExpiresAt) + "."
	}
	return v.threadMessage("again", text, "Approval needed again")
}

// requesters mentions the caller's owners and the person that it acts for, if they have Slack ids.
func (v View) requesters() []string {
	names := slices.Clone(v.Directory.Owners[v.Ticket.Caller])
	for name, p := range v.Directory.People {
		if who := v.Ticket.OnBehalfOf; who != "" && slices.ContainsFunc(append([]string{p.Name, p.Slack, p.Email}, p.Accounts...),
			func(known string) bool { return strings.EqualFold(known, who) }) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	var out []string
	for _, name := range slices.Compact(names) {
		if personPattern.MatchString(v.Directory.People[name].Slack) {
			out = append(out, v.person(name))
		}
	}
	return out
}

// threadMessage builds a note from Countersign's text, quoted user text, and a reference to the ticket.
func (v View) threadMessage(id, text, heading string, said ...slackgo.RichTextElement) Message {
	m := Message{Text: heading + ". " + v.sentence(), Blocks: []slackgo.Block{section(id, text)}}
	if len(said) > 0 {
		m.Blocks = append(m.Blocks, rich(blockNotes, said...))
	}
	return v.withReference(m, heading)
}

func (v View) withReference(m Message, heading string) Message {
	m.Blocks = append(m.Blocks, contextLine("ref", heading+" · "+v.ticketLink()+" · fingerprint "+v.fingerprint()))
	return m
}

// spoken formats a duration: 15 min, 2 h 30 min, 3 d.
func spoken(d time.Duration) string {
	if d < time.Minute {
		return fmt.Sprintf("%d s", int(d/time.Second))
	}
	var parts []string
	for _, u := range []struct {
		size time.Duration
		name string
	}{{24 * time.Hour, "d"}, {time.Hour, "h"}, {time.Minute, "min"}} {
		if n := d / u.size; n > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", n, u.name))
			d -= n * u.size
		}
	}
	return strings.Join(parts, " ")
}

// Spoken formats a duration for people, such as "1 h 30 min".
func Spoken(d time.Duration) string { return spoken(d) }
