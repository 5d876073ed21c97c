package console

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"time"

	"countersign/approvals"
	"countersign/db/sessions"
	"countersign/internal/identity"
	"countersign/policy"
)

// loginPage lists the ways to log in.
type loginPage struct {
	// To is the page to open after the login.
	To string
	// Providers are the identity providers that offer a login.
	Providers []provider
	// People are the choices of the demo login.
	People []choice
	// Slack is set if /approvals login works.
	Slack bool
	// Server is the address for countersign login, or "" if no one needs that command.
	Server string
}

// choice is a person in the demo login.
type choice struct{ Name, Email, Roles string }

// login shows the login page. It redirects a visitor who is logged in and has a destination.
func (v *visit) login() error {
	to := localPath(v.r.URL.Query().Get("to"))
	if v.name != "" && v.r.URL.Query().Has("to") {
		return v.redirect(to)
	}
	page := loginPage{To: to, Providers: v.providers(), Slack: v.c.SlackFacts != nil}
	if len(v.config.PersonalKeys(v.now)) > 0 || len(page.Providers) == 0 && !page.Slack {
		page.Server = cmp.Or(v.c.PublicURL, "URL")
	}
	if page.Slack || page.Server != "" {
		v.keepDestination(to)
	}
	if v.c.Choice {
		page.People = v.choices()
	}
	return v.render(http.StatusOK, "login", page)
}

func (v *visit) choices() (out []choice) {
	for _, p := range v.config.People {
		c := choice{Name: p.Name, Email: p.Email}
		switch {
		case v.config.Operator(p.Name):
			c.Roles = "operator"
		case v.config.Auditor(p.Name):
			c.Roles = "auditor"
		}
		out = append(out, c)
	}
	return out
}

// demoLogin logs in as the chosen person. Only the demo allows this.
func (v *visit) demoLogin() error {
	if !v.c.Choice {
		return errNoPage
	}
	name := v.r.PostFormValue("person")
	dir := v.config.Directory()
	if _, known := dir.People[name]; !known || dir.Inactive[name] != "" {
		return v.refuseLogin(stranger(name), errUnknownAccount, "no active person has this name")
	}
	return v.openSession(sessions.Session{Person: name, How: "dev"}, v.r.PostFormValue("to"))
}

// provider is an identity provider's display name and issuer.
type provider struct{ Name, Issuer string }

func (v *visit) providers() (out []provider) {
	if v.c.Begin == nil {
		return nil
	}
	for _, l := range v.config.Logins() {
		if u, err := url.Parse(l.Issuer); err == nil && l.ClientID != "" {
			out = append(out, provider{Name: u.Host, Issuer: l.Issuer})
		}
	}
	return out
}

// pendingLogin is a login in progress at an identity provider. It is stored only in a cookie, so a browser without that
// cookie cannot finish it.
type pendingLogin struct {
	Token  string `json:"t"`
	Issuer string `json:"i"`
	To     string `json:"to"`
}

// loginTimeout is how long a login at the provider may take.
const loginTimeout = 10 * time.Minute

// maxDestination is the longest destination, in bytes, that fits into the login cookie.
const maxDestination = 2000

// secrets derives the state, the nonce and the PKCE verifier from the cookie's token. None of them reveals it.
func (a pendingLogin) secrets() identity.Attempt {
	return identity.Attempt{State: derive("state", a.Token), Nonce: derive("nonce", a.Token), Verifier: derive("verifier", a.Token)}
}

// beginLogin redirects the visitor to an identity provider.
func (v *visit) beginLogin() error {
	a := pendingLogin{Token: newToken(), Issuer: v.r.URL.Query().Get("issuer"), To: localPath(v.r.URL.Query().Get("to"))}
	if len(a.To) > maxDestination {
		a.To = home // a truncated address would lead to another page
	}
	if !v.hasProvider(a.Issuer) {
		return errNoPage
	}
	to, err := v.c.Begin(v.ctx(), a.Issuer, a.secrets())
	if err != nil {
		return errors.Join(errProvider, err)
	}
	raw, err := json.Marshal(a)
	if err != nil {
		return err
	}
	v.setCookie(loginCookie(a.secrets().State), base64.RawURLEncoding.EncodeToString(raw), loginTimeout)
	return v.redirect(to)
}

