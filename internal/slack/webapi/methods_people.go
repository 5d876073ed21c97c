package webapi

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"strings"
	"time"

	"countersign/internal/slack/wire"
	"countersign/internal/text/boundedjson"
)

// UserFacts describes a Slack user.
type UserFacts struct {
	// ID is the one that was asked for.
	ID string
	// TeamID is the workspace they belong to, EnterpriseID the organisation; Teams are all
	// of their workspaces in it.
	TeamID, EnterpriseID string
	Teams                []string
	// Name is for display only. Users choose it themselves, so it proves nothing.
	Name string
	// Email is "" without the scope users:read.email.
	Email                                                  string
	EmailConfirmed, Deleted, Bot, Guest, Stranger, Invited bool
}

// slackbot is a member of every workspace. It is not flagged as a bot.
const slackbot = "USLACKBOT"

type wireUser struct {
	ID             string `json:"id"`
	TeamID         string `json:"team_id"`
	Name           string `json:"name"`
	RealName       string `json:"real_name"`
	Zone           string `json:"tz"`
	ZoneOffset     int    `json:"tz_offset"`
	Deleted        bool   `json:"deleted"`
	Bot            bool   `json:"is_bot"`
	ConnectorBot   bool   `json:"is_connector_bot"`
	WorkflowBot    bool   `json:"is_workflow_bot"`
	Restricted     bool   `json:"is_restricted"`
	UltraRestrict  bool   `json:"is_ultra_restricted"`
	Stranger       bool   `json:"is_stranger"`
	Invited        bool   `json:"is_invited_user"`
	EmailConfirmed *bool  `json:"is_email_confirmed"`
	Profile        struct {
		Email    string `json:"email"`
		Team     string `json:"team"`
		RealName string `json:"real_name"`
	} `json:"profile"`
	Enterprise struct {
		ID           string   `json:"id"`
		EnterpriseID string   `json:"enterprise_id"`
		Teams        []string `json:"teams"`
	} `json:"enterprise_user"`
}

// facts leaves is_app_user out: it marks people who have authorised an app, not bots.
//
// Slack omits is_email_confirmed for a deactivated account. Its address still counts as confirmed, so that a person
// who was matched by it becomes inactive, and is not just left without an account.
func (u wireUser) facts(id string) UserFacts {
	confirmed := u.Deleted
	if u.EmailConfirmed != nil {
		confirmed = *u.EmailConfirmed
	}
	return UserFacts{
		ID: id, TeamID: cmp.Or(u.Profile.Team, u.TeamID), EnterpriseID: u.Enterprise.EnterpriseID, Teams: u.Enterprise.Teams,
		Name: cmp.Or(u.RealName, u.Profile.RealName, u.Name), Email: u.Profile.Email, EmailConfirmed: confirmed,
		Deleted: u.Deleted, Bot: u.Bot || u.ConnectorBot || u.WorkflowBot || id == slackbot,
		Guest: u.Restricted || u.UltraRestrict, Stranger: u.Stranger, Invited: u.Invited,
	}
}

// ParseUser reads the user object of an event. It returns false for anything else.
func ParseUser(raw []byte) (UserFacts, bool) {
	var u wireUser
	if boundedjson.Unmarshal(raw, &u) != nil || !wire.ValidID(u.ID) {
		return UserFacts{}, false
	}
	return u.facts(u.ID), true
}

// UserInfo looks up a user (users.info; scope users:read, and users:read.email for the address). An unknown user is a
// [Permanent] error with the code user_not_found.
func (c *Client) UserInfo(ctx context.Context, id string) (UserFacts, error) {
	user, err := c.user(ctx, id)
	if err != nil {
		return UserFacts{}, err
	}
	return user.facts(id), nil
}

