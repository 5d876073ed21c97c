package proxy

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"github.com/labstack/echo/v4"

	"countersign/api/exchange"
	"countersign/api/gate"
	"countersign/api/problem"
	"countersign/approvals"
	"countersign/db/tickets"
	"countersign/internal/call/callcheck"
	"countersign/internal/call/preset"
	"countersign/policy"
)

// readRequest turns an HTTP request into a submission.
func (h *Handler) readRequest(c echo.Context, x *exchange.Exchange) (plannedCall, error) {
	r := c.Request()
	if ids, unfit := r.Context().Value(exchange.RejectedRequestID{}).([]string); unfit {
		r.Header[echo.HeaderXRequestID] = ids
	}
	name, path, query, err := readTarget(r)
	if err != nil {
		return plannedCall{}, targetFailure(err)
	}
	upstream, err := gate.UpstreamOf(x.Config, x.Caller, name, r.Method)
	if err != nil {
		return plannedCall{}, err
	}
	options, err := exchange.ReadOptions(r.Header)
	if err != nil {
		return plannedCall{}, err
	}
	call := approvals.Call{Upstream: upstream.Name, Method: r.Method, Path: path, Query: query}
	call.Body, err = h.Bodies.Read(r)
	if err != nil {
		return plannedCall{}, err
	}
	call.Body, err = decodeAWSBody(r, upstream, call.Body)
	if err != nil {
		return plannedCall{}, err
	}
	call.Headers, err = h.callHeaders(c, upstream, call, options.Requester())
	if err != nil {
		return plannedCall{}, err
	}
	wait, err := exchange.ParseWait("", PreferredWait(r.Header), h.MaxWait)
	if err != nil {
		return plannedCall{}, err
	}
	request, err := h.plan(x, r, call, options)
	if err != nil {
		return plannedCall{}, err
	}
	if why := callcheck.UnsupportedStream(upstream.Preset, call, request.Plan, upstream.Timeout); why != "" {
		return plannedCall{}, problem.Unsupported(why)
	}
	return plannedCall{request: request, upstream: upstream, wait: wait, async: exchange.IsAsync(r.Header)}, nil
}

// readTarget returns the upstream's name and the call's raw path and query.
func readTarget(r *http.Request) (name, path, query string, err error) {
	upstream := presetRouteOf(r).upstream
	if upstream.Preset == "" {
		return ParseTarget(r.RequestURI)
	}
	path, query = ParsePresetTarget(strings.TrimPrefix(r.RequestURI, Prefix+upstream.Name), upstream.BaseURL)
	return upstream.Name, path, query, nil
}

// decodeAWSBody removes the framing of a streamed upload to an upstream with the preset aws.
func decodeAWSBody(r *http.Request, upstream policy.Upstream, body []byte) ([]byte, error) {
	if upstream.Preset != "aws" {
		return body, nil
	}
	decoded, err := DecodeAWSChunked(r.Header, body)
	if err != nil {
		return nil, problem.New(problem.BadRequest, "%v", err)
	}
	return decoded, nil
}

// misplacedKey refuses a call that repeats the client's key in its query or in a forwarded header, as a presigned URL
// does. The key would reach approvers and the upstream.
func misplacedKey(r *http.Request, upstream policy.Upstream, call approvals.Call) []problem.Item {
	key := preset.Key(r.Header, upstream.KeyFrom)
	if key == "" {
		return nil
	}
	var items []problem.Item
	if strings.Contains(call.Query, key) {
		items = append(items, problem.At("#/query", errors.New("the query contains your Countersign key; leave it out")))
	}
	for _, h := range call.Headers {
		if strings.Contains(h.Value, key) {
			items = append(items, problem.At(problem.HeaderPointer+h.Name, errors.New("contains your Countersign key; leave it out")))
		}
	}
	return items
}

// callHeaders returns the headers of the call and checks that the call can be sent with them.
// It names the dropped headers in the response.
func (h *Handler) callHeaders(c echo.Context, upstream policy.Upstream, call approvals.Call, onBehalfOf string) ([]approvals.Header, error) {
	x := exchange.Of(c.Request().Context())
	read, readsAny := x.Config.ConditionHeaders(upstream.Name)
	filter := HeaderFilter{
		Allowed: upstream.Allowlist(), ReadByRules: read, KeyHeaders: preset.KeyHeaders(upstream.KeyFrom), Preset: upstream.Preset,
		HasBody: len(call.Body) > 0, Signed: preset.SignedHeaders(c.Request().Header),
	}
	headers := filter.Apply(c.Request())
	call.Headers = headers.Kept
	if readsAny {
		now := h.Gate.Now()
		plan := func(call approvals.Call) approvals.Plan { return x.Config.Plan(x.Caller, onBehalfOf, call, now) }
		headers.Refused = append(headers.Refused, DecidingHeader(call, headers.Dropped, plan)...)
	}
	items := misplacedKey(c.Request(), upstream, call)
	for _, r := range headers.Refused {
		items = append(items, problem.At(problem.HeaderPointer+r.Header, r.Err))
	}
	if err := h.Gate.CheckSendable(upstream, call, items, nil); err != nil {
		return nil, err
	}
	if len(headers.Dropped) > 0 {
		c.Response().Header().Set(DroppedHeaders, DroppedNames(headers.Dropped))
	}
	return headers.Kept, nil
}

func (h *Handler) plan(x *exchange.Exchange, r *http.Request, call approvals.Call, options gate.Options) (tickets.SubmitRequest, error) {
	var key string
	if values := keyValues(r, x.Config, call); len(values) > 0 {
		var err error
		if key, err = gate.ParseKey(values); err != nil {
			return tickets.SubmitRequest{}, err
		}
	}
	bounded, cancel := context.WithTimeout(r.Context(), h.Gate.Timeout)
	defer cancel()
	submission, err := h.Gate.Prepare(bounded, x.Client, call, options)
	if err != nil {
		return tickets.SubmitRequest{}, err
	}
	request := h.Gate.Plan(x.Client, submission, gate.CallKey(key, submission), gate.ViaProxy)
	if gate.NeedsKey(x.Client, request) {
		return tickets.SubmitRequest{}, gate.NoKey("the rule for this call requires")
	}
	return request, x.LimitSubmit(request)
}
