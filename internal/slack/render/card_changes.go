package render

import (
	"crypto/sha256"
	"encoding/hex"
	"regexp"
	"slices"

	"countersign/approvals"
	"countersign/internal/call/briefing"
	"countersign/internal/call/describe"
)

// CardFacts are what an open card says that can change without an event of its ticket. They are stored with the card, so
// that no decision depends on its wording.
type CardFacts struct {
	// Rendered is the hash of the rendering that the facts belong to.
	Rendered string `json:"rendered"`
	// Awaited has the Slack ids of the people and the user groups that the card mentions as awaited.
	Awaited []string `json:"awaited"`
	// People is a digest of what the card says about its approvers and its requester. It only decides on a redraw.
	People string `json:"people"`
	// Base is the upstream's address, or "" if the process that drew the card had another configuration.
	Base string `json:"base"`
	// Ownerless, Unattended and Leaver are the warnings of those names in package briefing.
	Ownerless  bool `json:"ownerless"`
	Unattended bool `json:"unattended"`
	Leaver     bool `json:"leaver,omitempty"`
	// Outlook is what the card says about today's rules.
	Outlook approvals.Outlook `json:"outlook,omitzero"`
}

// FactsOf returns the facts of the open card of a view, without a hash.
func FactsOf(v View) CardFacts {
	v = v.withStory()
	people := sha256.Sum256(encode(v.peopleBlocks()))
	facts := CardFacts{
		Awaited:    v.mentionedIDs(),
		People:     hex.EncodeToString(people[:]),
		Ownerless:  describe.IsOwnerless(v.Ticket, v.Directory),
		Unattended: v.story().Attendance.Unattended,
		Leaver:     briefing.OfLeaver(v.Ticket, v.Directory) != nil,
		Outlook:    v.Outlook,
	}
	if base, known := v.Base(); known {
		facts.Base = base
	}
	return facts
}

// mentionedIDs returns the Slack ids of those [View.deciders] for whom the card has room.
func (v View) mentionedIDs() (ids []string) {
	shown := v.deciders()
	shown = shown[:listed(shown)]
	for _, group := range v.userGroups() {
		ids = append(ids, v.Ticket.Plan.Live[group])
	}
	for _, name := range v.story().WaitingFor {
		ids = append(ids, v.Directory.SlackID(name))
	}
	return slices.DeleteFunc(ids, func(id string) bool { return !slices.Contains(shown, mention(id)) })
}

var mentionMarkup = regexp.MustCompile(`<(?:@|!subteam\^)(\w+)`)

// MentionsIn returns the Slack ids of the people and the user groups that a message's text mentions. Users' text cannot
// add any, because it is escaped.
func MentionsIn(text string) (ids []string) {
	for _, match := range mentionMarkup.FindAllStringSubmatch(text, -1) {
		ids = append(ids, match[1])
	}
	return ids
}

// ChangedSince compares the open card of a view with the facts of its earlier rendering. stale is true if the card must be
// drawn again. newcomers are the Slack ids of the people whom only the new card would mention, also through a user group.
func ChangedSince(v View, before CardFacts) (stale bool, newcomers []string) {
	v = v.withStory()
	now := FactsOf(v)
	lacksAddress := now.Base != "" && now.Base != before.Base
	warningsChanged := now.Ownerless != before.Ownerless || now.Unattended != before.Unattended || now.Leaver != before.Leaver
	return now.People != before.People || lacksAddress || warningsChanged || now.Outlook != before.Outlook, v.newcomers(now.Awaited, before.Awaited)
}

// newcomers returns the Slack ids of the people whom the mentions in now reach, and those in before do not.
func (v View) newcomers(now, before []string) []string {
	mentioned := func(id string) bool { return slices.Contains(before, id) }
	return slices.DeleteFunc(v.peopleIn(slices.DeleteFunc(slices.Clone(now), mentioned)), mentioned)
}

// ChangedSince returns the facts of a batch's message, and the people who are new since the facts in before. The facts keep
// everyone whom the batch has asked, so that each is told once. People who are asked in person hear of a call in another way.
func (b Batch) ChangedSince(before CardFacts) (now CardFacts, newcomers []string) {
	now.Awaited = slices.Clone(before.Awaited)
	for _, t := range b.Waiting() {
		v := b.viewOf(t).withStory()
		ids := v.mentionedIDs()
		for _, name := range t.AskedInPerson(v.Directory.At(v.Now)) {
			ids = slices.DeleteFunc(ids, func(id string) bool { return id == v.Directory.SlackID(name) })
		}
		newcomers = appendNew(newcomers, v.newcomers(ids, now.Awaited))
		now.Awaited = appendNew(now.Awaited, ids)
	}
	return now, newcomers
}

// NowAwaited renders the thread note for those of some Slack ids whom a call of the batch still awaits, if there are any.
func (b Batch) NowAwaited(ids []string) (m Message, ok bool) {
	waiting := b.Waiting()
	who := b.mentions(waiting, func(v View) []string {
		return v.people(slices.DeleteFunc(slices.Clone(v.story().WaitingFor), func(name string) bool { return !slices.Contains(ids, v.Directory.SlackID(name)) }))
	})
	return b.note("Approvers changed", ":bell: The approvers changed.", waiting, who), len(who) > 0
}

// peopleIn returns the Slack ids of the first awaited people who have one of ids, or are in a user group that has one.
func (v View) peopleIn(ids []string) (people []string) {
	groups := slices.DeleteFunc(v.userGroups(), func(name string) bool { return !slices.Contains(ids, v.Ticket.Plan.Live[name]) })
	members := v.dir().Members(groups)
	for _, name := range v.story().WaitingFor {
		id := v.Directory.SlackID(name)
		asMember := members[name] && id != "" && len(people) < maxPeople
		if asMember || slices.Contains(ids, id) {
			people = append(people, id)
		}
	}
	return people
}

// NowAwaited renders the thread note for people who have become able to approve, given by their Slack ids.
func NowAwaited(v View, ids []string) Message {
	who := make([]string, 0, len(ids))
	for _, id := range ids {
		who = append(who, mention(id))
	}
	text := ":bell: The approvers changed." + v.pleaseDecide(who)
	return v.threadMessage("awaited", text, "Approvers changed")
}
