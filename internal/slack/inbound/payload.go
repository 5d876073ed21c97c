package inbound

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"io"
	"strings"
	"unicode/utf8"

	"countersign/internal/slack/render"
	"countersign/internal/slack/wire"
)

// payload holds the fields that are read from an interaction. The message is left out on purpose: it proves nothing,
// and new block types in it must not break a click.
type payload struct {
	Type       InteractionType `json:"type"`
	Team       *identified     `json:"team"`
	Enterprise *identified     `json:"enterprise"`
	OrgInstall bool            `json:"is_enterprise_install"`
	AppID      string          `json:"api_app_id"`
	User       struct {
		ID     string `json:"id"`
		TeamID string `json:"team_id"`
	} `json:"user"`
	Channel   *identified `json:"channel"`
	Container struct {
		Type      string `json:"type"`
		ViewID    string `json:"view_id"`
		ChannelID string `json:"channel_id"`
		MessageTS string `json:"message_ts"`
		ThreadTS  string `json:"thread_ts"`
		Ephemeral bool   `json:"is_ephemeral"`
	} `json:"container"`
	TriggerID   string `json:"trigger_id"`
	ResponseURL string `json:"response_url"`
	Actions     []struct {
		ActionID string `json:"action_id"`
		BlockID  string `json:"block_id"`
		Value    string `json:"value"`
		Option   struct {
			Value string `json:"value"`
		} `json:"selected_option"`
	} `json:"actions"`
	View *struct {
		ID              string          `json:"id"`
		Type            string          `json:"type"`
		CallbackID      string          `json:"callback_id"`
		Hash            string          `json:"hash"`
		Previous        string          `json:"previous_view_id"`
		PrivateMetadata string          `json:"private_metadata"`
		InstalledIn     string          `json:"app_installed_team_id"`
		Blocks          json.RawMessage `json:"blocks"` // decoded only for a submission
		State           struct {
			Values map[string]map[string]struct {
				Value  *string `json:"value"`
				Date   string  `json:"selected_date"`
				Chosen struct {
					Value string `json:"value"`
				} `json:"selected_option"`
				Checked []struct {
					Value string `json:"value"`
				} `json:"selected_options"`
			} `json:"values"`
		} `json:"state"`
	} `json:"view"`
}

type identified struct {
	ID string `json:"id"`
}

func (o *identified) id() string {
	if o == nil {
		return ""
	}
	return o.ID
}

// check refuses a payload without a user or an app, so that authorisation never compares empty strings.
func (p payload) check() error {
	switch p.Type {
	case BlockActions, ViewSubmission, ViewClosed:
	default:
		return malformed("an unknown type")
	}
	team, enterprise := p.installation()
	if err := identify(User{p.User.ID, p.User.TeamID}, p.AppID, team, enterprise); err != nil {
		return err
	}
	return checkIDs(p.Channel.id(), p.Container.ChannelID)
}

// installation returns the workspace and the organisation that a request is for. In a shared channel, a modal's team is
// the user's workspace, and only the view names the app's.
func (p payload) installation() (team, enterprise string) {
	switch {
	case p.View == nil || p.View.InstalledIn == "":
		return p.Team.id(), p.Enterprise.id()
	case strings.HasPrefix(p.View.InstalledIn, "E"):
		return p.Team.id(), p.View.InstalledIn
	}
	return p.View.InstalledIn, p.Enterprise.id()
}

// identify requires a user, an app, and a workspace or organisation.
func identify(user User, app, team, enterprise string) error {
	switch {
	case !wire.ValidID(user.ID) || !wire.ValidID(app):
		return malformed("no user or no app")
	case team == "" && enterprise == "":
		return malformed("no workspace and no organisation")
	}
	return checkIDs(user.TeamID, team, enterprise)
}

// checkIDs refuses non-empty ids with an invalid format.
func checkIDs(ids ...string) error {
	for _, id := range ids {
		if id != "" && !wire.ValidID(id) {
			return malformed("an invalid id")
		}
	}
	return nil
}

func (p payload) common() Interaction {
	team, enterprise := p.installation()
	return Interaction{
		Type: p.Type, TeamID: team, EnterpriseID: enterprise, AppID: p.AppID,
		EnterpriseInstall: p.OrgInstall, User: User{ID: p.User.ID, TeamID: p.User.TeamID},
		TriggerID: p.TriggerID, ResponseURL: p.ResponseURL,
	}
}

