package mcp

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"github.com/modelcontextprotocol/go-sdk/mcp"

	"countersign/api/exchange"
	"countersign/api/gate"
	"countersign/api/problem"
	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/db/tickets"
	"countersign/internal/call/repeat"
	"countersign/internal/concurrency/sleep"
	"countersign/internal/mcp/mcptool"
	"countersign/internal/mcp/toolcall"
	"countersign/internal/text/shorten"
	"countersign/policy"
)

// progressInterval is the time between two progress notifications.
const progressInterval = 5 * time.Second

// callTool serves tools/call. A refusal is a result with isError, because hosts show those to the model.
func (s *Server) callTool(ctx context.Context, r *post, request *mcp.CallToolRequest) (mcp.Result, error) {
	arguments, err := argumentObject(request.Params.Arguments)
	if err != nil {
		return nil, err
	}
	if tool := ticketToolNamed(request.Params.Name); tool != nil {
		result, err := s.callTicketTool(ctx, r.x, tool, request, arguments)
		if err != nil {
			return s.refusal(ctx, r.x, err, func(f *problem.Error) string { return tool.Name + " failed: " + f.Detail })
		}
		return result, nil
	}
	h, err := s.submitTool(ctx, r, request.Params, arguments)
	if err != nil {
		return s.refusal(ctx, r.x, err, notSubmittedText)
	}
	defer h.Close(ctx, false)
	hold, asTask := h.Upstream.Hold, declaresTasks(request.Params.Meta)
	if asTask {
		hold = 0
	}
	direct := s.holdTool(ctx, r.x, h, hold, request)
	switch {
	case h.TakenOver():
		return takenOverResult(h.Ticket), nil
	case h.MayBeRetry() && !h.Ticket.Done():
		return withTicket(textResult(h.InProgressNotice()+"\n"+waitAdvice(h.Ticket), true), h.Ticket), nil
	case asTask && direct == nil && !h.Ticket.Done():
		h.TellToRepeat(ctx)
		return &taskResult{ResultType: "task", taskFields: workingTask(h.Ticket, uncollectedText(ctx, h)+s.statusText(ctx, r.x, h.Ticket)+joinedText(h))}, nil
	}
	return s.outcome(ctx, r.x, h, direct, 0), nil
}

func (s *Server) refusal(ctx context.Context, x *exchange.Exchange, err error, text func(*problem.Error) string) (mcp.Result, error) {
	if _, malformed := errors.AsType[*jsonrpc.Error](err); malformed {
		return nil, err
	}
	f := s.noteFailure(ctx, x, err)
	result := textResult(text(f), true)
	if f.Duplicate.Status != "" {
		result.Meta = mcp.Meta{"countersign/duplicate": f.Duplicate}
	}
	return result, nil
}

// submitTool opens the ticket of a tool call, or joins the ticket of the same call.
func (s *Server) submitTool(ctx context.Context, r *post, params *mcp.CallToolParamsRaw, arguments []byte) (*gate.Request, error) {
	x := r.x
	if err := x.NeedScope(policy.ScopeSubmit); err != nil {
		return nil, err
	}
	c, err := r.source.call(ctx, x, params.Name, arguments)
	if err != nil {
		return nil, err
	}
	if r.revision >= mcptool.Stateless {
		if err := mcptool.CheckParamHeaders(c.definition, arguments, r.header); err != nil {
			mismatch := problem.New(problem.BadRequest, "The call was NOT made: %s. List the tools again, and repeat the marked arguments as headers", err).Because(errHeaderMismatch)
			r.refusal.Store(mismatch)
			return nil, mismatch
		}
	}
	key, err := toolKey(c.key, params.Meta)
	if err != nil {
		return nil, err
	}
	submission, err := s.prepare(ctx, r, c)
	if err != nil {
		return nil, err
	}
	via := gate.ViaTool
	if c.definition != nil {
		via = gate.ViaServerTool
	}
	request := s.Gate.Plan(x.Client, submission, gate.CallKey(key, submission), via)
	if c.effect == repeat.Reads { // its server marks the tool as read-only
		request.Submission.Reads = true
	}
	if err := x.LimitSubmit(request); err != nil {
		return nil, err
	}
	if gate.NeedsKey(x.Client, request) {
		return nil, problem.New(problem.KeyMissing, "the rule for this call requires an idempotency key; give it as the argument "+
			"idempotency_key if the tool has one, or as %q in _meta", keyMeta)
	}
	// A server checks an allowed call itself, and may accept more than its schema says.
	if c.definition != nil && len(request.Plan.Stages) > 0 {
		if err := mcptool.CheckArguments(c.definition, c.call.Body); err != nil {
			return nil, problem.New(problem.InvalidBody, "the arguments do not fit the tool's schema: %s", shorten.Bytes(err.Error(), 4*problem.MaxEcho))
		}
	}
	return s.Gate.Submit(ctx, x.Client, gate.SubmitParams{
		Submit: request, Upstream: c.upstream, Held: true, Tool: true, Streams: true, Effect: c.effect, FormerHeaders: c.formerHeaders,
	})
}

// prepare checks a tool call. Its requester comes from the host's header, because the model writes the arguments.
func (s *Server) prepare(ctx context.Context, r *post, c toolCall) (approvals.Submission, error) {
	header := http.Header{}
	if values := r.header.Values(exchange.OnBehalfOf); len(values) > 0 {
		header[exchange.OnBehalfOf] = values
	}
	options, err := exchange.ReadOptions(header)
	if err != nil {
		return approvals.Submission{}, err
	}
	options.Justification = c.justification
	options.Metadata = toolcall.AgentMetadata()
	ctx, cancel := context.WithTimeout(ctx, s.Gate.Timeout) // Slack may be asked about the requester
	defer cancel()
	return s.Gate.Prepare(ctx, r.x.Client, c.call, options)
}

