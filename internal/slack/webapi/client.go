package webapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	slackgo "github.com/slack-go/slack"

	"countersign/internal/slack/render"
	"countersign/internal/slack/wire"
)

// Doer makes one HTTP request. It must not follow redirects, because requests carry the token. It need not retry.
type Doer interface {
	Do(*http.Request) (*http.Response, error)
}

// Config configures a [Client].
type Config struct {
	// Token is the bot token. Required unless Tokens is set.
	Token wire.Secret
	// Tokens returns the token before each call, for a token that is reloaded or rotates (see [Tokens]). refused is "",
	// or the token that Slack has just rejected as expired. In that case the call is repeated once with the returned
	// token. An error cancels the call. Zero: always use Token.
	Tokens func(ctx context.Context, refused wire.Secret) (wire.Secret, error)
	// APIURL is the base of the Web API. Zero: "https://slack.com/api/".
	APIURL string
	// HTTP makes the calls. Required.
	HTTP Doer
	// ResponseHosts lists further hosts that a response_url may have, such as "hooks.slack-gov.com". hooks.slack.com
	// and the host of APIURL are always allowed.
	ResponseHosts []string
	// Timeout bounds each call, including reading the response. Zero: 10 s.
	Timeout time.Duration
	// Logger gets one line per failed call. Zero: nothing is logged.
	Logger *slog.Logger
}

// Client calls Slack's Web API as the bot. It does not retry. Every error wraps an [*Error], whose class tells the
// caller what to do. A Client is safe for concurrent use.
type Client struct {
	cfg      Config
	api      *slackgo.Client
	wire     *exchange
	base     *url.URL
	identity *atomic.Pointer[Identity]
	// refused is set when Slack refuses the token. Only Auth clears it, because a new token may lack its scopes.
	refused *atomic.Bool
}

// TokenRefused reports whether Slack refuses the client's token, or would refuse to post with it. Call [Client.Auth] to
// learn of a repair.
func TokenRefused(c *Client) bool { return c.refused.Load() }

// New validates cfg and returns a client. It makes no calls.
func New(cfg Config) (*Client, error) {
	cfg.APIURL = strings.TrimRight(cmp.Or(cfg.APIURL, slackgo.APIURL), "/") + "/"
	cfg.Timeout = cmp.Or(cfg.Timeout, 10*time.Second)
	cfg.ResponseHosts = append([]string{"hooks.slack.com"}, cfg.ResponseHosts...)
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	base, err := url.Parse(cfg.APIURL)
	switch {
	case cfg.Token == "" && cfg.Tokens == nil:
		return nil, errors.New("a bot token is required")
	case cfg.HTTP == nil:
		return nil, errors.New("an HTTP client is required")
	case err != nil || base.Host == "" || (base.Scheme != "https" && base.Scheme != "http"):
		return nil, errors.New("the API URL is not an http or https URL")
	}
	wire := newExchange(cfg)
	// exchange sets the token, because it may change between calls.
	api := slackgo.New("", slackgo.OptionAPIURL(cfg.APIURL), slackgo.OptionHTTPClient(wire))
	return &Client{cfg: cfg, api: api, wire: wire, base: base, identity: &atomic.Pointer[Identity]{}, refused: &atomic.Bool{}}, nil
}

// Ref locates a message. Channel is the id that Slack returned, which updates require. For a direct message it differs
// from the user id that was posted to.
type Ref struct{ Channel, TS string }

// Metadata is attached to a message. Everyone in the workspace can read it.
type Metadata struct {
	EventType string
	Payload   map[string]string
}

// maxPostMetadata bounds metadata, in bytes of JSON; Slack documents no number.
const maxPostMetadata = 500

// PostOptions are the rarer arguments of [Client.Post].
type PostOptions struct {
	// ThreadTS posts below that message. Zero: into the channel.
	ThreadTS string
	// Broadcast shows a message of a thread in the channel too.
	Broadcast bool
	// ClientMsgID is a UUID that is the same for every attempt at one post. It is undocumented, but Slack may use it to
	// drop a duplicate. Zero: none.
	ClientMsgID string
	// Metadata of at most 500 bytes as JSON. Zero: none.
	Metadata *Metadata
}

// Post posts a message to a channel, by id or "#name", or to a user id. After an error of class [Ambiguous] or
// [RateLimited], the message may have been posted.
func (c *Client) Post(ctx context.Context, channel string, m render.Message, opts PostOptions) (Ref, error) {
	options, err := c.postOptions(m, opts)
	if err != nil {
		return Ref{}, c.failed(ctx, invalidCall(methodPost, err))
	}
	if ctx.Err() != nil {
		return Ref{}, c.failed(ctx, classify(methodPost, false, ctx.Err()))
	}
	var ref Ref
	err = c.do(ctx, methodPost, func(ctx context.Context) error {
		got, ts, _, err := c.api.SendMessageContext(ctx, channel, options...)
		if err == nil && (ts == "" || got == "") {
			return errEmpty
		}
		ref = Ref{Channel: got, TS: ts}
		return err
	})
	return ref, err
}

