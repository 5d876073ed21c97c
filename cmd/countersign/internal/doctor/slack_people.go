package doctor

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/approvals/extid"
	"countersign/internal/slack/webapi"
	"countersign/internal/text/plural"
	"countersign/policy"
)

var slackAccount = regexp.MustCompile(`^[UW][A-Z0-9]{1,31}$`)

// peopleEvery is the number of people between two progress lines.
const peopleEvery = 25

// checkPeople looks up the Slack accounts of all configured people.
func (x *slackChecker) checkPeople(ctx context.Context) {
	fine := 0
	var without []string
	for i, p := range x.config.People {
		if i%peopleEvery == 0 {
			x.progress(fmt.Sprintf("checking people: %d of %d", i, len(x.config.People)))
		}
		if ctx.Err() != nil {
			x.fail(fmt.Sprintf("timed out before checking %s of %d", plural.Count(len(x.config.People)-i, "person", "people"), len(x.config.People)), "try again")
			return
		}
		accounts := accountsOf(p)
		switch {
		case len(accounts) > 0:
			bad := 0
			for _, id := range accounts {
				if !x.checkAccount(ctx, p, id) {
					bad++
				}
			}
			if bad == 0 {
				x.checkSameOwner(ctx, p, accounts)
				fine++
			}
		case x.config.Slack.MatchEmail && p.Email != "":
			if x.checkEmail(ctx, p) {
				fine++
			}
		default:
			without = append(without, p.Name)
		}
	}
	if fine > 0 {
		x.ok(plural.Count(fine, "person", "people") + " found and active in the workspace")
	}
	if len(without) > 0 {
		x.ok(plural.Count(len(without), "person has", "people have") + " no Slack account in the configuration, and cannot decide in Slack without linking one: " +
			strings.Join(without, ", "))
	}
}

// checkDelegates looks up the member IDs that are keys of delegates. Loading the configuration checks the names.
func (x *slackChecker) checkDelegates(ctx context.Context) {
	dir := x.config.Directory()
	for _, key := range slices.Sorted(maps.Keys(x.config.Delegates)) {
		_, isName := dir.People[key]
		if _, isListed := dir.BySlack(key); !isName && !isListed {
			x.checkAccount(ctx, approvals.Person{Name: "an account under delegates"}, key)
		}
	}
}

// checkAccount looks up one account and reports whether it is usable.
func (x *slackChecker) checkAccount(ctx context.Context, p approvals.Person, id string) bool {
	what := fmt.Sprintf("%s (%s)", p.Name, id)
	got, err := x.user(ctx, id)
	switch {
	case isUnknownUser(err):
		x.fail(what+" does not exist", "correct the member id: profile, three dots, Copy member ID")
		return false
	case err != nil:
		x.fail(what+": "+err.Error(), remedy(err, "try again"))
		return false
	}
	return x.reportAccount(what, x.remember(got))
}

// checkSameOwner warns if a person's address is that of another Slack user than their member IDs. Without the scope to read
// addresses, it checks nothing.
func (x *slackChecker) checkSameOwner(ctx context.Context, p approvals.Person, accounts []string) {
	agrees := func(id string) bool { return x.users[id].Email == "" || strings.EqualFold(x.users[id].Email, p.Email) }
	if p.Email == "" || slices.ContainsFunc(accounts, agrees) {
		return
	}
	other, err := webapi.Await(ctx, x.progress, func() (webapi.UserFacts, error) { return x.client.UserByEmail(ctx, p.Email) })
	if err == nil && !slices.Contains(accounts, other.ID) {
		x.warn(fmt.Sprintf("the member ID and the address of %s belong to different people in Slack: %s is %s, and %s is %s (%s)",
			p.Name, p.Slack, x.users[p.Slack].Name, p.Email, other.Name, other.ID), "correct the entry, or list both member IDs if they are one human's")
	}
}

