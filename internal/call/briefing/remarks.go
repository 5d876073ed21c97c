package briefing

import (
	"slices"

	"countersign/approvals"
	"countersign/approvals/story"
)

// remarks returns what people decided, asked and answered, the most important first. The hash of a list's row covers their
// words.
func remarks(f Facts) (b Briefing) {
	t := f.Ticket
	var votes Briefing
	for _, vote := range f.Story.Votes {
		if vote.Verdict == approvals.GlassBroken {
			b = append(b, remark(Decision, vote.Person, "", voted(vote), vote.Comment))
		} else {
			votes = append(votes, remark(Decision, vote.Person, vote.For, voted(vote), vote.Comment))
		}
	}
	if q := t.Question; q != nil {
		b = append(b, remark(Question, q.Person, "", " asks", q.Text))
	}
	for _, q := range slices.Backward(f.Answered) {
		if q.Answer == "" {
			b = append(b, remark(Asked, q.Person, "", " asked, and got no answer", q.Text))
			continue
		}
		b = append(b, remark(Asked, q.Person, "", " asked", q.Text),
			Item{Kind: Answer, Words: []Span{plain("Answer (the call is unchanged): ")}, Quote: q.Answer})
	}
	b = append(b, votes...)
	if t.Plan.Action != approvals.ActionDeny && t.Plan.Reason != "" { // otherwise it is the reason of a denial
		b = append(b, Item{Kind: AddedRules, Words: []Span{plain("More than one rule applies: ")}, Quote: t.Plan.Reason})
	}
	return b
}

func voted(vote story.Vote) string {
	switch {
	case vote.Verdict == approvals.Deny:
		return " denied"
	case vote.Verdict == approvals.GlassBroken && vote.Counts:
		return " could not wait"
	case vote.Verdict == approvals.GlassBroken:
		return " broke the glass, which no longer counts"
	case !vote.Counts:
		return " approved, which no longer counts"
	}
	return " approved"
}

// remark says what a person did, and quotes them. place is the one whom a delegate stood in for, or "".
func remark(kind Kind, person, place, did, quote string) Item {
	words := []Span{{Style: Person, Text: person}}
	if place != "" {
		words = append(words, plain(" for "), Span{Style: Person, Text: place})
	}
	if quote == "" {
		return say(kind, append(words, plain(did+"."))...)
	}
	return Item{Kind: kind, Words: append(words, plain(did+": ")), Quote: quote}
}
