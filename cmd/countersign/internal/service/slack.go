package service

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"countersign/api/slack"
	"countersign/db/slackstate"
	"countersign/internal/concurrency/sleep"
	"countersign/internal/egress"
	"countersign/internal/slack/inbound"
	"countersign/internal/slack/render"
	"countersign/internal/slack/webapi"
	"countersign/internal/slack/wire"
	"countersign/jobs/directory"
	"countersign/jobs/notify"
	"countersign/policy"
)

// ignoreSlackLimits turns off the sender's rate limits. Only a build with the tag faultinject can set it.
var ignoreSlackLimits bool

// fingerprintSecret names the stored key for [approvals.Fingerprint].
const fingerprintSecret = "fingerprint"

// slackApp holds the Slack components: the user directory, the planner and sender of messages, and the handler of
// Slack's requests.
type slackApp struct {
	client   *webapi.Client
	verifier *inbound.Verifier // nil in Socket Mode, where the connection is authenticated
	tokens   *webapi.Tokens    // nil without token rotation
	people   *directory.Source
	planner  *notify.Planner
	sender   *notify.Sender
	handler  *slack.Desk
	socket   *webapi.Socket // nil in HTTP mode
	// socketChanged has the state of the socket reported soon.
	socketChanged func()
	// connected is set if a connection has opened since the socket last failed.
	connected atomic.Bool
	log       *slog.Logger
}

// newSlackApp builds the Slack components. It starts nothing.
func (s *Service) newSlackApp(ctx context.Context) (_ *slackApp, err error) {
	a := &slackApp{log: s.cfg.Log, socketChanged: s.requestHeartbeat}
	if err := a.connect(s); err != nil {
		return nil, fmt.Errorf("slack: %w", err)
	}
	if err := s.openDirectory(ctx, a.client); err != nil {
		return nil, err
	}
	a.people = s.people
	key, err := s.Store.Secret(ctx, fingerprintSecret)
	if err != nil {
		return nil, err
	}
	// The planner, the sender and the handler refer to each other, but only once they run.
	a.planner, err = notify.NewPlanner(notify.PlannerConfig{
		Store: s.Store, Policy: a.people.Policy, FingerprintKey: key, PublicURL: s.cfg.pageURL(), Channels: a.isExternal,
		Members: a.members, Home: a.home, Wake: func() { a.sender.Wake() }, Now: s.cfg.Now, Logger: s.cfg.Log,
		Permalink: func(ctx context.Context, channel, ts string) (string, error) {
			return a.client.Permalink(ctx, webapi.Ref{Channel: channel, TS: ts})
		},
	})
	if err != nil {
		return nil, err
	}
	sending := notify.SenderConfig{
		Store: s.Store, Client: a.client, Content: a.planner, Channel: a.people.Channel, PublicURL: s.cfg.pageURL(), Now: s.cfg.Now, Logger: s.cfg.Log,
	}
	sending.Limits.Off = ignoreSlackLimits
	if s.cfg.TuneSender != nil {
		s.cfg.TuneSender(&sending)
	}
	a.sender, err = notify.NewSender(sending)
	if err != nil {
		return nil, err
	}
	a.handler, err = slack.New(slack.Config{
		Store: s.Store, Policy: a.people.Known, Fresh: s.freshForClick, OnCall: s.onCallCheck(), Verifier: a.verifier, Client: a.client, FingerprintKey: key,
		PublicURL: s.cfg.pageURL(), LoginURL: s.cfg.loginURL(), Console: s.consoleLoginEnabled, Facts: a.people, Channels: a,
		Alarm: func(_ context.Context, what string) { a.sender.Trip(what) }, Now: s.cfg.Now, Logger: s.cfg.Log,
	})
	return a, err
}

