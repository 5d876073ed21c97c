package console

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/db"
	"countersign/policy"
)

// visit is one request, and who makes it, in one snapshot of the configuration.
type visit struct {
	*Console
	w      http.ResponseWriter
	r      *http.Request
	config *policy.Config
	now    time.Time
	// name is who is logged in, "" for nobody. session is how they came to be, token what
	// their forms are known by.
	name    string
	session db.Session
	token   string
	// roles are theirs now, promised those that they would have after another login.
	roles, promised policy.Roles
	// streaming is set when a response that has already begun checks its session again.
	streaming bool
}

func (v *visit) ctx() context.Context { return v.r.Context() }

// dir is everybody, as they count at the moment.
func (v *visit) dir() approvals.Directory { return v.config.Directory().At(v.now) }

// actor is whoever visits as the audit trail names them.
func (v *visit) actor() approvals.Actor {
	return approvals.Actor{Kind: approvals.ActorPerson, Name: v.name, Via: "console", Ref: v.session.ID}
}

// guard stands in front of every route: it bounds the request, finds out who comes, and turns
// away whom the route is not for.
func (s *Console) guard(r route) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		ctx, cancel := s.deadline(req.Context(), r)
		defer cancel()
		harden(w.Header())
		v := &visit{Console: s, w: w, r: req.WithContext(ctx), config: s.c.Policy(), now: s.c.Now()}
		err := v.enter(r) //nolint:contextcheck // a visit carries its request, and that its context
		if v.renewable(err) {
			err = v.redirect(v.renewal(url.QueryEscape(req.URL.RequestURI())))
		}
		if err != nil {
			v.fail(err) //nolint:contextcheck // likewise
		}
	})
}

// enter lets a visitor in, or returns why not.
func (v *visit) enter(r route) error {
	if v.config == nil {
		return errNotReady
	}
	if err := v.recognise(); err != nil {
		return err
	}
	if v.r.Method != http.MethodGet && v.r.Method != http.MethodHead {
		if err := v.meant(r); err != nil {
			return err
		}
	}
	switch {
	case v.may(r.who):
		return r.serve(v)
	case v.name == "" && v.r.Method == http.MethodGet:
		return v.redirect("/console/login?to=" + url.QueryEscape(v.r.URL.RequestURI()))
	case v.name == "":
		return errNobody
	}
	return v.forbidden(r.who)
}

// forbidden returns the error page for a logged-in visitor who is not among w.
func (v *visit) forbidden(w who) error {
	if v.session.FromSlack() {
		return errSlackSession
	}
	again := *v // as after another login
	if again.roles = v.promised; again.may(w) {
		return errOutdated
	}
	return errNotForYou
}

// renewal leads to a page by way of the visitor's identity provider, which says anew what they are. The page's address is escaped.
func (v *visit) renewal(to string) string {
	return "/console/login/at?issuer=" + url.QueryEscape(v.session.Issuer) + "&to=" + to
}

// harden sets what every answer carries. Pages belong to who asked and are kept by nobody.
func harden(h http.Header) {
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

// redirect leads to another page of ours, as what comes after a form.
func (v *visit) redirect(to string) error {
	http.Redirect(v.w, v.r, to, http.StatusSeeOther)
	return nil
}

// begin leads to the inbox.
func (v *visit) begin() error { return v.redirect(home) }

// home is where somebody is led who wanted to go nowhere else.
const home = "/console/"

// ours keeps an address that somebody brought along within the console.
func ours(to string) string {
	u, err := url.Parse(to)
	if err != nil || u.IsAbs() || u.Host != "" || !strings.HasPrefix(u.Path, home) || strings.HasPrefix(u.Path, "/console/log") ||
		strings.ContainsAny(to, "\\\r\n") {
		return home
	}
	return u.RequestURI()
}

// sees reports whether a ticket is there for the visitor.
func (v *visit) sees(t approvals.Ticket) bool { return v.roles.Oversee() || v.config.Sees(v.name, t) }

// ticketOf reads the ticket that the address names. One that the visitor may not see does not
// exist for them.
func (v *visit) ticketOf() (approvals.Ticket, error) {
	id := v.r.PathValue("id")
	if !approvals.ValidTicketID(id) {
		return approvals.Ticket{}, errNoTicket
	}
	t, err := v.c.Store.Ticket(v.ctx(), db.Ref{ID: id})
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
