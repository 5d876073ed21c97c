package notify

import (
	"encoding/json"

	"countersign/db/slackstate"
	"countersign/internal/slack/render"
)

// shown returns the record of a message that Slack has confirmed. hash is that of its stored rendering, or "".
func (out Outgoing) shown(channel, ts, hash string) slackstate.Shown {
	at := slackstate.Shown{Channel: channel, TS: ts, Version: out.Version, Rendered: hash}
	if out.facts != nil && hash != "" {
		facts := *out.facts
		facts.Rendered = hash
		raw, _ := json.Marshal(facts) // strings and booleans always encode
		at.Facts = string(raw)
	}
	return at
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