// holdTool waits up to hold for a decision or a question, and then for an approved call to end. It returns the
// upstream's response if this process sent the call and has all of it.
func (s *Server) holdTool(ctx context.Context, x *exchange.Exchange, h *gate.Request, hold time.Duration, request *mcp.CallToolRequest) (direct *approvals.Result) {
	if h.Ticket.Done() {
		return nil
	}
	defer s.reportProgress(ctx, x, h.Ticket, request)()
	h.Wait(ctx, gate.Wait{For: hold, UntilQuestion: true, Buffers: true, Receive: func(send gate.Send) bool {
		direct = sendBuffered(ctx, send, h.Upstream)
		return direct != nil
	}})
	return direct
}

// sendBuffered sends a call from this process. It returns nil unless the whole response arrived and was recorded.
func sendBuffered(ctx context.Context, send gate.Send, upstream policy.Upstream) *approvals.Result {
	ctx, cancel := context.WithTimeout(ctx, upstream.Timeout) // an endless stream must not hold the call
	defer cancel()
	sink := &bufferSink{limit: int(upstream.MaxResponseBytes)}
	if err := send(ctx, sink); err != nil || sink.result.Status == 0 {
		return nil
	}
	sink.result.Body = sink.body.Bytes()
	return &sink.result
}

// bufferSink collects a response up to a limit.
type bufferSink struct {
	result approvals.Result
	body   bytes.Buffer
	limit  int
}

func (s *bufferSink) Head(status int, headers []approvals.Header, length int64) io.Writer {
	s.body.Grow(int(min(max(length, 0), int64(s.limit))))
	s.result.Status, s.result.Headers = status, headers
	return s
}

func (s *bufferSink) Write(p []byte) (int, error) {
	if s.body.Len()+len(p) > s.limit {
		return 0, errors.New("the response is over the upstream's max_response")
	}
	return s.body.Write(p)
}

// reportProgress sends the ticket's status to a client that asked for progress, until stop is called.
func (s *Server) reportProgress(ctx context.Context, x *exchange.Exchange, t approvals.Ticket, request *mcp.CallToolRequest) (stop func()) {
	token := request.Params.GetProgressToken()
	if token == nil {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var sent float64
	notify := func() {
		sent++
		// A notification that cannot be sent is not needed: the client has left.
		_ = request.Session.NotifyProgress(ctx, &mcp.ProgressNotificationParams{ProgressToken: token, Progress: sent, Message: s.statusText(ctx, x, t)})
	}
	if t.State.Open() {
		notify()
	}
	var running sync.WaitGroup
	running.Go(func() {
		for sleep.For(ctx, progressInterval); ctx.Err() == nil; sleep.For(ctx, progressInterval) {
			if current, err := s.Gate.Store.Ticket(ctx, tickets.Ref{ID: t.ID, Caller: t.Caller}); err == nil && !current.Done() {
				t = current
				notify()
			}
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// outcome returns the tool result for a ticket in any state. direct is the response if this process has it already.
func (s *Server) outcome(ctx context.Context, x *exchange.Exchange, h *gate.Request, direct *approvals.Result, offset int) *mcp.CallToolResult {
	if direct == nil && !h.Ticket.Done() {
		return withTicket(textResult(s.unfinishedText(ctx, x, h), true), h.Ticket)
	}
	_, stored := h.Age()
	result, err := s.collectOutcome(ctx, h, direct, offset, stored && offset == 0)
	switch {
	case err != nil && h.TakenOver():
		return takenOverResult(h.Ticket)
	case err != nil:
		return withTicket(textResult(unreadText(h.Ticket, s.noteFailure(ctx, x, err)), true), h.Ticket)
	}
	return result
}

// collectOutcome returns the tool result of a finished call, and records that the client has it. withAge adds the
// age of the upstream's response.
func (s *Server) collectOutcome(ctx context.Context, h *gate.Request, response *approvals.Result, offset int, withAge bool) (*mcp.CallToolResult, error) {
	t := h.Ticket
	if response == nil {
		var err error
		if response, err = h.Result(ctx); err != nil {
			return nil, err
		}
	}
	how := gate.Handover{Unconfirmed: postOf(ctx).mayHaveGivenUp(s.Gate.Now()), WithResult: response != nil}
	if response == nil {
		result := textResult(noResponseText(t, h.Directory()), !story.Succeeded(t))
		if notice := h.DenialNotice(); notice != "" {
			result.Content = append(result.Content, &mcp.TextContent{Text: notice + "."})
		}
		if pause := h.RetryAfter(); pause > 0 {
			result = textResult(fmt.Sprintf("The call was NOT made: %s. Retry it in %s. Ticket: %s", gate.WhyEnded(t, h.Directory()), pause, t.ID), true)
		}
		return withTicket(result, t), h.HandOver(ctx, how)
	}
	how.Status = response.Status
	if !t.Done() { // it was read before the direct send, and the response alone does not say how it ended
		bounded, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.Gate.Timeout) // a client may have half-closed
		defer cancel()
		var err error
		if t, err = s.Gate.Store.Ticket(bounded, tickets.Ref{ID: t.ID, Caller: t.Caller}); err != nil {
			return nil, err
		}
	}
	result := withFailure(s.sourceOf(h.Upstream).result(h.Upstream, t, *response, offset), t, h.Directory())
	fitResult(result, postOf(ctx).revision)
	how.Incomplete = response.Truncated && result.IsError
	addNotice(withTicket(result, t), h, how, withAge)
	return result, h.HandOver(ctx, how)
}
