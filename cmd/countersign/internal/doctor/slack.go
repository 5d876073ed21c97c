package doctor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"countersign/cmd/countersign/internal/service"
	"countersign/cmd/countersign/internal/slackapp"
	"countersign/internal/slack/webapi"
	"countersign/policy"
)

// checkSlack checks the token, channels, user groups and people that the configuration names.
func (d *doctor) checkSlack(ctx context.Context) {
	defer d.checkLeavers()
	if !d.config.Slack.Configured() {
		if d.config.SMTP.Configured() {
			d.ok("there is no slack section; approvers are notified by e-mail")
		} else {
			d.warn("there is no slack section", service.NoSlackEffect)
		}
		return
	}
	d.checkClicks(ctx)
	d.checkRunningService(ctx)
	x := d.connectSlack(ctx)
	if x == nil {
		return
	}
	x.checkChannels(ctx)
	x.checkGroups(ctx)
	x.listUsers(ctx)
	x.lookUpMembers(ctx)
	x.checkPeople(ctx)
	x.checkDelegates(ctx)
	x.checkQuorums()
	x.checkMembers(ctx)
	x.checkPreviews(ctx)
	d.slackFacts = x.facts
}

// connectSlack checks the bot token. It returns nil after reporting that Slack cannot be called.
func (d *doctor) connectSlack(ctx context.Context) *slackChecker {
	token, ok := d.botToken(ctx)
	if !ok {
		return nil
	}
	s := d.config.Slack
	client, err := webapi.New(webapi.Config{
		Token: token, APIURL: s.APIURL, ResponseHosts: s.ResponseHosts,
		HTTP: service.SlackHTTPClient(s), Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		d.fail(err.Error(), "correct the slack section")
		return nil
	}
	x := &slackChecker{doctor: d, client: client, users: map[string]webapi.UserFacts{}, facts: policy.Facts{Users: map[string]policy.SlackUser{}, Groups: map[string]policy.SlackGroup{}}}
	if !x.checkToken(ctx) {
		return nil
	}
	return x
}

// slackChecker runs the checks that call Slack's API.
type slackChecker struct {
	*doctor
	client *webapi.Client
	// facts collects the users and user groups looked up so far.
	facts policy.Facts
	id    webapi.Identity
	// channels has what checkChannels found, by the name in the configuration.
	channels map[string]webapi.ConversationFacts
	// users has what Slack has returned so far, by id.
	users map[string]webapi.UserFacts
}

// errorCode returns Slack's error code, or "" for other errors.
func errorCode(err error) string {
	var e *webapi.Error
	if !errors.As(err, &e) {
		return ""
	}
	return e.Code
}

// remedies say what to do about the errors that any Slack method can return.
var remedies = map[string]string{ //nolint:gosec // advice, not credentials
	"invalid_auth": "Slack does not accept slack.bot_token: use the Bot User OAuth Token", "not_authed": "slack.bot_token is empty",
	webapi.CodeNoWorkspace: "add the app to that workspace in the organisation's settings",
	"account_inactive":     "the app was uninstalled or its workspace deleted: install it again and use the new token",
	"token_revoked":        "the token was revoked: install the app again and use the new token",
	"token_expired":        "the app uses token rotation: set slack.client_id, client_secret and refresh_token",
	"missing_scope":        "add it under OAuth & Permissions in the app's settings (countersign slack manifest prints all scopes), and install it again",
	"network":              "Slack cannot be reached: check the network, slack.proxy and slack.api_url", "timeout": "Slack did not respond: check the network",
}

// slackOutage is the advice if Slack fails without rejecting a token.
const slackOutage = "Slack is failing or cannot be reached: check its status page, the network, slack.proxy and slack.api_url; the service keeps trying"

// unlessOutage returns the advice on a token only if Slack has rejected it.
func unlessOutage(failure, advice string) string {
	if webapi.BlamesApp(failure) {
		return advice
	}
	return slackOutage
}

func remedy(err error, otherwise string) string {
	if errorCode(err) == "missing_scope" {
		return "then run this again" // the error names the scope
	}
	if text, ok := remedies[errorCode(err)]; ok {
		return text
	}
	return otherwise
}

// checkToken checks the bot token's workspace and scopes, and Slack's clock.
func (x *slackChecker) checkToken(ctx context.Context) bool {
	before := x.opts.Now()
	id, err := webapi.Await(ctx, x.progress, func() (webapi.Identity, error) {
		before = x.opts.Now()
		return x.client.Auth(ctx)
	})
	x.id = id
	if errorCode(err) == "token_expired" && !x.config.Slack.RefreshToken.IsZero() {
		x.fail("the bot token has expired, so Slack was not checked", "start the service, which renews it, and run doctor again")
		return false
	}
	if err != nil {
		x.fail("auth.test: "+err.Error(), remedy(err, unlessOutage(err.Error(), "check slack.bot_token")))
		return false
	}
	after, s := x.opts.Now(), x.config.Slack
	switch where := fmt.Sprintf("workspace %s (%s), app user %s", x.id.Team, x.id.TeamID, x.id.UserID); {
	case slices.Contains(s.TeamIDs, x.id.TeamID), x.id.EnterpriseID != "" && slices.Contains(s.EnterpriseIDs, x.id.EnterpriseID):
		x.ok("the bot token belongs to " + where)
	case x.id.EnterpriseInstall:
		x.ok(fmt.Sprintf("the bot token belongs to organisation %s, app user %s; only members of the workspaces in slack.team_ids can decide", x.id.EnterpriseID, x.id.UserID))
	default:
		x.fail("the bot token belongs to "+where+", which is not in slack.team_ids", "every click would be refused: add "+x.id.TeamID+" to slack.team_ids, or use the right workspace's token")
	}
	x.checkWorkspaces(ctx)
	x.checkScopes()
	if x.id.Date.IsZero() {
		x.warn("Slack's response had no Date header, so its clock was not checked", "")
		return true
	}
	// The Date header is truncated to whole seconds.
	x.reportSkew("Slack's", x.id.Date.Add(500*time.Millisecond).Sub(before.Add(after.Sub(before)/2)), "beyond five minutes, every request from Slack is refused as too old")
	return true
}

// checkWorkspaces names the workspaces of an organisation that lack the app. The later checks report any other failure.
func (x *slackChecker) checkWorkspaces(ctx context.Context) {
	for _, team := range x.teams() {
		if team != "" && webapi.LacksWorkspace(webapi.CheckWorkspace(ctx, x.client, team)) {
			x.warn("the workspace "+team+" of slack.team_ids lacks the app, so its channels and user groups are not found", remedies[webapi.CodeNoWorkspace])
		}
	}
}

func (x *slackChecker) checkScopes() {
	s := x.config.Slack
	wants := slackapp.Options{Groups: len(x.config.UserGroups()) > 0, Email: s.MatchEmail, History: true}
	var missing, idle []string
	for _, n := range wants.Scopes() {
		switch {
		case slices.Contains(x.id.Scopes, n.Name):
		case n.Required:
			x.fail("the scope "+n.Name+" is missing; it is needed for "+n.Feature, remedies["missing_scope"])
			missing = append(missing, n.Name)
		case slices.Contains(webapi.HistoryScopes(), n.Name):
			idle = append(idle, n.Name)
		default:
			x.warn("the scope "+n.Name+" is missing; it is needed for "+n.Feature, remedies["missing_scope"])
			missing = append(missing, n.Name)
		}
	}
	if len(missing) == 0 {
		x.ok(fmt.Sprintf("all scopes that the configuration needs are granted (%d)", len(wants.Scopes())-len(webapi.HistoryScopes())))
	}
	if len(idle) > 0 {
		x.ok("without " + strings.Join(idle, ", ") + ": if the response to a post is lost, the card is posted again and the first copy is not updated")
	}
}

// checkChannels checks every channel in the configuration.
func (x *slackChecker) checkChannels(ctx context.Context) {
	names, where := x.namedChannels()
	x.channels = make(map[string]webapi.ConversationFacts)
	var listed []webapi.ConversationFacts
	if slices.ContainsFunc(names, func(n string) bool { return strings.HasPrefix(n, "#") }) {
		x.progress("listing the channels")
		var err error
		if listed, err = x.joinedChannels(ctx); err != nil {
			x.fail("cannot list the channels: "+err.Error(), remedy(err, "try again"))
			return
		}
	}
	for _, name := range names {
		what := fmt.Sprintf("%s (%s)", name, strings.Join(where[name], ", "))
		facts, err := x.channel(ctx, listed, name)
		if err != nil {
			x.fail(what+": "+err.Error(), remedy(err, "try again, or configure the channel by its id"))
			continue
		}
		x.channels[name] = facts
		x.reportChannel(what, facts)
	}
}

// teams returns the workspaces that a list method must be called for. "" is the token's own.
func (x *slackChecker) teams() []string {
	if x.id.EnterpriseInstall && len(x.config.Slack.TeamIDs) > 0 {
		return x.config.Slack.TeamIDs
	}
	return []string{""}
}

// joinedChannels lists the app's channels.
func (x *slackChecker) joinedChannels(ctx context.Context) (all []webapi.ConversationFacts, err error) {
	for _, team := range x.teams() {
		some, err := webapi.ListAll(ctx, x.progress, func(cursor string) ([]webapi.ConversationFacts, string, error) {
			return x.client.JoinedChannels(ctx, team, cursor)
		})
		if err != nil {
			return nil, err
		}
		all = append(all, some...)
	}
	return all, nil
}

// channelNamed picks a channel by name, preferring one that is not archived.
func channelNamed(listed []webapi.ConversationFacts, name string) (found webapi.ConversationFacts, err error) {
	for _, c := range listed {
		switch {
		case c.Name != name || c.ID == found.ID:
		case found.ID == "" || found.Archived:
			found = c
		case !c.Archived:
			return found, fmt.Errorf("the app is in several channels with this name (%s, %s)", found.ID, c.ID)
		}
	}
	return found, nil
}

// channel finds a channel by id or #name. It returns zero facts if the bot sees no such channel.
func (x *slackChecker) channel(ctx context.Context, listed []webapi.ConversationFacts, name string) (facts webapi.ConversationFacts, err error) {
	if plain, byName := strings.CutPrefix(name, "#"); byName {
		return channelNamed(listed, plain)
	}
	facts, err = webapi.Await(ctx, x.progress, func() (webapi.ConversationFacts, error) { return x.client.Conversation(ctx, name) })
	if errorCode(err) == "channel_not_found" {
		return webapi.ConversationFacts{}, nil
	}
	return facts, err
}

func (x *slackChecker) reportChannel(what string, c webapi.ConversationFacts) {
	switch {
	case c.ID == "":
		x.fail(what+" does not exist, or the app is not in it", "correct the name, or /invite the app to the channel")
	case c.Archived:
		x.fail(what+" is archived", "unarchive it, or use another channel")
	case !c.Member && !c.Direct:
		x.fail(what+": the app is not in it", "/invite the app to it")
	case c.ExternallyShared && !x.config.Slack.AllowExternal:
		x.fail(what+" is shared with another organisation, and nothing is posted there", "use another channel, or set slack.allow_external: true")
	case c.ExternallyShared:
		x.warn(what+" is shared with another organisation", "its members can read every card, but cannot decide")
	default:
		x.ok(what + " exists, and the app is in it")
	}
}

// checkGroups checks every Slack user group in the configuration.
func (x *slackChecker) checkGroups(ctx context.Context) {
	wanted := x.config.UserGroups()
	if len(wanted) == 0 {
		return
	}
	all, err := webapi.Await(ctx, x.progress, func() ([]webapi.GroupFacts, error) { return x.client.UserGroups(ctx, x.teams()...) })
	if err != nil {
		x.fail("cannot list the user groups: "+err.Error(), remedy(err, "user groups need a paid plan"))
		return
	}
	for _, id := range wanted {
		i := slices.IndexFunc(all, func(g webapi.GroupFacts) bool { return g.ID == id })
		if i < 0 {
			x.fail(x.groupNames(id)+" does not exist", "correct slack_usergroup")
			continue
		}
		g := all[i]
		x.facts.Groups[id] = policy.SlackGroup{ID: id, Handle: g.Handle, Members: g.Members, Disabled: g.Disabled, ReadAt: x.opts.Now()}
		switch {
		case g.Disabled:
			x.fail(fmt.Sprintf("%s, @%s, is disabled", x.groupNames(id), g.Handle), "enable it, or use another group")
		case len(g.Members) == 0:
			x.fail(fmt.Sprintf("%s, @%s, is empty", x.groupNames(id), g.Handle), "add people to it")
		}
	}
}

// groupNames describes a user group by its ID and the configured groups that use it.
func (x *slackChecker) groupNames(id string) string {
	var names []string
	for _, g := range x.config.Groups {
		if g.SlackUsergroup == id {
			names = append(names, g.Name)
		}
	}
	return fmt.Sprintf("user group %s (group %s)", id, strings.Join(names, ", "))
}
