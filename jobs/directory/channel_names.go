package directory

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"countersign/internal/slack/webapi"
)

// maxScanPages bounds one scan of the bot's channels, over all workspaces.
const maxScanPages = 500

// channelScan lists the bot's channels. It keeps its position when a rate limit or a timeout
// interrupts it, so the next lookup continues instead of starting at the first page.
type channelScan struct {
	mu      sync.Mutex
	retryAt time.Time // from Slack's Retry-After
	scanPosition
}

type scanPosition struct {
	teams  []string // workspaces left to list; empty: no scan is in progress
	cursor string   // within teams[0]
	pages  int
	readAt time.Time // of the latest page
	found  []webapi.ConversationFacts
}

// channelID resolves a channel name, given without the "#". It returns [ErrNoChannel] if the bot
// is in no such channel, or in several.
func (s *Source) channelID(ctx context.Context, name string) (string, error) {
	joined, err := s.joinedChannels(ctx)
	if err != nil {
		return "", err
	}
	switch ids := idsNamed(joined, name); len(ids) {
	case 0:
		return s.publicChannelID(ctx, name)
	case 1:
		return ids[0], nil
	default:
		s.c.Logger.ErrorContext(ctx, "the app is in several Slack channels with this name; configure the channel by its id",
			slog.String("channel", "#"+name), slog.Any("ids", ids))
		return "", ErrNoChannel
	}
}

// idsNamed returns the distinct ids of the channels with a name. Archived channels count only if
// there is no other.
func idsNamed(channels []webapi.ConversationFacts, name string) []string {
	var open, archived []string
	for _, c := range channels {
		switch {
		case c.Name != name:
		case c.Archived:
			archived = append(archived, c.ID)
		default:
			open = append(open, c.ID)
		}
	}
	if len(open) == 0 {
		open = archived
	}
	slices.Sort(open)
	return slices.Compact(open)
}

// publicChannelID finds a channel that the bot is not in, if the operator granted the scope to
// post there. A failed search counts as not found, so that the card goes to its fallback.
func (s *Source) publicChannelID(ctx context.Context, name string) (string, error) {
	self, err := s.c.Client.Self(ctx)
	if err != nil {
		return "", err
	}
	if self.EnterpriseInstall || !slices.Contains(self.Scopes, "chat:write.public") {
		return "", ErrNoChannel
	}
	facts, found, err := s.c.Client.ConversationNamed(ctx, name)
	if err != nil || !found {
		return "", ErrNoChannel
	}
	return facts.ID, nil
}

// joinedChannels finishes the scan in progress, or runs a new one.
func (s *Source) joinedChannels(ctx context.Context) ([]webapi.ConversationFacts, error) {
	scan := &s.scan
	scan.mu.Lock()
	defer scan.mu.Unlock()
	if wait := scan.retryAt.Sub(s.c.Now()); wait > 0 {
		return nil, &webapi.Error{Class: webapi.RateLimited, Method: "users.conversations", Code: "ratelimited", RetryAfter: wait}
	}
	if len(scan.teams) == 0 || s.c.Now().Sub(scan.readAt) > channelTTL {
		teams, err := s.teams(ctx, s.c.Policy())
		if err != nil {
			return nil, err
		}
		if len(teams) == 0 {
			teams = []string{""} // the token's own workspace
		}
		scan.scanPosition = scanPosition{teams: teams}
	}
	for len(scan.teams) > 0 {
		if err := s.scanPage(ctx, scan); err != nil {
			return nil, err
		}
	}
	found := scan.found
	scan.scanPosition = scanPosition{}
	return found, nil
}

// scanPage reads the next page and advances the scan.
func (s *Source) scanPage(ctx context.Context, scan *channelScan) error {
	if scan.pages >= maxScanPages {
		scan.scanPosition = scanPosition{}
		return fmt.Errorf("the app's channels fill more than %d pages; configure channels by id", maxScanPages)
	}
	page, next, err := s.c.Client.JoinedChannels(ctx, scan.teams[0], scan.cursor)
	if failure, ok := errors.AsType[*webapi.Error](err); ok {
		scan.retryAt = s.c.Now().Add(failure.RetryAfter)
		if failure.Code == "invalid_cursor" { // cursors expire
			scan.scanPosition = scanPosition{}
			return errors.New("the cursor for the channel list expired; the next lookup starts again")
		}
	}
	if err != nil {
		return err
	}
	scan.found, scan.cursor, scan.readAt = append(scan.found, page...), next, s.c.Now()
	scan.pages++
	if next == "" {
		scan.teams = scan.teams[1:]
	}
	return nil
}
