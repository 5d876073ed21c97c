// Package slackapp describes the Slack app that Countersign needs: its manifest, scopes and events.
package slackapp

import (
	"fmt"
	"slices"
	"strings"
)

// Manifest is a Slack app manifest. The field names follow Slack's "App manifest reference".
type Manifest struct {
	Metadata    manifestMetadata `json:"_metadata"`
	Display     manifestDisplay  `json:"display_information"`
	Features    manifestFeatures `json:"features"`
	OAuthConfig struct {
		RedirectURLs []string `json:"redirect_urls,omitempty"`
		Scopes       struct {
			Bot []string `json:"bot"`
		} `json:"scopes"`
	} `json:"oauth_config"`
	Settings manifestSettings `json:"settings"`
}

type manifestMetadata struct {
	MajorVersion int `json:"major_version"`
}

type manifestDisplay struct {
	Name            string `json:"name"`
	Description     string `json:"description"`
	BackgroundColor string `json:"background_color"`
}

type manifestFeatures struct {
	AppHome struct {
		HomeTabEnabled             bool `json:"home_tab_enabled"`
		MessagesTabEnabled         bool `json:"messages_tab_enabled"`
		MessagesTabReadOnlyEnabled bool `json:"messages_tab_read_only_enabled"`
	} `json:"app_home"`
	BotUser struct {
		DisplayName  string `json:"display_name"`
		AlwaysOnline bool   `json:"always_online"`
	} `json:"bot_user"`
	SlashCommands []manifestCommand `json:"slash_commands"`
}

type manifestCommand struct {
	Command      string `json:"command"`
	URL          string `json:"url,omitempty"`
	Description  string `json:"description"`
	UsageHint    string `json:"usage_hint"`
	ShouldEscape bool   `json:"should_escape"`
}

type manifestSettings struct {
	EventSubscriptions struct {
		RequestURL string   `json:"request_url,omitempty"`
		BotEvents  []string `json:"bot_events"`
	} `json:"event_subscriptions"`
	Interactivity struct {
		IsEnabled  bool   `json:"is_enabled"`
		RequestURL string `json:"request_url,omitempty"`
	} `json:"interactivity"`
	OrgDeployEnabled     bool `json:"org_deploy_enabled"`
	SocketModeEnabled    bool `json:"socket_mode_enabled"`
	TokenRotationEnabled bool `json:"token_rotation_enabled"`
}

// rotationRedirect is the redirect URL that Slack requires for token rotation. Countersign has no
// OAuth flow, so it points at the installer's own machine.
const rotationRedirect = "https://localhost/"

// NewManifest requests only the scopes and events that the options need. It omits chat:write.public, so the bot posts
// only where it was invited. It omits chat:write.customize, which would let the bot impersonate people. It has no link
// or file scopes.
func NewManifest(o Options) Manifest {
	m := Manifest{
		Metadata: manifestMetadata{MajorVersion: 1},
		Display:  manifestDisplay{Name: o.Name, Description: "Approve privileged API calls", BackgroundColor: "#1d2433"},
	}
	home := &m.Features.AppHome
	home.HomeTabEnabled, home.MessagesTabEnabled = true, true // not read-only, so that /approvals can be typed there
	m.Features.BotUser.DisplayName, m.Features.BotUser.AlwaysOnline = "countersign", true
	m.Features.SlashCommands = []manifestCommand{{
		Command: "/approvals", URL: o.address("/slack/commands"), Description: "Your pending approvals",
		UsageHint: "[new | mine | show TICKET | away | login | link | help]",
	}}
	m.OAuthConfig.Scopes.Bot = o.ScopeNames()
	if o.Rotation {
		m.OAuthConfig.RedirectURLs = []string{rotationRedirect}
	}
	m.Settings.EventSubscriptions.RequestURL = o.address("/slack/events")
	m.Settings.EventSubscriptions.BotEvents = o.events()
	m.Settings.Interactivity.IsEnabled = true
	m.Settings.Interactivity.RequestURL = o.address("/slack/interactions")
	m.Settings.OrgDeployEnabled, m.Settings.SocketModeEnabled, m.Settings.TokenRotationEnabled = o.Org, o.Socket, o.Rotation
	return m
}