// TimeZone looks up the time zone in a user's profile (users.info). For a zone that this build does not know, it uses the
// current offset.
func TimeZone(ctx context.Context, c *Client, id string) (*time.Location, error) {
	user, err := c.user(ctx, id)
	if err != nil {
		return nil, err
	}
	if zone, err := time.LoadLocation(user.Zone); err == nil && user.Zone != "" {
		return zone, nil
	}
	name := time.Unix(0, 0).In(time.FixedZone("", user.ZoneOffset)).Format("UTC-07:00")
	return time.FixedZone(name, user.ZoneOffset), nil
}

func (c *Client) user(ctx context.Context, id string) (wireUser, error) {
	const method = "users.info"
	if err := c.checkID(ctx, method, id); err != nil {
		return wireUser{}, err
	}
	var got struct {
		User wireUser `json:"user"`
	}
	if _, err := c.call(ctx, method, url.Values{"user": {id}}, &got); err != nil {
		return wireUser{}, err
	}
	if got.User.ID != id && got.User.Enterprise.ID != id {
		return wireUser{}, c.missingData(ctx, method) // the response is about another user, or none
	}
	return got.User, nil
}

// UserByEmail looks up a user by email address (users.lookupByEmail; scope users:read.email). An unknown address is a
// [Permanent] error with the code users_not_found.
func (c *Client) UserByEmail(ctx context.Context, email string) (UserFacts, error) {
	const method = "users.lookupByEmail"
	var got struct {
		User wireUser `json:"user"`
	}
	if _, err := c.call(ctx, method, url.Values{"email": {email}}, &got); err != nil {
		return UserFacts{}, err
	}
	if !wire.ValidID(got.User.ID) || !strings.EqualFold(got.User.Profile.Email, email) {
		return UserFacts{}, c.missingData(ctx, method)
	}
	return got.User.facts(got.User.ID), nil
}

// GroupFacts describes a Slack user group.
type GroupFacts struct {
	ID, TeamID string
	// Handle is the group's mention without the @. Name is its display name.
	Handle, Name string
	// Members are ids, sorted.
	Members  []string
	Disabled bool
}

// UserGroups lists all user groups with their members, including disabled groups (usergroups.list; scope
// usergroups:read). An org-wide token must name the workspaces in teams. Empty: the token's workspace.
// A workspace without the app has no groups, but at least one must have the app.
func (c *Client) UserGroups(ctx context.Context, teams ...string) ([]GroupFacts, error) {
	if len(teams) == 0 {
		return c.userGroups(ctx, "")
	}
	var out []GroupFacts
	var skipped int
	for _, team := range teams {
		some, err := c.userGroups(ctx, team)
		if LacksWorkspace(err) && skipped < len(teams)-1 {
			skipped++
			continue
		}
		if err != nil {
			return nil, err
		}
		out = append(out, some...)
	}
	return out, nil
}

func (c *Client) userGroups(ctx context.Context, team string) ([]GroupFacts, error) {
	var got struct {
		Groups *[]struct {
			ID         string   `json:"id"`
			TeamID     string   `json:"team_id"`
			Handle     string   `json:"handle"`
			Name       string   `json:"name"`
			DateDelete int64    `json:"date_delete"`
			Users      []string `json:"users"`
		} `json:"usergroups"`
	}
	args := url.Values{"include_users": {"true"}, "include_disabled": {"true"}}
	if team != "" {
		args.Set("team_id", team)
	}
	if _, err := c.call(ctx, "usergroups.list", args, &got); err != nil {
		return nil, err
	}
	if got.Groups == nil { // a response without the list must not empty every group
		return nil, c.missingData(ctx, "usergroups.list")
	}
	out := make([]GroupFacts, 0, len(*got.Groups))
	for _, g := range *got.Groups {
		slices.Sort(g.Users)
		out = append(out, GroupFacts{ID: g.ID, TeamID: g.TeamID, Handle: g.Handle, Name: g.Name, Members: slices.Compact(g.Users), Disabled: g.DateDelete != 0})
	}
	return out, nil
}
