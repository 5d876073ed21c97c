package console

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/approvals/register"
	"countersign/db/sessions"
	"countersign/internal/call/describe"
)

const (
	// sessionLife is the longest life of a session, and sessionIdle the longest time without a request.
	sessionLife = 12 * time.Hour
	sessionIdle = 2 * time.Hour
	// cookieLife is the life of the session cookie. It outlives the session, because it also holds the form secret.
	cookieLife = 30 * 24 * time.Hour
)

// cookie returns a cookie's full name. With the __Host- prefix, browsers accept it only from this host over https.
func (s *Console) cookie(name string) string {
	if s.secure {
		return "__Host-countersign-" + name
	}
	return "countersign-" + name
}

// setCookie sets a cookie. A negative age deletes it.
func (v *visit) setCookie(name, value string, age time.Duration) {
	http.SetCookie(v.w, &http.Cookie{ //nolint:gosec // Secure is set if the public URL uses https
		Name: v.cookie(name), Value: value, Path: "/", MaxAge: int(age / time.Second), Secure: v.secure, HttpOnly: true,
		// Lax, not Strict, because approvers follow links from cards in Slack.
		SameSite: http.SameSiteLaxMode,
	})
}

// newToken returns 256 random bits.
func newToken() string {
	var b [32]byte
	rand.Read(b[:])
	return base64.RawURLEncoding.EncodeToString(b[:])
}

// derive returns a value for one purpose that does not reveal the token.
func derive(purpose, token string) string {
	sum := sha256.Sum256([]byte("countersign/console/" + purpose + "\x00" + token))
	return base64.RawURLEncoding.EncodeToString(sum[:])
}

// loadSession loads the visitor's session and roles. It ends the session if the person was removed or is inactive, or if
// the login account no longer belongs to them.
func (v *visit) loadSession() error {
	held, err := v.r.Cookie(v.cookie("session"))
	if err != nil || held.Value == "" || len(held.Value) > 300 {
		return nil //nolint:nilerr // without a cookie, the visitor is not logged in
	}
	hash := sha256.Sum256([]byte(held.Value))
	x, err := v.store.SessionByToken(v.ctx(), hash[:], sessionIdle)
	switch {
	case errors.Is(err, &approvals.Error{Code: approvals.CodeNotFound}):
		return nil
	case err != nil:
		return fmt.Errorf("look up the session: %w", err)
	}
	token, forms, _ := strings.Cut(held.Value, ".")
	if !v.store.TokenOf(x, token) {
		v.c.Logger.WarnContext(v.ctx(), "session rejected: its row names a different person than it was created for; check for a "+
			"changed row or a missing key",
			slog.String("person", x.Person), slog.String("session", x.ID))
		v.setCookie("session", "", -time.Second)
		return nil
	}
	if v.config, err = v.config.Refreshed(v.ctx()); err != nil {
		return err
	}
	if x.FromSlack() {
		if err := v.loadSlackFacts(x); err != nil {
			return err
		}
	}
	if why := v.sessionRefusal(x); why != "" {
		differs := v.dir().Register.Check(x.Person) != nil
		if newer, err := v.store.NewerConfigs(v.ctx(), v.config.Digest); err != nil || len(newer) > 0 || differs {
			return err // a newer configuration may list the person, so the session stays for other processes
		}
		v.setCookie("session", "", -time.Second)
		_, err := v.store.EndSessions(v.ctx(), x.Person, x.ID, approvals.Actor{Kind: approvals.ActorPolicy, Name: "console", Via: "console"}, why)
		return err
	}
	v.name, v.session, v.csrfSeed = x.Person, x, forms+"."+x.Person
	v.roles = v.config.Roles(x.Person)
	v.claimedRoles = v.roles.And(v.config.LoginRoles(x.Issuer).Of(x.Claimed))
	if !v.rolesExpired() {
		v.roles = v.claimedRoles
	}
	if v.now.Sub(x.SeenAt) < 30*time.Second {
		return nil // the last use is recorded only to the minute
	}
	return v.store.TouchSession(v.ctx(), x.ID)
}

