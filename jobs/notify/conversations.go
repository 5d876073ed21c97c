package notify

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"countersign/internal/lru"
	"countersign/internal/slack/webapi"
)

const (
	// maxChannels bounds each cache that is keyed by channel.
	maxChannels = 10_000
	// reopenInterval limits how often a channel is reopened if it accepts posts but keeps refusing edits.
	reopenInterval = 10 * time.Minute
	// scopesTTL is how long the app's scopes, and the conversations it cannot read, are cached.
	scopesTTL = 10 * time.Minute
)

// conversations caches what the sender has learned about conversations: their ids, and whether it can read and edit
// their messages.
type conversations struct {
	client *webapi.Client
	lookup func(ctx context.Context, name string) (webapi.ConversationFacts, error) // may be nil
	now    func() time.Time
	ids    lru.Cache[string, string] // by destination

	mu         sync.Mutex
	states     lru.Cache[string, channelState]
	unreadable map[string]bool
	scopes     []string
	scopesAt   time.Time
}

// channelState records whether a channel refuses edits.
type channelState struct {
	closed     bool
	reopenedAt time.Time
}

func newConversations(c SenderConfig) *conversations {
	return &conversations{
		client: c.Client, lookup: c.Channel, now: c.Now,
		ids: lru.New[string, string](maxChannels), states: lru.New[string, channelState](maxChannels), unreadable: map[string]bool{},
	}
}

// markOpen records that a channel accepted a post. It reports whether the channel may have frozen cards to update.
func (c *conversations) markOpen(id string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	state, known := c.states.Get(id)
	if known && (!state.closed || c.now().Sub(state.reopenedAt) < reopenInterval) {
		return false
	}
	if known {
		state = channelState{reopenedAt: c.now()}
	}
	c.states.Add(id, state)
	return true
}

// markClosed records that a channel refuses edits.
func (c *conversations) markClosed(id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	state, _ := c.states.Get(id)
	state.closed = true
	c.states.Add(id, state)
}

// resetStates forgets which channels are open. A new leader calls it, because the previous one may have frozen cards.
func (c *conversations) resetStates() { c.states.Purge() }

// markUnreadable records that the app cannot read a conversation.
func (c *conversations) markUnreadable(id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unreadable[id] = true
}

var conversationID = regexp.MustCompile(`^[CDG][A-Z0-9]{2,30}$`)

// find returns the conversation id of a destination, or errCannotSearch if there is none.
func (c *conversations) find(ctx context.Context, destination string) (string, error) {
	id, _ := c.ids.Get(destination)
	var err error
	switch {
	case id != "":
		return id, nil
	case conversationID.MatchString(destination):
		return destination, nil
	case isPerson(destination):
		id, err = c.client.OpenDirect(ctx, destination)
	case c.lookup != nil:
		var facts webapi.ConversationFacts
		facts, err = c.lookup(ctx, destination)
		id = facts.ID
	default:
		var found bool
		var facts webapi.ConversationFacts
		if facts, found, err = c.client.ConversationNamed(ctx, strings.TrimPrefix(destination, "#")); err == nil && !found {
			err = errCannotSearch
		}
		id = facts.ID
	}
	if err == nil {
		c.ids.Add(destination, id)
	}
	return id, err
}

// readable reports whether the app may read the messages of a conversation.
func (c *conversations) readable(ctx context.Context, id string) (bool, error) {
	c.mu.Lock()
	scopes, scopesAt, unreadable := c.scopes, c.scopesAt, c.unreadable[id]
	c.mu.Unlock()
	if c.now().Sub(scopesAt) > scopesTTL {
		me, err := c.client.Auth(ctx)
		if err != nil {
			return false, err
		}
		scopes, unreadable = me.Scopes, false
		c.mu.Lock()
		c.scopes, c.scopesAt = scopes, c.now()
		clear(c.unreadable)
		c.mu.Unlock()
	}
	if strings.HasPrefix(id, "D") {
		return !unreadable && slices.Contains(scopes, "im:history"), nil
	}
	return !unreadable && (slices.Contains(scopes, "channels:history") || slices.Contains(scopes, "groups:history")), nil
}
