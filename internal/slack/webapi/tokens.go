package webapi

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	slackgo "github.com/slack-go/slack"

	"countersign/internal/concurrency/sleep"
	"countersign/internal/deadline"
	"countersign/internal/slack/wire"
)

const (
	// renewBefore is how long before its expiry a token is refreshed.
	renewBefore = 2 * time.Hour
	// renewLease is how long one process may take to refresh. It exceeds the call's timeout.
	renewLease = 30 * time.Second
	// renewFor bounds a whole refresh, and lookFor the wait for another process's refresh.
	renewFor = 20 * time.Second
	lookFor  = 100 * time.Millisecond
	// minLife is the shortest lifetime that a new token is given. A shorter one would cause endless refreshes.
	minLife = time.Minute
)

// SealedTokens is an encrypted token pair, as a [TokenStore] holds it.
type SealedTokens struct {
	// Sealed is encrypted and authenticated; nil for none.
	Sealed []byte
	// Left is the remaining lifetime of the access token. It is negative after expiry.
	Left time.Duration
}

// TokenStore stores an app's tokens for all processes. It keeps this package independent of the database.
type TokenStore interface {
	// SlackTokens returns the current pair. Sealed is nil if there is none.
	SlackTokens(ctx context.Context, app string) (SealedTokens, error)
	// PutSlackTokens durably stores t if the stored pair equals before, which is nil for none. It returns false if
	// another pair is stored.
	PutSlackTokens(ctx context.Context, app string, t SealedTokens, before []byte) (bool, error)
	// HoldLease acquires the lease on a task, and returns false if another holder has it. LeaveLease releases it.
	HoldLease(ctx context.Context, task, holder string, lease time.Duration) (bool, error)
	LeaveLease(ctx context.Context, task, holder string) error
}

// TokensConfig configures [Tokens]. Fields without a stated default are required.
type TokensConfig struct {
	Store TokenStore
	// AppID, ClientID and ClientSecret identify the app. RefreshToken is the initial refresh token. It is used once,
	// and again only if it changes, such as after reinstalling the app.
	AppID, ClientID            string
	ClientSecret, RefreshToken wire.Secret
	// APIURL, HTTP and Timeout are those of [Config].
	APIURL  string
	HTTP    Doer
	Timeout time.Duration
	// Now is the clock for token expiry.
	Now func() time.Time
	// Every is the interval at which [Tokens.Run] checks the token. Zero: a minute.
	Every time.Duration
	// Logger: nil means that nothing is logged.
	Logger *slog.Logger
}

// Tokens manages rotating bot tokens. An access token lasts twelve hours, and is replaced two hours before it expires
// by using a single-use refresh token. One process refreshes for all, and stores the new pair encrypted before using
// it. If it crashes before that, the next process reuses the refresh token, which Slack accepts for a short time.
type Tokens struct {
	c      TokensConfig
	client *Client
	seal   sealer
	holder string

	renewing chan struct{} // a lock: receive to acquire, send to release
	mu       sync.Mutex
	pair     pair
	sealed   []byte
	until    time.Time // when the access token expires; zero: nothing is known
}

