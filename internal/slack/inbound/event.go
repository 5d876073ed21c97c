package inbound

import (
	"cmp"
	"encoding/json"
	"time"

	"countersign/internal/slack/wire"
	"countersign/internal/text/boundedjson"
)

// EventKind is the type of a Slack event.
type EventKind string

// The event types that Countersign handles. Of any other type, only the ids are parsed.
const (
	// EventURLVerification is Slack's check of the request URL. Respond with Challenge.
	EventURLVerification EventKind = "url_verification"
	// EventRateLimited means that Slack dropped events.
	EventRateLimited EventKind = "app_rate_limited"

	EventHomeOpened       EventKind = "app_home_opened"
	EventGroupMembers     EventKind = "subteam_members_changed"
	EventGroupUpdated     EventKind = "subteam_updated"
	EventUserChange       EventKind = "user_change"
	EventTeamJoin         EventKind = "team_join"
	EventChannelArchive   EventKind = "channel_archive"
	EventChannelDeleted   EventKind = "channel_deleted"
	EventChannelIDChanged EventKind = "channel_id_changed"
	EventChannelShared    EventKind = "channel_shared"
	// EventPrivateArchive and EventPrivateDeleted are the events for private channels. channel_archive and
	// channel_deleted cover only public ones.
	EventPrivateArchive EventKind = "group_archive"
	EventPrivateDeleted EventKind = "group_deleted"
	// EventChannelUnarchive and EventPrivateUnarchive say that a channel is open again.
	EventChannelUnarchive EventKind = "channel_unarchive"
	EventPrivateUnarchive EventKind = "group_unarchive"

	EventAppUninstalled EventKind = "app_uninstalled"
	EventTokensRevoked  EventKind = "tokens_revoked"
)

// Event holds the fields that Countersign reads from an authenticated event. Fields that do not apply are empty.
type Event struct {
	Kind EventKind
	// ID is the same in every delivery of the event. Empty only for url_verification and
	// app_rate_limited.
	ID string
	// Challenge is the response to a url_verification.
	Challenge string
	// TeamID and EnterpriseID are as in [Interaction]. At least one is set, except in a url_verification.
	TeamID, EnterpriseID string
	AppID                string
	// At is when it happened, to the second; zero when Slack does not say.
	At time.Time
	// User is the user who opened their Home tab, changed or joined.
	User string
	// Tab is which tab was opened: "home" or "messages".
	Tab string
	// Group is the user group that changed.
	Group string
	// Channel is the one that was archived, unarchived, deleted or shared, or whose id changed, in which
	// case it is the old id and NewChannel the new one.
	Channel, NewChannel string
}

// eventJSON holds the JSON fields that are read from an event.
type eventJSON struct {
	Type         string `json:"type"`
	Challenge    string `json:"challenge"`
	TeamID       string `json:"team_id"`
	EnterpriseID string `json:"enterprise_id"`
	AppID        string `json:"api_app_id"`
	EventID      string `json:"event_id"`
	EventTime    int64  `json:"event_time"`
	// Authorizations names the installation that receives the event. In a shared channel, the ids above are those of
	// the channel's owner, which may be another workspace.
	Authorizations []struct {
		TeamID       string `json:"team_id"`
		EnterpriseID string `json:"enterprise_id"`
	} `json:"authorizations"`
	Event struct {
		Type       EventKind       `json:"type"`
		User       json.RawMessage `json:"user"`
		Tab        string          `json:"tab"`
		SubteamID  string          `json:"subteam_id"`
		Subteam    *identified     `json:"subteam"`
		Channel    json.RawMessage `json:"channel"`
		OldChannel string          `json:"old_channel_id"`
		NewChannel string          `json:"new_channel_id"`
	} `json:"event"`
}