// checkEmail reports whether a person can be matched to a Slack account by e-mail address.
func (x *slackChecker) checkEmail(ctx context.Context, p approvals.Person) bool {
	what := fmt.Sprintf("%s (%s)", p.Name, p.Email)
	got, err := webapi.Await(ctx, x.progress, func() (webapi.UserFacts, error) { return x.client.UserByEmail(ctx, p.Email) })
	_, domain, _ := strings.Cut(p.Email, "@")
	switch {
	case errorCode(err) == "users_not_found":
		x.warn(what+": no Slack user has that address", "they cannot be notified in Slack; correct the address, or set slack to their member id")
		return false
	case err != nil:
		x.fail(what+": "+err.Error(), remedy(err, "try again"))
		return false
	case !slices.Contains(x.config.Slack.EmailDomains, strings.ToLower(domain)):
		x.fail(what+" is not in slack.email_domains", "the address is not used for matching; add the domain, or set slack to their member id")
		return false
	case !got.EmailConfirmed:
		x.fail(what+" is not confirmed in Slack", "they cannot decide in Slack. Single sign-on can leave an address unconfirmed, so set slack: "+got.ID+" after checking that this is their account")
		return false
	}
	if !x.reportAccount(fmt.Sprintf("%s, %s", what, got.ID), x.remember(got)) {
		return false
	}
	if x.config.With(x.facts).Directory().People[p.Name].Slack != got.ID {
		x.fail(what+" is not matched to "+got.ID+", because the address or the account is not theirs alone", "set slack to their member id")
		return false
	}
	return true
}

// reportAccount reports whether an account may act, and adds a finding if not.
func (x *slackChecker) reportAccount(what string, u policy.SlackUser) bool {
	why := x.config.SlackRefusal(u)
	switch {
	case why == "":
		return true
	case u.Deleted:
		x.warn(what+": "+why, "this account cannot decide; remove it from the configuration")
	default:
		x.fail(what+": "+why, "this account cannot decide; give the id of a full member of the workspace")
	}
	return false
}

// remember stores an account for checkQuorums.
func (x *slackChecker) remember(u webapi.UserFacts) policy.SlackUser {
	out := policy.SlackUser{
		ID: u.ID, TeamID: u.TeamID, EnterpriseID: u.EnterpriseID, Teams: u.Teams, Name: u.Name, Email: u.Email, EmailConfirmed: u.EmailConfirmed,
		Deleted: u.Deleted, Bot: u.Bot, Guest: u.Guest, Stranger: u.Stranger, Invited: u.Invited, ReadAt: x.opts.Now(),
	}
	x.facts.Users[u.ID] = out
	return out
}

// checkQuorums counts the known members of each user group, and checks that the rules which use it can reach their
// quorum.
func (x *slackChecker) checkQuorums() {
	with := x.config.With(x.facts)
	dir := with.Directory()
	for _, g := range with.Groups {
		facts, known := x.facts.Groups[g.SlackUsergroup]
		if g.SlackUsergroup == "" || !known || facts.Disabled || len(facts.Members) == 0 {
			continue
		}
		if usesForms(with, g.Name) {
			x.reportFormGroup(dir, g)
		} else if !hasRights(with, g.Name) {
			x.reportTeam(g)
		}
		if !hasRights(with, g.Name) {
			continue
		}
		members := approvals.Names(dir.Members([]string{g.Name}))
		if g.Enroll {
			x.reportEnrolled(with, g, len(members))
			continue
		}
		what := fmt.Sprintf("group %s (@%s): %s in Slack, %d of them in the configuration", g.Name, facts.Handle, plural.Count(len(facts.Members), "person", "people"), len(members))
		if len(members) < len(facts.Members) {
			x.warn(what, "the others cannot decide: add them to people with their member id")
		} else {
			x.ok(what)
		}
		x.reportSkipped(with, g)
	}
	x.checkManagers(dir)
	for _, r := range rulesAndRuns(with) {
		for _, s := range r.Stages {
			x.checkStage(dir, r.Name, s)
		}
	}
}

func (x *slackChecker) checkStage(dir approvals.Directory, rule string, s approvals.Stage) {
	sets := slices.Clone(s.Need)
	for _, t := range s.Escalate {
		sets = append(sets, t.Need...)
		if t.Mode == approvals.ModeReplace && len(t.To) > 0 {
			for _, set := range s.Need {
				sets = append(sets, approvals.ApproverSet{From: t.To, Approvals: set.Approvals})
			}
		}
	}
	for _, set := range sets {
		if slices.Contains(set.From, approvals.RequestersManager) {
			continue // it depends on the call
		}
		if !slices.ContainsFunc(set.From, func(name string) bool { return dir.Live[name] != "" }) {
			continue // static lists are checked when the configuration is loaded
		}
		if slices.ContainsFunc(set.From, func(name string) bool { _, schedule := extid.Schedule(dir.Live[name]); return schedule }) {
			continue // checkPagerDuty reports who is on call
		}
		if have := len(dir.Members(set.From)); have < set.Approvals {
			x.fail(fmt.Sprintf("%s, stage %s needs %s from %s, but %d can approve",
				rule, s.Name, plural.Count(set.Approvals, "approval", "approvals"), strings.Join(set.From, " or "), have),
				"its calls cannot be approved: add people to the group, or require fewer approvals")
		}
	}
}
