package slack

import (
	"cmp"
	"context"
	"log/slog"

	"countersign/approvals/extid"
	"countersign/db/slackstate"
	"countersign/internal/slack/inbound"
	"countersign/internal/slack/webapi"
)

// outcomeIgnored is the outcome of an event that needs no action.
const outcomeIgnored = "ignored"

// event handles an event. It is idempotent. An error means that the event should be retried.
func (d *Desk) event(ctx context.Context, r request) (outcome string, err error) {
	e := r.event
	ours, err := d.isOurApp(ctx, e.AppID, e.TeamID, e.EnterpriseID)
	if err != nil {
		return "", err
	}
	if !ours {
		d.c.Logger.WarnContext(ctx, "refused an event from another workspace or app", slog.String("team", e.TeamID),
			slog.String("app", e.AppID), slog.String("event", string(e.Kind)))
		return outcomeRefused, nil
	}
	switch e.Kind {
	case inbound.EventHomeOpened:
		return d.homeOpened(ctx, e)
	case inbound.EventUserChange, inbound.EventTeamJoin:
		d.userChanged(ctx, r)
		return outcomeTold, nil
	case inbound.EventGroupMembers, inbound.EventGroupUpdated:
		if d.c.Facts != nil {
			d.c.Facts.GroupChanged(ctx, e.Group)
		}
		return outcomeTold, nil
	case inbound.EventChannelArchive, inbound.EventPrivateArchive, inbound.EventChannelDeleted, inbound.EventPrivateDeleted,
		inbound.EventChannelUnarchive, inbound.EventPrivateUnarchive, inbound.EventChannelIDChanged, inbound.EventChannelShared:
		return d.channelChanged(ctx, e)
	case inbound.EventAppUninstalled, inbound.EventTokensRevoked:
		if inbound.DetailsOf(r.Body).OnlyUserTokens() { // Countersign uses only the bot's token
			return outcomeIgnored, nil
		}
		d.c.Logger.ErrorContext(ctx, "the Slack app was uninstalled or its tokens were revoked; reinstall it", slog.String("event", string(e.Kind)))
		if d.c.Alarm != nil {
			d.c.Alarm(ctx, string(e.Kind))
		}
		return outcomeTold, nil
	case inbound.EventRateLimited:
		d.c.Logger.WarnContext(ctx, "Slack dropped events because of its rate limit; user and group data may be stale until the next refresh")
		return outcomeTold, nil
	case inbound.EventURLVerification:
	}
	return outcomeIgnored, nil
}

// userComparer is a [FactKeeper] that can tell from an event's data whether a user has to be looked up.
type userComparer interface {
	UserReported(ctx context.Context, user webapi.UserFacts)
}

func (d *Desk) userChanged(ctx context.Context, r request) {
	user, complete := webapi.ParseUser(inbound.DetailsOf(r.Body).User)
	comparer, compares := d.c.Facts.(userComparer)
	switch {
	case complete && compares:
		comparer.UserReported(ctx, user)
	case d.c.Facts != nil:
		d.c.Facts.UserChanged(ctx, r.event.User)
	}
}

// homeOpened records that a user opened the Home tab, which the sender then publishes. It stores the person's name, so
// that the tab can be refreshed when one of their tickets changes.
func (d *Desk) homeOpened(ctx context.Context, e inbound.Event) (string, error) {
	if e.Tab != "" && e.Tab != "home" {
		return outcomeIgnored, nil
	}
	person, _ := d.c.Policy().Directory().BySlack(e.User)
	if person.Name == "" && len(d.c.Policy().Directory().SlackRequesters) > 0 {
		person.Name = extid.Person(e.User)
	}
	if err := d.store.OpenedHome(ctx, cmp.Or(e.TeamID, e.EnterpriseID), e.User, person.Name); err != nil {
		return "", err
	}
	d.advanceFullChecks(ctx, e.User, slackstate.Check{HomeOpened: true})
	return "opened", nil
}

func (d *Desk) channelChanged(ctx context.Context, e inbound.Event) (string, error) {
	if d.c.Channels == nil {
		return outcomeIgnored, nil
	}
	var err error
	switch e.Kind { //nolint:exhaustive // only channel events get here
	case inbound.EventChannelArchive, inbound.EventPrivateArchive:
		err = d.c.Channels.ChannelGone(ctx, e.Channel, "is_archived")
	case inbound.EventChannelDeleted, inbound.EventPrivateDeleted:
		err = d.c.Channels.ChannelGone(ctx, e.Channel, "channel_not_found")
	case inbound.EventChannelUnarchive, inbound.EventPrivateUnarchive:
		err = d.c.Channels.ChannelOpen(ctx, e.Channel)
	case inbound.EventChannelIDChanged:
		err = d.c.Channels.ChannelRenamed(ctx, e.Channel, e.NewChannel)
	case inbound.EventChannelShared:
		if d.c.Policy().Slack.AllowExternal {
			return outcomeIgnored, nil
		}
		err = d.c.Channels.ChannelGone(ctx, e.Channel, "externally_shared")
	}
	if err != nil {
		return "", err
	}
	return outcomeTold, nil
}
