package slack

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"time"

	"countersign/api/actions/refusal"
	"countersign/approvals"
	"countersign/approvals/extid"
	"countersign/internal/slack/inbound"
	"countersign/internal/slack/render"
	"countersign/internal/slack/webapi"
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

// errLookupPending means that Slack has not provided the data that a request depends on. The request stays stored and
// is tried again.
var errLookupPending = errors.New("the lookup of the user is not complete")

// resolveUser sets the identity of the interaction's user. It refuses the user if Slack reports an unacceptable account
// or the configuration does not know them. Unknown users are looked up too, because their email address may match a
// person.
//
// If the lookup fails, it returns errLookupPending. It refuses the user instead if no later attempt can succeed.
func (d *Desk) resolveUser(ctx context.Context, in *interaction, need FreshNeed) error {
	user := in.User
	need.Users = append([]string{user.ID}, slices.DeleteFunc(need.Users, func(id string) bool { return id == user.ID })...)
	lookup, stop := context.WithTimeout(ctx, d.lookupTimeout(in))
	defer stop()
	config, err := d.c.Fresh(lookup, need)
	if err != nil {
		d.c.Logger.WarnContext(ctx, "cannot look up a user in Slack", slog.String("user", user.ID), slog.Any("error", err))
		config = d.c.Policy()
	}
	in.identity = identity{config: config, dir: config.Directory()}
	in.identify(user, in.ticket)
	in.admitRequester()
	if err := in.dir.Register.Check(in.actor.Name, extid.Person(user.ID)); err != nil {
		return errors.Join(errLookupPending, err)
	}
	// A denial counts on the last known data, because an approval could overtake it while it waits. Its user was checked
	// when the dialog opened, and a denial sends nothing.
	if err == nil || (in.denies() && in.refusal == nil) {
		return nil
	}
	if !in.lastAttempt && mayRecover(err) {
		return errLookupPending
	}
	in.refusal = &approvals.Error{Code: approvals.CodeUnchecked, Message: "the user could not be looked up in Slack"}
	in.userText = "Countersign could not look up your Slack account, so your click was not counted. Please try again."
	if webapi.RefusesToken(err) {
		in.userText = "Slack refuses Countersign's token, so your click was not counted. An operator must replace the token. " +
			"Until then, decide in the console or from a shell."
	}
	return nil
}

// mayRecover reports whether a failed lookup may succeed later without an operator's help.
func mayRecover(err error) bool {
	failure, fromSlack := errors.AsType[*webapi.Error](err)
	return !fromSlack || (failure.Class != webapi.App && failure.Class != webapi.Permanent)
}

// identify sets the actor for a Slack user, and sets a refusal unless the user is a known person. t may be zero.
func (id *identity) identify(user inbound.User, t approvals.Ticket) {
	id.actor = approvals.Actor{Kind: approvals.ActorStranger, Name: user.ID, Via: "slack", Ref: user.TeamID + "/" + user.ID}
	facts, known := id.config.SlackUser(user.ID)
	if !known {
		facts = policy.SlackUser{}
	}
	if why := id.config.SlackRefusal(facts); why != "" {
		id.refuse(why, "Your click was not counted, because "+why+"."+accountAdvice(facts))
		return
	}
	if !workspaceMatches(id.config.Slack, user.TeamID, facts) {
		id.refuse("the user's workspace is not configured", "")
		id.advice = "Your workspace is not configured." + accountAdvice(facts)
		return
	}
	person, known := id.dir.BySlack(user.ID)
	if !known {
		id.refuse("the Slack account is not linked to a person in Countersign", "")
		id.advice = cmp.Or(unconfirmedAdvice(id.config, facts), refusal.Unlisted(id.config, user.ID, t))
		return
	}
	id.actor.Kind, id.actor.Name = approvals.ActorPerson, person.Name
}

// admitRequester lets a requester who is known only as a Slack account answer a question, or withdraw their request.
// If they click Change or Ask again, they learn that the form is no longer for them.
func (in *interaction) admitRequester() {
	name, action := extid.Person(in.User.ID), in.action()
	if in.refusal == nil || !slices.Contains([]string{render.ActionAnswer, render.ActionStop, render.ActionChange, render.ActionAgain}, action) {
		return
	}
	if in.ticket.UnlistedRequester(in.dir) == name && mayRequest(in.config, in.User.TeamID, in.User.ID) {
		in.actor.Kind, in.actor.Name = approvals.ActorPerson, name
		in.refusal, in.userText, in.advice = nil, "", ""
	}
}

// mayRequest reports whether an account that belongs to no person can have requests: through a caller with requesters:
// slack, or through a form whose group it has left since.
func mayRequest(c *policy.Config, team, user string) bool {
	facts, _ := c.SlackUser(user) // an unknown user gets the zero value, which is refused
	admitted := len(c.Directory().SlackRequesters) > 0 || len(c.Forms) > 0
	return admitted && c.RequesterRefusal(facts) == "" && workspaceMatches(c.Slack, team, facts)
}

func (id *identity) refuse(message, say string) {
	id.refusal, id.userText = &approvals.Error{Code: approvals.CodeNotApprover, Message: message}, say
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
func factsNeeded(t approvals.Ticket, config *policy.Config) FreshNeed {
	dir := config.Directory()
	need := FreshNeed{Groups: config.TeamsOf(t)}
	if id, unlisted := extid.Account(t.OnBehalfOf); unlisted { // it may share its mailbox with an approver's account
		need.Users = append(need.Users, id)
	}
	for _, d := range t.Decisions {
		for _, name := range []string{d.Person, d.For} {
			need.Users = append(need.Users, dir.SlackID(name))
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
