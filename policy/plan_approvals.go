package policy

import (
	"cmp"
	"slices"
	"time"

	"countersign/approvals"
)

// combine returns the first of some rules that ask, changed so that its approval satisfies each of them. excluded are the
// people who may not decide.
func (c *Config) combine(rules []Rule, exact Rule, excluded []string, requester string) Rule {
	out, dir := rules[0], c.Directory()
	out.ExpiresIn, out.ExecuteWithin = shortestTimes(rules, exact)
	if len(rules) == 1 {
		return out
	}
	for _, r := range rules[1:] {
		out.Confirm, out.OnStale = out.Confirm.Stricter(r.Confirm), cmp.Or(out.OnStale, r.OnStale)
		out.BreakGlass = commonBreakGlass(out.BreakGlass, r.BreakGlass, dir)
	}
	kept := necessaryRules(rules, dir, c.Slack.Channel)
	out.Stages, out.Distinct = nil, approvals.DistinctStage
	for _, r := range kept {
		for _, s := range r.Stages {
			if r.Name != out.Name {
				s.Name = r.Name + ": " + s.Name
			}
			out.Stages = append(out.Stages, s)
		}
		if r.Distinct == approvals.DistinctTicket {
			out.Distinct = approvals.DistinctTicket
		}
	}
	if slices.ContainsFunc(rules, needsPasskey) {
		for i := range out.Stages {
			out.Stages[i].Assurance = approvals.AssurancePasskey
		}
	}

	// Two rules may both need the same person. That person then approves once for each.
	plan := approvals.Plan{Action: approvals.ActionApprove, Stages: out.Stages, Distinct: out.Distinct, Excluded: excluded, ExpiresIn: out.ExpiresIn}
	if len(kept) > 1 && plan.Check(dir.For(c.peopleNamed(requester)[0])) != nil {
		out.Distinct = separateVotes(out.Stages, kept)
	}
	return out
}

// shortestTimes returns the shortest expires_in and execute_within of some rules that ask. A time that each of them leaves
// to other rules comes from the exact rule.
func shortestTimes(rules []Rule, exact Rule) (expiresIn, executeWithin time.Duration) {
	for _, r := range rules {
		expires, execute := r.OwnTimes()
		expiresIn, executeWithin = shorter(expiresIn, expires), shorter(executeWithin, execute)
	}
	return cmp.Or(expiresIn, exact.ExpiresIn), cmp.Or(executeWithin, exact.ExecuteWithin)
}

// shorter returns the shorter of two times. Zero means that a time is not set.
func shorter(a, b time.Duration) time.Duration { return min(cmp.Or(a, b), cmp.Or(b, a)) }

// separateVotes lets a person vote in the stages of each rule as that rule alone would. If a rule counts a person once in
// several stages, it gives those a round of their own.
func separateVotes(stages []approvals.Stage, rules []Rule) approvals.Distinct {
	if !slices.ContainsFunc(rules, func(r Rule) bool { return len(r.Stages) > 1 && r.Distinct == approvals.DistinctTicket }) {
		return approvals.DistinctStage
	}
	at, round := 0, 1
	for _, r := range rules {
		for i := range r.Stages {
			if i == 0 || r.Distinct == approvals.DistinctStage {
				round--
			}
			stages[at].Round = round
			at++
		}
	}
	return approvals.DistinctTicket
}

func needsPasskey(r Rule) bool {
	return slices.ContainsFunc(r.Stages, func(s approvals.Stage) bool { return s.Assurance != approvals.AssuranceNone })
}

// necessaryRules leaves out each rule whose approvals another rule needs anyway. Of two equal rules it keeps the first.
// usual is the channel of the stages that name none.
func necessaryRules(rules []Rule, dir approvals.Directory, usual string) (kept []Rule) {
	replaces := func(r, other Rule) bool { return needsAsMuch(r, other, dir) && keepsChannels(r, other, usual) }
	for _, r := range rules {
		if i := slices.IndexFunc(kept, func(k Rule) bool { return replaces(k, r) }); i >= 0 {
			kept[i] = absorb(kept[i], r, usual)
			continue
		}
		var others []Rule
		for _, k := range kept {
			if replaces(r, k) {
				r = absorb(r, k, usual)
			} else {
				others = append(others, k)
			}
		}
		kept = slices.Concat(others, []Rule{r})
	}
	return kept
}

