package console

import (
	"errors"
	"net/http"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/db/sessions"
)

// This file handles logins with a link from countersign login. Such a session has the person's roles. It proves only that
// the visitor has a personal key, which can be copied, so it cannot change how anyone proves who they are.

var (
	errNoKeyLink = &failure{http.StatusNotFound, "This login link is no longer valid", "It was already used, or is more than five " +
		"minutes old. Run countersign login again."}
	errKeySession = &failure{http.StatusForbidden, "A login with a personal key does not allow this", "Nothing was changed. A key can be " +
		"copied, so it cannot add, confirm or remove passkeys or Slack accounts. Log in with your identity provider."}
)

// keyLoginPage asks the visitor to confirm a login.
type keyLoginPage struct{ Person, Token string }

// showKeyLogin shows whom a link logs in. It does not use up the link, because link previews and scanners fetch it too.
func (v *visit) showKeyLogin() error {
	token := v.r.URL.Query().Get("token")
	x, err := v.keyLogin(token)
	if err != nil {
		return err
	}
	return v.render(http.StatusOK, "login_key", keyLoginPage{Person: x.Person, Token: token})
}

// useKeyLogin uses up a link and opens its session, if the key is still valid.
func (v *visit) useKeyLogin() error {
	token := v.r.PostFormValue("token")
	x, err := v.keyLogin(token)
	if errors.Is(err, errNoKeyLink) {
		return v.refuseLogin(stranger(v.address()), errNoKeyLink, "the login link is unknown, used or expired")
	}
	if err != nil {
		return err
	}
	if why := v.sessionRefusal(x); why != "" {
		return v.refuseLogin(stranger(x.Person), &failure{
			http.StatusForbidden, "You cannot log in with this key", "The login was refused, because " + why + ". Ask an operator.",
		}, why)
	}
	if err = v.openSessionWith(x, v.takeDestination(), v.store.OpenKeySession); err != nil {
		if _, again := v.keyLogin(token); errors.Is(again, errNoKeyLink) {
			return errNoKeyLink // a concurrent request used it
		}
	}
	return err
}

// keyLogin returns the session that a link's token would open.
func (v *visit) keyLogin(token string) (sessions.Session, error) {
	x, err := v.store.OfferedKeyLogin(v.ctx(), token)
	if errors.Is(err, &approvals.Error{Code: approvals.CodeNotFound}) {
		err = errNoKeyLink
	}
	return x, err
}

// keyRefusal says why a session's key no longer qualifies, or returns "".
func (v *visit) keyRefusal(x sessions.Session) string {
	if !slices.Contains(v.config.PersonalKeys(v.now)[x.Person], x.Subject) {
		return "the personal key has expired or was removed"
	}
	return ""
}

// changesProofs reports whether a route changes passkeys or linked Slack accounts.
func (r route) changesProofs() bool {
	return r.method == http.MethodPost && (strings.HasPrefix(r.pattern, "/console/passkeys/") || strings.HasPrefix(r.pattern, "/console/slack/"))
}
