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
	"countersign/db"
	"countersign/internal/render"
)

const (
	// sessionLife is how long somebody is logged in at most, sessionIdle how long without
	// coming back.
	sessionLife = 12 * time.Hour
	sessionIdle = 2 * time.Hour
	// formsLife is how long a browser keeps what it has to show, whose second half is good for longer than a session.
	formsLife = 30 * 24 * time.Hour
)

// cookie is the name of what the browser holds. The prefix has browsers refuse it from
// anywhere but this very host, over https.
func (s *Console) cookie(name string) string {
	if s.secure {
		return "__Host-countersign-" + name
	}
	return "countersign-" + name
}

// setCookie gives the browser something to hold for a while; a negative age takes it back.
func (v *visit) setCookie(name, value string, age time.Duration) {
	http.SetCookie(v.w, &http.Cookie{ //nolint:gosec // Secure wherever the address is one of https
		Name: v.cookie(name), Value: value, Path: "/", MaxAge: int(age / time.Second), Secure: v.secure, HttpOnly: true,
		// Lax, not Strict: people come by the links on cards in Slack.
		SameSite: http.SameSiteLaxMode,
	})
}

// newToken is 256 random bits that nobody guesses.
func newToken() string {
	var b [32]byte
	rand.Read(b[:])
	return base64.RawURLEncoding.EncodeToString(b[:])
}

// derive makes something out of a token that does not tell the token.
func derive(purpose, token string) string {
	sum := sha256.Sum256([]byte("countersign/console/" + purpose + "\x00" + token))
	return base64.RawURLEncoding.EncodeToString(sum[:])
}

// recognise finds out who is logged in. Whoever the configuration in force does not know any
// more, or knows to be inactive, is out at once, and so is who logged in by an account that is
// not theirs any more.
func (v *visit) recognise() error {
	held, err := v.r.Cookie(v.cookie("session"))
	if err != nil || held.Value == "" || len(held.Value) > 300 {
		return nil //nolint:nilerr // no cookie is nobody
	}
	hash := sha256.Sum256([]byte(held.Value))
	x, err := v.c.Store.SessionByToken(v.ctx(), hash[:], sessionIdle)
	switch {
	case errors.Is(err, &approvals.Error{Code: approvals.CodeNotFound}):
		return nil
	case err != nil:
		return fmt.Errorf("look up the session: %w", err)
	}
	token, forms, _ := strings.Cut(held.Value, ".")
	if !v.c.Store.TokenOf(x, token) {
		v.c.Logger.WarnContext(v.ctx(), "session rejected: its row names a different person than it was created for; check for a "+
			"changed row or a missing key",
			slog.String("person", x.Person), slog.String("session", x.ID))
		v.setCookie("session", "", -time.Second)
		return nil
	}
	if x.FromSlack() {
		if err := v.loadSlackFacts(x); err != nil {
			return err
		}
	}
	if why := v.over(x); why != "" {
		if newer, err := v.c.Store.NewerConfigs(v.ctx(), v.config.Digest); err != nil || len(newer) > 0 {
			return err // they may have been added there: nobody here, and in again at the next process
		}
		v.setCookie("session", "", -time.Second)
		_, err := v.c.Store.EndSessions(v.ctx(), x.Person, x.ID, approvals.Actor{Kind: approvals.ActorPolicy, Name: "console", Via: "console"}, why)
		return err
	}
	v.name, v.session, v.token = x.Person, x, forms+"."+x.Person
	v.roles = v.config.Roles(x.Person)
	v.promised = v.roles.And(v.config.LoginRoles(x.Issuer).Of(x.Claimed))
	if !v.outdated() {
		v.roles = v.promised
	}
	if v.now.Sub(x.SeenAt) < 30*time.Second {
		return nil // it notes the minute
	}
	return v.c.Store.TouchSession(v.ctx(), x.ID)
}

// claimLife is how long the word of an identity provider gives somebody a role.
const claimLife = time.Hour

// outdated reports whether somebody's provider has to be asked again which roles they have.
func (v *visit) outdated() bool {
	return v.session.How == "login" && v.config.LoginRoles(v.session.Issuer) != nil && v.now.Sub(v.session.CreatedAt) >= claimLife
}

// renewable reports whether it could be the age of a login that keeps its person from what they
// want to see. Only a whole page can lead to a provider and back.
func (v *visit) renewable(err error) bool {
	mode := v.r.Header.Get("Sec-Fetch-Mode")
	return v.outdated() && v.offers(v.session.Issuer) && v.r.Method == http.MethodGet && (mode == "" || mode == "navigate") &&
		(errors.Is(err, errNotForYou) || errors.Is(err, errOutdated) || errors.Is(err, errNoTicket) || errors.Is(err, errNoResult))
}

