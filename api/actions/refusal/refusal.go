// Package refusal explains why a person may not decide on a ticket, and who can change that. Slack, the console and the
// API show the same explanations. They are plain text, and are not part of the audit log.
package refusal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/approvals/extid"
	"countersign/approvals/story"
	"countersign/internal/call/describe"
	"countersign/policy"
)

// maxNamed bounds the operators and the groups that one explanation names.
const maxNamed = 3

const (
	joinedLate  = "You became an approver after this request was submitted. "
	submitAgain = "The requester can submit it again."
)

// OnCallCheck refreshes the PagerDuty schedules that a person's decision on a ticket depends on, and returns the
// configuration with the result. After an error, the decision must not be counted.
type OnCallCheck = func(ctx context.Context, t approvals.Ticket, person string) (*policy.Config, error)

// Unchecked returns the message for a failed [OnCallCheck].
func Unchecked(c *policy.Config) string {
	cause := "PagerDuty did not say who is on call"
	if len(c.Schedules()) == 0 {
		cause = "the database did not say who is away"
	}
	return cause + ", so the decision was not counted; try again, and if it keeps failing ask an operator to run countersign doctor"
}

// MayTakeBack reports whether a person has approved a call that they can still stop.
func MayTakeBack(c *policy.Config, t approvals.Ticket, person string) bool {
	return (t.State.Open() || t.AwaitsSend()) && t.ApprovedBy(person, c.Directory()) && c.MayCancel(person, t)
}

// AfterLapse is the advice for a refusal of which [NoOneCanDecide] is true.
const AfterLapse = "An approval no longer counts, and too few approvers are left, so " + story.AskAgain

// NoOneCanDecide reports whether a person was refused on a ticket that a lapse has left without enough approvers.
func NoOneCanDecide(t approvals.Ticket, code approvals.Code) bool {
	ofThePerson := []approvals.Code{
		approvals.CodeNotApprover, approvals.CodeAlreadyDecided, approvals.CodeAway, approvals.CodeSelfApproval, approvals.CodeNotNeeded, approvals.CodeStale,
	}
	return story.NeedsNewRequest(t) && slices.Contains(ofThePerson, code)
}

// Explain adds [Advice] to a refusal with the code not_approver, and tells an approver who now denies how to stop the call.
// It adds [AfterLapse] where that applies, and returns any other error unchanged.
func Explain(err error, c *policy.Config, t approvals.Ticket, d approvals.Decision) error {
	refused, ok := errors.AsType[*approvals.Error](err)
	if ok && refused.Code == approvals.CodeAlreadyDecided && d.Verdict == approvals.Deny && MayTakeBack(c, t, d.Person) {
		return &approvals.Error{Code: refused.Code, Message: refused.Message + ". To take your approval back, cancel the call"}
	}
	if ok && NoOneCanDecide(t, refused.Code) {
		return &approvals.Error{Code: refused.Code, Message: refused.Message + ". " + AfterLapse}
	}
	if !ok || refused.Code != approvals.CodeNotApprover {
		return err
	}
	advice := Advice(c, t, d.Person, d.Verdict == approvals.GlassBroken)
	if advice == "" {
		return err
	}
	if advice == joinedLate+submitAgain { // the refusal has the first sentence
		advice = submitAgain
	}
	return &approvals.Error{Code: refused.Code, Message: refused.Message + ". " + strings.TrimSuffix(advice, ".")}
}

