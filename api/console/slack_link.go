package console

import (
	"crypto/sha256"
	"errors"
	"net/http"
	"slices"

	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/db/sessions"
)

// slackPage shows the visitor's Slack account. For an operator, it also lists the accounts that others have linked.
type slackPage struct {
	// Configured is the account that the configuration names, or that matches the person's e-mail address.
	Configured string
	Own        *sessions.SlackLink
	Others     []sessions.SlackLink
	Operator   bool
}

func (v *visit) slack() error {
	links, err := v.store.SlackLinks(v.ctx())
	if err != nil {
		return err
	}
	page := slackPage{Configured: v.dir().People[v.name].Slack, Operator: v.roles.Operator}
	for _, l := range links {
		switch {
		case v.owns(l.Person, l.CreatedAt):
			page.Own = &l
		case page.Operator:
			l.Person = story.NameAt(v.dir(), l.Person, l.CreatedAt)
			page.Others = append(page.Others, l)
		}
	}
	return v.render(http.StatusOK, "slack", page)
}

// linkPage asks whether a Slack account is the visitor's.
type linkPage struct {
	Account sessions.SlackAccount
	Token   string
	// Vouched is true if Slack has confirmed the visitor's e-mail address for the account. The link then needs no
	// operator.
	Vouched bool
}

// showLink shows the account of a one-time link. It does not use up the link, because chat programs and scanners fetch
// it too.
func (v *visit) showLink() error {
	token := v.r.PathValue("token")
	hash := sha256.Sum256([]byte(token))
	a, err := v.store.OfferedSlackLink(v.ctx(), hash[:])
	switch {
	case errors.Is(err, &approvals.Error{Code: approvals.CodeNotFound}):
		return errNoOffer
	case err != nil:
		return err
	}
	if err := v.linkable(a.User); err != nil {
		return err
	}
	return v.render(http.StatusOK, "link", linkPage{Account: a, Token: token, Vouched: a.Vouches(v.dir().People[v.name].Email)})
}

// linkable refuses a link if the visitor already has an account, or the account belongs to another person.
func (v *visit) linkable(id string) error {
	if v.dir().People[v.name].Slack != "" {
		return errLinked
	}
	for _, p := range v.dir().People {
		if p.Slack == id || slices.Contains(p.Accounts, id) {
			return errLinked
		}
	}
	return v.dir().Register.Check(v.name)
}

// link links the account of a one-time link to the visitor.
func (v *visit) link() error {
	hash := sha256.Sum256([]byte(v.r.PathValue("token")))
	a, err := v.store.OfferedSlackLink(v.ctx(), hash[:])
	if err == nil {
		err = v.linkable(a.User)
	}
	if err == nil {
		err = v.endFormerLinks(a.User)
	}
	if err == nil {
		_, err = v.store.LinkSlack(v.ctx(), hash[:], v.name, v.dir().People[v.name].Email, v.actor())
	}
	switch {
	case errors.Is(err, &approvals.Error{Code: approvals.CodeNotFound}):
		return errNoOffer
	case errors.Is(err, errLinked), errors.Is(err, &approvals.Error{Code: approvals.CodeConflict}):
		facts := map[string]string{"slack_user": a.User, "slack_team": a.Team}
		if err := v.store.NoteServiceEvent(v.ctx(), "person/"+v.name, "slack.link_refused", v.actor(), facts); err != nil {
			return err
		}
		return errLinked
	case err != nil:
		return err
	}
	return v.redirect("/console/slack")
}

// endFormerLinks ends the links that would block the visitor's new one, if their people no longer have those names.
func (v *visit) endFormerLinks(id string) error {
	links, err := v.store.SlackLinks(v.ctx())
	if err != nil {
		return err
	}
	for _, l := range links {
		blocks := l.Person == v.name || l.User == id
		if !blocks || v.dir().Register.Had(l.Person, l.CreatedAt) {
			continue
		}
		if err := v.dir().Register.Check(l.Person); err != nil {
			return err
		}
		if err := v.store.EndSlackLink(v.ctx(), l.ID, approvals.Actor{Kind: approvals.ActorPolicy, Name: "console", Via: "console"}); err != nil {
			return err
		}
	}
	return nil
}

func (v *visit) confirmLink() error {
	if err := v.store.ConfirmSlackLink(v.ctx(), v.r.PostFormValue("link"), v.actor()); err != nil {
		return err
	}
	return v.redirect("/console/slack")
}

// unlink removes the visitor's link. An operator can remove anyone's.
func (v *visit) unlink() error {
	links, err := v.store.SlackLinks(v.ctx())
	if err != nil {
		return err
	}
	id := v.r.PostFormValue("link")
	if !slices.ContainsFunc(links, func(l sessions.SlackLink) bool {
		return l.ID == id && (v.owns(l.Person, l.CreatedAt) || v.roles.Operator)
	}) {
		return errNoLink
	}
	if err := v.store.EndSlackLink(v.ctx(), id, v.actor()); err != nil {
		return err
	}
	return v.redirect("/console/slack")
}
