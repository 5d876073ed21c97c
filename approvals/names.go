package approvals

import (
	"slices"

	"countersign/approvals/extid"
)

// CurrentName returns the name that the person with a stored name has now. A person who is not listed is stored under their
// Slack account. Stored names never change, so that person has two if they are listed later.
func (d Directory) CurrentName(stored string) string {
	account, ok := extid.Account(stored)
	if !ok {
		return stored
	}
	if _, enrolled := d.People[stored]; enrolled {
		return stored
	}
	if p, listed := d.BySlack(account); listed {
		return p.Name
	}
	return stored
}

// Same reports whether two stored names belong to one person.
func (d Directory) Same(a, b string) bool { return a == b || d.CurrentName(a) == d.CurrentName(b) }

// StoredNames lists the names under which tickets can have a person, the given one first.
func (d Directory) StoredNames(person string) []string {
	p, out := d.People[person], []string{person}
	for _, account := range append([]string{p.Slack}, p.Accounts...) {
		if name := extid.Person(account); extid.IsPerson(name) && name != person {
			out = append(out, name)
		}
	}
	return out
}

// SlackID returns the member ID at which a person gets messages, or "".
func (d Directory) SlackID(person string) string {
	name := d.CurrentName(person)
	if account, unlisted := extid.Account(name); unlisted {
		return account
	}
	return d.People[name].Slack
}

// DisplayName returns a stored name for people to read. A person who is not listed chooses their own name in Slack, so
// it is marked and cannot pass for a listed person's.
func (d Directory) DisplayName(stored string) string {
	name := d.CurrentName(stored)
	if account, unlisted := extid.Account(name); unlisted && d.SlackNames[account] != "" {
		return d.SlackNames[account] + " (Slack)"
	}
	return name
}

// WithNames applies [Directory.DisplayName] to the names in a sentence.
func (d Directory) WithNames(text string) string {
	return extid.ReplacePeople(text, d.DisplayName)
}

// Named returns a copy of a problem whose detail is for people to read; see [Directory.WithNames]. p may be nil.
func (p *Problem) Named(dir Directory) *Problem {
	if p == nil {
		return nil
	}
	return &Problem{Code: p.Code, Detail: dir.WithNames(p.Detail), Facts: p.Facts}
}

// placeShared reports whether a delegate decided for the person whose place a decision takes.
func (t Ticket) placeShared(d Decision, dir Directory) bool {
	return slices.ContainsFunc(t.Decisions, func(other Decision) bool { return other.For != "" && dir.Same(other.For, d.principal()) })
}

// Named returns the event for people to read: with [Directory.WithNames] in the texts that Countersign wrote.
func (e Event) Named(dir Directory) Event {
	e.Data.Problem = e.Data.Problem.Named(dir)
	if e.Data.Refusal != nil {
		refusal := *e.Data.Refusal
		refusal.Message = dir.WithNames(refusal.Message)
		e.Data.Refusal = &refusal
	}
	typed := []EventType{EventDenied, EventCancelled, EventCancelRequested, EventResolved, EventChecked, EventReported, EventShredded}
	if !slices.Contains(typed, e.Type) {
		e.Data.Reason = dir.WithNames(e.Data.Reason)
	}
	return e
}
