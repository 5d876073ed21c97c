package console

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"net/http"
	"time"

	"countersign/approvals"
	"countersign/db/sessions"
)

// This file handles logins with a link from /approvals login. Such a session proves only that the visitor controls a
// Slack account, so it gets no right that the account does not have in Slack.

var (
	errNoLoginLink = &failure{http.StatusNotFound, "This login link is no longer valid", "It was already used, is more than five " +
		"minutes old or was replaced by a newer link. Type /approvals login in Slack again."}
	errSlackSession = &failure{http.StatusForbidden, "A login from Slack does not allow this", "Nothing was changed. You logged in with a link " +
		"from Slack, which allows only what you can do in Slack. Log in with your identity provider, or ask an operator."}
	errSlackUnreachable = &failure{http.StatusServiceUnavailable, "Your Slack account could not be checked", "Slack did not respond, so " +
		"nothing was changed. Try again in a moment, or log in with your identity provider."}
)

// slackLoginPage asks the visitor to confirm a login.
type slackLoginPage struct{ Person, Token string }

// showSlackLogin shows whom a link logs in. It does not use up the link, because link previews and scanners fetch it too.
func (v *visit) showSlackLogin() error {
	token := v.r.URL.Query().Get("token")
	x, _, err := v.slackLogin(token)
	if err != nil {
		return err
	}
	return v.render(http.StatusOK, "slack_login", slackLoginPage{Person: x.Person, Token: token})
}

// useSlackLogin uses up a link and opens its session, if the Slack account still qualifies.
func (v *visit) useSlackLogin() error {
	x, link, err := v.slackLogin(v.r.PostFormValue("token"))
	if errors.Is(err, errNoLoginLink) {
		return v.refuseLogin(stranger(v.address()), errNoLoginLink, "the login link is unknown, used or expired")
	}
	if err != nil {
		return err
	}
	if v.config, err = v.c.SlackFacts(v.ctx(), x.Subject); err != nil {
		return errors.Join(errSlackUnreachable, err)
	}
	if why := v.sessionRefusal(x); why != "" {
		return v.refuseLogin(stranger(x.Person), &failure{
			http.StatusForbidden, "You cannot log in with this Slack account",
			"The login was refused, because " + why + ". Ask an operator.",
		}, why)
	}
	err = v.openSessionWith(x, v.takeDestination(), func(ctx context.Context, x sessions.Session, hash []byte, life time.Duration) (sessions.Session, error) {
		return v.store.OpenSlackSession(ctx, link, x, hash, life)
	})
	if errors.Is(err, &approvals.Error{Code: approvals.CodeNotFound}) {
		return errNoLoginLink // a concurrent request used it
	}
	return err
}

// slackLogin returns the session that a link's token would open, and the token's hash.
func (v *visit) slackLogin(token string) (sessions.Session, []byte, error) {
	if v.c.SlackFacts == nil {
		return sessions.Session{}, nil, errNoPage
	}
	hash := sha256.Sum256([]byte(token))
	x, err := v.store.OfferedSlackLogin(v.ctx(), hash[:])
	if errors.Is(err, &approvals.Error{Code: approvals.CodeNotFound}) {
		err = errNoLoginLink
	}
	return x, hash[:], err
}

// keepDestination remembers the page that the visitor wanted, while they fetch a login link.
func (v *visit) keepDestination(to string) {
	if to != home && len(to) <= maxDestination {
		v.setCookie("to", base64.RawURLEncoding.EncodeToString([]byte(to)), loginTimeout)
	}
}

// takeDestination returns and forgets that page. It returns "" if there is none.
func (v *visit) takeDestination() string {
	cookie, err := v.r.Cookie(v.cookie("to"))
	if err != nil {
		return ""
	}
	v.setCookie("to", "", -time.Second)
	to, _ := base64.RawURLEncoding.DecodeString(cookie.Value) // an invalid value leads to the inbox
	return string(to)
}

// loadSlackFacts gives a Slack session's request the configuration with fresh data about its account, and without
// operators and auditors. If Slack cannot be reached, the last known data is enough to read pages and to log out.
func (v *visit) loadSlackFacts(x sessions.Session) error {
	if v.c.SlackFacts == nil {
		return nil // sessionRefusal ends the session
	}
	users := []string{x.Subject}
	if v.streaming {
		users = nil // open tabs must not use up Slack's rate limit
	}
	config, err := v.c.SlackFacts(v.ctx(), users...)
	reads := v.r.Method == http.MethodGet || v.r.Method == http.MethodHead || v.r.URL.Path == "/console/logout"
	if _, known := config.SlackUser(x.Subject); !known || (err != nil && !reads) {
		return errors.Join(errSlackUnreachable, err)
	}
	limited := *config
	limited.Operators, limited.Auditors = nil, nil
	v.config = &limited
	return nil
}

// slackRefusal says why a session's Slack account no longer qualifies, or returns "".
func (v *visit) slackRefusal(x sessions.Session) string {
	if v.c.SlackFacts == nil {
		return "Slack is no longer configured"
	}
	account, _ := v.config.SlackUser(x.Subject)
	if why := v.config.SlackRefusal(account); why != "" {
		return why
	}
	if p, known := v.config.Directory().BySlack(x.Subject); !known || p.Name != x.Person {
		return "the Slack account no longer belongs to the person"
	}
	return ""
}

// mayManage reports whether the visitor may change a ticket's call, and read its result. Slack offers neither.
func (v *visit) mayManage(t approvals.Ticket) bool {
	return !v.session.FromSlack() && v.config.Own(v.name, t)
}
