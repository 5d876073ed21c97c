package console

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"time"

	"countersign/approvals"
	"countersign/db"
	"countersign/identity"
)

// loginPage offers the ways in that there are.
type loginPage struct {
	// To is where to go after.
	To string
	// Providers are the identity providers that people can log in at.
	Providers []provider
	// People can be chosen from, in the demo.
	People []choice
	// Slack is set if /approvals login works.
	Slack bool
}

// choice is somebody to be in the demo.
type choice struct{ Name, Email, Roles string }

// login shows the ways in, or leads on who is in already.
func (v *visit) login() error {
	to := ours(v.r.URL.Query().Get("to"))
	if v.name != "" && v.r.URL.Query().Has("to") {
		return v.redirect(to)
	}
	page := loginPage{To: to, Providers: v.providers(), Slack: v.c.SlackFacts != nil}
	v.keepDestination(to)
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

// choose logs in whoever was chosen, where that is possible at all.
func (v *visit) choose() error {
	if !v.c.Choice {
		return errNoPage
	}
	name := v.r.PostFormValue("person")
	dir := v.config.Directory()
	if _, known := dir.People[name]; !known || dir.Inactive[name] != "" {
		return v.refuseLogin(stranger(name), errStranger, "no active person has this name")
	}
	return v.open(db.Session{Person: name, How: "dev"}, v.r.PostFormValue("to"))
}

// provider is an identity provider as people know it, and as the configuration names it.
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

// departure is a login that somebody is away for. It is kept in their browser alone, in a cookie
// that comes back with them: whoever comes without it did not leave from here.
type departure struct {
	Token  string `json:"t"`
	Issuer string `json:"i"`
	To     string `json:"to"`
}

// loginWithin is how long somebody may take at their provider.
const loginWithin = 10 * time.Minute

// maxTo is how long an address can be, in bytes, and be kept in a cookie with the rest of a departure.
const maxTo = 2000

// secrets are what the provider is given and asked back, each made from the cookie's token,
// and none of which tells it.
func (a departure) secrets() identity.Attempt {
	return identity.Attempt{State: derive("state", a.Token), Nonce: derive("nonce", a.Token), Verifier: derive("verifier", a.Token)}
}

// leave sends somebody to an identity provider.
func (v *visit) leave() error {
	a := departure{Token: newToken(), Issuer: v.r.URL.Query().Get("issuer"), To: ours(v.r.URL.Query().Get("to"))}
	if len(a.To) > maxTo {
		a.To = home // a part of an address leads somewhere else
	}
	if !v.offers(a.Issuer) {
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
	v.setCookie(away(a.secrets().State), base64.RawURLEncoding.EncodeToString(raw), loginWithin)
	return v.redirect(to)
}

func (v *visit) offers(issuer string) bool {
	for _, p := range v.providers() {
		if p.Issuer == issuer {
			return true
		}
	}
	return false
}

// comeBack logs in whoever comes back from their provider, if it is who left, and somebody
// whom the configuration knows.
func (v *visit) comeBack() error {
	q := v.r.URL.Query()
	a, left := v.left(q.Get("state"))
	v.setCookie(away(q.Get("state")), "", -time.Second)
	switch {
	case !left || a.secrets().State != q.Get("state") || (q.Has("iss") && q.Get("iss") != a.Issuer): // RFC 9207
		return v.refuseLogin(stranger(v.address()), errAstray, "the login was not started in this browser, or has expired")
	case q.Get("code") == "" || !v.offers(a.Issuer):
		return v.refuseLogin(stranger(a.Issuer), errProvider, "the provider returned no code: "+cut(q.Get("error"), 100))
	}
	who, err := v.c.Finish(v.ctx(), a.Issuer, a.secrets(), cut(q.Get("code"), 4096))
	switch {
	case errors.Is(err, identity.ErrInvalid):
		v.c.Logger.WarnContext(v.ctx(), "a login was refused", slog.String("issuer", a.Issuer), slog.Any("error", err))
		return v.refuseLogin(stranger(a.Issuer), errProvider, "the provider's response could not be verified")
	case err != nil:
		return errors.Join(errProvider, err)
	}
	return v.admit(who, a.To)
}

// away names the cookie of a departure by its state: somebody may be away from several tabs.
func away(state string) string { return "login-" + cut(state, 8) }

// left is the departure that a browser left with.
func (v *visit) left(state string) (a departure, ok bool) {
	held, err := v.r.Cookie(v.cookie(away(state)))
	if err != nil {
		return a, false
	}
	raw, err := base64.RawURLEncoding.DecodeString(held.Value)
	return a, err == nil && json.Unmarshal(raw, &a) == nil && len(a.Token) == len(newToken())
}

// admit logs in whom an account stands for.
func (v *visit) admit(who identity.Identity, to string) error {
	p, known := v.config.PersonByLogin(who.Issuer, who.Subject, who.Email)
	inactive := v.config.Directory().Inactive[p.Name]
	switch {
	case !known:
		return v.refuseLogin(stranger(who.Issuer+" "+who.Subject), errStranger, "no person in the configuration has this account")
	case inactive != "":
		return v.refuseLogin(stranger(p.Name), errStranger, "the person is inactive: "+inactive)
	}
	return v.open(db.Session{
		Person: p.Name, How: "login", Issuer: who.Issuer, Subject: who.Subject, Email: who.Email, Claimed: v.config.LoginRoles(who.Issuer).Telling(who.Claims),
	}, to)
}

func stranger(name string) approvals.Actor {
	return approvals.Actor{Kind: approvals.ActorStranger, Name: cut(name, approvals.MaxName), Via: "console"}
}

// refuseLogin writes down that somebody was not let in, and returns what they are told. Anybody
// can have that happen any number of times: past some a minute it is only in the log.
func (v *visit) refuseLogin(actor approvals.Actor, told *failure, why string) error {
	facts := map[string]string{"why": why, "address": v.address(), "browser": browserOf(v.r.UserAgent())}
	if !v.strangers.AllowN(v.now, 1) {
		v.c.Logger.WarnContext(v.ctx(), "a login was refused", slog.String("who", actor.Name), slog.String("why", why))
		return told
	}
	if err := v.c.Store.NoteServiceEvent(v.ctx(), "console/logins", "login.refused", actor, facts); err != nil {
		return fmt.Errorf("record a refused login: %w", err)
	}
	return told
}
