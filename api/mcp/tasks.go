package mcp

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"github.com/modelcontextprotocol/go-sdk/mcp"

	"countersign/api/exchange"
	"countersign/api/gate"
	"countersign/approvals"
	"countersign/internal/mcp/mcptool"
	"countersign/policy"
)

// The Tasks extension (SEP-2663), which the SDK lacks. A task is a ticket, and has the ticket's id.
const (
	tasksExtension   = "io.modelcontextprotocol/tasks"
	timeFormat       = "2006-01-02T15:04:05.000Z07:00"
	taskPollInterval = 2 * time.Second
	// lateTask is the age from which a task's result says how old it is. Every result waits for the next poll.
	lateTask = 5 * taskPollInterval
)

// taskParams are the parameters of tasks/get, tasks/update and tasks/cancel.
type taskParams struct {
	mcp.ParamsBase
	TaskID         string                     `json:"taskId"`
	InputResponses map[string]json.RawMessage `json:"inputResponses,omitempty"`
}

// taskResult describes a task. Without one, it acknowledges a request.
type taskResult struct {
	mcp.ResultBase
	ResultType string `json:"resultType"`
	*taskFields
}

type taskFields struct {
	TaskID         string `json:"taskId"`
	Status         string `json:"status"`
	StatusMessage  string `json:"statusMessage"`
	CreatedAt      string `json:"createdAt"`
	LastUpdatedAt  string `json:"lastUpdatedAt"`
	TTLMs          *int64 `json:"ttlMs"` // always null: a ticket is kept for a time after its end, which is not known yet
	PollIntervalMs int64  `json:"pollIntervalMs"`

	InputRequests map[string]any             `json:"inputRequests,omitempty"`
	Result        map[string]json.RawMessage `json:"result,omitempty"`
	Error         *jsonrpc.Error             `json:"error,omitempty"`
}

// clientCapabilities returns the capabilities that a request declares. Older revisions declare none in a request.
func clientCapabilities(meta mcp.Meta) map[string]any {
	if revision, _ := meta[mcp.MetaKeyProtocolVersion].(string); revision < mcptool.Stateless {
		return nil
	}
	capabilities, _ := meta[mcp.MetaKeyClientCapabilities].(map[string]any)
	return capabilities
}

func declaresTasks(meta mcp.Meta) bool {
	extensions, _ := clientCapabilities(meta)["extensions"].(map[string]any)
	return extensions[tasksExtension] != nil
}

// declaresForms reports whether the client can fill in a form. An empty elicitation capability means that it can.
func declaresForms(meta mcp.Meta) bool {
	modes, declared := clientCapabilities(meta)["elicitation"].(map[string]any)
	return declared && (len(modes) == 0 || modes["form"] != nil)
}

// taskMethod serves one method of the extension. It returns nil for an acknowledgement.
type taskMethod func(ctx context.Context, x *exchange.Exchange, p *taskParams) (*taskFields, error)

func (s *Server) addTaskMethods(server *mcp.Server) {
	add := func(name, scope string, serve taskMethod) error {
		return mcp.AddReceivingCustomMethod(server, name, func(ctx context.Context, _ *mcp.ServerSession, p *taskParams) (*taskResult, error) {
			r := postOf(ctx)
			if err := checkTaskRequest(r, scope, p); err != nil {
				return nil, err
			}
			task, err := serve(ctx, r.x, p)
			return &taskResult{ResultType: "complete", taskFields: task}, err
		})
	}
	err := errors.Join(
		add("tasks/get", policy.ScopeRead, s.getTask),
		add("tasks/update", policy.ScopeAnswer, s.updateTask),
		add("tasks/cancel", policy.ScopeCancel, s.cancelTask))
	if err != nil {
		panic(err) // a newer SDK implements the extension; every test of the package fails then
	}
}

func checkTaskRequest(r *post, scope string, p *taskParams) error {
	if p == nil || !declaresTasks(p.Meta) {
		return &jsonrpc.Error{
			Code: mcp.CodeMissingRequiredClientCapabilities, Message: "declare the extension " + tasksExtension + ", or use the tool wait_for_ticket",
			Data: json.RawMessage(`{"requiredCapabilities":{"extensions":{"` + tasksExtension + `":{}}}}`),
		}
	}
	if name := r.header.Get("Mcp-Name"); name != "" && name != p.TaskID {
		return &jsonrpc.Error{Code: mcp.CodeHeaderMismatch, Message: "the Mcp-Name header must be the taskId"}
	}
	return r.x.NeedScope(scope)
}

