// Command temporal runs a workflow whose refund needs approval: go run . ch_42
//
// An activity submits the call. The callback receiver passes the outcome to the workflow as a signal.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"time"

	"go.temporal.io/api/serviceerror"
	temporal "go.temporal.io/sdk/client"
	"go.temporal.io/sdk/worker"
	"go.temporal.io/sdk/workflow"

	"countersign/client"
)

const queue, outcomeSignal = "refunds", "outcome"

// Outcome is how a ticket ended.
type Outcome struct {
	State      client.State
	TookEffect client.Effect
	Finding    *client.Finding
}

// Refund returns the upstream's response. It can wait for days, and across restarts of its worker.
func Refund(ctx workflow.Context, charge string) (response string, err error) {
	ctx = workflow.WithActivityOptions(ctx, workflow.ActivityOptions{StartToCloseTimeout: 10 * time.Second})
	var a *Activities
	var ticketID string
	if err := workflow.ExecuteActivity(ctx, a.Submit, workflow.GetInfo(ctx).WorkflowExecution.ID, charge).Get(ctx, &ticketID); err != nil {
		return "", err
	}
	var end Outcome
	workflow.GetSignalChannel(ctx, outcomeSignal).Receive(ctx, &end)
	switch {
	case end.TookEffect == client.EffectNo:
		return "", fmt.Errorf("ticket %s ended as %s: not refunded", ticketID, end.State)
	case end.Finding != nil:
		return "refunded, as an operator found: " + end.Finding.Reason, nil // there may be no response
	}
	err = workflow.ExecuteActivity(ctx, a.Result, ticketID).Get(ctx, &response)
	return response, err
}

// Activities call the gate.
type Activities struct {
	gate        *client.Client
	callbackURL string
}

// Submit returns the ticket's id. Temporal may run it twice, and the key makes that one call.
func (a *Activities) Submit(ctx context.Context, workflowID, charge string) (string, error) {
	body, err := json.Marshal(map[string]any{"charge": charge, "amount": 4900})
	if err != nil {
		return "", err
	}
	ticket, err := a.gate.Submit(ctx, client.Call{
		Upstream: "billing", Method: http.MethodPost, Path: "/refunds", Body: body, Justification: "charged twice",
		IdempotencyKey: workflowID, Metadata: map[string]string{"workflow": workflowID}, CallbackURL: a.callbackURL,
	})
	return ticket.ID, err
}

// Result returns the upstream's response.
func (a *Activities) Result(ctx context.Context, ticketID string) (string, error) {
	result, err := a.gate.Result(ctx, ticketID)
	return string(result.Body), err
}

// signalOutcome passes a verified callback to its workflow. After an error, the gate tries again.
func signalOutcome(workflows temporal.Client) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		event, _ := client.EventFrom(r.Context())
		if !event.Data.Done || event.Data.TookEffect == client.EffectUnknown { // an operator's finding follows
			return
		}
		end := Outcome{State: event.Data.State, TookEffect: event.Data.TookEffect, Finding: event.Data.Finding}
		err := workflows.SignalWorkflow(r.Context(), event.Data.Metadata["workflow"], "", outcomeSignal, end)
		if _, ended := errors.AsType[*serviceerror.NotFound](err); err != nil && !ended {
			http.Error(w, "cannot signal the workflow", http.StatusServiceUnavailable)
		}
	}
}

func run(ctx context.Context, charge string) error {
	gate, err := client.New(client.Config{BaseURL: os.Getenv("COUNTERSIGN_URL"), Key: client.Secret(os.Getenv("COUNTERSIGN_KEY"))})
	if err != nil {
		return err
	}
	verify, err := client.VerifyCallback(client.CallbackConfig{Secrets: []client.Secret{client.Secret(os.Getenv("CALLBACK_SECRET"))}})
	if err != nil {
		return err
	}
	workflows, err := temporal.Dial(temporal.Options{HostPort: os.Getenv("TEMPORAL_ADDRESS")})
	if err != nil {
		return err
	}
	defer workflows.Close()

	receiver := &http.Server{Addr: os.Getenv("CALLBACK_ADDRESS"), Handler: verify(signalOutcome(workflows)), ReadHeaderTimeout: 10 * time.Second}
	go func() { log.Fatal(receiver.ListenAndServe()) }()

	w := worker.New(workflows, queue, worker.Options{})
	w.RegisterWorkflow(Refund)
	w.RegisterActivity(&Activities{gate: gate, callbackURL: "http://" + receiver.Addr + "/"})
	if err := w.Start(); err != nil {
		return err
	}
	defer w.Stop()

	// If the workflow is already running, this returns that run.
	refund, err := workflows.ExecuteWorkflow(ctx, temporal.StartWorkflowOptions{ID: "refund-" + charge, TaskQueue: queue}, Refund, charge)
	if err != nil {
		return err
	}
	var response string
	if err := refund.Get(ctx, &response); err != nil {
		return err
	}
	fmt.Println(response)
	return nil
}

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: temporal CHARGE")
	}
	if err := run(context.Background(), os.Args[1]); err != nil {
		log.Fatal(err)
	}
}
