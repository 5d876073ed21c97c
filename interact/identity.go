package interact

import (
	"context"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/internal/slack/inbound"
	"countersign/internal/slack/refusal"
	"countersign/policy"
)

// identity is the user behind an interaction, checked against Slack data that is at most 30 s old.
type identity struct {
	// config is the configuration with that data, and dir is its directory.
	config *policy.Config
	dir    approvals.Directory
	actor  approvals.Actor
	// refusal is non-nil if the user may not act at all. userText is the message for the user. If it is empty,
	// [render.Refusal] provides one.
	refusal  *approvals.Error
	userText string
	// advice follows the text of a refusal that has no userText.
	advice string
}

// lateLookupTimeout bounds the user lookup after Slack has been acknowledged.
const lateLookupTimeout = 10 * time.Second

// resolveUser identifies a Slack user. It refuses the user if Slack reports an unacceptable account, the configuration
// does not know them, or the lookup fails. Unknown users are looked up too, because their email address may match a
// person.
func (d *Desk) resolveUser(ctx context.Context, user inbound.User, bound time.Duration, need FreshNeed) identity {
	need.Users = append([]string{user.ID}, slices.DeleteFunc(need.Users, func(id string) bool { return id == user.ID })...)
	lookup, stop := context.WithTimeout(ctx, bound)
	defer stop()
	config, err := d.c.Fresh(lookup, need)
	if err != nil {
		d.c.Logger.WarnContext(ctx, "cannot look up a user in Slack", slog.String("user", user.ID), slog.Any("error", err))
		config = d.c.Policy()
	}
	w := identity{config: config, dir: config.Directory()}
	w.identify(user)
	if err != nil {
		w.refusal = &approvals.Error{Code: approvals.CodeUnchecked, Message: "the user could not be looked up in Slack"}
		w.userText = "Countersign could not look up your Slack account, so your click was not counted. Please try again."
	}
	return w
}

// identify sets the actor for a Slack user, and sets a refusal unless the user is a known person.
func (w *identity) identify(user inbound.User) {
	w.actor = approvals.Actor{Kind: approvals.ActorStranger, Name: user.ID, Via: "slack", Ref: user.TeamID + "/" + user.ID}
	facts, known := w.config.SlackUser(user.ID)
	if !known {
		facts = policy.SlackUser{}
	}
	if why := w.config.SlackRefusal(facts); why != "" {
		w.refuse(why, "Your click was not counted, because "+why+"."+accountAdvice(facts))
		return
	}
	if !workspaceMatches(w.config.Slack, user.TeamID, facts) {
		w.refuse("the user's workspace is not configured", "")
		w.advice = "Your workspace is not configured." + accountAdvice(facts)
		return
	}
	person, known := w.dir.BySlack(user.ID)
	if !known {
		w.refuse("the Slack account is not linked to a person in Countersign", "")
		w.advice = refusal.Unlisted(w.config, user.ID)
		return
	}
	w.actor.Kind, w.actor.Name = approvals.ActorPerson, person.Name
}

func (w *identity) refuse(message, say string) {
	w.refusal, w.userText = &approvals.Error{Code: approvals.CodeNotApprover, Message: message}, say
}

// workspaceMatches checks the workspace that a request names for its user. The caller has already checked, with
// SlackRefusal, that the account belongs to a configured workspace or organisation. On Enterprise Grid a request names
// any one of the user's workspaces, or the organisation, so it only has to agree with users.info.
func workspaceMatches(c policy.Slack, team string, facts policy.SlackUser) bool {
	if slices.Contains(c.TeamIDs, team) {
		return true
	}
	return team != "" && (team == facts.TeamID || team == facts.EnterpriseID || slices.Contains(facts.Teams, team))
}

var accountID = regexp.MustCompile(`^[UW][A-Z0-9]{1,30}$`)

// factsNeeded lists the Slack data that a decision on the ticket depends on: the user groups of its plan, and the users
// who already decided, whose approvals count only while they stay eligible.
func factsNeeded(t approvals.Ticket, dir approvals.Directory) FreshNeed {
	var need FreshNeed
	for _, d := range t.Decisions {
		for _, name := range []string{d.Person, d.For} {
			need.Users = append(need.Users, dir.People[name].Slack)
		}
		if _, user, ok := strings.Cut(d.Ref, "/"); ok && d.Via == "slack" {
			need.Users = append(need.Users, user)
		}
	}
	for _, id := range t.Plan.Live {
		need.Groups = append(need.Groups, id)
	}
	need.Users = slices.DeleteFunc(need.Users, func(id string) bool { return !accountID.MatchString(id) })
	slices.Sort(need.Users)
	slices.Sort(need.Groups)
	need.Users, need.Groups = slices.Compact(need.Users), slices.Compact(need.Groups)
	return need
}
