package slack

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"time"

	"countersign/db/sessions"
	"countersign/internal/slack/inbound"
	"countersign/internal/slack/render"
)

// linkTTL is how long a one-time link is valid.
const linkTTL = 10 * time.Minute

// linkable reports whether users can link their Slack account themselves.
func (d *Desk) linkable() bool { return d.linkURL() != "" && d.c.Console != nil && d.c.Console() }

// linkURL returns the base URL for links that link an account.
func (d *Desk) linkURL() string { return cmp.Or(d.c.LoginURL, d.c.PublicURL) }

// newLinkToken returns the token of a one-time link, and the hash that is stored.
func newLinkToken() (token string, hash []byte) {
	var random [32]byte
	rand.Read(random[:])
	token = base64.RawURLEncoding.EncodeToString(random[:])
	sum := sha256.Sum256([]byte(token))
	return token, sum[:]
}

// offerLink creates a one-time link for an unlinked account. The person who opens it and logs in to the console claims
// the account.
func (d *Desk) offerLink(ctx context.Context, v viewer, c inbound.Command) (render.Message, string, error) {
	facts, _ := v.config.SlackUser(c.User.ID)
	a := sessions.SlackAccount{User: c.User.ID, Team: c.TeamID, Name: facts.Name}
	if facts.EmailConfirmed {
		a.Email = facts.Email
	}
	token, hash := newLinkToken()
	if err := d.store.OfferSlackLink(ctx, a, hash, linkTTL); err != nil {
		return render.Message{}, "", err
	}
	return render.LinkOffer(d.linkURL() + "/slack/link/" + token), outcomeTold, nil
}
