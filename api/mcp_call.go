package api

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"github.com/modelcontextprotocol/go-sdk/mcp"

	"countersign/approvals"
	"countersign/db"
	"countersign/internal/problem"
	"countersign/policy"
)

// progressInterval is the time between two progress notifications.
const progressInterval = 5 * time.Second

// callTool serves tools/call. A refusal is a result with isError, because hosts show those to the model.
func (m *mcpEndpoint) callTool(ctx context.Context, r *mcpRequest, request *mcp.CallToolRequest) (mcp.Result, error) {
	arguments, err := argumentObject(request.Params.Arguments)
	if err != nil {
		return nil, err
	}
	if tool := ticketToolNamed(request.Params.Name); tool != nil {
		result, err := m.callTicketTool(ctx, r.x, tool, request, arguments)
		if err != nil {
			return m.refusal(ctx, r.x, err, func(f *problem.Error) string { return tool.Name + " failed: " + f.Detail })
		}
		return result, nil
	}
	h, err := m.submitTool(ctx, r, request.Params.Name, arguments)
	if err != nil {
		return m.refusal(ctx, r.x, err, notSubmittedText)
	}
	hold, asTask := h.upstream.Hold, declaresTasks(request.Params.Meta)
	if asTask {
		hold = 0
	}
	direct := m.holdTool(ctx, r.x, h, hold, request)
	if asTask && direct == nil && !h.ticket.Done() {
		return m.newTask(r.x, h.ticket), nil
	}
	return m.outcome(ctx, r.x, h, direct, 0), nil
}

func (m *mcpEndpoint) refusal(ctx context.Context, x *exchange, err error, text func(*problem.Error) string) (mcp.Result, error) {
	if _, malformed := errors.AsType[*jsonrpc.Error](err); malformed {
		return nil, err
	}
	return textResult(text(m.noteFailure(ctx, x, err)), true), nil
}

// submitTool opens the ticket of a tool call, or joins the ticket of the same call.
func (m *mcpEndpoint) submitTool(ctx context.Context, r *mcpRequest, name string, arguments []byte) (*heldCall, error) {
	x := r.x
	if err := x.needScope(policy.ScopeSubmit); err != nil {
		return nil, err
	}
	c, err := r.source.call(ctx, x, name, arguments)
	if err != nil {
		return nil, err
	}
	submission, err := m.submission(ctx, x, c.call, SubmitRequest{Justification: c.justification})
	if err != nil {
		return nil, err
	}
	request := m.planSubmit(x, submission, proxyKey("", submission))
	// Reading a sensitive result must be audited first, so a worker sends that call.
	request.Direct = m.direct != nil && request.Plan.Action == approvals.ActionAllow && !anyPlan(request, isSensitive)
	return m.submitOrJoin(ctx, x, c.upstream, request, 0)
}

// holdTool waits up to hold for a decision or a question, and then for an approved call to end. It returns the
// upstream's response if this process sent the call and has all of it.
func (m *mcpEndpoint) holdTool(ctx context.Context, x *exchange, h *heldCall, hold time.Duration, request *mcp.CallToolRequest) (direct *approvals.Result) {
	if h.ticket.Done() {
		return nil
	}
	defer m.reportProgress(ctx, x, h.ticket, request)()
	m.awaitChange(ctx, x, h, hold, approvals.Pending)
	if h.ticket.State.Open() {
		return nil
	}
	m.awaitOutcome(ctx, x, h, 0, func(t approvals.Ticket) bool {
		direct = m.sendBuffered(ctx, t.ID, h.upstream)
		return direct != nil
	})
	return direct
}

// sendBuffered sends a call from this process. It returns nil unless the whole response arrived and was recorded.
func (m *mcpEndpoint) sendBuffered(ctx context.Context, id string, upstream policy.Upstream) *approvals.Result {
	ctx, cancel := context.WithTimeout(ctx, upstream.Timeout) // an endless stream must not hold the call
	defer cancel()
	sink := &bufferSink{limit: int(upstream.MaxResponseBytes)}
	if err := m.direct(ctx, id, sink); err != nil || sink.result.Status == 0 {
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

func (s *bufferSink) Head(status int, headers []approvals.Header, _ int64) io.Writer {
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
func (m *mcpEndpoint) reportProgress(ctx context.Context, x *exchange, t approvals.Ticket, request *mcp.CallToolRequest) (stop func()) {
	token := request.Params.GetProgressToken()
	if token == nil {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var sent float64
	notify := func() {
		sent++
		// A notification that cannot be sent is not needed: the client has left.
		_ = request.Session.NotifyProgress(ctx, &mcp.ProgressNotificationParams{ProgressToken: token, Progress: sent, Message: m.statusText(x, t)})
	}
	if t.State.Open() {
		notify()
	}
	var running sync.WaitGroup
	running.Go(func() {
		for sleep(ctx, progressInterval); ctx.Err() == nil; sleep(ctx, progressInterval) {
			if current, err := m.tickets.Ticket(ctx, db.Ref{ID: t.ID, Caller: t.Caller}); err == nil && !current.Done() {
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
func (m *mcpEndpoint) outcome(ctx context.Context, x *exchange, h *heldCall, direct *approvals.Result, offset int) *mcp.CallToolResult {
	if direct == nil && !h.ticket.Done() {
		return withTicket(textResult(m.unfinishedText(x, h.ticket), true), h.ticket)
	}
	result, err := m.collectOutcome(ctx, x, h, direct, offset)
	if err != nil {
		return withTicket(textResult(unreadText(h.ticket, m.noteFailure(ctx, x, err)), true), h.ticket)
	}
	return result
}

// collectOutcome returns the tool result of a finished call, and records that the client has it.
func (m *mcpEndpoint) collectOutcome(ctx context.Context, x *exchange, h *heldCall, response *approvals.Result, offset int) (*mcp.CallToolResult, error) {
	t := h.ticket
	if response == nil {
		bounded, cancel := context.WithTimeout(ctx, m.timeout)
		defer cancel()
		stored, err := m.tickets.ReadResult(bounded, db.Ref{ID: t.ID, Caller: x.caller.Name}, x.actor())
		switch {
		case approvals.ErrorCode(err) == approvals.CodeNotFound:
			return withTicket(textResult(noResponseText(t), t.State != approvals.Succeeded), t), m.collect(ctx, h, true)
		case err != nil:
			return nil, fmt.Errorf("read the result of ticket %s: %w", t.ID, err)
		}
		response = &stored
	}
	result := m.sourceOf(h.upstream).result(h.upstream, t, *response, offset)
	if !t.Done() { // the ticket was read before the direct send
		if t.State = approvals.Succeeded; result.IsError {
			t.State = approvals.Failed
		}
	}
	return withTicket(result, t), m.collect(ctx, h, !response.Truncated)
}
