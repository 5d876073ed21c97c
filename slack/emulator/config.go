package emulator

import (
	"cmp"
	"log/slog"
	"net/http"
	"slices"
	"time"

	"countersign/internal/deadline"
	"countersign/internal/dial"
)

// Config configures a workspace and its one installed app.
type Config struct {
	// BotToken is the app's bot token. Zero: "xoxb-emulator". With RefreshToken set it
	// expires after 12 h.
	BotToken Secret
	// AppToken is the app-level token of Socket Mode. Zero: "xapp-emulator".
	AppToken Secret
	// Tokens are further tokens, each with its own scopes. Nil: none.
	Tokens []Token
	// ClientID, ClientSecret and RefreshToken turn token rotation on. RefreshToken zero: off,
	// and the bot token never expires. The other two zero: "emulator-client" and
	// "emulator-client-secret".
	ClientID     string
	ClientSecret Secret
	RefreshToken Secret
	// SigningSecret signs requests to the app. Zero: "emulator-signing-secret". [Server.SetSigningSecret] rotates it.
	SigningSecret Secret
	// Scopes granted to BotToken. Nil: [DefaultScopes].
	Scopes []string
	// AppScopes granted to AppToken. Nil: connections:write.
	AppScopes []string
	// TeamID, TeamName and TeamDomain name the workspace. Zero: T0EMULATOR, "Acme", "acme".
	TeamID, TeamName, TeamDomain string
	// EnterpriseID and EnterpriseName name the Grid organisation the workspace belongs to.
	// EnterpriseID zero: it belongs to none. EnterpriseName zero: TeamName.
	EnterpriseID, EnterpriseName string
	// OrgInstall installs the app for the whole organisation. List methods then need team_id,
	// a post by channel name fails with team_not_found, and interactions have "team": null.
	OrgInstall bool
	// AppID, BotID, BotUserID and BotName name the app. Zero: A0EMULATOR, B0EMULATOR, U0BOT,
	// "countersign".
	AppID, BotID, BotUserID, BotName string
	// Workspace holds the people, channels and user groups at the start. Zero: the bot alone.
	Workspace Workspace
	// InteractionsURL receives block_actions, view_submission and view_closed. Zero: every click ends in a warning
	// until [Server.SetInteractionsURL] is called.
	InteractionsURL string
	// EventsURL receives events, after a url_verification handshake. Zero: no event is sent until [Server.SetEventsURL]
	// is called.
	EventsURL string
	// CommandsURL receives slash commands. Zero: every command fails until [Server.SetCommandsURL] is called.
	CommandsURL string
	// Events are the event subscriptions, by name. Nil: [DefaultEvents]. As with Slack, an
	// event whose scope the bot token lacks is not sent.
	Events []string
	// Commands are the slash commands the app has. Nil: any command goes to the app.
	Commands []string
	// SocketMode sends everything through web sockets (see apps.connections.open) and nothing
	// to the URLs. Zero: HTTP.
	SocketMode bool
	// NoHome turns the Home tab off, so views.publish returns not_enabled.
	NoHome bool
	// IgnoreClientMsgID posts a second message for a client_msg_id that was used before. Zero: the second post fails
	// with duplicate_message.
	IgnoreClientMsgID bool
	// EditWindow is how long a message can be updated. Zero: for ever, as for apps.
	EditWindow time.Duration
	// Limits are the rate limits. Zero: none; see [Server.SetLimits].
	Limits Limits
	// Latency is how long, in real time, each call to the Web API or a response_url takes. Zero: no delay.
	Latency time.Duration
	// ShortPages returns fewer items than a list method asks for, as Slack may. Channels are filtered after the page is
	// cut, so a page can be empty and still have a cursor. Zero: every page but the last is full.
	ShortPages bool
	// OmitUntouched leaves a modal's checkboxes, radio buttons and menus out of its state until the user changes them.
	// Zero: the state has their initial options.
	OmitUntouched bool
	// StaleState submits a modal that the app has updated with the state that it had before that update, as in
	// slackapi/bolt-js#625. Zero: the state is current.
	StaleState bool
	// BaseURL is where the app reaches this server, for response_urls. Zero: set by
	// [Server.Start], else learned from the Host header of the first request.
	BaseURL string
	// AckTimeout is how long, in real time, the app may take to acknowledge an interaction, event or command. Zero:
	// Slack's 3 s.
	AckTimeout time.Duration
	// Client delivers interactions, events and commands. Zero: a client that neither follows
	// redirects nor proxies.
	Client Doer
	// Clock is the workspace's clock. Nil: one that follows Now.
	Clock *Clock
	// Now is what a nil Clock follows. Zero: real time.
	Now func() time.Time
	// Logger gets one line per interaction and per refused request. Zero: nothing is logged.
	Logger *slog.Logger
}

