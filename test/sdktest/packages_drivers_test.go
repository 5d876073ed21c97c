//go:build packages

package sdktest_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"countersign/client"
)

// order tells a driver what to do with its client.
type order struct {
	Operation string          `json:"operation"`
	ID        string          `json:"id,omitempty"`
	Path      string          `json:"path,omitempty"`
	Key       string          `json:"key,omitempty"`
	Body      json.RawMessage `json:"body,omitempty"`
	Answers   []string        `json:"answers,omitempty"`
	Timeout   int             `json:"timeout,omitempty"` // seconds
}

// report is what a client returned or threw.
type report struct {
	Ticket struct {
		ID, State  string
		TookEffect client.Effect `json:"took_effect"`
	}
	Status                        int
	Location                      string
	Bytes                         []byte
	JSON                          json.RawMessage
	Listed                        []string
	Error, Message, Code, Request string
}

// driver performs orders in one language. Without a command, it uses the Go client.
type driver struct {
	name    string
	command []string
}

func installed(name string) string { return filepath.Join(os.Getenv("PACKAGES"), name) }

func python() string { return installed("venv/bin/python") }

func drivers() []driver {
	return []driver{
		{name: "Go"},
		{"TypeScript", []string{"node", "driver.mjs"}},
		{"TypeScriptOnOldestNode", []string{os.Getenv("OLDEST_NODE"), "driver.mjs"}},
		{"Python", []string{python(), "driver.py", "Countersign"}},
		{"PythonAsync", []string{python(), "driver.py", "AsyncCountersign"}},
	}
}

// installedProgram returns a command that runs outside the checkout, where the packages are installed.
func installedProgram(ctx context.Context, url, key string, command ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, command[0], command[1:]...) //nolint:gosec // our own programs
	cmd.Dir = installed("")
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "COUNTERSIGN_URL=" + url, "COUNTERSIGN_KEY=" + key, "CALLBACK_SECRET=" + packageSecret}
	return cmd
}

// perform returns an error only if the driver itself failed, or was killed because ctx ended.
func (d driver) perform(ctx context.Context, url, key string, o order) (r report, err error) {
	if d.command == nil {
		gate, err := client.New(client.Config{BaseURL: url, Key: client.Secret(key)})
		if err != nil {
			return r, err
		}
		return reportInGo(ctx, gate, o), ctx.Err()
	}
	text, err := json.Marshal(o)
	if err != nil {
		return r, err
	}
	cmd := installedProgram(ctx, url, key, d.command...)
	cmd.Args = append(cmd.Args, string(text))
	out, err := cmd.CombinedOutput()
	if err == nil {
		err = json.Unmarshal(out, &r)
	}
	if err != nil {
		return r, fmt.Errorf("%w: %s", err, out)
	}
	return r, nil
}

func reportInGo(ctx context.Context, gate *client.Client, o order) (r report) {
	if o.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Duration(o.Timeout)*time.Second)
		defer cancel()
	}
	ticket, err := performInGo(ctx, gate, o, &r)
	r.Ticket.ID, r.Ticket.State, r.Ticket.TookEffect = ticket.ID, string(ticket.State), ticket.TookEffect
	if err != nil {
		r.Error, r.Message = fmt.Sprintf("%T", err), err.Error()
	}
	if problem, ok := errors.AsType[*client.ProblemError](err); ok {
		r.Code, r.Request = string(problem.Code), problem.RequestID
	}
	return r
}

func performInGo(ctx context.Context, gate *client.Client, o order, r *report) (client.Ticket, error) {
	switch o.Operation {
	case "wait":
		return gate.Wait(ctx, o.ID)
	case "get":
		return gate.Ticket(ctx, o.ID)
	case "cancel":
		return gate.Cancel(ctx, o.ID, "wrong customer")
	case "answer":
		return answerInGo(ctx, gate, o.ID, o.Answers[0])
	case "list":
		for ticket, err := range gate.Tickets(ctx, client.Filter{Path: o.Path, States: []client.State{client.Succeeded, client.Denied}, PageSize: 2}) {
			if err != nil {
				return client.Ticket{}, err
			}
			r.Listed = append(r.Listed, ticket.ID)
		}
		return client.Ticket{}, nil
	}
	ticket, err := callInGo(ctx, gate, o)
	if ticket.SendState != client.SendStateSent {
		return ticket, err
	}
	result, unread := gate.Result(ctx, ticket.ID)
	if result.Truncated {
		return ticket, &client.TruncatedError{TicketError: client.TicketError{Ticket: ticket}}
	}
	r.Status, r.Location, r.Bytes = result.Status, result.Header.Get("Location"), result.Body
	if json.Valid(result.Body) {
		r.JSON = result.Body
	}
	return ticket, cmp.Or(err, unread)
}

func callInGo(ctx context.Context, gate *client.Client, o order) (client.Ticket, error) {
	ticket, err := gate.Submit(ctx, client.Call{Upstream: "billing", Method: http.MethodPost, Path: o.Path, Body: o.Body, IdempotencyKey: o.Key})
	for err == nil && !ticket.Done {
		var next client.Ticket
		if ticket.State == client.NeedsInfo && o.Answers != nil {
			next, err = answerInGo(ctx, gate, ticket.ID, o.Answers[ticket.Question.Number-1])
		} else {
			next, err = gate.Changed(ctx, ticket.ID, ticket.Version)
		}
		if err == nil {
			ticket = next
		}
	}
	if err != nil {
		return ticket, err
	}
	return ticket, ticket.Err()
}

// answerInGo reads the ticket after an error, as the documentation of Answer says.
func answerInGo(ctx context.Context, gate *client.Client, id, text string) (client.Ticket, error) {
	ticket, err := gate.Answer(ctx, id, text)
	if err != nil {
		return gate.Ticket(ctx, id)
	}
	return ticket, nil
}
