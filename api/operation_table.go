package api

import (
	"strings"

	"github.com/labstack/echo/v4"

	"countersign/policy"
)

// operationSpec says who may use an operation, and what is checked before its handler runs.
type operationSpec struct {
	// scope is the scope that a caller's key needs, one of [policy.Scopes]. Empty: callers are refused.
	scope string
	// people are the roles that may use the operation. Empty: people are refused. The handler checks a person's role for
	// the particular ticket or endpoint, and responds with 404 if they have none.
	people []role
	// allTickets marks an operation that shows every ticket of a caller. A run's key is refused.
	allTickets bool
	// class selects the rate limit. limited means that the concurrency limit applies too.
	class   class
	limited bool
	// query has the names of the query parameters, separated by spaces. Any other parameter is refused.
	query string
	// offers is what the operation offers besides JSON.
	offers format
	// before runs just before the handler, or is nil.
	before echo.MiddlewareFunc
}

type format int

const (
	eventStream format = iota + 1
	auditExport
	ticketSheet
)

// proxySpec is the row of every method of the proxy.
var proxySpec = operationSpec{scope: policy.ScopeSubmit, class: submits}

// operationTable has a row for each authenticated operation. Tests compare it with openapi.yaml and try every role, so an
// operation cannot be left unauthenticated by mistake.
var operationTable = map[string]operationSpec{
	"submitTicket":     {scope: policy.ScopeSubmit, class: submits, limited: true, before: requireKey, query: "fields"},
	"listTickets":      {scope: policy.ScopeRead, people: []role{anyPerson}, offers: ticketSheet, query: "state created_after created_before caller rule upstream person path q report took_effect waiting_for page_size page_token wait fields metadata"},
	"getTicket":        {scope: policy.ScopeRead, people: ticketReaders, query: "wait fields"},
	"getTicketResult":  {scope: policy.ScopeRead, people: resultReaders, query: "raw wait"},
	"getTicketReceipt": {scope: policy.ScopeRead, people: ticketReaders},
	"listTicketEvents": {scope: policy.ScopeRead, people: ticketReaders, offers: eventStream, query: "after page_size"},
	"listEvents":       {scope: policy.ScopeRead, people: []role{auditor, operator}, allTickets: true, offers: eventStream, query: "after page_size"},
	"listAuditEvents":  {people: []role{auditor, operator}, offers: auditExport, query: "since until caller person upstream type state ticket stream text order cursor page_size page_token"},
	"cancelTicket":     {scope: policy.ScopeCancel, people: []role{requester, approver, operator}},
	"decideTicket":     {people: []role{approver}},
	"askTicket":        {people: []role{approver}},
	"answerTicket":     {scope: policy.ScopeAnswer, people: []role{requester}},
	"resolveTicket":    {people: []role{operator}},
	"listGrants":       {scope: policy.ScopeRead, people: []role{anyPerson}, query: "page_size page_token"},
	"revokeGrant":      {scope: policy.ScopeCancel, people: []role{requester, approver, operator}},
	"haltCalls":        {people: []role{operator}},
	"resumeCalls":      {people: []role{operator}},
	"createLoginLink":  {people: []role{anyPerson}},
	"requestRun":       {scope: policy.ScopeSubmit, class: submits, limited: true, before: requireKey},
	"listRuns":         {scope: policy.ScopeRead, people: []role{anyPerson}, query: "page_size page_token"},
	"startRun":         {scope: policy.ScopeSubmit, before: requireKey},
	"heartbeatRun":     {scope: policy.ScopeSubmit},
	"finishRun":        {scope: policy.ScopeSubmit},
	"stopRun":          {scope: policy.ScopeCancel, people: []role{requester, approver, operator}},
	"shredTicket":      {people: []role{operator}},
	"explainCall":      {scope: policy.ScopeSubmit, people: []role{requester, operator}, limited: true},

	"listCallbackEndpoints":          {scope: policy.ScopeCallbacks, people: []role{anyPerson}, query: "caller disabled page_size page_token"},
	"getCallbackEndpoint":            {scope: policy.ScopeCallbacks, people: endpointReaders},
	"verifyCallbackEndpoint":         {scope: policy.ScopeCallbacks, people: endpointManagers},
	"enableCallbackEndpoint":         {scope: policy.ScopeCallbacks, people: endpointManagers},
	"disableCallbackEndpoint":        {scope: policy.ScopeCallbacks, people: endpointManagers},
	"testCallbackEndpoint":           {scope: policy.ScopeCallbacks, people: endpointManagers},
	"recoverCallbackEndpoint":        {scope: policy.ScopeCallbacks, people: endpointManagers},
	"getRecovery":                    {scope: policy.ScopeCallbacks, people: endpointReaders},
	"getCallbackEndpointStats":       {scope: policy.ScopeCallbacks, people: endpointReaders, query: "since"},
	"listCallbackEndpointDeliveries": {scope: policy.ScopeCallbacks, people: endpointReaders, query: "state since until page_size page_token"},
	"listDeliveries":                 {scope: policy.ScopeCallbacks, people: []role{anyPerson}, query: "caller ticket endpoint state since until page_size page_token"},
	"getDelivery":                    {scope: policy.ScopeCallbacks, people: endpointReaders},
	"redeliverDelivery":              {scope: policy.ScopeCallbacks, people: endpointManagers},
	"redeliverDeliveries":            {scope: policy.ScopeCallbacks, people: []role{anyPerson}},
}

// operationMiddlewares returns the middleware of each operation: authentication, rate limit, authorization, and then
// validation of the request.
func (s *Server) operationMiddlewares() map[string][]echo.MiddlewareFunc {
	out := map[string][]echo.MiddlewareFunc{"healthz": {noStore}, "readyz": {noStore, s.deadline}}
	for name, op := range operationTable {
		out[name] = []echo.MiddlewareFunc{
			noStore, s.authenticate, s.rateLimit(op.class), op.authorize,
			joinLists, s.negotiate(name), onlyQuery(strings.Fields(op.query)...), s.deadline,
		}
		if op.limited {
			out[name] = append(out[name], s.limitConcurrency)
		}
		if op.before != nil {
			out[name] = append(out[name], op.before)
		}
	}
	return out
}

// negotiate returns the content negotiation middleware of an operation.
func (s *Server) negotiate(operation string) echo.MiddlewareFunc {
	switch operationTable[operation].offers {
	case eventStream:
		return s.acceptEvents(operation)
	case auditExport:
		return s.acceptExport(operation)
	case ticketSheet:
		return s.acceptTicketList(operation)
	}
	return acceptJSON
}