// connect builds the Web API client and either the request verifier or the socket. The bot token is read from the
// current configuration on each call.
func (a *slackApp) connect(s *Service) (err error) {
	config := s.cfg.Policy.Slack
	token := func(context.Context, wire.Secret) (wire.Secret, error) {
		return wire.Secret(s.config.snapshot().Slack.BotToken.Reveal()), nil
	}
	if !config.RefreshToken.IsZero() {
		a.tokens, err = webapi.NewTokens(webapi.TokensConfig{
			Store: directory.TokenStore(s.Store), AppID: config.AppID, ClientID: config.ClientID,
			ClientSecret: wire.Secret(config.ClientSecret.Reveal()), RefreshToken: wire.Secret(config.RefreshToken.Reveal()),
			APIURL: config.APIURL, HTTP: s.cfg.SlackHTTP, Now: s.cfg.Now, Logger: s.cfg.Log,
		})
		if err != nil {
			return err
		}
		token = a.tokens.Token
	}
	a.client, err = webapi.New(webapi.Config{
		Tokens: token, APIURL: config.APIURL, HTTP: s.cfg.SlackHTTP, ResponseHosts: config.ResponseHosts, Logger: s.cfg.Log,
	})
	if err != nil {
		return err
	}
	if config.Mode != "socket" {
		a.verifier, err = inbound.NewVerifier(inbound.VerifierConfig{SigningSecrets: signingSecrets(config), Now: s.cfg.Now})
		return err
	}
	plain, secure := egress.SlackSocket(egress.SlackSocketConfig{
		AllowLoopback: IsLoopbackURL(config.APIURL), Proxy: config.Proxy, ProxyAuthorization: egress.NewSecret(config.ProxyAuthorization.Reveal()),
	})
	a.socket, err = webapi.NewSocket(webapi.SocketConfig{
		AppToken: wire.Secret(config.AppToken.Reveal()), APIURL: config.APIURL, HTTP: s.cfg.SlackHTTP, Dial: plain, DialTLS: secure,
		Handle: a.envelope, Now: s.cfg.Now, Logger: s.cfg.Log,
	})
	if err != nil {
		return err
	}
	webapi.OnGreeting(a.socket, func(ctx context.Context, others int) {
		a.connected.Store(true)
		s.checkAppShared(ctx, others)
		a.socketChanged()
	})
	if s.cfg.Workers {
		s.telemetry.WatchSlackSocket(a.socket.Open)
	}
	return nil
}

// SlackHTTPClient makes the client for Web API calls and response URLs.
func SlackHTTPClient(c policy.Slack) webapi.Doer {
	return egress.SlackClient(egress.SlackConfig{
		AllowLoopback: IsLoopbackURL(c.APIURL), Proxy: c.Proxy, ProxyAuthorization: egress.NewSecret(c.ProxyAuthorization.Reveal()),
	})
}

func signingSecrets(c policy.Slack) (out []wire.Secret) {
	for _, x := range c.SigningSecrets {
		out = append(out, wire.Secret(x.Reveal()))
	}
	return out
}

// reloaded applies changed signing secrets. It reports whether they are valid.
func (a *slackApp) reloaded(ctx context.Context, config policy.Slack) (ok bool) {
	if a.verifier == nil {
		return true
	}
	err := a.verifier.Rotate(signingSecrets(config))
	if err != nil {
		a.log.ErrorContext(ctx, "new Slack signing secrets rejected; the old ones stay in effect", slog.Any("error", err))
	}
	return err == nil
}

// httpHandler returns the handler for Slack's HTTP requests, or nil in Socket Mode.
func (a *slackApp) httpHandler() http.Handler {
	if a.socket != nil {
		return nil
	}
	return a.handler
}

func (a *slackApp) home(ctx context.Context, h slackstate.Home) (render.HomeView, error) {
	return a.handler.Home(ctx, h)
}

func (s *Service) freshForClick(ctx context.Context, need slack.FreshNeed) (*policy.Config, error) {
	return s.freshPeople(ctx, need.Users, need.Groups)
}

// isExternal reports whether a channel is shared with another organisation. A missing channel is not an error here: the
// attempt to post reports it.
func (a *slackApp) isExternal(ctx context.Context, name string) (bool, error) {
	facts, err := a.people.Channel(ctx, name)
	var failure *webapi.Error
	if errors.As(err, &failure) && failure.Class == webapi.Permanent {
		return false, nil
	}
	return facts.ExternallyShared, err
}

