package slack

import (
	"countersign/internal/slack/webapi"
	"countersign/internal/slack/wire"
)

// Doer makes one HTTP request. It must not follow redirects, because requests carry the token. It need not retry.
type Doer = webapi.Doer

// Config configures a [Client].
type Config = webapi.Config

// Client calls Slack's Web API as the bot. It does not retry. Every error wraps an [*Error], whose class tells the
// caller what to do. A Client is safe for concurrent use.
type Client = webapi.Client

// New validates cfg and returns a client. It makes no calls.
func New(cfg Config) (*Client, error) { return webapi.New(cfg) }

// Ref locates a message. Channel is the id that Slack returned, which updates require. For a direct message it differs
// from the user id that was posted to.
type Ref = webapi.Ref

// Metadata is attached to a message. Everyone in the workspace can read it.
type Metadata = webapi.Metadata

// PostOptions are the rarer arguments of [Client.Post].
type PostOptions = webapi.PostOptions

// Identity is who the token belongs to.
type Identity = webapi.Identity

// Class tells the caller what to do about a failed call.
type Class = webapi.Class

const (
	// Permanent means that this call will never work: give up this delivery.
	Permanent = webapi.Permanent
	// App means that no call will work until an operator fixes the app or its token: stop and alert.
	App = webapi.App
	// Retryable means that it was not done, or may be done twice without harm: try again.
	Retryable = webapi.Retryable
	// Ambiguous means that a message may have been posted: find out before posting again.
	Ambiguous = webapi.Ambiguous
	// RateLimited means to wait for Error.RetryAfter. A message may still have been posted, so check before posting
	// again.
	RateLimited = webapi.RateLimited
)

// Error is a failed call to Slack. It never holds the token.
type Error = webapi.Error

// ConversationFacts describes a channel or a direct message conversation.
type ConversationFacts = webapi.ConversationFacts

// HistoryScopes are what a search by [Client.FindByMetadata] may need, by the kind of the
// conversation: public channels, private ones, direct messages.
func HistoryScopes() []string { return webapi.HistoryScopes() }

// UserFacts describes a Slack user.
type UserFacts = webapi.UserFacts

// GroupFacts describes a Slack user group.
type GroupFacts = webapi.GroupFacts

// Secret is a bot token or a signing secret. However it is printed, logged or encoded, it
// shows as "***"; convert it to a string to use it.
type Secret = wire.Secret

// The kinds of envelopes.
const (
	EnvelopeInteraction = webapi.EnvelopeInteraction
	EnvelopeCommand     = webapi.EnvelopeCommand
	EnvelopeEvent       = webapi.EnvelopeEvent
)

// Envelope is a Slack request received in Socket Mode. It is not signed: the connection is authenticated instead.
type Envelope = webapi.Envelope

// Ack is the response to an [Envelope].
type Ack = webapi.Ack

// ErrSocketOff means that Socket Mode was turned off in the app's settings.
var ErrSocketOff = webapi.ErrSocketOff

// SocketConfig configures a [Socket].
type SocketConfig = webapi.SocketConfig

// Socket receives Slack requests over outbound WebSocket connections (Socket Mode).
//
// It uses gorilla/websocket directly, because slack-go's socketmode package can lose requests. That package drops a
// click that follows a disconnect warning, and sends a pending acknowledgement on the next connection. It also
// reconnects without a pause after Socket Mode is turned off.
type Socket = webapi.Socket

// NewSocket validates c and returns a socket that is not connected yet.
func NewSocket(c SocketConfig) (*Socket, error) { return webapi.NewSocket(c) }

// SealedTokens is an encrypted token pair, as a [TokenStore] holds it.
type SealedTokens = webapi.SealedTokens

// TokenStore stores an app's tokens for all processes. It keeps this package independent of the database.
type TokenStore = webapi.TokenStore

// TokensConfig configures [Tokens]. Fields without a stated default are required.
type TokensConfig = webapi.TokensConfig

// Tokens manages rotating bot tokens. An access token lasts twelve hours, and is replaced two hours before it expires
// by using a single-use refresh token. One process refreshes for all, and stores the new pair encrypted before using
// it. If it crashes before that, the next process reuses the refresh token, which Slack accepts for a short time.
type Tokens = webapi.Tokens

// NewTokens validates c and returns the token manager. It makes no calls.
func NewTokens(c TokensConfig) (*Tokens, error) { return webapi.NewTokens(c) }
