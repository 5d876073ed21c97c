package render

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"countersign/internal/call/describe"
)

// ApproversSince compares an open card with kept, its earlier [Message.JSON]. stale is true if the card would now say
// something else about who has approved or who can. newcomers are the Slack ids of the people whom only the new card
// mentions as awaited.
func ApproversSince(v View, kept []byte) (stale bool, newcomers []string) {
	if !v.asking() {
		return false, nil
	}
	before, now := factsOf(kept), factsOf(Message{Blocks: v.accounted().peopleBlocks()}.JSON())
	switch before {
	case now:
		return false, nil
	case "": // the card had another layout
		return true, nil
	}
	named := awaitedIn(before)
	awaited := append(awaitedIn(now), v.inNewUserGroups(before, now)...)
	return true, slices.DeleteFunc(awaited, func(id string) bool { return slices.Contains(named, id) })
}

// inNewUserGroups returns the Slack ids of the first awaited members of the user groups that only the new facts mention.
func (v View) inNewUserGroups(before, now string) (ids []string) {
	groups := slices.DeleteFunc(v.userGroups(), func(name string) bool {
		group := mention(v.Ticket.Plan.Live[name])
		return strings.Contains(before, group) || !strings.Contains(now, group)
	})
	members := v.dir().Members(groups)
	for _, name := range v.account().WaitingFor {
		if id := v.Directory.SlackID(name); members[name] && id != "" && len(ids) < maxPeople {
			ids = append(ids, id)
		}
	}
	return ids
}

// factsOf returns what a card says about people, or "" if it says nothing. The list of those who are awaited comes last.
func factsOf(message []byte) string {
	type text struct {
		Text string `json:"text"`
	}
	var m struct {
		Blocks []struct {
			ID       string          `json:"block_id"`
			Text     text            `json:"text"`
			Elements json.RawMessage `json:"elements"`
		} `json:"blocks"`
	}
	if json.Unmarshal(message, &m) != nil {
		return ""
	}
	var facts, votes strings.Builder
	for _, b := range m.Blocks {
		var elements []text
		if b.ID == blockVotes {
			votes.WriteString(b.Text.Text)
		}
		if b.ID != blockFacts || json.Unmarshal(b.Elements, &elements) != nil {
			continue
		}
		for _, e := range elements {
			facts.WriteString(e.Text + "\n")
		}
	}
	return facts.String() + votes.String()
}

// awaitedLabel begins the list of the approvers whom a card waits for.
const awaitedLabel = "waiting for "

var personMention = regexp.MustCompile(`<@([UW][A-Z0-9]{1,30})>`)

// awaitedIn returns the Slack ids of the people whom a card's facts mention as awaited.
func awaitedIn(facts string) (ids []string) {
	at := strings.LastIndex(facts, awaitedLabel)
	if at < 0 {
		return nil
	}
	for _, match := range personMention.FindAllStringSubmatch(facts[at:], -1) {
		ids = append(ids, match[1])
	}
	return ids
}

// NowAwaited renders the thread note for people who have become able to approve, given by their Slack ids.
func NowAwaited(v View, ids []string) Message {
	who := make([]string, 0, len(ids))
	for _, id := range ids {
		who = append(who, mention(id))
	}
	text := ":bell: The approvers changed." + v.wereAsked(who)
	return v.threadMessage("awaited", text, "Approvers changed")
}

// LacksAddress reports whether the stored rendering of a card does not show the address that v has. A process with another
// configuration drew such a card.
func LacksAddress(v View, kept []byte) bool {
	subject := SubjectOf(v)
	if _, known := subject.Base(); !known {
		return false
	}
	paragraphs, err := describe.Transcript(kept)
	return err != nil || !strings.Contains(strings.Join(paragraphs, "\n"), subject.ReadableAddress(roomItem))
}
