package config

import (
	"net/url"
	"regexp"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"countersign/policy/yamlfile"
)

// Slack configures the Slack app through which approvers are asked.
type Slack struct {
	BotToken Secret
	// SigningSecrets has one secret, or two during a rotation. Socket mode needs none.
	SigningSecrets []Secret
	// APIURL ends in a slash. Default https://slack.com/api/.
	APIURL string
	// TeamIDs and AppID are the workspaces and the app whose interactions are accepted. EnterpriseIDs are Enterprise
	// Grid organisations; all their workspaces are accepted.
	TeamIDs       []string
	EnterpriseIDs []string
	AppID         string
	// Channel receives the cards of stages that name no channel. If it is "", approvers get direct messages.
	// FallbackChannel, if set, receives cards that cannot be posted.
	Channel         string
	FallbackChannel string
	// AlertChannel, if set, hears when an incident begins and when it ends.
	AlertChannel string `json:",omitempty"`
	// Mode is how Slack reaches Countersign: "http" (the default) or "socket". AppToken opens the sockets, and is set
	// only in socket mode.
	Mode     string
	AppToken Secret
	// ClientID, ClientSecret and RefreshToken renew a bot token that expires. All or none are set.
	ClientID     string
	ClientSecret Secret
	RefreshToken Secret
	// MatchEmail matches people who have no Slack ID by a confirmed address in one of EmailDomains, which are in lower
	// case. Default false.
	MatchEmail   bool
	EmailDomains []string
	// AllowExternal allows cards in channels shared with other organisations. Default false.
	AllowExternal bool
	// TellRequesters says which messages go to the person a call is made for: "outcomes" (the default, which includes
	// questions), "questions" or "none".
	TellRequesters string
	// ResponseHosts are the hosts allowed in Slack's response URLs, in addition to hooks.slack.com and the host of
	// APIURL.
	ResponseHosts []string
	// Proxy is the HTTP proxy for all connections to Slack; nil for none. ProxyAuthorization is
	// the value of its Proxy-Authorization header.
	Proxy              *url.URL `json:",omitempty"`
	ProxyAuthorization Secret   `json:",omitzero"`
}

// Configured reports whether a bot token is set.
func (s Slack) Configured() bool { return !s.BotToken.IsZero() }

// SlackDraft is the slack section as written.
type SlackDraft struct {
	Slack
	// Present reports whether the configuration has the section.
	Present bool
	at      yamlfile.Pos
	api     yamlfile.Word
	app     yamlfile.Word
	channel yamlfile.Word
	teams   []yamlfile.Word

	enterprises, domains, hosts []yamlfile.Word
	fallback, alert, client     yamlfile.Word
	mode, tell                  yamlfile.Word
	matchAt                     yamlfile.Pos
	appTokenAt, signedAt        yamlfile.Pos // zero when there is none
	rotation                    []yamlfile.Pos
}

var (
	teamPattern = regexp.MustCompile(`^[TE][A-Z0-9]{1,31}$`)
	appPattern  = regexp.MustCompile(`^A[A-Z0-9]{1,31}$`)
	// UserPattern matches member IDs.
	UserPattern = regexp.MustCompile(`^[UW][A-Z0-9]{1,31}$`)
	// GroupPattern matches user group IDs, and enterprisePattern Enterprise Grid organisation IDs.
	GroupPattern      = regexp.MustCompile(`^S[A-Z0-9]{1,31}$`)
	enterprisePattern = regexp.MustCompile(`^E[A-Z0-9]{1,31}$`)
	channelForm       = regexp.MustCompile(`^(#[^\s#@:,A-Z]{1,80}|[CGD][A-Z0-9]{2,31})$`)
)

// The values of slack.mode and slack.tell_requesters, defaults first.
const (
	modeHTTP   = "http"
	modeSocket = "socket"

	// TellOutcomes is the default.
	TellOutcomes  = "outcomes"
	tellQuestions = "questions"
	tellNone      = "none"
)

// maxHosts bounds the lists of domains and hosts.
const maxHosts = 20

// Slack decodes the slack section.
func (d *Decoder) Slack(n ast.Node) {
	s := &d.Service.Slack
	s.at, s.Present = d.At(n), true
	required := []string{"bot_token", "team_ids", "app_id"}
	if d.Appless {
		required = required[:1]
	}
	var authorizationAt yamlfile.Pos
	d.Object(n, "slack", yamlfile.Fields{
		"bot_token":        d.Secret(&s.BotToken, HeaderSafe),
		"signing_secrets":  d.WithPos(&s.signedAt, d.secrets("signing_secrets", &s.SigningSecrets, 2, HeaderSafe)),
		"api_url":          d.Word(&s.api),
		"team_ids":         d.Words("team_ids", &s.teams),
		"enterprise_ids":   d.Words("enterprise_ids", &s.enterprises),
		"app_id":           d.Matching(&s.app, appPattern, "app_id must be the id of a Slack app, such as A0123ABCD"),
		"channel":          d.Channel(&s.channel),
		"fallback_channel": d.Channel(&s.fallback),
		"alert_channel":    d.Channel(&s.alert),
		"mode":             d.Choice(&s.mode, modeHTTP, modeSocket),
		"app_token":        d.WithPos(&s.appTokenAt, d.Secret(&s.AppToken, HeaderSafe)),
		"client_id":        d.rotating(d.Word(&s.client)),
		"client_secret":    d.rotating(d.Secret(&s.ClientSecret, HeaderSafe)),
		"refresh_token":    d.rotating(d.Secret(&s.RefreshToken, HeaderSafe)),
		"match_email":      d.WithPos(&s.matchAt, d.Boolean(&s.MatchEmail)),
		"email_domains":    d.CappedList("email_domains", maxHosts, d.host(&s.domains, "email_domains must hold domains in lower case, such as example.com")),
		"allow_external":   d.Boolean(&s.AllowExternal),
		"tell_requesters":  d.Choice(&s.tell, TellOutcomes, tellQuestions, tellNone),
		"response_hosts":   d.CappedList("response_hosts", maxHosts, d.host(&s.hosts, "response_hosts must hold host names in lower case, such as hooks.slack-gov.com")),

		"proxy":               d.Proxy(&s.Proxy),
		"proxy_authorization": d.WithPos(&authorizationAt, d.Secret(&s.ProxyAuthorization, HeaderSafe)),
	}, required...)
	d.NeedProxy(n, authorizationAt, "set slack.proxy, or remove it")
}