// needsAsMuch reports whether the people who complete the stages of a rule always meet the approver sets of another.
func needsAsMuch(r, other Rule, dir approvals.Directory) bool {
	stageByStage := slices.EqualFunc(r.Stages, other.Stages, func(a, b approvals.Stage) bool { return stageNeedsAsMuch(a, b, dir) })
	if stageByStage && (len(r.Stages) == 1 || r.Distinct == other.Distinct || r.Distinct == approvals.DistinctTicket) {
		return true
	}
	return approvalGap(r, other, dir) == ""
}

// stageNeedsAsMuch compares two stages before and after each escalation. The stage s must not escalate sooner.
func stageNeedsAsMuch(s, other approvals.Stage, dir approvals.Directory) bool {
	for fired := range len(s.Escalate) + 1 {
		firedInOther := 0
		for firedInOther < min(fired, len(other.Escalate)) && firesNoSooner(s.Escalate[firedInOther], other.Escalate[firedInOther]) {
			firedInOther++
		}
		if _, short := unfilled(after(s, fired).Need, after(other, firedInOther).Need, dir); short {
			return false
		}
	}
	return true
}

func firesNoSooner(t, other approvals.Tier) bool {
	return t.After >= other.After && t.OffHours == other.OffHours
}

// keepsChannels reports whether each channel that a rule names still gets a card if r stands in for it. A stage of r that
// names no channel can move to that of the matching stage.
func keepsChannels(r, left Rule, usual string) bool {
	for i, s := range left.Stages {
		posted := slices.ContainsFunc(r.Stages, func(own approvals.Stage) bool { return own.Channel == s.Channel })
		moves := len(r.Stages) == len(left.Stages) && !namesChannel(r.Stages[i], usual)
		if namesChannel(s, usual) && !posted && !moves {
			return false
		}
	}
	return true
}

func namesChannel(s approvals.Stage, usual string) bool { return s.Channel != "" && s.Channel != usual }

// absorb returns a rule whose stages also stand for those of a rule that is left out. They need its comments, end on as
// few denials, and notify and remind as it does.
func absorb(r, left Rule, usual string) Rule {
	same := sameStages(r, left)
	r.Stages = slices.Clone(r.Stages)
	for i := range r.Stages {
		s := &r.Stages[i]
		if len(r.Stages) == len(left.Stages) && !namesChannel(*s, usual) && namesChannel(left.Stages[i], usual) {
			s.Channel, s.Fallback = left.Stages[i].Channel, cmp.Or(left.Stages[i].Fallback, s.Fallback)
		}
		for j, other := range left.Stages {
			if !same || i == j {
				s.Denials, s.Comment = min(s.Denials, other.Denials), bothComments(s.Comment, other.Comment)
				s.Direct, s.Email = s.Direct || other.Direct, s.Email || other.Email
				if s.RemindEvery == 0 {
					s.RemindEvery, s.RemindBackoff, s.RemindMax = other.RemindEvery, other.RemindBackoff, other.RemindMax
				}
			}
		}
	}
	return r
}

func bothComments(a, b approvals.CommentRule) approvals.CommentRule {
	if a == b || a == approvals.CommentNever || b == approvals.CommentNever {
		return cmp.Or(a, b)
	}
	return approvals.CommentBoth
}

// commonBreakGlass returns the bypass for the people whom two rules both allow it, or nil if there are none.
func commonBreakGlass(a, b *approvals.BreakGlass, dir approvals.Directory) *approvals.BreakGlass {
	if a == nil || b == nil {
		return nil
	}
	from := slices.DeleteFunc(slices.Clone(a.From), func(name string) bool { return !slices.Contains(b.From, name) })
	named, inB := dir.Members(from), dir.Members(b.From)
	for _, person := range approvals.Names(dir.Members(a.From)) {
		if inB[person] && !named[person] {
			from = append(from, person)
		}
	}
	if len(from) == 0 {
		return nil
	}
	out := &approvals.BreakGlass{From: from, Announce: a.Announce, Assurance: cmp.Or(a.Assurance, b.Assurance), OwnCalls: a.OwnCalls && b.OwnCalls}
	out.AlsoAnnounce(b)
	return out
}
