package console

import (
	"net/http"
	"net/url"
)

// audience is the kind of visitor that a route admits.
type audience string

const (
	// public needs no login.
	public audience = "public"
	// loggedIn is any logged-in person. The handler checks access to each ticket.
	loggedIn audience = "logged in"
	// providerLogin is a person who did not log in from Slack. It guards actions that Slack does not offer.
	providerLogin audience = "provider login"
	// auditor is an auditor or an operator. Both may read everything.
	auditor audience = "auditor"
	// operator is a person with the operator role.
	operator audience = "operator"
)

// route is one address of the console.
type route struct {
	method, pattern string
	audience        audience
	serve           func(*visit) error
	// live is true for a streamed response, which has no deadline.
	live bool
}

// routes lists every route and who may use it.
var routes = []route{
	{http.MethodGet, "/console", public, (*visit).redirectHome, false},
	{http.MethodGet, "/console/{$}", loggedIn, (*visit).inbox, false},
	{http.MethodPost, "/console/{$}", loggedIn, (*visit).decideBatch, false},
	{http.MethodGet, formsPath, loggedIn, (*visit).listForms, false},
	{http.MethodGet, formsPath + "/{name}", loggedIn, (*visit).openForm, false},
	{http.MethodPost, formsPath + "/{name}", loggedIn, (*visit).submitForm, false},
	{http.MethodGet, ticketsPath, loggedIn, (*visit).ticketList, false},
	{http.MethodGet, ticketsPath + ".csv", loggedIn, (*visit).exportTickets, true},
	{http.MethodGet, "/console/t/{id}", loggedIn, (*visit).ticket, false},
	{http.MethodGet, "/console/t/{id}/live", loggedIn, (*visit).live, true},
	{http.MethodGet, "/console/t/{id}/result", loggedIn, (*visit).result, false},
	{http.MethodGet, "/console/t/{id}/result/download", loggedIn, (*visit).download, false},
	{http.MethodGet, "/console/t/{id}/shown/{hash}", auditor, (*visit).showRendering, false},
	{http.MethodPost, "/console/t/{id}/decide", loggedIn, (*visit).decide, false},
	{http.MethodPost, "/console/t/{id}/ask", loggedIn, (*visit).ask, false},
	{http.MethodPost, "/console/t/{id}/answer", loggedIn, (*visit).answer, false},
	{http.MethodPost, "/console/t/{id}/cancel", loggedIn, (*visit).cancel, false},
	{http.MethodPost, "/console/t/{id}/revoke", loggedIn, (*visit).revoke, false},
	{http.MethodGet, "/console/t/{id}/change", providerLogin, (*visit).editCall, false},
	{http.MethodPost, "/console/t/{id}/change", providerLogin, (*visit).change, false},
	{http.MethodPost, "/console/t/{id}/resolve", loggedIn, (*visit).resolve, false},
	{http.MethodPost, "/console/t/{id}/redeliver", providerLogin, (*visit).redeliverOnTicket, false},
	{http.MethodGet, "/console/audit", auditor, (*visit).searchAudit, false},
	{http.MethodGet, "/console/audit/events.csv", auditor, (*visit).exportAudit, true},
	{http.MethodGet, "/console/audit/receipt", loggedIn, (*visit).receipt, false},
	{http.MethodPost, "/console/audit/receipt", loggedIn, (*visit).receipt, false},
	{http.MethodGet, "/console/policies", auditor, (*visit).policies, false},
	{http.MethodPost, "/console/policies", auditor, (*visit).policies, false},
	{http.MethodGet, historyPath, auditor, (*visit).policyHistory, false},
	{http.MethodGet, "/console/policies/versions/{version}", auditor, (*visit).policyVersion, false},
	{http.MethodGet, "/console/t/{id}/rules", auditor, (*visit).ticketRules, false},
	{http.MethodGet, "/console/policies/backtest", auditor, (*visit).backtest, false},
	{http.MethodPost, "/console/policies/backtest", auditor, (*visit).backtest, false},
	{http.MethodGet, "/console/in-force", auditor, (*visit).inForce, false},
	{http.MethodGet, "/console/operations", auditor, (*visit).operations, false},
	{http.MethodPost, "/console/operations", operator, (*visit).resolveSelected, false},
	{http.MethodGet, "/console/river/", operator, (*visit).river, false},
	{http.MethodPost, "/console/operations/calls", operator, (*visit).switchCalls, false},
	{http.MethodPost, "/console/operations/receivers/{id}", operator, (*visit).switchEndpoint, false},
	{http.MethodPost, "/console/operations/deliveries/{id}", operator, (*visit).redeliver, false},
	{http.MethodGet, "/console/figures", auditor, (*visit).figures, false},
	{http.MethodPost, "/console/t/{id}/sign", loggedIn, (*visit).sign, false},
	{http.MethodGet, "/console/passkeys", loggedIn, (*visit).passkeys, false},
	{http.MethodPost, "/console/passkeys/begin", loggedIn, (*visit).beginPasskey, false},
	{http.MethodPost, "/console/passkeys/add", loggedIn, (*visit).addPasskey, false},
	{http.MethodPost, "/console/passkeys/confirm", operator, (*visit).confirmPasskey, false},
	{http.MethodPost, "/console/passkeys/revoke", providerLogin, (*visit).revokePasskey, false},
	{http.MethodGet, "/console/slack", loggedIn, (*visit).slack, false},
	{http.MethodGet, "/console/slack/link/{token}", providerLogin, (*visit).showLink, false},
	{http.MethodPost, "/console/slack/link/{token}", providerLogin, (*visit).link, false},
	{http.MethodPost, "/console/slack/confirm", operator, (*visit).confirmLink, false},
	{http.MethodPost, "/console/slack/unlink", providerLogin, (*visit).unlink, false},
	{http.MethodGet, "/console/you", loggedIn, (*visit).account, false},
	{http.MethodPost, "/console/you/end", loggedIn, (*visit).endSession, false},
	{http.MethodPost, "/console/logout", loggedIn, (*visit).logout, false},
	{http.MethodGet, "/console/login", public, (*visit).login, false},
	{http.MethodPost, "/console/login", public, (*visit).demoLogin, false},
	{http.MethodGet, "/console/login/slack", public, (*visit).showSlackLogin, false},
	{http.MethodPost, "/console/login/slack", public, (*visit).useSlackLogin, false},
	{http.MethodGet, "/console/login/key", public, (*visit).showKeyLogin, false},
	{http.MethodPost, "/console/login/key", public, (*visit).useKeyLogin, false},
	{http.MethodGet, "/console/login/at", public, (*visit).beginLogin, false},
	{http.MethodGet, "/console/login/return", public, (*visit).finishLogin, false},
}

// may reports whether the visitor is among w.
func (v *visit) may(w audience) bool {
	switch w {
	case public:
		return true
	case loggedIn:
		return v.name != ""
	case providerLogin:
		return v.name != "" && !v.session.FromSlack()
	case auditor:
		return v.name != "" && v.roles.Oversee()
	case operator:
		return v.name != "" && v.roles.Operator
	}
	return false
}

// originOf returns the scheme and host of a URL that the configuration has validated.
func originOf(raw string) string {
	u, err := url.Parse(raw)
	if err != nil {
		return ""
	}
	return u.Scheme + "://" + u.Host
}
