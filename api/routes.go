package api

import (
	"io"
	"net/http"
	"strings"

	"github.com/labstack/echo/v4"
	"github.com/labstack/echo/v4/middleware"

	"countersign/api/mcp"
	"countersign/api/proxy"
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
	RegisterHandlersWithOptions(e, operations{s}, RegisterHandlersOptions{OperationMiddlewares: s.operationMiddlewares()})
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

// routeProxy adds the proxy's routes. They are not generated, because the call is read from the raw request and no
// middleware may consume its parameters or body.
func (s *Server) routeProxy(e *echo.Echo, c Config) {
	p := &proxy.Handler{Gate: s.gate, Bodies: s.bodies, BeginAccess: c.BeginAccess, MaxWait: c.MaxWait, Accepted: operations{s}.respondAccepted}
	for _, method := range policy.Methods() {
		e.Add(method, proxy.Prefix+":upstream/*", p.Serve, noStore, s.authenticate, s.rateLimit(proxySpec.class), proxySpec.authorize, s.limitConcurrency)
	}
	for _, short := range []string{strings.TrimSuffix(proxy.Prefix, "/"), proxy.Prefix, proxy.Prefix + ":upstream"} {
		e.RouteNotFound(short, proxy.IncompleteURL)
	}
}

// routeMCP adds the MCP endpoints. They follow the Model Context Protocol, so openapi.yaml does not describe them.
func (s *Server) routeMCP(e *echo.Echo, c Config) {
	m := mcp.New(mcp.Config{
		Gate: s.gate, Bodies: s.bodies, Policy: s.policy, ListTools: c.ListTools, ToolInstructions: c.ToolInstructions, MaxBody: c.MaxBody, Version: c.Version,
		LimitReads: s.rateLimit(reads), LimitSubmits: s.rateLimit(submits),
	})
	for _, path := range []string{mcp.Path, mcp.Path + "/", mcp.Path + "/:upstream", mcp.Path + "/:upstream/"} {
		e.Any(path, m.Serve, noStore, m.CheckOrigin, m.ChallengeWithMetadata, s.authenticate, mcp.OnlyCallers, s.limitConcurrency)
	}
	for _, resource := range []string{"", mcp.Path, mcp.Path + "/:upstream"} {
		e.GET(mcp.MetadataPath+resource, m.ResourceMetadata, noStore)
	}
}
