package console

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/go-webauthn/webauthn/protocol"

	"countersign/approvals"
	"countersign/approvals/register"
	"countersign/db/callbacks"
	"countersign/db/pg"
	"countersign/db/tickets"
	"countersign/internal/envelope"
)

// failure is an error page: what went wrong, and what to do about it.
type failure struct {
	status        int
	Title, Advice string
}

func (f *failure) Error() string { return f.Title }

// failurePage is a failure with a link onward.
type failurePage struct {
	*failure
	To, LinkText string
	// Typed holds the texts of the form that failed, so that the visitor can copy them.
	Typed []string
	List  batchResult
}

// failurePage links a failed form back to its page, through a login if one is needed.
func (v *visit) failurePage(f *failure) failurePage {
	out := failurePage{failure: f, To: home, LinkText: "Go to the inbox", List: v.list}
	if v.r.Method != http.MethodPost {
		return out
	}
	out.To = v.formPage()
	switch {
	case out.To == home:
	case strings.HasSuffix(out.To, "/change"):
		out.LinkText = "Go back to the form"
	case approvals.ValidTicketID(path.Base(out.To)):
		out.LinkText = "Go back to the ticket"
	default:
		out.LinkText = "Go back to the page"
	}
	if errors.Is(f, errLoggedOut) {
		out.To, out.LinkText = "/console/login?to="+url.QueryEscape(out.To), "Log in"
	}
	if errors.Is(f, errRolesExpired) {
		out.To, out.LinkText = v.reloginURL(url.QueryEscape(out.To)), "Log in again"
	}
	names := []string{"comment", "text", "reason", "path", "query", "body", "justification"}
	for _, name := range slices.Sorted(maps.Keys(v.r.PostForm)) { //nolint:forbidigo // fields, not a call
		if strings.HasPrefix(name, inputPrefix) {
			names = append(names, name)
		}
	}
	for _, name := range names {
		if text := v.r.PostForm.Get(name); strings.TrimSpace(text) != "" { //nolint:forbidigo // a field, not a call
			out.Typed = append(out.Typed, text)
		}
	}
	return out
}

