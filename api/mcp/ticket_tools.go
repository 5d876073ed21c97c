package mcp

import (
	"context"
	"fmt"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"countersign/api/exchange"
	"countersign/api/gate"
	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/db/tickets"
	"countersign/policy"
)

// ticketTool is a tool that works on one of the caller's tickets. None of them can approve.
type ticketTool struct {
	*mcp.Tool
	scope string
	run   func(m *Server, ctx context.Context, x *exchange.Exchange, request *mcp.CallToolRequest, arguments []byte) (*mcp.CallToolResult, error)
}

var ticketProperty = property("string", "The ticket's id, which starts with tkt_.")

// ticketTools are offered at every MCP endpoint.
var ticketTools = []*ticketTool{
	{scope: policy.ScopeRead, run: (*Server).waitForTicket, Tool: &mcp.Tool{
		Name: "wait_for_ticket", Annotations: &mcp.ToolAnnotations{ReadOnlyHint: true, IdempotentHint: true},
		Description: "Wait for a call that needs approval, and return its result. If the call has still not been made, call this again. " +
			"It also reads the rest of a result that was cut.",
		InputSchema: objectSchema(map[string]any{
			"ticket": ticketProperty,
			"offset": property("integer", "The byte of the response to start at. A result that was cut names it."),
		}, "ticket"),
	}},
	{scope: policy.ScopeAnswer, run: (*Server).answerQuestion, Tool: &mcp.Tool{
		Name: "answer_question", Annotations: &mcp.ToolAnnotations{DestructiveHint: new(false)},
		Description: "Answer the question that an approver asked about a call. Then call wait_for_ticket.",
		InputSchema: objectSchema(map[string]any{
			"ticket": ticketProperty, "answer": property("string", "Your answer. The approvers read it."),
			"question": property("integer", "The number of the question that you answer. The answer is refused if another question is open."),
		}, "ticket", "answer"),
	}},
	{scope: policy.ScopeCancel, run: (*Server).cancelTicket, Tool: &mcp.Tool{
		Name: "cancel_ticket", Annotations: &mcp.ToolAnnotations{IdempotentHint: true},
		Description: "Withdraw a call that has not been made yet.",
		InputSchema: objectSchema(map[string]any{"ticket": ticketProperty, "reason": property("string", "Why the call is not needed.")}, "ticket"),
	}},
}

// ticketToolNamed returns nil if there is no such tool.
func ticketToolNamed(name string) *ticketTool {
	for _, t := range ticketTools {
		if t.Name == name {
			return t
		}
	}
	return nil
}

func (s *Server) callTicketTool(ctx context.Context, x *exchange.Exchange, tool *ticketTool, request *mcp.CallToolRequest, arguments []byte) (*mcp.CallToolResult, error) {
	if err := x.NeedScope(tool.scope); err != nil {
		return nil, err
	}
	return tool.run(s, ctx, x, request, arguments)
}

func (s *Server) waitForTicket(ctx context.Context, x *exchange.Exchange, request *mcp.CallToolRequest, arguments []byte) (*mcp.CallToolResult, error) {
	var a struct {
		Ticket string `json:"ticket"`
		Offset int    `json:"offset"`
	}
	if err := decodeArguments(arguments, &a); err != nil {
		return nil, err
	}
	if a.Offset < 0 {
		return nil, invalidArguments("offset must not be negative")
	}
	h, err := s.Gate.Resume(ctx, x.Client, a.Ticket)
	if err != nil {
		return nil, err
	}
	x.Release() // a waiting request does not count as load
	s.holdTool(ctx, x, h, h.Upstream.Hold, request)
	return s.outcome(ctx, x, h, nil, a.Offset), nil
}

func (s *Server) answerQuestion(ctx context.Context, x *exchange.Exchange, _ *mcp.CallToolRequest, arguments []byte) (*mcp.CallToolResult, error) {
	var a struct {
		Ticket   string `json:"ticket"`
		Answer   string `json:"answer"`
		Question int    `json:"question"`
	}
	if err := decodeArguments(arguments, &a); err != nil {
		return nil, err
	}
	t, err := s.changeTicket(ctx, x, a.Ticket, x.User().AnswerTo(a.Question, a.Answer))
	if err != nil {
		return nil, err
	}
	return withTicket(textResult(notYetText(s.story(x, t))+fmt.Sprintf("Your answer was passed to the approvers. "+
		`To get the outcome, call wait_for_ticket with {"ticket": %q}.`, t.ID), false), t), nil
}

func (s *Server) cancelTicket(ctx context.Context, x *exchange.Exchange, _ *mcp.CallToolRequest, arguments []byte) (*mcp.CallToolResult, error) {
	var a struct {
		Ticket string `json:"ticket"`
		Reason string `json:"reason"`
	}
	if err := decodeArguments(arguments, &a); err != nil {
		return nil, err
	}
	t, err := s.changeTicket(ctx, x, a.Ticket, x.User().Cancel(a.Reason))
	switch {
	case t.Done() && story.OfFinal(t).Restored:
		return withTicket(textResult(noResponseText(t, x.Config.Directory()), err != nil), t), nil
	case err != nil:
		return nil, err
	case t.Done() && t.State != approvals.Cancelled:
		return withTicket(textResult(fmt.Sprintf("The call will NOT be sent again. Ticket %s is %s: %s.", t.ID, t.State, gate.WhyEnded(t, x.Config.Directory())), false), t), nil
	case t.State != approvals.Cancelled:
		return withTicket(textResult(fmt.Sprintf("The call was NOT cancelled: it is already being sent. "+
			`To get the outcome, call wait_for_ticket with {"ticket": %q}.`, t.ID), true), t), nil
	}
	return withTicket(textResult("The call was NOT made and will not be made. Ticket "+t.ID+" is cancelled.", false), t), nil
}

// changeTicket applies an operation to one of the caller's tickets.
func (s *Server) changeTicket(ctx context.Context, x *exchange.Exchange, id string, change tickets.Decide) (approvals.Ticket, error) {
	ctx, cancel := context.WithTimeout(ctx, s.Gate.Timeout)
	defer cancel()
	ref, err := s.Gate.FindTicket(ctx, x.Client, id)
	if err != nil {
		return approvals.Ticket{}, err
	}
	return s.Gate.Store.Advance(ctx, ref, change)
}