// ParseEvent reads the body of an event whose signature [Verifier.Verify] has accepted, or
// the payload of an envelope of Socket Mode: JSON of at most [MaxInteraction] bytes. Every
// error is [ErrMalformed].
func ParseEvent(raw []byte) (Event, error) {
	if err := bounded(raw); err != nil {
		return Event{}, err
	}
	var n eventJSON
	if err := boundedjson.Unmarshal(raw, &n); err != nil {
		return Event{}, malformed("not the JSON of an event")
	}
	e := Event{Kind: EventKind(n.Type), TeamID: n.TeamID, EnterpriseID: n.EnterpriseID, AppID: n.AppID}
	if len(n.Authorizations) > 0 {
		e.TeamID = cmp.Or(n.Authorizations[0].TeamID, e.TeamID)
		e.EnterpriseID = cmp.Or(n.Authorizations[0].EnterpriseID, e.EnterpriseID)
	}
	switch n.Type {
	case string(EventURLVerification):
		if n.Challenge == "" || len(n.Challenge) > 1000 {
			return Event{}, malformed("no challenge")
		}
		return Event{Kind: e.Kind, Challenge: n.Challenge}, nil
	case string(EventRateLimited):
	case "event_callback":
		e.Kind, e.ID = n.Event.Type, n.EventID
		if !wire.ValidID(e.ID) || e.Kind == "" || len(e.Kind) > 100 {
			return Event{}, malformed("an event without an id or a type")
		}
		if n.EventTime > 0 {
			e.At = time.Unix(n.EventTime, 0).UTC()
		}
	default:
		return Event{}, malformed("an unknown type")
	}
	if err := e.fill(n); err != nil {
		return Event{}, err
	}
	return e, nil
}

// fill reads the user, group or channel of an event. It refuses an event that lacks them.
func (e *Event) fill(n eventJSON) error {
	if !wire.ValidID(e.AppID) || (e.TeamID == "" && e.EnterpriseID == "") {
		return malformed("no app, or no workspace and no organisation")
	}
	var ok, about bool
	switch about = true; e.Kind { //nolint:exhaustive // the other events concern only the app
	case EventHomeOpened:
		e.User, ok = idOf(n.Event.User)
		e.Tab = n.Event.Tab
	case EventUserChange, EventTeamJoin:
		e.User, ok = idOf(n.Event.User)
	case EventGroupMembers:
		e.Group, ok = n.Event.SubteamID, true
	case EventGroupUpdated:
		e.Group, ok = n.Event.Subteam.id(), true
	case EventChannelArchive, EventChannelDeleted, EventChannelShared, EventPrivateArchive, EventPrivateDeleted,
		EventChannelUnarchive, EventPrivateUnarchive:
		e.Channel, ok = idOf(n.Event.Channel)
	case EventChannelIDChanged:
		e.Channel, e.NewChannel, ok = n.Event.OldChannel, n.Event.NewChannel, n.Event.NewChannel != ""
	default:
		about = false
	}
	if about && (!ok || e.User+e.Group+e.Channel == "") {
		return malformed("the event names no user, group or channel")
	}
	return checkIDs(e.TeamID, e.EnterpriseID, e.User, e.Group, e.Channel, e.NewChannel)
}

// idOf reads an id that Slack sends as a string in some events, and as an object in others.
func idOf(raw json.RawMessage) (string, bool) {
	var id string
	if json.Unmarshal(raw, &id) == nil {
		return id, true
	}
	var object identified
	if json.Unmarshal(raw, &object) != nil {
		return "", false
	}
	return object.ID, true
}

// EventDetails has the fields of an event that are optional. A fault in them does not refuse the event.
type EventDetails struct {
	// User is the user object of a user_change or a team_join.
	User json.RawMessage `json:"user"`
	// Tokens has the IDs of the users and bots whose tokens a tokens_revoked names.
	Tokens struct {
		Users []string `json:"oauth"`
		Bots  []string `json:"bot"`
	} `json:"tokens"`
}

// DetailsOf reads the body of an event that [ParseEvent] has accepted. It leaves out what it cannot read.
func DetailsOf(raw []byte) EventDetails {
	var body struct {
		Event EventDetails `json:"event"`
	}
	if boundedjson.Unmarshal(raw, &body) != nil {
		return EventDetails{}
	}
	return body.Event
}

// OnlyUserTokens reports whether a tokens_revoked names tokens of users, and none of a bot.
func (d EventDetails) OnlyUserTokens() bool {
	return len(d.Tokens.Users) > 0 && len(d.Tokens.Bots) == 0
}
