package slack

import (
	"context"
	"time"

	"countersign/db/sessions"
	"countersign/internal/slack/inbound"
	"countersign/internal/slack/render"
)

// loginTTL is how long a login link is valid.
const loginTTL = 5 * time.Minute

const noConsole = "Countersign has no public address, so you cannot log in to the console. Ask an operator to set server.public_url."

// offerLogin creates a one-time link that logs the viewer in to the console.
func (d *Desk) offerLogin(ctx context.Context, v viewer, c inbound.Command) (render.Message, string, error) {
	if d.c.LoginURL == "" {
		return render.Saying(noConsole), outcomeRefused, nil
	}
	token, hash := newLinkToken()
	account := sessions.SlackAccount{User: c.User.ID, Team: c.TeamID}
	if err := d.c.Store.OfferSlackLogin(ctx, account, v.person.Name, hash, loginTTL); err != nil {
		return render.Message{}, "", err
	}
	return render.LoginOffer(d.c.LoginURL+"/login/slack?token="+token, d.c.PublicURL == ""), outcomeTold, nil
}
