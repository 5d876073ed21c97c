package console

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/db/sessions"
	"countersign/db/tickets"
	"countersign/policy"
)

// visit is one request and its visitor, with one snapshot of the configuration.
type visit struct {
	*Console
	w      http.ResponseWriter
	r      *http.Request
	config *policy.Config
	now    time.Time
	// name is the logged-in person, or "". csrfSeed is what their CSRF token is derived from.
	name     string
	session  sessions.Session
	csrfSeed string
	// roles are the person's current roles. claimedRoles also has those from a login claim that has expired.
	roles, claimedRoles policy.Roles
	// streaming is set when a response that has already begun checks its session again.
	streaming bool
	// shown is the ticket whose page is being rendered, or nil.
	shown *approvals.Ticket
	// list is the result of a submitted list. An error page shows it, because those rows have counted.
	list batchResult
}

func (v *visit) ctx() context.Context { return v.r.Context() }

// dir returns the directory at the time of the request.
func (v *visit) dir() approvals.Directory { return v.config.Directory().At(v.now) }

// actor returns the visitor as the audit trail names them.
func (v *visit) actor() approvals.Actor {
	return approvals.Actor{Kind: approvals.ActorPerson, Name: v.name, Via: "console", Ref: v.session.ID}
}

// guard wraps every route. It sets the deadline and the security headers, checks access, and turns errors into pages.
func (s *Console) guard(r route) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		ctx, cancel := s.deadline(req.Context(), r)
		defer cancel()
		setSecurityHeaders(w.Header())
		v := &visit{Console: s, w: w, r: req.WithContext(ctx), config: s.c.Policy(), now: s.c.Now()}
		err := v.handle(r) //nolint:contextcheck // the visit's request holds the context
		if v.renewable(err) {
			err = v.redirect(v.reloginURL(url.QueryEscape(req.URL.RequestURI())))
		}
		if err != nil {
			v.fail(err) //nolint:contextcheck // likewise
		}
	})
}

// handle checks the session, the form and the role, and then runs the route's handler.
func (v *visit) handle(r route) error {
	if v.config == nil {
		return errNotReady
	}
	if err := v.loadSession(); err != nil {
		return err
	}
	if v.r.Method != http.MethodGet && v.r.Method != http.MethodHead {
		if err := v.checkForm(r); err != nil {
			return err
		}
	}
	switch {
	case v.session.FromKey() && r.changesProofs():
		return errKeySession
	case v.may(r.audience):
		return r.serve(v)
	case v.name == "" && v.r.Method == http.MethodGet:
		return v.redirect("/console/login?to=" + url.QueryEscape(v.r.URL.RequestURI()))
	case v.name == "":
		return errLoggedOut
	}
	return v.forbidden(r.audience)
}

// forbidden returns the error page for a logged-in visitor who is not among w.
func (v *visit) forbidden(w audience) error {
	if v.session.FromSlack() {
		return errSlackSession
	}
	again := *v // as after a new login
	if again.roles = v.claimedRoles; again.may(w) {
		return errRolesExpired
	}
	return errForbidden
}

// reloginURL returns the URL that logs the visitor in again at their provider, which renews their roles. to is the escaped
// destination.
func (v *visit) reloginURL(to string) string {
	return "/console/login/at?issuer=" + url.QueryEscape(v.session.Issuer) + "&to=" + to
}

// setSecurityHeaders sets the headers of every response. Pages are personal, so they are never cached.
func setSecurityHeaders(h http.Header) {
	h.Set("Content-Security-Policy", "default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self'; connect-src 'self'; "+
		"form-action 'self'; base-uri 'none'; frame-ancestors 'none'")
	h.Set("X-Frame-Options", "DENY")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Permissions-Policy", "camera=(), microphone=(), geolocation=()")
	h.Set("Cache-Control", "no-store")
}

// redirect responds with 303, as after a form.
func (v *visit) redirect(to string) error {
	http.Redirect(v.w, v.r, to, http.StatusSeeOther)
	return nil
}

func (v *visit) redirectHome() error { return v.redirect(home) }

// home is the inbox, and the default destination.
const home = "/console/"

// localPath returns a destination if it is a console page, and otherwise home. It prevents open redirects.
func localPath(to string) string {
	u, err := url.Parse(to)
	if err != nil || u.IsAbs() || u.Host != "" || !strings.HasPrefix(u.Path, home) || strings.HasPrefix(u.Path, "/console/log") ||
		strings.ContainsAny(to, "\\\r\n") {
		return home
	}
	return u.RequestURI()
}

// sees reports whether the visitor may see a ticket.
func (v *visit) sees(t approvals.Ticket) bool { return v.roles.Oversee() || v.config.Sees(v.name, t) }

// ticketOf reads the ticket that the URL names. A ticket that the visitor may not see is reported as not found.
func (v *visit) ticketOf() (approvals.Ticket, error) {
	id := v.r.PathValue("id")
	if !approvals.ValidTicketID(id) {
		return approvals.Ticket{}, errNoTicket
	}
	t, err := v.store.Ticket(v.ctx(), tickets.Ref{ID: id})
	switch {
	case errors.Is(err, &approvals.Error{Code: approvals.CodeNotFound}):
		return approvals.Ticket{}, errNoTicket
	case err != nil:
		return approvals.Ticket{}, err
	case !v.sees(t):
		return approvals.Ticket{}, errNoTicket
	}
	return t, nil
}

// owns reports whether a session, a passkey or a Slack link is the visitor's, and not that of an earlier holder of their name.
func (v *visit) owns(person string, created time.Time) bool {
	return person == v.name && v.dir().Register.Had(person, created)
}
