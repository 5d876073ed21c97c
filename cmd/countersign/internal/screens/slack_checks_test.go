package screens

import (
	"slices"
	"strings"
	"unicode"

	"github.com/stretchr/testify/assert"

	"countersign/slack/emulator"
)

// status is the word for the ticket's state. A finding replaces it.
func (h *history) status() string {
	if h.finding != "" && !h.resolved {
		return "took effect"
	}
	return h.state
}

// hasTitle reports whether a message starts with the ticket's status, after a finished card's sign.
func (h *history) hasTitle(text string) bool {
	text = strings.TrimLeftFunc(text, func(r rune) bool { return !unicode.IsLetter(r) })
	return strings.HasPrefix(strings.ToLower(text), strings.ReplaceAll(h.status(), "_", " "))
}

// checkSlack reads every message about the ticket, in the channels and in direct messages.
func (h *history) checkSlack(c *assert.CollectT) {
	for stage := range h.stages {
		cards, _ := h.checkConversation(c, h.team.channel(stage))
		assert.Equal(c, stage <= h.reached, cards == 1, "stage %d has %d cards", stage+1, cards)
	}
	for _, person := range append(h.team.people(), h.team.staff()...) {
		cards, lines := h.checkConversation(c, h.w.slack.DM(slackID(person)))
		told := h.requesters()[len(h.requesters())-1]
		if person != told {
			continue
		}
		want := 0
		if h.onBehalf || h.managed() || h.state != "succeeded" || h.resolved {
			want++
		}
		if h.finding != "" { // an edit notifies no one
			want++
		}
		const stallNotices = `SELECT name FROM slack_outbox WHERE ticket_id = $1 AND name LIKE 'stalled/%' AND state = 'sent'`
		want += len(h.column(stallNotices)) // they are updated
		assert.Equal(c, want, cards+lines, "the requester's messages about the outcome")
		assert.Equal(c, min(want, 1), cards, "the requester's messages with the whole outcome")
	}
}

// isLine reports whether a message only notifies a requester, and leaves the details to another.
func isLine(m emulator.Message) bool { return !strings.Contains(m.Text, "\n") }

// checkConversation returns how many messages in a conversation tell the outcome, in full and as one line.
func (h *history) checkConversation(c *assert.CollectT, channel string) (cards, lines int) {
	for _, m := range h.messagesIn(channel) {
		s := screen{c, "a Slack message in " + channel, m.Text}
		assert.Empty(c, m.Buttons, m.Text)
		s.saysIf(false, "slack:U")
		for _, outdated := range []string{"Approval needed", "waiting for", "has been sent", "is being sent", "is scheduled", "can now decide"} {
			s.saysIf(false, outdated)
		}
		switch {
		case m.ThreadTS != "", strings.HasPrefix(m.Text, "Question"):
			h.checkQuestion(s, m)
		case strings.HasPrefix(m.Text, "Glass broken"): // the announcement, if the card had not been posted yet
			assert.True(c, h.glassBroken(), m.Text)
		case isLine(m):
			assert.True(c, h.hasTitle(m.Text), m.Text)
			lines++
		default:
			h.checkCard(s, strings.HasPrefix(m.Summary, "Your request"))
			cards++
		}
	}
	return cards, lines
}

// checkQuestion checks that a message which quotes a question has no other question's answer.
func (h *history) checkQuestion(s screen, m emulator.Message) {
	at := slices.IndexFunc(h.questions, func(q question) bool { return strings.Contains(s.text, q.text) })
	if at < 0 {
		return
	}
	s.says("@" + h.questions[at].person)
	for i, q := range h.questions {
		isUpdated := m.ThreadTS == ""
		if q.answer != "" && (i != at || isUpdated) {
			s.saysIf(i == at, q.answer)
		}
	}
}

// checkCard checks a finished card, or the longer message to the requester.
func (h *history) checkCard(s screen, isRequesters bool) {
	assert.True(s.t, h.hasTitle(s.text), "%s must say %s:\n%s", s.name, h.state, s.text)
	s.says(h.name)
	s.saysIf(false, secret)
	if !isRequesters && h.managed() {
		assert.Regexp(s.t, h.team.caller()+` (for |\()@`+h.team.colleague(), s.text)
	}
	if isRequesters && !h.summary {
		s.says(h.amount)
	}
	if isRequesters && !h.summary && h.ending != unreachable {
		h.checkAddress(s)
	}
	s.says(h.evidence)
	h.checkEnding(s)
	if notSent := h.sendState() == "not_sent"; isRequesters || !notSent { // on a card, the title says it
		s.saysIf(notSent, "nothing was sent")
	}
	s.saysIf(h.glassBroken(), "approved this call alone")
	s.saysIf(h.state == "outcome_unknown", "ask @"+operator)
	s.saysIf(h.resolved || h.finding != "", "@"+operator+" checked the upstream")

	approving := sentences(s.text, func(sentence string) bool {
		return strings.Contains(strings.ToLower(sentence), "approv") && !strings.Contains(sentence, "no longer count")
	})
	lapsed := sentences(s.text, func(sentence string) bool { return strings.Contains(sentence, "no longer count") })
	for _, v := range h.votes {
		if v.verdict == "approve" {
			screen{s.t, s.name + ", on who approved, in:\n" + s.text + "\n", approving}.saysIf(!v.lapsed, "@"+v.person)
			screen{s.t, s.name + ", on what lapsed, in:\n" + s.text + "\n", lapsed}.saysIf(v.lapsed, "@"+v.person)
		}
		s.says(v.comment)
	}
}

// sentences returns the sentences of a text for which wanted is true.
func sentences(text string, wanted func(string) bool) string {
	all := strings.FieldsFunc(text, func(r rune) bool { return r == '.' || r == '\n' || r == '·' })
	return strings.Join(slices.DeleteFunc(all, func(sentence string) bool { return !wanted(sentence) }), ". ")
}

// logSlackState logs the ticket's posts, cards and events after a failure, and the clicks that were late. They say why a
// message or a decision is missing.
func (h *history) logSlackState() {
	if !h.t.Failed() {
		return
	}
	var rows string
	assert.NoError(h.t, h.w.pool.QueryRow(h.t.Context(), `SELECT coalesce(string_agg(line, E'\n'), '') FROM (
		SELECT to_json(o)::text FROM slack_outbox o WHERE ticket_id = $1 UNION ALL SELECT to_json(c)::text FROM cards c WHERE ticket_id = $1
		UNION ALL SELECT concat_ws(' ', 'click', at, state, attempts, outcome) FROM slack_inbound
			WHERE at > (SELECT created_at FROM tickets WHERE id = $1) AND (attempts > 0 OR state <> 'done')
		UNION ALL SELECT concat_ws(' ', 'event', at, type, actor_name, data->'refusal') FROM ticket_events WHERE ticket_id = $1) r(line)`, h.id).Scan(&rows))
	h.t.Log(rows)
	for _, v := range h.votes {
		h.t.Log(v.person, "was told:", h.w.slack.Ephemerals(slackID(v.person)))
	}
}
