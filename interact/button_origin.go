package interact

import (
	"context"
	"errors"
	"log/slog"
	"regexp"
	"strconv"
	"strings"

	"countersign/approvals"
	"countersign/db"
	"countersign/internal/slack/inbound"
	"countersign/internal/slack/render"
)

var errForeignButton = &approvals.Error{Code: approvals.CodeNotFound, Message: "the button is not on a Countersign card"}

// loadHandle loads the card behind the interaction's handle. For a review handle, it loads the review and the card that
// it was opened from.
func (d *Desk) loadHandle(ctx context.Context, p *interaction) error {
	handle := p.Handle
	if render.ValidReview(handle) {
		review, err := d.store.ReviewByHandle(ctx, handle)
		if err != nil {
			return err
		}
		p.review, handle = &review, review.Card
	}
	card, err := d.store.CardByHandle(ctx, handle)
	if err != nil {
		return err
	}
	p.card = card
	return nil
}

// lostInRestore is the reply to a click on a card that the restored database does not have.
const lostInRestore = "The database was restored from a backup that does not have this card, so nothing was counted. " +
	"Type /approvals to see whether its request still waits. If it does not, the requester must check whether the call was sent, and then ask again."

// explainUnknownCard logs a click on a card that the database does not have. If the card is older than a restore, that is
// the cause, and the user is told so.
func (d *Desk) explainUnknownCard(ctx context.Context, p *interaction) {
	seconds, _ := strconv.ParseFloat(p.MessageTS, 64) // 0 in a dialog or on the Home tab
	restored := d.store.SetBack()
	log := d.c.Logger.With(slog.String("channel", p.Channel), slog.String("user", p.User.ID))
	if restored.IsZero() || seconds >= float64(restored.UnixMilli())/1000 {
		log.WarnContext(ctx, "a click is for a card that this installation does not know; check that no other installation uses this Slack app")
		return
	}
	log.WarnContext(ctx, "a click is for a card that a restore of the database has lost")
	p.userText = lostInRestore
}

// checkOrigin returns a refusal if a button was used in the wrong place or by the wrong user, which means that its
// handle was copied.
//
// A button on an unknown message in the card's own conversation is accepted. That message is an orphan copy, posted by
// a call whose response was lost, and it is adopted as a copy of the card. A message that belongs to another card is
// refused.
func (d *Desk) checkOrigin(ctx context.Context, p *interaction) (*approvals.Error, error) {
	switch {
	case !p.ShownWith(p.ticket, p.stage()):
		return d.refuseButton(ctx, p, "a button that was shown with another request"), nil
	case p.review != nil && !p.ownsReview():
		return d.refuseButton(ctx, p, "a review that belongs to another user"), nil
	case p.card.SlackUser != "" && p.card.SlackUser != p.User.ID:
		return d.refuseButton(ctx, p, "a button that belongs to another user"), nil
	case p.Surface == inbound.SurfaceModal, p.Type != inbound.BlockActions:
		return nil, nil // a modal has no location, and its owner was checked above
	case p.card.Kind == db.CardPersonal:
		return nil, nil // a Home tab or an ephemeral list
	case p.Surface != inbound.SurfaceMessage || p.Ephemeral || p.Channel == "":
		return d.refuseButton(ctx, p, "a button pressed outside its conversation"), nil
	}
	return d.checkMessage(ctx, p)
}

// ownsReview reports whether the interaction's user opened the review. It does not compare workspaces: on Enterprise
// Grid, two requests of one user may name different ones, and workspaceMatches has checked this one.
func (p *interaction) ownsReview() bool {
	otherPerson := p.refusal == nil && p.review.Person != p.actor.Name
	return p.review.SlackUser == p.User.ID && !otherPerson
}

// checkMessage is checkOrigin for a button on a message.
func (d *Desk) checkMessage(ctx context.Context, p *interaction) (*approvals.Error, error) {
	inPlace, err := d.inCardChannel(ctx, p)
	if err != nil {
		return nil, err
	}
	if !inPlace {
		return d.refuseButton(ctx, p, "a button pressed outside its conversation"), nil
	}
	if p.card.TS == p.MessageTS || !timestamp.MatchString(p.MessageTS) {
		return nil, nil
	}
	other, err := d.store.CardAt(ctx, p.Channel, p.MessageTS)
	switch {
	case err != nil:
		return nil, err
	case other == p.card.Handle, other != "" && other == p.card.Batch: // a batch's message has the Revoke buttons of its cards
		return nil, nil
	case other != "":
		return d.refuseButton(ctx, p, "a button on the message of another card"), nil
	}
	err = d.store.AdoptCopy(ctx, p.card.Handle, p.Channel, p.MessageTS)
	if errors.Is(err, db.ErrCopies) {
		return d.refuseButton(ctx, p, "a button on a card that has too many copies"), nil
	}
	return nil, err
}

// refuseButton logs why a button is refused and returns the refusal.
func (d *Desk) refuseButton(ctx context.Context, p *interaction, what string) *approvals.Error {
	d.c.Logger.LogAttrs(ctx, slog.LevelWarn, "refused a button", slog.String("reason", what), slog.String("ticket_id", p.card.TicketID),
		slog.String("channel", p.Channel), slog.String("user", p.User.ID))
	return &approvals.Error{Code: approvals.CodeNotFound, Message: what}
}

var (
	channelID = regexp.MustCompile(`^[CG][A-Z0-9]+$`)
	timestamp = regexp.MustCompile(`^[0-9]{1,16}\.[0-9]{1,12}$`)
)

// inCardChannel reports whether the click came from the card's conversation. Until the post's response is stored, it
// compares with the card's intended destination.
func (d *Desk) inCardChannel(ctx context.Context, p *interaction) (bool, error) {
	to := p.card.Channel
	switch {
	case p.card.PostedTo != "":
		return p.card.PostedTo == p.Channel, nil
	case channelID.MatchString(to):
		return to == p.Channel, nil
	case p.card.SlackUser != "": // checkOrigin has verified that this is the user who clicked
		return strings.HasPrefix(p.Channel, "D"), nil
	case accountID.MatchString(to):
		return to == p.User.ID && strings.HasPrefix(p.Channel, "D"), nil
	}
	there, err := d.c.Client.Conversation(ctx, p.Channel)
	if err != nil && mayRecover(err) {
		return false, errLookupPending
	}
	return err == nil && there.Name != "" && there.Name == strings.TrimPrefix(to, "#"), nil
}

// messageTS returns the timestamp of the clicked message. It goes into the audit log, so its format is checked. For a
// modal, it is the timestamp of the card.
func (p *interaction) messageTS() string {
	if timestamp.MatchString(p.MessageTS) {
		return p.MessageTS
	}
	return p.card.TS
}

// conversation returns the channel of the click. For a modal, it is the channel of the card.
func (p *interaction) conversation() string {
	if p.Channel != "" {
		return p.Channel
	}
	return p.card.PostedTo
}
