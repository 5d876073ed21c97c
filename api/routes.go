package api

import (
	"io"
	"net/http"
	"strings"

	"github.com/labstack/echo/v4"
	"github.com/labstack/echo/v4/middleware"

	"countersign/api/internal/mcpserver"
	"countersign/api/internal/proxy"
	"countersign/api/internal/routes"
	"countersign/policy"
)

// maxSlackBody bounds a request body from Slack, in bytes.
const maxSlackBody = 1 << 20

// slackPaths are the paths that only Slack calls.
var slackPaths = []string{"/slack/interactions", "/slack/commands", "/slack/events"}

// routes builds the router. The order of the middleware matters: each relies on those before it.
func (s *Server) routes(c Config) *echo.Echo {
	e := echo.New()
	e.HideBanner, e.HidePort = true, true
	e.Logger.SetOutput(io.Discard) // logRequests does the logging
	e.IPExtractor = s.clientAddress
	e.Binder = binder{s}
	e.HTTPErrorHandler = s.handleError
	e.Pre(cleanRequestID, allowHead)
	e.Use(
		newExchange,
		middleware.RequestIDWithConfig(middleware.RequestIDConfig{Generator: newRequestID}),
		s.logRequests(),
		recoverPanics(),
		middleware.SecureWithConfig(middleware.SecureConfig{
			ContentTypeNosniff: "nosniff", XFrameOptions: "DENY", HSTSMaxAge: 31536000,
			ContentSecurityPolicy: "default-src 'none'; frame-ancestors 'none'", ReferrerPolicy: "no-referrer",
			HSTSExcludeSubdomains: true,
		}),
		s.limitBody,
	)
	middlewares := s.operationMiddlewares()
	RegisterHandlersWithOptions(e, NewStrictHandler(operations{s}, nil), RegisterHandlersOptions{OperationMiddlewares: middlewares})
	routes.RegisterHandlersWithOptions(e, laterOperations{operations{s}}, routes.RegisterHandlersOptions{OperationMiddlewares: middlewares})
	s.routeProxy(e, c)
	s.routeMCP(e, c)
	e.GET("/problems/:code", s.problemPage, noStore)
	e.RouteNotFound("/docs/*", func(c echo.Context) error { return c.Redirect(http.StatusFound, "/docs") })
	if c.Console != nil {
		e.RouteNotFound("/", browserToConsole, noStore)
		e.Any("/console", echo.WrapHandler(c.Console))
		e.Any("/console/*", echo.WrapHandler(c.Console))
	}
	if c.Slack != nil {
		for _, path := range slackPaths {
			e.POST(path, echo.WrapHandler(http.MaxBytesHandler(c.Slack, maxSlackBody)), noStore)
		}
	}
	return e
}

// browserToConsole redirects a browser to the console. A program with a wrong base URL keeps its 404, because it would take
// the login page for a success.
func browserToConsole(c echo.Context) error {
	r := c.Request()
	isBrowser := strings.Contains(r.Header.Get("Accept"), "text/html") && r.Header.Get("Authorization") == ""
	if r.Method != http.MethodGet || !isBrowser {
		return echo.ErrNotFound
	}
	return c.Redirect(http.StatusFound, "/console/")
}

// queryParameters lists the query parameters of each operation. An operation that is missing takes none. A test
// compares it with openapi.yaml.
var queryParameters = map[string][]string{
	"listTickets":      {"state", "created_after", "created_before", "caller", "rule", "upstream", "person", "path", "q", "report", "took_effect", "waiting_for", "page_size", "page_token", "wait"},
	"getTicket":        {"wait"},
	"getTicketResult":  {"raw", "wait"},
	"listTicketEvents": {"after", "page_size"},
	"listEvents":       {"after", "page_size"},
	"listGrants":       {"page_size", "page_token"},
	"listAuditEvents":  {"since", "until", "caller", "person", "upstream", "type", "state", "ticket", "stream", "text", "order", "cursor", "page_size", "page_token"},
	"listRuns":         {"page_size", "page_token"},

	"listCallbackEndpoints":          {"caller", "disabled", "page_size", "page_token"},
	"getCallbackEndpointStats":       {"since"},
	"listCallbackEndpointDeliveries": {"state", "since", "until", "page_size", "page_token"},
	"listDeliveries":                 {"caller", "ticket", "endpoint", "state", "since", "until", "page_size", "page_token"},
}

