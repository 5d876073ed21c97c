package proxy

import (
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/labstack/echo/v4"

	"countersign/api/exchange"
	"countersign/api/gate"
	"countersign/api/problem"
	"countersign/internal/call/preset"
	"countersign/internal/text/shorten"
	"countersign/policy"
)

// Every error of a held request names its code in errorHeader. A response to HEAD has no body, so it also
// has the percent-encoded message in messageHeader.
const errorHeader, messageHeader = "Countersign-Error", "Countersign-Message"

// maxMessageHeader bounds the message in messageHeader before it is encoded, in bytes.
const maxMessageHeader = 600

// retryableCodes are the errors that an SDK should retry by itself: the cause may pass, and no ticket has ended.
var retryableCodes = []string{problem.QuotaExceeded, problem.Overloaded, problem.Unavailable, problem.NotReady, problem.KeyInProgress, problem.NotSent}

// WriteError writes an error of a proxied request in the format of the upstream's API.
func WriteError(c echo.Context, f *problem.Error, upstream policy.Upstream) error {
	if f.Code == problem.Unauthenticated && !errors.Is(f, problem.ErrKnownKey) {
		f.Detail = keyAdvice(c.Request(), upstream)
	}
	format := upstream.ErrorFormat
	e := presetError(f, format, exchange.RequestID(c))
	h := c.Response().Header()
	exchange.SetErrorHeaders(h, f)
	h.Set(errorHeader, f.Code)
	if f.Code == problem.Unauthenticated {
		h["Www-Authenticate"] = preset.Challenges(upstream.KeyFrom, h.Get("WWW-Authenticate"))
	}
	if presetRouteOf(c.Request()).byHost {
		h.Del("Link") // on this host, a link to Countersign's API would be a call to the upstream
	}
	if !e.Retry && e.Status != http.StatusTooManyRequests {
		h.Del("Retry-After") // some SDKs retry whenever they see it
	}
	if c.Request().Method == http.MethodHead {
		h.Set(messageHeader, url.PathEscape(shorten.Bytes(e.Message, maxMessageHeader)))
	}
	if status, body := preset.RenderGit(h, e, c.Request()); body != nil {
		return exchange.WriteError(c, status, body)
	}
	if format == preset.ProblemFormat {
		return exchange.WriteProblem(c, f, e.Status, e.Message)
	}
	return exchange.WriteError(c, e.Status, preset.Render(format, h, e, c.Request()))
}

// keyAdvice tells the client of a request without a valid key how to send one.
func keyAdvice(r *http.Request, upstream policy.Upstream) string {
	advice := "send a valid Countersign key as " + preset.KeyUsage(upstream.KeyFrom)
	if strings.HasPrefix(r.UserAgent(), "GitHub CLI") && r.Header.Get("Authorization") == "" {
		advice += ". gh does not send GH_TOKEN to an api_host with a port; put the key in GH_ENTERPRISE_TOKEN too"
	}
	return advice
}

// presetError puts all that a problem says into one message, because most SDKs show nothing else.
func presetError(f *problem.Error, format, requestID string) preset.Error {
	title := f.Title() + ": "
	restatesTitle := strings.HasPrefix(strings.ToLower(f.Detail), strings.ToLower(f.Title()))
	if f.Code == problem.NoResult || restatesTitle { // the detail of no_result says whether the ticket is still open
		title = ""
	}
	details := []string{f.Detail}
	for _, it := range f.Items[min(1, len(f.Items)):] { // the detail describes the first
		details = append(details, problem.Describe(it))
	}
	if id := f.Header.Get(gate.TicketHeader); id != "" && !strings.Contains(f.Detail, id) {
		details = append(details, "see ticket "+id)
	}
	e := preset.Error{
		Status: f.Status(), Code: f.Code, RequestID: requestID,
		Message: "Countersign: " + title + strings.Join(details, "; "),
		Retry:   slices.Contains(retryableCodes, f.Code) && !slices.Contains(f.Violated, problem.AuthFailuresPolicy),
	}
	// SDKs retry a 409, and programs read it as "already exists".
	switch {
	case e.Status == http.StatusConflict && e.Retry:
		e.Status = http.StatusServiceUnavailable
	case e.Status == http.StatusConflict, f.Final:
		e.Status = preset.FinalStatus(format)
	}
	return e
}

// WaitsForChallenge reports whether a request's client may send its key only after a 401, as git does.
func WaitsForChallenge(r *http.Request) bool {
	sources := presetRouteOf(r).upstream.KeyFrom
	takesBasic := slices.Contains(sources, preset.Basic) || slices.Contains(sources, preset.AnyScheme)
	return takesBasic && r.Header.Get("Authorization") == ""
}