// over says why a session does not count under the configuration in force, "" when it does.
func (v *visit) over(x db.Session) string {
	dir := v.config.Directory()
	if _, known := dir.People[x.Person]; !known {
		return "the person is no longer in the configuration"
	}
	if why := dir.Inactive[x.Person]; why != "" {
		return "the person is inactive: " + why
	}
	if x.FromSlack() {
		return v.slackRefusal(x)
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

// open logs somebody in and leads them on. The token is new each time, so that nobody can have
// put it there before.
func (v *visit) open(x db.Session, to string) error { return v.openWith(x, to, v.c.Store.OpenSession) }

// openWith is open with another way to store the session.
func (v *visit) openWith(x db.Session, to string, store func(context.Context, db.Session, []byte, time.Duration) (db.Session, error)) error {
	if v.name != "" {
		if _, err := v.c.Store.EndSessions(v.ctx(), v.name, v.session.ID, v.actor(), "they logged in again"); err != nil {
			return err
		}
	}
	token, err := v.c.Store.SessionToken(x)
	if err != nil {
		return fmt.Errorf("log in: %w", err)
	}
	token += "." + v.forms()
	hash := sha256.Sum256([]byte(token))
	x.Address, x.Browser = v.address(), browserOf(v.r.UserAgent())
	if _, err := store(v.ctx(), x, hash[:], sessionLife); err != nil {
		return fmt.Errorf("log in: %w", err)
	}
	v.setCookie("session", token, formsLife)
	return v.redirect(ours(to))
}

// forms is what the forms of a browser are known by, together with who is logged in. It outlives sessions, and so do the pages
// that are open in other tabs: once their reader has logged in again, their buttons work as before.
func (v *visit) forms() string {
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

// browserOf makes of what a browser says of itself a text to tell it from others.
func browserOf(agent string) string {
	const most = 200
	agent = render.Spelled(strings.Join(strings.Fields(agent), " "))
	return agent[:min(len(agent), most)]
}

// maxForm bounds what a form can hold, in bytes as browsers write them; every text in it has a
// limit of its own, which is to be reached before.
const maxForm = 256 << 10

// maxOverseen is that of those who oversee, and bring whole configurations.
const maxOverseen = 4 << 20

// strangersForms is how many forms of people who are not logged in are read at once. They are read so that whoever was
// logged in until a moment ago gets back what they typed; anybody can send them, slowly and any number at a time.
const strangersForms = 64

// meant makes sure that a request that changes something was meant by the person whose session
// it uses: it comes from a page of ours, and knows what only those pages say.
func (v *visit) meant(r route) error {
	if err := v.origin.Check(v.r); err != nil {
		return v.foreign("it came from another site")
	}
	limit := int64(maxForm)
	if r.who == overseer && v.may(overseer) {
		limit = maxOverseen
	}
	if v.name == "" {
		select {
		case v.reading <- struct{}{}:
			defer func() { <-v.reading }()
		default:
			return errNobody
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
	if r.who == anybody || v.name == "" { // there is no session to be misused
		return nil
	}
	if subtle.ConstantTimeCompare([]byte(v.r.PostFormValue("csrf")), []byte(v.csrf())) != 1 {
		return v.foreign("it has no valid CSRF token")
	}
	return nil
}

// csrf is what the forms of this session carry.
func (v *visit) csrf() string {
	if v.token == "" {
		return ""
	}
	return derive("csrf", v.token)
}

// foreign refuses a request that somebody's browser was made to send, and writes that down.
func (v *visit) foreign(why string) error {
	if v.name != "" {
		facts := map[string]string{"session": v.session.ID, "path": v.r.URL.Path, "why": why, "origin": render.Spelled(cut(v.r.Header.Get("Origin"), 200))}
		if err := v.c.Store.NoteServiceEvent(v.ctx(), "person/"+v.name, "request.forged", v.actor(), facts); err != nil {
			return err
		}
	}
	return errForeign
}

func cut(s string, most int) string { return strings.ToValidUTF8(s[:min(len(s), most)], "") }

// endSession ends a session of the visitor's own, or all of them.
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
		if _, err := v.c.Store.EndSessions(v.ctx(), v.name, id, v.actor(), "they ended it"); err != nil {
			return err
		}
	}
	return v.redirect("/console/you")
}

// sessions lists the sessions that the visitor may see and end. A Slack session sees only Slack sessions.
func (v *visit) sessions() ([]db.Session, error) {
	all, err := v.c.Store.Sessions(v.ctx(), v.name, sessionIdle)
	return slices.DeleteFunc(all, func(x db.Session) bool { return v.session.FromSlack() && !x.FromSlack() }), err
}

// logout ends the session that it comes with.
func (v *visit) logout() error {
	if _, err := v.c.Store.EndSessions(v.ctx(), v.name, v.session.ID, v.actor(), "they logged out"); err != nil {
		return err
	}
	v.setCookie("session", "", -time.Second)
	return v.redirect("/console/login")
}