// operationMiddlewares returns the middleware of each operation. A test compares it with openapi.yaml, so an operation
// cannot be left unauthenticated by mistake.
func (s *Server) operationMiddlewares() map[string][]echo.MiddlewareFunc {
	return map[string][]echo.MiddlewareFunc{
		"submitTicket":     s.guarded("submitTicket", s.limitConcurrency, requireKey),
		"listTickets":      s.guarded("listTickets"),
		"getTicket":        s.guarded("getTicket"),
		"getTicketResult":  s.guarded("getTicketResult"),
		"getTicketReceipt": s.guarded("getTicketReceipt"),
		"listTicketEvents": s.guarded("listTicketEvents"),
		"listEvents":       s.guarded("listEvents"),
		"listAuditEvents":  s.guarded("listAuditEvents"),
		"cancelTicket":     s.guarded("cancelTicket"),
		"decideTicket":     s.guarded("decideTicket"),
		"askTicket":        s.guarded("askTicket"),
		"answerTicket":     s.guarded("answerTicket", keepIfMatch),
		"resolveTicket":    s.guarded("resolveTicket"),
		"listGrants":       s.guarded("listGrants"),
		"revokeGrant":      s.guarded("revokeGrant"),
		"haltCalls":        s.guarded("haltCalls"),
		"resumeCalls":      s.guarded("resumeCalls"),
		"createLoginLink":  s.guarded("createLoginLink"),
		"requestRun":       s.guarded("requestRun", s.limitConcurrency, requireKey),
		"listRuns":         s.guarded("listRuns"),
		"startRun":         s.guarded("startRun", requireKey),
		"heartbeatRun":     s.guarded("heartbeatRun"),
		"finishRun":        s.guarded("finishRun"),
		"stopRun":          s.guarded("stopRun"),
		"shredTicket":      s.guarded("shredTicket"),
		"explainCall":      s.guarded("explainCall", s.limitConcurrency),
		"jwks":             {},
		"healthz":          {noStore},

		"listCallbackEndpoints":          s.guarded("listCallbackEndpoints"),
		"getCallbackEndpoint":            s.guarded("getCallbackEndpoint"),
		"verifyCallbackEndpoint":         s.guarded("verifyCallbackEndpoint"),
		"enableCallbackEndpoint":         s.guarded("enableCallbackEndpoint"),
		"disableCallbackEndpoint":        s.guarded("disableCallbackEndpoint"),
		"testCallbackEndpoint":           s.guarded("testCallbackEndpoint"),
		"recoverCallbackEndpoint":        s.guarded("recoverCallbackEndpoint"),
		"getRecovery":                    s.guarded("getRecovery"),
		"getCallbackEndpointStats":       s.guarded("getCallbackEndpointStats"),
		"listCallbackEndpointDeliveries": s.guarded("listCallbackEndpointDeliveries"),
		"listDeliveries":                 s.guarded("listDeliveries"),
		"getDelivery":                    s.guarded("getDelivery"),
		"redeliverDelivery":              s.guarded("redeliverDelivery"),
		"redeliverDeliveries":            s.guarded("redeliverDeliveries"),
		"readyz":                         {noStore, s.deadline},
	}
}

// guarded returns the middleware of an authenticated operation: authentication, rate limit, authorization, then
// validation of the request.
func (s *Server) guarded(operation string, more ...echo.MiddlewareFunc) []echo.MiddlewareFunc {
	who := permissionOf(operation)
	return append([]echo.MiddlewareFunc{
		noStore, s.authenticate, s.rateLimit(who.class), who.authorize,
		joinLists, s.negotiate(operation), onlyQuery(queryParameters[operation]...), s.deadline,
	}, more...)
}

// routeProxy adds the proxy's routes. They are not generated, because the call is read from the raw request and no
// middleware may consume its parameters or body.
func (s *Server) routeProxy(e *echo.Echo, c Config) {
	p := &proxy.Handler{Gate: s.gate, Bodies: s.bodies, BeginAccess: c.BeginAccess, MaxWait: c.MaxWait, Accepted: operations{s}.respondAccepted}
	for _, method := range policy.Methods() {
		who := permissionOf(proxyOperation(method))
		e.Add(method, proxy.Prefix+":upstream/*", p.Serve, noStore, s.authenticate, s.rateLimit(who.class), who.authorize, s.limitConcurrency)
	}
	for _, short := range []string{strings.TrimSuffix(proxy.Prefix, "/"), proxy.Prefix, proxy.Prefix + ":upstream"} {
		e.RouteNotFound(short, proxy.IncompleteURL)
	}
}

// proxyOperation returns the operation id in openapi.yaml for a method.
func proxyOperation(method string) string { return "proxy" + method[:1] + strings.ToLower(method[1:]) }

// routeMCP adds the MCP endpoints. They follow the Model Context Protocol, so openapi.yaml does not describe them.
func (s *Server) routeMCP(e *echo.Echo, c Config) {
	m := mcpserver.New(mcpserver.Config{
		Gate: s.gate, Bodies: s.bodies, Policy: s.policy, ListTools: c.ListTools, ToolInstructions: c.ToolInstructions, MaxBody: c.MaxBody, Version: c.Version,
		LimitReads: s.rateLimit(reads), LimitSubmits: s.rateLimit(submits),
	})
	for _, path := range []string{mcpserver.Path, mcpserver.Path + "/", mcpserver.Path + "/:upstream", mcpserver.Path + "/:upstream/"} {
		e.Any(path, m.Serve, noStore, m.CheckOrigin, m.ChallengeWithMetadata, s.authenticate, mcpserver.OnlyCallers, s.limitConcurrency)
	}
	for _, resource := range []string{"", mcpserver.Path, mcpserver.Path + "/:upstream"} {
		e.GET(mcpserver.MetadataPath+resource, m.ResourceMetadata, noStore)
	}
}