// NewTokens validates c and returns the token manager. It makes no calls.
func NewTokens(c TokensConfig) (*Tokens, error) {
	if c.Store == nil || c.AppID == "" || c.ClientID == "" || c.ClientSecret == "" || c.RefreshToken == "" || c.Now == nil {
		return nil, errors.New("rotating tokens need a store, an app id, a client id, a client secret, a refresh token and a clock")
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	c.Every = cmp.Or(c.Every, time.Minute)
	// A refresh authenticates with the client secret, not with a bot token.
	client, err := New(Config{Token: c.ClientSecret, APIURL: c.APIURL, HTTP: withoutAuthorization{c.HTTP}, Timeout: c.Timeout, Logger: c.Logger})
	if err != nil {
		return nil, err
	}
	seal, err := newSealer(c.ClientSecret, c.AppID)
	if err != nil {
		return nil, err
	}
	var id [8]byte
	rand.Read(id[:])
	t := &Tokens{c: c, client: client, seal: seal, holder: "tokens_" + hex.EncodeToString(id[:]), renewing: make(chan struct{}, 1)}
	t.renewing <- struct{}{}
	return t, nil
}

// Token returns the current bot token, and refreshes it if it has expired. It fits [Config.Tokens]: refused is a token
// that Slack rejected as expired.
func (t *Tokens) Token(ctx context.Context, refused wire.Secret) (wire.Secret, error) {
	if token, ok := t.current(refused, 0); ok {
		return token, nil
	}
	return t.renew(ctx, refused, 0)
}

// Run refreshes the token before it expires, and picks up refreshes by other processes, until ctx ends.
func (t *Tokens) Run(ctx context.Context) {
	for range sleep.NowAndTicks(ctx, t.c.Every) {
		if err := t.refreshIfDue(ctx); err != nil && ctx.Err() == nil {
			t.c.Logger.ErrorContext(ctx, "cannot replace the bot token before it expires", slog.Any("error", err))
		}
	}
}

func (t *Tokens) refreshIfDue(ctx context.Context) error {
	if err := t.load(ctx); err != nil {
		return err
	}
	if _, ok := t.current("", renewBefore); ok {
		return nil
	}
	_, err := t.renew(ctx, "", renewBefore)
	return err
}

// current returns the current token if it is not the refused one, and has more than the given time left.
func (t *Tokens) current(refused wire.Secret, left time.Duration) (wire.Secret, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.pair.Access, t.pair.Access != "" && t.pair.Access != refused && t.c.Now().Add(left).Before(t.until)
}

// renew gets a valid token, from another process or from Slack.
func (t *Tokens) renew(ctx context.Context, refused wire.Secret, left time.Duration) (wire.Secret, error) {
	ctx, cancel := context.WithTimeout(ctx, renewFor)
	defer cancel()
	select { // one at a time in this process
	case <-t.renewing:
		defer func() { t.renewing <- struct{}{} }()
	case <-ctx.Done():
		return "", fmt.Errorf("wait for a new bot token: %w", ctx.Err())
	}
	for {
		if err := t.load(ctx); err != nil {
			return "", err
		}
		if token, ok := t.current(refused, left); ok {
			return token, nil
		}
		mine, err := t.c.Store.HoldLease(ctx, t.task(), t.holder, renewLease)
		if err != nil {
			return "", err
		}
		if mine {
			return t.renewAlone(ctx, refused, left)
		}
		sleep.For(ctx, lookFor)
		if err := ctx.Err(); err != nil {
			return "", fmt.Errorf("wait for another process to renew the bot token: %w", err)
		}
	}
}

func (t *Tokens) task() string { return "token:" + t.c.AppID }

// renewAlone refreshes the token while this process holds the lease.
func (t *Tokens) renewAlone(ctx context.Context, refused wire.Secret, left time.Duration) (wire.Secret, error) {
	defer t.releaseLease(ctx)
	if err := t.load(ctx); err != nil { // the previous lease holder may have refreshed it
		return "", err
	}
	if token, ok := t.current(refused, left); ok {
		return token, nil
	}
	t.mu.Lock()
	before, sealed := t.pair, t.sealed
	t.mu.Unlock()
	// Do not cancel from here on: the refresh invalidates the old pair, and the new one exists only in memory until it
	// is stored.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), renewFor)
	defer cancel()
	asked := t.c.Now()
	next, life, err := t.refresh(ctx, before.Refresh)
	if err != nil {
		return "", err
	}
	return t.storePair(ctx, next, life-t.c.Now().Sub(asked), sealed)
}

// storePair retries until the pair is stored, because losing it would need an operator.
func (t *Tokens) storePair(ctx context.Context, p pair, left time.Duration, before []byte) (wire.Secret, error) {
	sealed, err := t.seal.seal(p)
	if err != nil {
		return "", err
	}
	for {
		kept, err := t.c.Store.PutSlackTokens(ctx, t.c.AppID, SealedTokens{Sealed: sealed, Left: left}, before)
		switch {
		case err == nil && !kept:
			return "", errors.New("another process has renewed the bot token at the same time")
		case err == nil:
			t.adopt(p, sealed, left)
			t.c.Logger.InfoContext(ctx, "the bot token was replaced", slog.String("good_for", left.Truncate(time.Second).String()))
			return p.Access, nil
		}
		sleep.For(ctx, lookFor)
		if late := ctx.Err(); late != nil {
			return "", fmt.Errorf("store the new bot token: %w", err)
		}
	}
}

func (t *Tokens) releaseLease(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), deadline.Of(2*time.Second))
	defer cancel()
	if err := t.c.Store.LeaveLease(ctx, t.task(), t.holder); err != nil {
		t.c.Logger.WarnContext(ctx, "cannot release the token renewal lease; other processes must wait until it expires", slog.Any("error", err))
	}
}

// load loads the stored pair. It ignores a pair that descends from another configured refresh token, or was encrypted
// with another client secret.
func (t *Tokens) load(ctx context.Context) error {
	before := t.c.Now()
	kept, err := t.c.Store.SlackTokens(ctx, t.c.AppID)
	if err != nil {
		return fmt.Errorf("read the bot token: %w", err)
	}
	first := pair{Refresh: t.c.RefreshToken, Seed: seedOf(t.c.RefreshToken)}
	p, err := first, nil
	if kept.Sealed != nil {
		p, err = t.seal.open(kept.Sealed)
	}
	if err != nil || p.Seed != first.Seed {
		if err != nil {
			t.c.Logger.WarnContext(ctx, "the tokens in the database were sealed with another client secret and are replaced")
		}
		p, kept.Left = first, 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pair, t.sealed, t.until = p, kept.Sealed, before.Add(kept.Left)
	return nil
}

func (t *Tokens) adopt(p pair, sealed []byte, left time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pair, t.sealed, t.until = p, sealed, t.c.Now().Add(left)
}

// refresh trades the refresh token for a new pair (oauth.v2.access, grant_type refresh_token).
func (t *Tokens) refresh(ctx context.Context, refresh wire.Secret) (pair, time.Duration, error) {
	const method = "oauth.v2.access"
	t.client.wire.remember(refresh)
	var got *slackgo.OAuthV2Response
	err := t.client.do(ctx, method, func(ctx context.Context) (err error) {
		got, err = slackgo.RefreshOAuthV2TokenContext(ctx, t.client.wire, t.c.ClientID, string(t.c.ClientSecret), string(refresh),
			slackgo.OAuthOptionAPIURL(t.client.cfg.APIURL))
		return err
	})
	if err != nil {
		return pair{}, 0, err
	}
	life := time.Duration(min(got.ExpiresIn, 30*24*3600)) * time.Second
	if got.AccessToken == "" || got.RefreshToken == "" || life < minLife || (got.AppID != "" && got.AppID != t.c.AppID) {
		return pair{}, 0, t.client.missingData(ctx, method)
	}
	return pair{Access: wire.Secret(got.AccessToken), Refresh: wire.Secret(got.RefreshToken), Seed: seedOf(t.c.RefreshToken)}, life, nil
}
