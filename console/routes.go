package console

import (
	"net/http"
	"net/url"
	"slices"
)

// who is whom a page is for.
type who string

const (
	// anybody need not be logged in.
	anybody who = "anybody"
	// person is everybody whom the configuration knows. What they may see of tickets is found
	// out for each one.
	person who = "person"
	// providerLogin is a person who did not log in from Slack. It guards actions that Slack does not offer.
	providerLogin who = "provider login"
	// overseer is an auditor or an operator: they may read everything.
	overseer who = "overseer"
	// operator may set right what went wrong.
	operator who = "operator"
)

// route is one address of the console.
type route struct {
	method, pattern string
	who             who
	serve           func(*visit) error
	// live says that the answer lasts as long as its reader stays.
	live bool
}

// routes is the one place that says what there is and whom it is for.
var routes = []route{
	{http.MethodGet, "/console", anybody, (*visit).begin, false},
	{http.MethodGet, "/console/{$}", person, (*visit).inbox, false},
	{http.MethodPost, "/console/{$}", person, (*visit).decideBatch, false},
	{http.MethodGet, "/console/t/{id}", person, (*visit).ticket, false},
	{http.MethodGet, "/console/t/{id}/live", person, (*visit).live, true},
	{http.MethodGet, "/console/t/{id}/result", providerLogin, (*visit).result, false},
	{http.MethodGet, "/console/t/{id}/shown/{hash}", overseer, (*visit).shown, false},
	{http.MethodPost, "/console/t/{id}/decide", person, (*visit).decide, false},
	{http.MethodPost, "/console/t/{id}/ask", person, (*visit).ask, false},
	{http.MethodPost, "/console/t/{id}/answer", person, (*visit).answer, false},
	{http.MethodPost, "/console/t/{id}/cancel", providerLogin, (*visit).cancel, false},
	{http.MethodPost, "/console/t/{id}/revoke", person, (*visit).revoke, false},
	{http.MethodGet, "/console/t/{id}/change", providerLogin, (*visit).changing, false},
	{http.MethodPost, "/console/t/{id}/change", providerLogin, (*visit).change, false},
	{http.MethodPost, "/console/t/{id}/resolve", person, (*visit).resolve, false},
	{http.MethodGet, "/console/audit", overseer, (*visit).records, false},
	{http.MethodGet, "/console/audit/events.csv", overseer, (*visit).recordsFile, true},
	{http.MethodGet, "/console/audit/receipt", person, (*visit).receipt, false},
	{http.MethodPost, "/console/audit/receipt", person, (*visit).receipt, false},
	{http.MethodGet, "/console/policies", overseer, (*visit).policies, false},
	{http.MethodPost, "/console/policies", overseer, (*visit).policies, false},
	{http.MethodGet, "/console/policies/backtest", overseer, (*visit).backtest, false},
	{http.MethodPost, "/console/policies/backtest", overseer, (*visit).backtest, false},
	{http.MethodGet, "/console/operations", overseer, (*visit).operations, false},
	{http.MethodGet, "/console/river/", operator, (*visit).river, false},
	{http.MethodPost, "/console/operations/calls", operator, (*visit).switchCalls, false},
	{http.MethodPost, "/console/operations/receivers/{id}", operator, (*visit).switchEndpoint, false},
	{http.MethodPost, "/console/operations/deliveries/{id}", operator, (*visit).redeliver, false},
	{http.MethodGet, "/console/figures", overseer, (*visit).figures, false},
	{http.MethodPost, "/console/t/{id}/sign", person, (*visit).sign, false},
	{http.MethodGet, "/console/passkeys", person, (*visit).passkeys, false},
	{http.MethodPost, "/console/passkeys/begin", person, (*visit).beginPasskey, false},
	{http.MethodPost, "/console/passkeys/add", person, (*visit).addPasskey, false},
	{http.MethodPost, "/console/passkeys/confirm", operator, (*visit).confirmPasskey, false},
	{http.MethodPost, "/console/passkeys/revoke", providerLogin, (*visit).revokePasskey, false},
	{http.MethodGet, "/console/slack", person, (*visit).slack, false},
	{http.MethodGet, "/console/slack/link/{token}", providerLogin, (*visit).offered, false},
	{http.MethodPost, "/console/slack/link/{token}", providerLogin, (*visit).link, false},
	{http.MethodPost, "/console/slack/confirm", operator, (*visit).confirmLink, false},
	{http.MethodPost, "/console/slack/unlink", providerLogin, (*visit).unlink, false},
	{http.MethodGet, "/console/you", person, (*visit).you, false},
	{http.MethodPost, "/console/you/end", person, (*visit).endSession, false},
	{http.MethodPost, "/console/logout", person, (*visit).logout, false},
	{http.MethodGet, "/console/login", anybody, (*visit).login, false},
	{http.MethodPost, "/console/login", anybody, (*visit).choose, false},
	{http.MethodGet, "/console/login/slack", anybody, (*visit).showSlackLogin, false},
	{http.MethodPost, "/console/login/slack", anybody, (*visit).useSlackLogin, false},
	{http.MethodGet, "/console/login/at", anybody, (*visit).leave, false},
	{http.MethodGet, "/console/login/return", anybody, (*visit).comeBack, false},
}

// menuItem is a page that the menu leads to.
type menuItem struct {
	Path, Name string
	who        who
}

// menu is the menu, for those whom its pages are for.
var menu = []menuItem{
	{"/console/", "Inbox", person},
	{"/console/audit", "Audit", overseer},
	{"/console/policies", "Policies", overseer},
	{"/console/operations", "Operations", overseer},
	{"/console/figures", "Figures", overseer},
}

// menuOf is the menu as a person sees it.
func (v *visit) menuOf() []menuItem {
	return slices.DeleteFunc(slices.Clone(menu), func(m menuItem) bool { return !v.may(m.who) && (m.who != overseer || !v.promised.Oversee()) })
}

// may reports whether a page is for whoever visits.
func (v *visit) may(w who) bool {
	switch w {
	case anybody:
		return true
	case person:
		return v.name != ""
	case providerLogin:
		return v.name != "" && !v.session.FromSlack()
	case overseer:
		return v.name != "" && v.roles.Oversee()
	case operator:
		return v.name != "" && v.roles.Operator
	}
	return false
}

// originOf is the scheme and host of a URL of the configuration, which has been checked.
func originOf(raw string) string {
	u, err := url.Parse(raw)
	if err != nil {
		return ""
	}
	return u.Scheme + "://" + u.Host
}
