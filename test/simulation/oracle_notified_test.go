package simulation_test

import (
	"slices"
	"strings"
	"time"

	"countersign/approvals/outcome"
	"countersign/client"
)

// The gate usually learns of a change in Slack within leaverKnownAfter, and a busy process by leaverKnownAtLatest. If it has
// missed that event, it takes longer.
const leaverKnownAfter, leaverKnownAtLatest, leaverForgottenAfter = 3 * time.Second, 12 * time.Second, 5 * time.Minute

// checkNotified checks that everyone whom an open ticket awaits was notified, and that people hear why an approved call was
// not sent. A ticket that is decided soon may never be posted, so only those that stayed open count.
func (o *oracle) checkNotified(open []ticket) {
	o.slack.collect()
	for _, t := range open {
		i := o.intentIn(t.Justification)
		if o.predatesUpgrade(i) {
			continue
		}
		messages := o.gate.query(`SELECT posted_to, ts FROM cards WHERE ticket_id = $1 AND ts <> ''`, t.ID)
		for _, person := range t.WaitingFor {
			if !slices.ContainsFunc(messages, func(m []string) bool { return o.slack.notifiedOf(person, m[0], m[1]) }) {
				o.violation("not notified", i, "%s waited for %s, whom none of its messages %q notified", t.ID, person, messages)
				break
			}
			o.counts["an awaited approver was notified"]++
		}
	}
	o.eachCall(func(i *intent, t ticket) {
		if t.State == client.Failed && t.Error.Code == outcome.PolicyTightened && t.SendState == client.SendStateNotSent && len(t.Approvers) > 0 && coverOf(i, t) == byPeople {
			o.checkToldWhy(i, t)
		}
	})
}

// checkToldWhy checks the messages about an approved call that an edit or a leaver has ended.
func (o *oracle) checkToldWhy(i *intent, t ticket) {
	if o.overlaps(lostTime, "", t.CreatedAt, *t.FinishedAt) {
		return
	}
	if strings.Contains(t.Error.Detail, "inactive") {
		o.counts["a leaver's approved call ends"]++
		for _, person := range t.Approvers {
			if !o.hasMessage(o.slack.DM(slackID(person)), i.invoice, "inactive") {
				o.violation("not told", i, "%s approved %s, and did not hear that it has ended", person, t.ID)
			}
		}
		return
	}
	o.counts["an edit ends an approved call"]++
	word := "edit"
	if strings.Contains(t.Error.Detail, "policy has changed") {
		word = "policy has changed"
	}
	if i.team.ask["batch"] == nil && !o.hasMessage(i.team.channel(), i.invoice, word) {
		o.violation("not told", i, "the card of %s does not name the edit that ended it", t.ID)
	}
}

func (o *oracle) hasMessage(channel, invoice, word string) bool {
	for _, m := range o.slack.Messages(channel) {
		if o.intentIn(m.Text) == o.intents[invoice] && strings.Contains(m.Text, word) {
			return true
		}
	}
	return false
}

// checkLeaverWarnings checks that the pending tickets of a person who was deactivated at some time warn their approvers. It
// runs before that person returns.
func (s *simulation) checkLeaverWarnings(person string, since time.Time) {
	for _, listed := range s.find(s.t.Context(), client.Filter{States: undecided, Person: person}) {
		t, err := s.read(s.t.Context(), listed.ID)
		for err == nil && t.State == client.Pending && !warnsOfLeaver(t) && time.Since(since) < leaverKnownAtLatest {
			s.pause(500 * time.Millisecond)
			t, err = s.read(s.t.Context(), listed.ID)
		}
		// A process that is stopped can miss Slack's event, and one that is cut off from Slack cannot confirm it.
		disturbed := slices.ContainsFunc([]string{kill, lostTime, restoreStop, slackOutage}, func(kind string) bool {
			return s.overlaps(kind, "", since.Add(-tolerance), time.Now())
		})
		if err != nil || t.State != client.Pending || disturbed {
			continue
		}
		s.count("an approver reads a leaver's request")
		if !warnsOfLeaver(t) {
			s.violation("not warned", s.intentIn(t.Justification), "%s has no warning that %s is deactivated: %q", t.ID, person, t.Warnings)
		}
	}
}

func warnsOfLeaver(t ticket) bool {
	return slices.ContainsFunc(t.Warnings, func(warning string) bool { return strings.Contains(warning, "inactive") })
}