func (c *Client) postOptions(m render.Message, opts PostOptions) ([]slackgo.MsgOption, error) {
	options, err := content(m)
	if err != nil {
		return nil, err
	}
	if opts.ThreadTS != "" {
		options = append(options, slackgo.MsgOptionTS(opts.ThreadTS))
	}
	if opts.Broadcast {
		options = append(options, slackgo.MsgOptionBroadcast())
	}
	if opts.ClientMsgID != "" {
		options = append(options, slackgo.UnsafeMsgOptionEndpoint(c.cfg.APIURL+methodPost, func(v url.Values) {
			v.Set("client_msg_id", opts.ClientMsgID)
		}))
	}
	if opts.Metadata == nil {
		return options, nil
	}
	if n := len(marshal(opts.Metadata)); n > maxPostMetadata {
		return nil, fmt.Errorf("metadata of %d bytes, at most %d are allowed", n, maxPostMetadata)
	}
	payload := map[string]any{}
	for k, v := range opts.Metadata.Payload {
		payload[k] = v
	}
	return append(options, slackgo.MsgOptionMetadata(slackgo.SlackMetadata{EventType: opts.Metadata.EventType, EventPayload: payload})), nil
}

// content returns the options that Post and Update share. The text is already escaped.
func content(m render.Message) ([]slackgo.MsgOption, error) {
	err := render.Lint(m)
	if len(m.Blocks) == 0 {
		err, m.Blocks = render.LintText(m.Text), []slackgo.Block{} // an update keeps the old blocks unless it has an empty list
	}
	if err != nil {
		return nil, fmt.Errorf("message breaks block kit limits: %w", err)
	}
	return []slackgo.MsgOption{
		slackgo.MsgOptionText(m.Text, false), slackgo.MsgOptionBlocks(m.Blocks...),
		slackgo.MsgOptionDisableLinkUnfurl(), slackgo.MsgOptionDisableMediaUnfurl(),
	}, nil
}

// Update replaces a message. Doing it twice does no harm, so no error is [Ambiguous].
func (c *Client) Update(ctx context.Context, ref Ref, m render.Message) error {
	const method = "chat.update"
	options, err := content(m)
	if err != nil {
		return c.failed(ctx, invalidCall(method, err))
	}
	return c.do(ctx, method, func(ctx context.Context) error {
		_, ts, _, err := c.api.UpdateMessageContext(ctx, ref.Channel, ref.TS, options...)
		if err == nil && ts == "" {
			return errEmpty
		}
		return err
	})
}

// Identity is who the token belongs to.
type Identity struct {
	TeamID, Team, EnterpriseID, URL string
	// EnterpriseInstall is true for an org-wide install. User groups must then be listed per workspace.
	EnterpriseInstall bool
	// BotID identifies the bot in its messages, and UserID is its user id.
	BotID, UserID string
	// Scopes the token has.
	Scopes []string
	// Date is Slack's clock, or zero if the response had no Date header.
	Date time.Time
}

// Auth returns the token's identity and scopes (auth.test; no scope).
func (c *Client) Auth(ctx context.Context) (Identity, error) {
	const method = "auth.test"
	var got struct {
		URL          string `json:"url"`
		Team         string `json:"team"`
		TeamID       string `json:"team_id"`
		UserID       string `json:"user_id"`
		BotID        string `json:"bot_id"`
		EnterpriseID string `json:"enterprise_id"`
		Enterprise   bool   `json:"is_enterprise_install"`
	}
	header, err := c.call(ctx, method, nil, &got)
	if err != nil {
		return Identity{}, err
	}
	if got.UserID == "" || (got.TeamID == "" && got.EnterpriseID == "") {
		return Identity{}, c.missingData(ctx, method)
	}
	at, _ := http.ParseTime(header.Get("Date")) // zero if it is missing
	out := Identity{
		TeamID: got.TeamID, Team: got.Team, EnterpriseID: got.EnterpriseID, EnterpriseInstall: got.Enterprise,
		URL: got.URL, BotID: got.BotID, UserID: got.UserID, Scopes: scopes(header.Get("X-OAuth-Scopes")), Date: at,
	}
	c.refused.Store(len(out.Scopes) > 0 && !slices.Contains(out.Scopes, "chat:write"))
	c.identity.Store(&out)
	return out, nil
}

func scopes(header string) []string {
	all := strings.FieldsFunc(header, func(r rune) bool { return r == ',' || r == ' ' })
	slices.Sort(all)
	return all
}

// failed logs a failure and makes sure that it does not repeat a token.
func (c *Client) failed(ctx context.Context, e *Error) error {
	e = e.mask(c.wire.used())
	c.cfg.Logger.LogAttrs(ctx, slog.LevelWarn, "slack call failed", slog.String("method", e.Method),
		slog.String("class", string(e.Class)), slog.String("code", e.Code), slog.Any("details", e.Details))
	return e
}

// Format hides the token. fmt would otherwise print unexported fields without calling their methods.
func (Client) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, "slack.Client("+wire.Masked+")") }