// Errors that do not come from a ticket.
var (
	errNotReady  = &failure{http.StatusServiceUnavailable, "Not ready yet", "The configuration is still being loaded. Try again in a few seconds."}
	errLoggedOut = &failure{http.StatusUnauthorized, "You are not logged in", "Your session has ended. Nothing was changed. Log in and try again."}
	errForbidden = &failure{http.StatusForbidden, "You do not have access to this page", "This page is for auditors and operators. Ask your " +
		"administrator if you need one of these roles."}
	errRolesExpired = &failure{http.StatusForbidden, "This action needs a recent login", "Your permission comes from a login that is more " +
		"than an hour old. Nothing was changed. Log in again and retry."}
	errNoTicket = &failure{http.StatusNotFound, "Ticket not found", "The address is wrong, or you do not have access. You can " +
		"see the tickets that you requested, are asked to approve or have decided on."}
	errNoResult     = &failure{http.StatusForbidden, "You do not have access to this response", "Only the requester and operators can read the upstream's response."}
	errNotRequester = &failure{http.StatusForbidden, "You cannot change this call", "Only the requester can change it. If you are an " +
		"approver, ask a question on the ticket's page, or deny the call."}
	errFormTicket = &failure{http.StatusConflict, "This call comes from a form", "Nothing was changed. Only the person who " +
		"submitted the form can change the call, with Change this call on the ticket's page."}
	errNoForm         = &failure{http.StatusNotFound, "Form not found", "There is no such form, or it is not for you."}
	errUnknownAccount = &failure{http.StatusForbidden, "Your account is not recognized", "Ask your administrator to add your account to " +
		"your entry under people in the configuration."}
	errInactive = &failure{http.StatusForbidden, "Your account is not active", "Countersign knows you, but you are marked as inactive. " +
		"Ask your administrator why: the audit log has the reason."}
	errProvider = &failure{http.StatusBadGateway, "Login at your identity provider failed", "The provider refused the login, could not be " +
		"reached or sent an invalid response. Try again. If it keeps failing, tell an operator when it happened."}
	errLoginState = &failure{http.StatusBadRequest, "This login cannot be completed", "It was started in another browser, or more than " +
		"ten minutes ago. Go to the inbox and log in again."}
	errCeremony = &failure{http.StatusConflict, "The passkey signature was not accepted", "It was made for another action, was already used " +
		"or has expired. Nothing was changed. Go back, reload the page and try again."}
	errCloned = &failure{http.StatusConflict, "This passkey may have been copied", "Its signature counter did not increase. Nothing was " +
		"changed, and trying again will not help. Revoke it under Passkeys, add a new one and tell an operator."}
	errNoPasskeys = &failure{http.StatusConflict, "You have no confirmed passkey", "Add one under Passkeys, and ask an operator to " +
		"confirm it. Passkeys need a domain name: they do not work if Countersign is reached by IP address."}
	errNoPasskey = &failure{http.StatusNotFound, "Passkey not found", "It was already revoked, or it belongs to another person."}
	errNoOffer   = &failure{http.StatusNotFound, "This link is no longer valid", "It was already used, is more than ten minutes old " +
		"or was replaced by a newer link. Type /approvals link in Slack again."}
	errLinked = &failure{http.StatusConflict, "This Slack account cannot be linked", "You already have a Slack account, or this one " +
		"belongs to another person. Ask an operator to unlink it under Slack accounts, or to change the configuration if it " +
		"is set there."}
	errNoLink = &failure{http.StatusNotFound, "Slack account not found", "It was already unlinked, or it belongs to another person."}
	errNoPage = &failure{http.StatusNotFound, "Page not found", "The address is wrong, or the page has moved. Go to the " +
		"inbox to see your tickets."}
	errForged = &failure{http.StatusForbidden, "This request did not come from your console page", "Nothing was changed. If you pressed a button " +
		"here, reload the page and press it again. If you did not, someone tried to use your session. The attempt was " +
		"recorded."}
	errLongForm = &failure{http.StatusRequestEntityTooLarge, "The form is too long", "Nothing was changed. Go back and shorten what you typed."}
	errForm     = &failure{http.StatusBadRequest, "The form could not be read", "Nothing was changed. Go back, reload the page and try again."}
)

// passkeyRefused returns the page for a passkey that the WebAuthn library refused, with the library's reason.
func passkeyRefused(err error) *failure {
	reason := "the browser's response could not be read"
	if refusal, ok := errors.AsType[*protocol.Error](err); ok {
		reason = strings.TrimSuffix(refusal.Details, ".")
		if refusal.DevInfo != "" {
			reason += " (" + cut(strings.TrimSpace(refusal.DevInfo), 200) + ")"
		}
	}
	return &failure{http.StatusConflict, "The passkey was not accepted", "Nothing was changed. The check failed with: " + reason + ". " +
		"Use a passkey that you added at this address, with its PIN or fingerprint. If it keeps failing, tell an operator this reason."}
}

// loginFailed returns the page for a login that the identity provider refused, or whose token is invalid.
func loginFailed(reason string) *failure {
	return &failure{errProvider.status, errProvider.Title, "The login failed because " + reason + ". If it keeps failing, tell an operator this reason."}
}

// emailUnverified returns the page for an account that could only be found by an address that is not verified.
func emailUnverified(subject string) *failure {
	return &failure{http.StatusForbidden, "Your e-mail address is not verified", "Your identity provider did not send a verified address " +
		"(the claims email and email_verified), so Countersign cannot find you by it. Verify your address at the provider, or ask your " +
		"administrator to have the provider send both claims. They can also list your login by its subject: " + subject}
}

// unknownLogin is errUnknownAccount with what the administrator must add.
func unknownLogin(subject string) *failure {
	return &failure{http.StatusForbidden, "Your account is not recognized", "Ask your administrator to add your account to " +
		"your entry under people in the configuration. Its subject is " + subject}
}