// address returns a request URL, or "" in Socket Mode.
func (o Options) address(path string) string {
	if o.Socket {
		return ""
	}
	return o.URL + path
}

// Scope is a bot scope and the feature that needs it.
type Scope struct {
	Name, Feature string
	// Required is set if the product does not work without the scope.
	Required bool
}

// Scopes returns the bot scopes for the options. The manifest requests them and the doctor checks them.
func (o Options) Scopes() []Scope {
	out := []Scope{
		{"chat:write", "cards and their updates", true},
		{"im:write", "direct messages", true},
		{"commands", "/approvals", false},
		{"users:read", "checking who clicked: guests, bots and deactivated users are refused", true},
		{"channels:read", "checking whether public channels exist, are archived or are shared", true},
		{"groups:read", "checking whether private channels exist, are archived or are shared", true},
	}
	if o.Groups {
		out = append(out, Scope{"usergroups:read", "Slack user groups as approvers", true})
	}
	if o.Email {
		out = append(out, Scope{"users:read.email", "people matched by e-mail (slack.match_email)", true})
	}
	if o.History {
		for _, scope := range []string{"channels:history", "groups:history", "im:history"} {
			out = append(out, Scope{scope, "finding a post whose response was lost", false})
		}
	}
	return out
}

// ScopeNames returns the names of the Scopes.
func (o Options) ScopeNames() (out []string) {
	for _, n := range o.Scopes() {
		out = append(out, n.Name)
	}
	return out
}

// events returns the event subscriptions: the Home tab, changes to users, groups and channels, and the removal of the
// app.
func (o Options) events() []string {
	out := []string{"app_home_opened"}
	if o.Groups {
		out = append(out, "subteam_members_changed", "subteam_updated")
	}
	out = append(out, "user_change")
	if o.Email {
		out = append(out, "team_join")
	}
	return slices.Concat(out, []string{
		"channel_archive", "channel_unarchive", "channel_deleted", "channel_id_changed", "channel_shared",
		"group_archive", "group_unarchive", "group_deleted", "app_uninstalled", "tokens_revoked",
	})
}

// Options selects the features that a manifest covers.
type Options struct {
	Name, URL                                     string
	Socket, Groups, Email, History, Rotation, Org bool
}

// Starter returns the options of the app that init sets up, apart from how Slack reaches it.
func Starter() Options { return Options{Name: "Countersign", Groups: true, Email: true, History: true} }

// VerifyURL is the last setup step in HTTP mode. Slack's own check fails when the app is created, because the service
// cannot run before it has the app's secrets.
const VerifyURL = "Then open Event Subscriptions in the app's settings, and click Retry to verify the request URL: Slack sends no events before that"

// RenameCommand is the step for a second installation in one workspace.
const RenameCommand = "If another app in the workspace has /approvals, rename the command in this manifest first: Slack gives it to the app that was installed last"

// NextSteps lists the setup steps that remain after the manifest is printed.
func (o Options) NextSteps() string {
	steps := []string{"create the app from it at https://api.slack.com/apps (Create New App, From a manifest) and install it to the workspace. " + RenameCommand}
	if o.Socket {
		steps = append(steps, "Basic Information, App-Level Tokens: create a token with the scope connections:write, for slack.app_token")
	}
	if o.Rotation {
		steps = append(steps, "token rotation cannot be switched off again; Client ID and Client Secret are under Basic Information, and docs/reference/approvers.md says how to get the refresh token")
	}
	steps = append(steps,
		"put the Bot User OAuth Token, Signing Secret, App ID and workspace ID into the slack section of the configuration",
		"/invite the app to each channel that rules name, then run countersign doctor")
	if !o.Socket {
		steps = append(steps, "start the service. "+VerifyURL)
	}
	steps = append(steps, "while the service runs, prove the connection with countersign slack check --full")
	var b strings.Builder
	for i, s := range steps {
		fmt.Fprintf(&b, "%d. %s\n", i+1, s)
	}
	return b.String()
}
