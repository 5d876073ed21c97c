package slack

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"golang.org/x/time/rate"

	"countersign/api/actions/ask"
	"countersign/approvals"
	"countersign/db"
	"countersign/internal/deadline"
	"countersign/internal/lru"
	"countersign/internal/slack/inbound"
	"countersign/internal/slack/webapi"
	"countersign/policy"
)

// ackBudget is the default of Config.Budget. Slack gives up after 3 s, including the network round trip.
const ackBudget = 2500 * time.Millisecond

// Config configures a [Desk].
type Config struct {
	// Store holds the tickets and the inbound requests. Required.
	Store *db.Store
	// Policy returns the current configuration with the last known Slack data. Required.
	Policy func() *policy.Config
	// Fresh returns the configuration with data at most 30 s old for the users and groups in need. It returns an error
	// if Slack does not respond in time. Required.
	Fresh func(ctx context.Context, need FreshNeed) (*policy.Config, error)
	// OnCall refreshes the PagerDuty schedules that a decision depends on, so that Policy has them. It may be nil.
	OnCall func(ctx context.Context, t approvals.Ticket, person string) (*policy.Config, error)
	// Verifier checks Slack's request signatures. Nil: HTTP requests are refused.
	Verifier *inbound.Verifier
	// Client opens dialogs and replies to users. Required.
	Client *webapi.Client
	// FingerprintKey is the key for [approvals.Fingerprint]. Empty: no fingerprints are shown, and requests that need
	// one typed cannot be approved.
	FingerprintKey []byte
	// PublicURL is the base URL for links. It must be the one that cards are rendered with. Empty: no links.
	PublicURL string
	// LoginURL is the console's base URL for one-time links. Empty: /approvals login is refused.
	LoginURL string
	// Console reports whether users can log in to the console at PublicURL to link their Slack account. Nil: they
	// cannot.
	Console func() bool
	// Facts is notified when a Slack user or group changes. It may be nil.
	Facts FactKeeper
	// Channels is notified when a channel changes. It may be nil.
	Channels ChannelKeeper
	// Alarm is called with the event type when the app is uninstalled or its tokens are revoked. Nil: the event is only
	// logged.
	Alarm func(ctx context.Context, what string)
	// Budget is the time allowed until Slack is acknowledged. Three fifths are for handling the
	// request, including half for looking up the user. The rest is for telling the user.
	// A reply, or a call that opens or updates a dialog, may continue after that. Zero: 2.5 s.
	Budget time.Duration
	// Now is the clock for the age of clicks, absences, and the rate limit on forgery logs. Required.
	Now func() time.Time
	// Logger gets one line per request. Nil: slog.Default().
	Logger *slog.Logger
}

// FreshNeed lists the Slack users and groups that a decision depends on, without duplicates.
type FreshNeed struct {
	// Users holds Slack user ids, and Groups holds user group ids.
	Users, Groups []string
}

// FactKeeper refreshes the cached data of a Slack user or group. Its methods do not wait for the refresh.
// directory.Source implements it.
type FactKeeper interface {
	UserChanged(ctx context.Context, id string)
	GroupChanged(ctx context.Context, id string)
}

// ChannelKeeper moves cards out of a channel that became unusable, and updates them when it reopens. Channels are given
// by id. notify.Planner implements it.
type ChannelKeeper interface {
	ChannelGone(ctx context.Context, id, reason string) error
	ChannelOpen(ctx context.Context, id string) error
	ChannelRenamed(ctx context.Context, from, to string) error
}

// Desk handles inbound Slack requests. It is safe for concurrent use.
type Desk struct {
	c          Config
	store      *db.Store
	asking     *ask.Service
	forgeryLog *rate.Limiter
	links      lru.Cache[webapi.Ref, string]
}

// New returns a Desk, or an error that names the missing required fields.
func New(c Config) (*Desk, error) {
	var errs []error
	for name, missing := range map[string]bool{
		"Store": c.Store == nil, "Policy": c.Policy == nil, "Fresh": c.Fresh == nil, "Client": c.Client == nil, "Now": c.Now == nil,
	} {
		if missing {
			errs = append(errs, fmt.Errorf("slack.New: %s is required", name))
		}
	}
	if len(errs) > 0 {
		return nil, errors.Join(errs...)
	}
	if c.Logger == nil {
		c.Logger = slog.Default()
	}
	c.Budget = cmp.Or(c.Budget, deadline.Of(ackBudget))
	c.PublicURL = strings.TrimSuffix(c.PublicURL, "/")
	return &Desk{c: c, store: c.Store, asking: ask.New(c.Store, c.Now), links: lru.New[webapi.Ref, string](maxPermalinks), forgeryLog: rate.NewLimiter(rate.Every(forgeryEvery), forgeryBurst)}, nil
}