// members lists the members of a channel, given by id or "#name".
func (a *slackApp) members(ctx context.Context, name string) ([]string, error) {
	channel, err := a.people.Channel(ctx, name)
	if err != nil {
		return nil, err
	}
	return webapi.ListAll(ctx, func(string) {}, func(cursor string) ([]string, string, error) {
		return a.client.ChannelMembers(ctx, channel.ID, cursor)
	})
}

// ChannelGone moves the cards of an unusable channel elsewhere.
func (a *slackApp) ChannelGone(ctx context.Context, id, reason string) error {
	return errors.Join(a.people.ChannelChanged(ctx, id), a.planner.ChannelGone(ctx, id, reason))
}

// ChannelOpen applies the updates that were held while a channel was archived.
func (a *slackApp) ChannelOpen(ctx context.Context, id string) error {
	return errors.Join(a.people.ChannelChanged(ctx, id), a.planner.ChannelOpen(ctx, id))
}

// ChannelRenamed follows a channel whose ID has changed.
func (a *slackApp) ChannelRenamed(ctx context.Context, before, after string) error {
	return errors.Join(a.people.ChannelChanged(ctx, before), a.planner.ChannelRenamed(ctx, before, after))
}

// envelopeKinds maps Socket Mode envelope types to request kinds.
var envelopeKinds = map[string]slack.Kind{
	webapi.EnvelopeInteraction: slack.KindInteraction, webapi.EnvelopeCommand: slack.KindCommand, webapi.EnvelopeEvent: slack.KindEvent,
}

// envelope passes a Socket Mode request to the handler. A request that cannot be stored is not
// acknowledged: Slack then redelivers an event, and shows a warning for a click.
func (a *slackApp) envelope(ctx context.Context, e webapi.Envelope) webapi.Ack {
	kind, known := envelopeKinds[e.Type]
	if !known {
		return webapi.Ack{Done: true}
	}
	ack := a.handler.Handle(ctx, slack.Envelope{Kind: kind, Transport: slack.TransportSocket, Key: e.ID, Body: e.Payload})
	return webapi.Ack{Done: ack.Status != http.StatusServiceUnavailable, Payload: ack.Body}
}

// run refreshes the directory until ctx ends. A worker process also sends pending messages,
// finishes stored requests and listens on the socket.
func (a *slackApp) run(ctx context.Context, workers bool) {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { a.people.Run(ctx) })
	running.Go(func() { a.checkToken(ctx) })
	if a.tokens != nil {
		running.Go(func() { a.tokens.Run(ctx) })
	}
	if !workers {
		return
	}
	running.Go(func() { _ = a.sender.Run(ctx) }) // Run logs its own errors
	running.Go(func() { a.handler.Work(ctx) })
	if a.socket != nil {
		running.Go(func() { a.listen(ctx) })
	}
}

// The pause before Socket Mode is tried again after an error that an operator must fix. It doubles each time, until a
// connection opens.
const firstSocketPause, longestSocketPause = 2 * time.Second, 30 * time.Second

// listen runs Socket Mode until ctx ends. An operator fixes its errors in Slack's settings, so it keeps trying.
func (a *slackApp) listen(ctx context.Context) {
	var pause time.Duration
	for ctx.Err() == nil {
		if err := a.socket.Run(ctx); err != nil {
			pause = nextSocketPause(pause, a.connected.Swap(false))
			a.log.ErrorContext(ctx, "Socket Mode failed, and no clicks arrive; trying again", slog.Duration("pause", pause), slog.Any("error", err))
			a.socketChanged()
			sleep.For(ctx, pause)
		}
	}
}

func nextSocketPause(last time.Duration, connected bool) time.Duration {
	if connected {
		return firstSocketPause
	}
	return min(max(2*last, firstSocketPause), longestSocketPause)
}

// NoSlackEffect describes the effect of running without a slack section.
const NoSlackEffect = "approvers are not notified and must check the console or countersign tickets"

// IsLoopbackURL reports whether a URL points at this machine, as it does for an emulator or a local relay.
func IsLoopbackURL(raw string) bool {
	u, err := url.Parse(raw)
	if err != nil {
		return false
	}
	addr, err := netip.ParseAddr(u.Hostname())
	return u.Hostname() == "localhost" || (err == nil && addr.IsLoopback())
}