// click parses a button click or a menu choice. Slack sends one action at a time, and more would be ambiguous.
func (p payload) click() (Interaction, error) {
	if len(p.Actions) != 1 {
		return Interaction{}, malformed("%d actions", len(p.Actions))
	}
	out := p.common()
	action, value := p.Actions[0].ActionID, p.Actions[0].Value
	if action == render.ActionSelect {
		out.ActionID = action
		if p.View != nil && p.View.CallbackID == render.ActionCheck {
			out.Handle, _ = render.ParseMetadata(p.View.PrivateMetadata)
		}
		return out, nil
	}
	if action == render.ActionMenu {
		action, value = render.ParseOption(p.Actions[0].Option.Value)
	}
	out.ActionID, out.Unconfirmed = action, p.Actions[0].BlockID == render.BlockUnconfirmed
	out.Drawn = render.Drawn(p.Actions[0].BlockID)
	if strings.HasPrefix(action, render.ActionOpenForm+":") {
		out.ActionID, out.Form.Form = render.ActionOpenForm, value
	} else if !out.OfAbsence() && !out.setHandle(value) {
		return Interaction{}, malformed("no handle in the button")
	}
	if p.Container.Type == "view" {
		return p.clickInView(out)
	}
	if a, b := p.Channel.id(), p.Container.ChannelID; a != "" && b != "" && a != b {
		return Interaction{}, malformed("two different channels")
	}
	out.Surface, out.Channel, out.MessageTS = SurfaceMessage, p.Channel.id(), p.Container.MessageTS
	out.ThreadTS, out.Ephemeral = p.Container.ThreadTS, p.Container.Ephemeral
	if out.Channel == "" {
		out.Channel = p.Container.ChannelID
	}
	return out, nil
}

// clickInView parses a click in a modal or on a Home tab. A button in a modal must carry the same handle as the modal,
// except in the list of a batch.
func (p payload) clickInView(out Interaction) (Interaction, error) {
	if p.View == nil || p.View.ID == "" || (p.Container.ViewID != "" && p.Container.ViewID != p.View.ID) {
		return Interaction{}, malformed("no view, or two different ones")
	}
	if out.Surface = Surface(p.View.Type); out.Surface != SurfaceModal && out.Surface != SurfaceHome {
		return Interaction{}, malformed("an unknown view type")
	}
	if out.Surface == SurfaceModal && out.ActionID != render.ActionOpenForm && !out.OfAbsence() {
		carried, ok := render.ParseMetadata(p.View.PrivateMetadata)
		if !ok {
			return Interaction{}, malformed("no handle in the modal")
		}
		if carried != p.Actions[0].Value && !render.IsList(p.View.CallbackID) {
			return Interaction{}, malformed("two different handles")
		}
	}
	out.View = p.state()
	return out, nil
}

func (p payload) modal() (Interaction, error) {
	if p.View == nil || p.View.ID == "" {
		return Interaction{}, malformed("no view")
	}
	carried, _ := render.ParseMetadata(p.View.PrivateMetadata)
	out := p.common()
	out.Surface, out.View = SurfaceModal, p.state()
	if p.View.CallbackID == render.CallbackForm {
		return p.filledForm(out)
	}
	if out.OfAbsence() {
		return p.withInputs(out)
	}
	if !out.setHandle(carried) {
		return Interaction{}, malformed("no handle in the modal")
	}
	if p.View.CallbackID == render.CallbackCheckForm {
		return p.withInputs(out)
	}
	return p.withBlocks(out), nil
}

// state returns the modal's ids and the values of its inputs.
func (p payload) state() ModalState {
	out := ModalState{ID: p.View.ID, CallbackID: p.View.CallbackID, Hash: p.View.Hash, State: map[string]map[string]string{}}
	for block, actions := range p.View.State.Values {
		out.State[block] = map[string]string{}
		for action, typed := range actions {
			switch {
			case typed.Value != nil:
				out.State[block][action] = *typed.Value
			case typed.Chosen.Value != "" && typed.Chosen.Value != render.NoOption:
				out.State[block][action] = typed.Chosen.Value
			case typed.Date != "":
				out.State[block][action] = typed.Date
			case len(typed.Checked) == 1:
				out.State[block][action] = typed.Checked[0].Value
			}
		}
	}
	out.Previous = p.View.Previous
	return out
}

// maxDepth bounds the nesting of untrusted JSON.
const maxDepth = 100

// bounded refuses JSON that is too long, or that two readers could understand differently.
func bounded(raw []byte) error {
	if len(raw) > MaxInteraction {
		return malformed("more than %d bytes", MaxInteraction)
	}
	return uniqueKeys(raw)
}

// uniqueKeys refuses JSON that two readers could understand differently: invalid UTF-8, an
// object that names a key twice (in whatever case, since Go would match both), data after
// the end, or absurd depth.
func uniqueKeys(raw []byte) error {
	if !utf8.Valid(raw) {
		return malformed("invalid UTF-8")
	}
	dec := jsontext.NewDecoder(bytes.NewBuffer(raw), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	var seen [maxDepth + 1]map[string]bool // the keys of each open object
	for first := true; first || dec.StackDepth() > 0; first = false {
		depth := dec.StackDepth()
		parent, tokens := dec.StackIndex(depth)
		token, err := dec.ReadToken()
		switch {
		case err != nil:
			return malformed("not JSON")
		case dec.StackDepth() > maxDepth:
			return malformed("nested too deep")
		case token.Kind() == '{':
			seen[depth+1] = map[string]bool{}
		case token.Kind() == '"' && parent == '{' && tokens%2 == 0:
			key := strings.ToLower(strings.ToUpper(token.String()))
			if seen[depth][key] {
				return malformed("a key given twice")
			}
			seen[depth][key] = true
		}
	}
	if _, err := dec.ReadToken(); !errors.Is(err, io.EOF) {
		return malformed("data after the JSON")
	}
	return nil
}