// Advice says why a person is not an approver of the current stage, or may not break the glass.
func Advice(c *policy.Config, t approvals.Ticket, person string, breakGlass bool) string {
	dir, asked := c.Directory(), askedNames(c, t, breakGlass)
	renamed := story.LostByRename(t, dir, person)
	switch {
	case dir.Inactive[person] != "":
		return "You are inactive, because " + dir.Inactive[person] + ". Ask a Slack admin to restore your main account, or ask " +
			Operator(c) + " to configure another one."
	case t.Directory(dir).Members(asked)[person]:
		return ""
	case renamed != "":
		return describe.Capital(renamed) + ". " + submitAgain
	case dir.For(t.OnBehalfOf).Members(asked)[person]:
		return joinedLate + submitAgain
	}
	var asDelegate string
	for _, member := range approvals.Names(t.Directory(dir).Members(asked)) {
		isDelegate := dir.Away[member].Delegate == person || dir.Delegates[member] == person
		switch {
		case !isDelegate || breakGlass:
		case t.ApprovedBy(member, dir):
			return "You can decide as a delegate only where that approver's vote is unused."
		case c.Requester(member, t):
			return "You are the delegate of " + dir.DisplayName(member) + ", who counts as the requester and so has no vote."
		case dir.Delegates[member] == person:
			asDelegate = "You decide for " + dir.DisplayName(member) + " only while they are away and you are not. "
		}
	}
	if later, ok := laterStage(t, t.Directory(dir), person); ok && !breakGlass {
		return fmt.Sprintf("You can decide in stage %d (%s), when the earlier stages are complete.", later+1, t.Plan.Stages[later].Name)
	}
	return asDelegate + notInAny(c, asked, person)
}

// notInAny is [notIn] for the first few names.
func notInAny(c *policy.Config, asked []string, person string) string {
	if why := onlyUnlisted(c, asked, c.Directory().People[person].Slack); why != "" {
		return why
	}
	var reasons []string
	for _, name := range asked {
		if reason := notIn(c, name, person); !slices.Contains(reasons, reason) && len(reasons) < maxNamed {
			reasons = append(reasons, reason)
		}
	}
	return strings.Join(reasons, " ")
}

// onlyUnlisted explains that an account is in an asked user group that does not enroll, or returns "". Joining another group
// is then not the remedy.
func onlyUnlisted(c *policy.Config, asked []string, id string) string {
	for _, g := range c.Groups {
		if !g.Enroll && slices.Contains(asked, g.Name) && slices.Contains(c.SlackGroup(g.SlackUsergroup).Members, id) {
			return notInUserGroup(c, g, approvals.Person{Slack: id})
		}
	}
	return ""
}

// NeverAsked says why a person can decide on no call. It returns "" if they may decide on some.
func NeverAsked(c *policy.Config, person string) string {
	rules := slices.Clone(c.Rules)
	for _, run := range c.Runs {
		rules = append(rules, run.Rule)
	}
	var asked []string
	ownsAll := false
	for _, r := range rules {
		names := approvals.Plan{Stages: r.Stages, BreakGlass: r.BreakGlass}.Asks()
		asked = append(asked, names...)
		if slices.Contains(names, approvals.RequestersManager) || c.Directory().Members(names)[person] {
			if hasOtherCaller(c, r, person) {
				return ""
			}
			ownsAll = true
		}
	}
	if ownsAll {
		return "You own each caller whose calls you are asked about, so you count as the requester of those calls."
	}
	return strings.TrimSpace("No rule asks you for a decision. " + notInAny(c, asked, person))
}

// hasOtherCaller reports whether a rule can match a caller for whom a person does not count as the requester.
func hasOtherCaller(c *policy.Config, r policy.Rule, person string) bool {
	return slices.ContainsFunc(c.CallersOf(r), func(caller policy.Caller) bool {
		return caller.Person != person && !slices.Contains(c.Directory().Owners[caller.Name], person)
	})
}

// laterStage returns the first stage after the current one that names a person.
func laterStage(t approvals.Ticket, dir approvals.Directory, person string) (int, bool) {
	for i := t.Stage + 1; i < len(t.Plan.Stages); i++ {
		for _, set := range t.Plan.Stages[i].Need {
			if dir.Members(set.From)[person] {
				return i, true
			}
		}
	}
	return 0, false
}

func askedNames(c *policy.Config, t approvals.Ticket, breakGlass bool) (names []string) {
	if !breakGlass {
		stage, _ := story.OfDecisions(t, c.Directory()).Current()
		for _, set := range stage.Sets {
			names = append(names, set.From...)
		}
	} else if t.Plan.BreakGlass != nil {
		names = t.Plan.BreakGlass.From
	}
	return names
}