// Doer sends one HTTP request; *http.Client is one.
type Doer interface {
	Do(*http.Request) (*http.Response, error)
}

// DefaultScopes returns the bot scopes of Countersign's app manifest, without its optional
// feature sets (users:read.email and the history scopes).
func DefaultScopes() []string {
	return []string{"chat:write", "im:write", "commands", "users:read", "usergroups:read", "channels:read", "groups:read"}
}

// ackTimeout is Slack's limit for acknowledging an interaction.
const ackTimeout = 3 * time.Second

func (c Config) withDefaults() Config {
	c.BotToken = cmp.Or(c.BotToken, "xoxb-emulator")
	c.AppToken = cmp.Or(c.AppToken, "xapp-emulator")
	c.ClientID = cmp.Or(c.ClientID, "emulator-client")
	c.ClientSecret = cmp.Or(c.ClientSecret, "emulator-client-secret")
	c.SigningSecret = cmp.Or(c.SigningSecret, "emulator-signing-secret")
	c.AckTimeout = cmp.Or(c.AckTimeout, deadline.Of(ackTimeout))
	c = c.withNames()
	c.Scopes = ownCopy(c.Scopes, DefaultScopes)
	c.AppScopes = ownCopy(c.AppScopes, func() []string { return []string{"connections:write"} })
	c.Events = ownCopy(c.Events, DefaultEvents)
	if c.Client == nil {
		c.Client = newClient()
	}
	if c.Clock == nil {
		c.Clock = RunningClock(c.Now)
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}

func (c Config) withNames() Config {
	c.TeamID = cmp.Or(c.TeamID, "T0EMULATOR")
	c.TeamName = cmp.Or(c.TeamName, "Acme")
	c.TeamDomain = cmp.Or(c.TeamDomain, "acme")
	c.EnterpriseName = cmp.Or(c.EnterpriseName, c.TeamName)
	c.AppID = cmp.Or(c.AppID, "A0EMULATOR")
	c.BotID = cmp.Or(c.BotID, "B0EMULATOR")
	c.BotUserID = cmp.Or(c.BotUserID, "U0BOT")
	c.BotName = cmp.Or(c.BotName, "countersign")
	return c
}

// ownCopy copies the caller's list. A nil list becomes the default.
func ownCopy(list []string, usual func() []string) []string {
	if list == nil {
		return usual()
	}
	return slices.Clone(list)
}

// wallClock is real time, which receivers use to check signatures.
func wallClock() time.Time {
	return time.Now() //nolint:forbidigo // receivers verify Slack's signature against the wall clock
}

// newClient returns the client for requests to the app. It stands in for Slack, so it does not use egress.
func newClient() Doer {
	//nolint:forbidigo // the emulator is Slack calling us, so it does not go through egress
	return &http.Client{
		Transport:     &http.Transport{DialContext: dial.New(nil).DialContext, MaxIdleConnsPerHost: 8, IdleConnTimeout: 30 * time.Second}, //nolint:forbidigo // as above
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}