// claimLife is how long a role from an identity provider's claim is valid.
const claimLife = time.Hour

// rolesExpired reports whether the roles from the login's claims have expired.
func (v *visit) rolesExpired() bool {
	return v.session.How == "login" && v.config.LoginRoles(v.session.Issuer) != nil && v.now.Sub(v.session.CreatedAt) >= claimLife
}

// renewable reports whether a new login might fix err by renewing the roles. Only a page navigation can be redirected
// to the provider and back.
func (v *visit) renewable(err error) bool {
	mode := v.r.Header.Get("Sec-Fetch-Mode")
	return v.rolesExpired() && v.hasProvider(v.session.Issuer) && v.r.Method == http.MethodGet && (mode == "" || mode == "navigate") &&
		(errors.Is(err, errForbidden) || errors.Is(err, errRolesExpired) || errors.Is(err, errNoTicket) || errors.Is(err, errNoResult))
}

// sessionRefusal says why a session is not valid under the current configuration, or returns "".
func (v *visit) sessionRefusal(x sessions.Session) string {
	dir := v.config.Directory()
	if _, known := dir.People[x.Person]; !known {
		return "the person is no longer in the configuration"
	}
	if !dir.Register.Had(x.Person, x.CreatedAt) {
		return "the name has passed to another person"
	}
	if why := dir.Inactive[x.Person]; why != "" {
		return "the person is inactive: " + why
	}
	if x.FromSlack() {
		return v.slackRefusal(x)
	}
	if x.FromKey() {
		return v.keyRefusal(x)
	}
	if x.How == "dev" {
		if !v.c.Choice {
			return "the demo login is switched off"
		}
		return ""
	}
	if p, known := v.config.PersonByLogin(x.Issuer, x.Subject, x.Email); !known || p.Name != x.Person {
		return "the login account no longer belongs to the person"
	}
	return ""
}

// openSession creates a session and redirects. The token is always new, which prevents session fixation.
func (v *visit) openSession(x sessions.Session, to string) error {
	return v.openSessionWith(x, to, v.store.OpenSession)
}

// openSessionWith is openSession with another way to store the session.
func (v *visit) openSessionWith(x sessions.Session, to string, store func(context.Context, sessions.Session, []byte, time.Duration) (sessions.Session, error)) error {
	if v.dir().Register.PassedOn(x.Person, v.now) { // the register would take the session for another person's
		return register.ErrDiffers
	}
	if v.name != "" {
		if _, err := v.store.EndSessions(v.ctx(), v.name, v.session.ID, v.actor(), "they logged in again"); err != nil {
			return err
		}
	}
	token, err := v.store.SessionToken(x)
	if err != nil {
		return fmt.Errorf("log in: %w", err)
	}
	token += "." + v.formSecret()
	hash := sha256.Sum256([]byte(token))
	x.Address, x.Browser = v.address(), browserOf(v.r.UserAgent())
	if _, err := store(v.ctx(), x, hash[:], sessionLife); err != nil {
		return fmt.Errorf("log in: %w", err)
	}
	v.setCookie("session", token, cookieLife)
	return v.redirect(localPath(to))
}

// formSecret returns the browser's form secret. The CSRF token is derived from it and the person's name. It outlives the
// session, so that forms in other tabs work after a new login.
func (v *visit) formSecret() string {
	fresh := newToken()
	if held, err := v.r.Cookie(v.cookie("session")); err == nil {
		if _, kept, _ := strings.Cut(held.Value, "."); len(kept) == len(fresh) {
			return kept
		}
	}
	return fresh
}

func (v *visit) address() string {
	return v.config.Server.ClientAddress(v.r.RemoteAddr, v.r.Header.Values("X-Forwarded-For"))
}

// browserOf escapes and shortens a User-Agent.
func browserOf(agent string) string {
	const most = 200
	agent = describe.Spelled(strings.Join(strings.Fields(agent), " "))
	return agent[:min(len(agent), most)]
}

