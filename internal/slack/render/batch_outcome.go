package render

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/internal/call/amounts"
	"countersign/internal/text/plural"
)

// maxNamedFailures is how many calls a batch's message names if more than maxPreviewed did not succeed.
const maxNamedFailures = 15

// maxCauses is how many edits or changes of staff a batch's message names.
const maxCauses = 2

// callOutcome groups the calls of a batch. Those that need attention come first.
type callOutcome int

const (
	callInDoubt callOutcome = iota
	callFailedWithEffect
	callFailed
	callNotSent
	callUnfinished
	callSucceeded
)

func outcomeOf(t approvals.Ticket) callOutcome {
	switch effect := story.FinalEffect(t); {
	case !t.Done():
		return callUnfinished
	case story.Succeeded(t):
		return callSucceeded
	case effect == story.TookEffect:
		return callFailedWithEffect
	case effect == story.EffectUnknown:
		return callInDoubt
	case t.State == approvals.Failed, t.State == approvals.Succeeded: // a finding has disproved that success
		return callFailed
	}
	return callNotSent
}

// failuresFirst sorts tickets by their outcome, and then by their amount. named is how many of them a message names.
func failuresFirst(tickets []approvals.Ticket) (sorted []approvals.Ticket, named int) {
	sorted = slices.Clone(tickets)
	amounts.Sort(sorted)
	slices.SortStableFunc(sorted, func(a, b approvals.Ticket) int { return cmp.Compare(outcomeOf(a), outcomeOf(b)) })
	for _, t := range sorted {
		if outcomeOf(t) <= callFailed {
			named++
		}
	}
	return sorted, min(max(named, maxPreviewed), maxNamedFailures, len(sorted))
}

// totalsByOutcome returns a line of totals for each outcome that occurs, so that no total mixes paid and unpaid calls.
func totalsByOutcome(tickets []approvals.Ticket) string {
	if !slices.ContainsFunc(tickets, approvals.Ticket.Done) {
		return totals("Total", tickets)
	}
	groups := make(map[callOutcome][]approvals.Ticket)
	for _, t := range tickets {
		groups[outcomeOf(t)] = append(groups[outcomeOf(t)], t)
	}
	effective := "Total that succeeded"
	if len(groups[callFailedWithEffect]) > 0 {
		effective += " or took effect"
	}
	lines := []string{
		totals(effective, slices.Concat(groups[callSucceeded], groups[callFailedWithEffect])),
		totals("In doubt", groups[callInDoubt]),
		totals("Without effect", slices.Concat(groups[callFailed], groups[callNotSent])),
		totals("Not finished", groups[callUnfinished]),
	}
	return strings.Join(slices.DeleteFunc(lines, func(line string) bool { return line == "" }), "\n")
}

// outcomes counts the tickets that are past the stage by their state, and names who decided or ended them.
func (b Batch) outcomes() string {
	counts, people := make(map[string]int), make(map[string][]string)
	var causes []string
	for _, t := range b.Tickets {
		v := b.viewOf(t).withStory()
		if why := v.whyStopped(); why != "" {
			causes = appendNew(causes, []string{why})
		}
		if !v.asking() {
			counts[v.title()]++
		}
		people["Approvals"] = appendNew(people["Approvals"], v.approversOf(v.Stage))
		people["Denials"] = appendNew(people["Denials"], v.deniers(v.Stage))
		switch end := v.story().End; {
		case end == nil:
		case end.Resolved:
			people["Resolved"] = appendNew(people["Resolved"], v.people(end.People))
		case t.State == approvals.Cancelled && slices.ContainsFunc(end.People, t.StopsIt):
			people["Stopped"] = appendNew(people["Stopped"], v.people(end.People))
		case t.State == approvals.Cancelled:
			people["Cancelled"] = appendNew(people["Cancelled"], v.people(end.People))
		}
	}
	var parts []string
	for _, state := range slices.Sorted(maps.Keys(counts)) {
		parts = append(parts, fmt.Sprintf("%s: *%s*", state, plural.Number(counts[state])))
	}
	for _, what := range []string{"Approvals", "Denials", "Stopped", "Cancelled", "Resolved"} {
		if len(people[what]) > 0 {
			parts = append(parts, what+" by "+list(people[what], " and "))
		}
	}
	lines := []string{strings.Join(parts, " · ")}
	return strings.Join(append(lines, causes[:min(len(causes), maxCauses)]...), "\n")
}

// Outcome renders one direct message to a requester about tickets that have finished.
func (b Batch) Outcome() Message { return b.toRequester("Finished") }

// BatchFindings renders one direct message to a requester about tickets that have got a finding.
func BatchFindings(b Batch) Message { return b.toRequester("Checked by an operator") }

func (b Batch) toRequester(title string) Message {
	tickets, named := failuresFirst(b.Tickets)
	m := b.heading(title, totalsByOutcome(tickets), tickets, named)
	m.Blocks = append(m.Blocks, section(blockOutcome, b.outcomes()))
	if slices.ContainsFunc(tickets, story.AwaitsFinding) {
		m.Blocks = append(m.Blocks, section(blockWarnings, "*Do not repeat a call in doubt* until an operator has checked it. You will get a message then."))
	}
	var links []string
	for _, t := range tickets[:min(named, maxPreviewed)] {
		links = append(links, b.First.otherLink(t.ID))
	}
	m.Blocks = append(m.Blocks, contextLine(blockFacts, b.facts(nil)+" · "+strings.Join(links, " · ")))
	return m
}