// rotating records the position of one of the three token rotation fields.
func (d *Decoder) rotating(decode yamlfile.Field) yamlfile.Field {
	return func(n ast.Node) {
		d.Service.Slack.rotation = append(d.Service.Slack.rotation, d.At(n))
		decode(n)
	}
}

// host decodes one of a list of host names.
func (d *Decoder) host(dst *[]yamlfile.Word, rule string) yamlfile.Field {
	return func(n ast.Node) {
		var w yamlfile.Word
		d.Word(&w)(n)
		switch {
		case w.Text == "":
		case !hostPattern.MatchString(w.Text) || !strings.Contains(w.Text, ".") || !PlainHost(w.Text):
			d.Problem(w.At, "", "%s", rule)
		default:
			*dst = append(*dst, w)
		}
	}
}

// Channel decodes the name or id of a Slack channel.
func (d *Decoder) Channel(dst *yamlfile.Word) yamlfile.Field {
	return d.Matching(dst, channelForm, `a channel is "#name" in lower case, quoted, or an id such as C0123ABCD`)
}

// FinishSlack applies the defaults of the slack section, and checks it.
func (d *Decoder) FinishSlack() {
	s := &d.Service.Slack
	if !s.Present {
		return
	}
	for _, team := range s.teams {
		if !teamPattern.MatchString(team.Text) {
			d.Problem(team.At, "", "team_ids must hold ids of workspaces, such as T0123ABCD")
		}
	}
	for _, org := range s.enterprises {
		if !enterprisePattern.MatchString(org.Text) {
			d.Problem(org.At, "", "enterprise_ids must hold ids of organisations, such as E0123ABCD")
		}
	}
	s.APIURL = defaultSlackAPI
	if s.api.Text != "" {
		s.APIURL = d.BaseURL(s.api, "api_url") + "/"
		if u, err := url.Parse(s.APIURL); err == nil && u.Scheme == "http" && !IsLoopback(u.Hostname()) {
			d.Problem(s.api.At, "", "api_url must be https unless its host is a loopback address")
		}
	}
	s.TeamIDs, s.EnterpriseIDs, s.AppID = yamlfile.Texts(s.teams), yamlfile.Texts(s.enterprises), s.app.Text
	s.Channel, s.FallbackChannel, s.AlertChannel, s.ClientID = s.channel.Text, s.fallback.Text, s.alert.Text, s.client.Text
	s.EmailDomains, s.ResponseHosts = yamlfile.Texts(s.domains), yamlfile.Texts(s.hosts)
	s.Mode, s.TellRequesters = modeHTTP, TellOutcomes
	if s.mode.Text != "" {
		s.Mode = s.mode.Text
	}
	if s.tell.Text != "" {
		s.TellRequesters = s.tell.Text
	}
	d.finishTransport(s)
	d.finishMatching(s)
}

// finishTransport checks the fields that each Slack mode and token rotation need.
func (d *Decoder) finishTransport(s *SlackDraft) {
	switch {
	case s.Mode == modeSocket && s.appTokenAt.Src == nil:
		d.Problem(s.at, "", `slack needs the field "app_token" with mode: socket`)
	case s.Mode == modeHTTP && s.appTokenAt.Src != nil:
		d.Problem(s.appTokenAt, "remove it, or set mode: socket", "app_token applies only with mode: socket")
	case s.Mode == modeHTTP && s.signedAt.Src == nil:
		d.Problem(s.at, "", `slack needs the field "signing_secrets"`)
	}
	if n := len(s.rotation); n != 0 && n != 3 {
		d.Problem(s.rotation[0], "", "client_id, client_secret and refresh_token renew a token together: set all three or none")
	}
}

func (d *Decoder) finishMatching(s *SlackDraft) {
	switch {
	case s.MatchEmail && len(s.domains) == 0:
		d.Problem(s.matchAt, "", "match_email needs email_domains: list the domains whose addresses you control")
	case !s.MatchEmail && len(s.domains) > 0:
		d.Problem(s.domains[0].At, "remove it, or set match_email: true", "email_domains applies only with match_email")
	}
}

// HasChannel reports whether the section names a channel or a fallback channel, even an invalid one.
func (s *SlackDraft) HasChannel() bool { return s.channel.At.Src != nil || s.fallback.Text != "" }
