package notify

import (
	"encoding/json"

	"countersign/approvals"
	"countersign/db/slackstate"
	"countersign/internal/slack/render"
	"countersign/policy"
)

// shown returns the record of a message that Slack has confirmed. hash is that of its stored rendering, or "".
func (out Outgoing) shown(channel, ts, hash string) slackstate.Shown {
	at := slackstate.Shown{Channel: channel, TS: ts, Version: out.Version, Rendered: hash}
	if out.facts != nil && (hash != "" || out.batch != nil) {
		facts := *out.facts
		facts.Rendered = hash
		raw, _ := json.Marshal(facts) // strings and booleans always encode
		at.Facts = string(raw)
	}
	return at
}

// factsIn returns the facts of a message that a search has found. Only its mentions are known. It returns "" if it has none.
func factsIn(text string) string {
	ids := render.MentionsIn(text)
	if len(ids) == 0 {
		return ""
	}
	raw, _ := json.Marshal(render.CardFacts{Awaited: ids}) // strings and booleans always encode
	return string(raw)
}

// outlook returns what a card says about today's rules. A process with an outdated configuration repeats what the card has
// said, so that the card does not flap.
func (p *Planner) outlook(config *policy.Config, t approvals.Ticket, card slackstate.Card) approvals.Outlook {
	var before render.CardFacts
	if t.Waits() && p.store.Outdated(config.Digest) && json.Unmarshal([]byte(card.Facts), &before) == nil {
		return before.Outlook
	}
	return config.Outlook(t, p.c.Now())
}

// compareCard is [render.ChangedSince] for a posted card. A card without the facts of its rendering is drawn again. It
// has no newcomers, because it is not known whom it mentions.
func compareCard(v render.View, card slackstate.Card) (stale bool, newcomers []string) {
	var before render.CardFacts
	if json.Unmarshal([]byte(card.Facts), &before) != nil || before.Rendered != card.Rendered {
		return true, nil
	}
	return render.ChangedSince(v, before)
}