// maxForm bounds an encoded form, in bytes. It is large enough that the limits of single fields are reached first.
const maxForm = 256 << 10

// maxAuditorForm is the bound for auditors and operators, who paste whole configurations.
const maxAuditorForm = 4 << 20

// maxAnonymousForms bounds the forms of logged-out visitors that are read at once. They are read so that a visitor whose
// session has just ended gets their text back. Anyone can send them, slowly and in any number.
const maxAnonymousForms = 64

// checkForm parses a form and protects it from CSRF. It must come from this origin and have the session's token.
func (v *visit) checkForm(r route) error {
	if err := v.origin.Check(v.r); err != nil {
		return v.refuseForged("it came from another site")
	}
	limit := int64(maxForm)
	if r.audience == auditor && v.may(auditor) {
		limit = maxAuditorForm
	}
	if v.name == "" {
		select {
		case v.anonymousForms <- struct{}{}:
			defer func() { <-v.anonymousForms }()
		default:
			return errLoggedOut
		}
	}
	v.r.Body = http.MaxBytesReader(v.w, v.r.Body, limit)
	err := v.r.ParseForm()
	var tooLong *http.MaxBytesError
	switch {
	case errors.As(err, &tooLong):
		return errLongForm
	case err != nil:
		return errForm
	}
	if r.audience == public || v.name == "" { // there is no session to misuse
		return nil
	}
	if subtle.ConstantTimeCompare([]byte(v.r.PostFormValue("csrf")), []byte(v.csrf())) != 1 {
		return v.refuseForged("it has no valid CSRF token")
	}
	return nil
}

// csrf returns the session's CSRF token.
func (v *visit) csrf() string {
	if v.csrfSeed == "" {
		return ""
	}
	return derive("csrf", v.csrfSeed)
}

// refuseForged refuses and audits a forged request.
func (v *visit) refuseForged(why string) error {
	if v.name != "" {
		facts := map[string]string{"session": v.session.ID, "path": v.r.URL.Path, "why": why, "origin": describe.Spelled(cut(v.r.Header.Get("Origin"), 200))}
		if err := v.store.NoteServiceEvent(v.ctx(), "person/"+v.name, "request.forged", v.actor(), facts); err != nil {
			return err
		}
	}
	return errForged
}

func cut(s string, most int) string { return strings.ToValidUTF8(s[:min(len(s), most)], "") }

// endSession ends one of the visitor's sessions, or all of them.
func (v *visit) endSession() error {
	id := v.r.PostFormValue("session")
	switch id {
	case "":
		return errForm
	case "all":
		id = ""
	}
	ids := []string{id}
	if v.session.FromSlack() {
		own, err := v.sessions()
		if err != nil {
			return err
		}
		ids = nil
		for _, x := range own {
			if id == "" || id == x.ID {
				ids = append(ids, x.ID)
			}
		}
	}
	for _, id := range ids {
		if _, err := v.store.EndSessions(v.ctx(), v.name, id, v.actor(), "they ended it"); err != nil {
			return err
		}
	}
	return v.redirect("/console/you")
}

// sessions lists the sessions that the visitor may see and end. A Slack session sees only Slack sessions.
func (v *visit) sessions() ([]sessions.Session, error) {
	all, err := v.store.Sessions(v.ctx(), v.name, sessionIdle)
	all = slices.DeleteFunc(all, func(x sessions.Session) bool { return !v.owns(x.Person, x.CreatedAt) })
	return slices.DeleteFunc(all, func(x sessions.Session) bool { return v.session.FromSlack() && !x.FromSlack() }), err
}

// logout ends the current session.
func (v *visit) logout() error {
	if _, err := v.store.EndSessions(v.ctx(), v.name, v.session.ID, v.actor(), "they logged out"); err != nil {
		return err
	}
	v.setCookie("session", "", -time.Second)
	return v.redirect("/console/login")
}