// notIn says why a person is not among those whom a name stands for.
func notIn(c *policy.Config, name, person string) string {
	i := slices.IndexFunc(c.Groups, func(g policy.Group) bool { return g.Name == name })
	if name == approvals.RequestersManager {
		return "You are not the requester's manager."
	}
	if i < 0 {
		return "The rule names other people; " + Operator(c) + " can change it."
	}
	switch g := c.Groups[i]; {
	case g.PagerDutySchedule != "":
		return notOnCall(c, g, c.Directory().People[person])
	case g.SlackUsergroup != "":
		return notInUserGroup(c, g, c.Directory().People[person])
	}
	return fmt.Sprintf("You are not in the group %s; %s can add you for future requests.", name, Operator(c))
}

func notOnCall(c *policy.Config, g policy.Group, p approvals.Person) string {
	if p.Email == "" {
		return fmt.Sprintf("Countersign has no e-mail address for you, so it cannot find you in the PagerDuty schedule %s; %s can add it under people.",
			g.PagerDutySchedule, Operator(c))
	}
	return fmt.Sprintf("Your address %s is not on call in the PagerDuty schedule %s (group %s); a manager of that schedule can add an override.",
		p.Email, g.PagerDutySchedule, g.Name)
}

func notInUserGroup(c *policy.Config, g policy.Group, p approvals.Person) string {
	facts := c.SlackGroup(g.SlackUsergroup)
	label := g.SlackUsergroup
	if facts.Handle != "" {
		label = "@" + facts.Handle
	}
	own := slices.IndexFunc(facts.Members, func(id string) bool { return p.Slack == "" && c.ListedByAddress(id) == p.Name })
	switch {
	case facts.ID == "":
		return fmt.Sprintf("Slack has not listed the members of the user group %s yet; try again, or tell %s.", label, Operator(c))
	case facts.Disabled:
		return fmt.Sprintf("The Slack user group %s is disabled or does not exist; a Slack admin can enable it.", label)
	case own >= 0:
		return fmt.Sprintf("Your entry under people has no member ID, so you do not count in the user group %s; %s can add slack: %s to it.", label, Operator(c), facts.Members[own])
	case p.Slack == "":
		return fmt.Sprintf("Countersign knows no Slack account of yours, so it cannot find you in the user group %s; %s can add it under people.", label, Operator(c))
	case slices.Contains(facts.Members, p.Slack) && g.Enroll:
		return fmt.Sprintf("You are in the Slack user group %s, but do not count for this request; %s can run countersign doctor to see why.", label, Operator(c))
	case slices.Contains(facts.Members, p.Slack):
		return fmt.Sprintf("The Slack user group %s counts only accounts that are listed under people; %s can add yours (%s), or set enroll: true for the group %s.",
			label, Operator(c), p.Slack, g.Name)
	}
	return fmt.Sprintf("You are not in the Slack user group %s; a Slack admin or a manager of that group can add you.", label)
}

// Unlisted says why a full member of the workspace is not a person in Countersign. t is the ticket that they acted on, or
// the zero value. Only the groups that it asks are named.
func Unlisted(c *policy.Config, id string, t approvals.Ticket) string {
	if person := c.ListedByAddress(id); person != "" {
		return fmt.Sprintf("The entry of %s under people has your e-mail address, but no member ID. If it is yours, %s can add slack: %s to it.", person, Operator(c), id)
	}
	if why := c.EnrollRefusal(id); why != "" {
		return why + "."
	}
	if why := onlyUnlisted(c, t.Plan.Asks(), id); why != "" {
		return why
	}
	var groups []string
	for _, g := range c.Groups {
		relevant := t.ID == "" || slices.Contains(t.Plan.Asks(), g.Name)
		if g.Enroll && relevant && len(groups) < maxNamed {
			groups = append(groups, notInUserGroup(c, g, approvals.Person{Slack: id}))
		}
	}
	if len(groups) > 0 {
		return strings.Join(groups, " ")
	}
	return fmt.Sprintf("Your Slack account %s is not listed under people; %s can add it.", id, Operator(c))
}

// Operator returns a phrase for an operator, with a few of their names.
func Operator(c *policy.Config) string {
	names := c.ReachableOperators()
	if len(names) == 0 {
		return "a Countersign operator"
	}
	names = names[:min(len(names), maxNamed)]
	for i, name := range names {
		if id, enrolled := extid.Account(name); enrolled {
			u, _ := c.SlackUser(id)
			names[i] = cmp.Or(u.Name, name)
		}
	}
	return "a Countersign operator (" + strings.Join(names, ", ") + ")"
}
