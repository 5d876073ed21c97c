// Package contract tests a Go client that is generated from openapi.yaml. Its module imports nothing of Countersign.
package contract

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"os/exec"
	"testing"
	"time"

	"example.com/contract/gate"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// startGate starts the demo, and returns a client of its caller.
func startGate(t *testing.T) *gate.ClientWithResponses {
	t.Helper()
	dir, err := os.MkdirTemp("", "gate")
	check(t, err)
	cmd := exec.CommandContext(t.Context(), "countersign", "dev", "--json", "--port", "0", "--dir", dir)
	cmd.Stderr, cmd.Cancel = os.Stderr, func() error { return cmd.Process.Signal(os.Interrupt) }
	stdout, err := cmd.StdoutPipe()
	check(t, err)
	check(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Wait() // it reports the cancelled context
		check(t, os.RemoveAll(dir))
	})
	var demo map[string]string
	check(t, json.NewDecoder(stdout).Decode(&demo))
	go func() { _, _ = io.Copy(io.Discard, stdout) }()
	client, err := gate.NewClientWithResponses(demo["api"], gate.WithRequestEditorFn(func(_ context.Context, r *http.Request) error {
		r.Header.Set("Authorization", "Bearer "+demo["api_key"])
		return nil
	}))
	check(t, err)
	return client
}

// finish submits a call, and polls its ticket until it has ended.
func finish(ctx context.Context, t *testing.T, client *gate.ClientWithResponses, path string) *gate.Ticket {
	t.Helper()
	call := gate.SubmitRequest{Upstream: "billing", Method: http.MethodPost, Path: path, Body: map[string]int{"amount": 4900}}
	submitted, err := client.SubmitTicketWithResponse(ctx, &gate.SubmitTicketParams{IdempotencyKey: "test" + path}, call)
	check(t, err)
	ticket, raw := submitted.JSON202, submitted.Body
	for ticket != nil && !ticket.Done {
		polled, err := client.GetTicketWithResponse(ctx, ticket.Id, &gate.GetTicketParams{Wait: new("5s")})
		check(t, err)
		ticket, raw = polled.JSON200, polled.Body
	}
	if ticket == nil {
		t.Fatalf("%s: the response is no ticket: %s", path, raw)
	}
	return ticket
}

func TestGeneratedClientSubmitsAndPolls(t *testing.T) {
	client := startGate(t)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	for ending, want := range map[string]gate.State{
		"succeeded": "succeeded", "denied": "denied", "expired": "expired",
		"failed": "failed", "failed-in-doubt": "failed", "outcome-unknown": "outcome_unknown",
	} {
		ticket := finish(ctx, t, client, "/test/"+ending)
		if ticket.State != want {
			t.Errorf("%s ended as %s", ending, ticket.State)
		}
		if want != "succeeded" {
			continue
		}
		result, err := client.GetTicketResultWithResponse(ctx, ticket.Id, nil)
		check(t, err)
		if result.JSON200 == nil || result.JSON200.Status != http.StatusOK {
			t.Errorf("the result is %s", result.Body)
		}
	}
	list, err := client.ListTicketsWithResponse(ctx, &gate.ListTicketsParams{PageSize: new(4), CreatedAfter: new(time.Now().Add(-time.Hour))})
	check(t, err)
	if list.JSON200 == nil || len(list.JSON200.Items) != 4 {
		t.Errorf("the list is %s", list.Body)
	}
}