func (v *visit) hasProvider(issuer string) bool {
	for _, p := range v.providers() {
		if p.Issuer == issuer {
			return true
		}
	}
	return false
}

// finishLogin handles the provider's redirect. The login must have begun in this browser, and the account must belong to a
// configured person.
func (v *visit) finishLogin() error {
	q := v.r.URL.Query()
	a, left := v.readPendingLogin(q.Get("state"))
	v.setCookie(loginCookie(q.Get("state")), "", -time.Second)
	switch {
	case !left || a.secrets().State != q.Get("state") || (q.Has("iss") && q.Get("iss") != a.Issuer): // RFC 9207
		return v.refuseLogin(stranger(v.address()), errLoginState, "the login was not started in this browser, or has expired")
	case q.Get("code") == "" || !v.hasProvider(a.Issuer):
		why := "the provider returned no code: " + cut(q.Get("error"), 100)
		return v.refuseLogin(stranger(a.Issuer), loginFailed(why), why)
	}
	who, err := v.c.Finish(v.ctx(), a.Issuer, a.secrets(), cut(q.Get("code"), 4096))
	switch {
	case errors.Is(err, identity.ErrInvalid):
		v.c.Logger.WarnContext(v.ctx(), "a login was refused", slog.String("issuer", a.Issuer), slog.Any("error", err))
		return v.refuseLogin(stranger(a.Issuer), loginFailed(cut(err.Error(), 300)), "the provider's response could not be verified")
	case err != nil:
		return errors.Join(errProvider, err)
	}
	return v.logInAccount(who, a.To)
}

// loginCookie names a login's cookie after its state, so that several tabs can log in at once.
func loginCookie(state string) string { return "login-" + cut(state, 8) }

// readPendingLogin reads the cookie of the login with the given state.
func (v *visit) readPendingLogin(state string) (a pendingLogin, ok bool) {
	held, err := v.r.Cookie(v.cookie(loginCookie(state)))
	if err != nil {
		return a, false
	}
	raw, err := base64.RawURLEncoding.DecodeString(held.Value)
	return a, err == nil && json.Unmarshal(raw, &a) == nil && len(a.Token) == len(newToken())
}

// logInAccount logs in the person whom an account belongs to.
func (v *visit) logInAccount(who identity.Identity, to string) error {
	p, known := v.config.PersonByLogin(who.Issuer, who.Subject, who.Email)
	inactive := v.config.Directory().Inactive[p.Name]
	findsByEmail := slices.ContainsFunc(v.config.Logins(), func(l policy.Login) bool { return l.Issuer == who.Issuer && l.Email })
	switch {
	case !known && findsByEmail && who.Email == "":
		return v.refuseLogin(stranger(who.Issuer+" "+who.Subject), emailUnverified(who.Subject), "the account has no verified e-mail address, and no person has its subject")
	case !known:
		return v.refuseLogin(stranger(who.Issuer+" "+who.Subject), unknownLogin(who.Subject), "no person in the configuration has this account")
	case inactive != "":
		return v.refuseLogin(stranger(p.Name), errInactive, "the person is inactive: "+inactive)
	}
	return v.openSession(sessions.Session{
		Person: p.Name, How: "login", Issuer: who.Issuer, Subject: who.Subject, Email: who.Email, Claimed: v.config.LoginRoles(who.Issuer).Telling(who.Claims),
	}, to)
}

func stranger(name string) approvals.Actor {
	return approvals.Actor{Kind: approvals.ActorStranger, Name: cut(name, approvals.MaxName), Via: "console"}
}

// refuseLogin audits a refused login and returns its error page. Anyone can cause refusals, so above a rate limit they
// are only logged.
func (v *visit) refuseLogin(actor approvals.Actor, told *failure, why string) error {
	facts := map[string]string{"why": why, "address": v.address(), "browser": browserOf(v.r.UserAgent())}
	if !v.refusedLogins.AllowN(v.now, 1) {
		v.c.Logger.WarnContext(v.ctx(), "a login was refused", slog.String("who", actor.Name), slog.String("why", why))
		return told
	}
	if err := v.store.NoteServiceEvent(v.ctx(), "console/logins", "login.refused", actor, facts); err != nil {
		return fmt.Errorf("record a refused login: %w", err)
	}
	return told
}