func workingTask(t approvals.Ticket, message string) *taskFields {
	return &taskFields{
		TaskID: t.ID, Status: "working", StatusMessage: message,
		CreatedAt: t.CreatedAt.UTC().Format(timeFormat), LastUpdatedAt: t.UpdatedAt.UTC().Format(timeFormat), PollIntervalMs: taskPollInterval.Milliseconds(),
	}
}

func (s *Server) getTask(ctx context.Context, x *exchange.Exchange, p *taskParams) (*taskFields, error) {
	h, err := s.Gate.Resume(ctx, x.Client, p.TaskID)
	if err != nil {
		return nil, err
	}
	t := h.Ticket
	if t.Done() {
		return s.finishedTask(ctx, h)
	}
	h.RequestSend(ctx) // a poll counts as a waiting request
	task := workingTask(t, s.statusText(ctx, x, t))
	if t.State == approvals.NeedsInfo && t.Question != nil && declaresForms(p.Meta) {
		task.Status, task.InputRequests = "input_required", map[string]any{questionKey(t): questionForm(*t.Question, x.Config.Directory())}
	}
	return task, nil
}

// finishedTask describes a ticket that has ended. A denial is "completed" with isError; "failed" is only for JSON-RPC errors.
func (s *Server) finishedTask(ctx context.Context, h *gate.Request) (*taskFields, error) {
	t := h.Ticket
	if t.State == approvals.Cancelled {
		task := workingTask(t, noResponseText(t, h.Directory()))
		task.Status = "cancelled"
		return task, nil
	}
	age, _ := h.Age()
	result, err := s.collectOutcome(postOf(ctx).http, h, nil, 0, age > lateTask) //nolint:contextcheck // a client that has left collects nothing
	if err != nil {
		return nil, err
	}
	task := workingTask(t, "The ticket ended as "+string(t.State)+".")
	if sent, ok := errors.AsType[*jsonrpc.Error](result.GetError()); ok {
		task.Status, task.StatusMessage, task.Error = "failed", serverErrorText+" Ticket: "+t.ID, sent
		return task, nil
	}
	encoded, err := json.Marshal(result)
	if err == nil {
		err = json.Unmarshal(encoded, &task.Result)
	}
	if err != nil {
		return nil, fmt.Errorf("encode the result of ticket %s: %w", t.ID, err)
	}
	task.Status, task.Result["resultType"] = "completed", json.RawMessage(`"complete"`)
	return task, nil
}

// questionKey names the open question, so that a late answer is not taken for the answer to the next one.
func questionKey(t approvals.Ticket) string { return "question-" + strconv.Itoa(t.Questions) }

func questionForm(q approvals.Question, dir approvals.Directory) map[string]any {
	return map[string]any{"method": "elicitation/create", "params": map[string]any{
		"mode": "form", "message": "The approver " + dir.DisplayName(q.Person) + " asks: " + q.Text,
		"requestedSchema": map[string]any{
			"type": "object", "required": []string{"answer"},
			"properties": map[string]any{"answer": property("string", "Your answer. The approvers read it.")},
		},
	}}
}

var errNotAnswered = errors.New("the update does not answer the open question")

// updateTask answers the open question. It ignores responses to anything else, as the extension asks.
func (s *Server) updateTask(ctx context.Context, x *exchange.Exchange, p *taskParams) (*taskFields, error) {
	_, err := s.changeTicket(ctx, x, p.TaskID, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		var response mcp.ElicitResult
		if t.State != approvals.NeedsInfo || json.Unmarshal(p.InputResponses[questionKey(t)], &response) != nil || response.Action != "accept" {
			return approvals.Transition{}, errNotAnswered
		}
		answer, _ := response.Content["answer"].(string) // Answer refuses an empty one
		return x.User().Answer(answer)(t, now)
	})
	if errors.Is(err, errNotAnswered) {
		return nil, nil
	}
	return nil, err
}

// cancelTask cancels the ticket. A ticket that has ended stays as it is, which the extension does not treat as an error.
func (s *Server) cancelTask(ctx context.Context, x *exchange.Exchange, p *taskParams) (*taskFields, error) {
	_, err := s.changeTicket(ctx, x, p.TaskID, x.User().Cancel(""))
	if code := approvals.ErrorCode(err); code == approvals.CodeAlreadyFinal || code == approvals.CodeExpired {
		return nil, nil
	}
	return nil, err
}