// statuses maps the refusals that are not conflicts to HTTP statuses.
var statuses = map[approvals.Code]int{
	approvals.CodeNotFound: http.StatusNotFound, approvals.CodeInvalid: http.StatusUnprocessableEntity, approvals.CodeCommentRequired: http.StatusUnprocessableEntity,
	approvals.CodeNotApprover: http.StatusForbidden, approvals.CodeSelfApproval: http.StatusForbidden, approvals.CodeNotRequester: http.StatusForbidden,
	approvals.CodeNotOperator: http.StatusForbidden, approvals.CodeAway: http.StatusForbidden,
}

// statusOf returns the HTTP status for a refusal.
func statusOf(code approvals.Code) int {
	if status, special := statuses[code]; special {
		return status
	}
	return http.StatusConflict
}

// fail responds with an error page. The text of an unexpected error goes only to the log.
func (v *visit) fail(err error) {
	if errors.Is(v.r.Context().Err(), context.Canceled) {
		return // the client has disconnected
	}
	var f *failure
	var refusal *approvals.Error
	again := "Try again in a minute."
	if v.r.Method == http.MethodPost { // the error can follow a commit, or hide one
		again = "Your change may have been saved. Go back in a minute, and check before you repeat it."
	}
	switch {
	case errors.As(err, &f):
	case errors.As(err, &refusal):
		f = &failure{statusOf(refusal.Code), "That was not possible", "Not done: " + refusal.Message + "."}
	case errors.Is(err, callbacks.ErrEndpointDisabled):
		f = &failure{http.StatusConflict, "The receiver is switched off", "Nothing was sent. Switch the receiver on, and try again."}
	case errors.Is(err, pg.ErrUnavailable):
		f = &failure{http.StatusServiceUnavailable, "The database cannot be reached, or is busy", again + " Slack and the API may be affected as well."}
	case errors.Is(err, register.ErrDiffers):
		f = &failure{http.StatusServiceUnavailable, "The list of people is being changed", "This server does not agree with the others yet. Try again in a minute."}
	case errors.Is(err, envelope.ErrOtherKey):
		f = &failure{http.StatusServiceUnavailable, "This server lacks a key", "The keyset is being replaced. " + again}
	case errors.Is(err, tickets.ErrOverloaded):
		f = &failure{http.StatusServiceUnavailable, "The service is overloaded", again}
	default:
		f = &failure{http.StatusInternalServerError, "Internal error", "The error was logged. " + again + " If it keeps failing, tell an operator when it happened."}
	}
	if f.status >= http.StatusInternalServerError {
		v.c.Logger.ErrorContext(v.ctx(), "a page failed", slog.String("path", v.r.URL.Path), slog.String("person", v.name), slog.Any("error", err))
	}
	if err := v.render(f.status, "failure", v.failurePage(f)); err != nil {
		v.c.Logger.ErrorContext(v.ctx(), "a page could not be rendered", slog.Any("error", err))
		v.w.WriteHeader(http.StatusInternalServerError)
	}
}

// notFound handles an unknown address. A GET of a form's POST address redirects to the form's page, because after a failed
// form the browser shows that address, and users bookmark or share it.
func (v *visit) notFound() error {
	if v.r.Method != http.MethodGet || !v.hasRoute(http.MethodPost, v.r.URL.Path) {
		return errNoPage
	}
	return v.redirect(v.formPage())
}

// hasRoute reports whether a route matches a method and a path.
func (v *visit) hasRoute(method, at string) bool {
	_, pattern := v.mux.Handler(&http.Request{Method: method, URL: &url.URL{Path: at}})
	return pattern != ""
}

// formPage returns the page whose form posts to this request's address.
func (v *visit) formPage() string {
	at := path.Clean(v.r.URL.Path)
	for at != home && !v.hasRoute(http.MethodGet, at) {
		if at = path.Dir(at); at == "/console" || at == "/" {
			at = home
		}
	}
	return localPath(at)
}
