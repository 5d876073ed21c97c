package main

import (
	"bytes"
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"countersign/internal/testtools/harness"
	"countersign/slack/emulator"
)

// decide has people decide on a ticket: all at the same moment over the API, sometimes with one who is
// against it, or one in Slack.
func (w *world) decide(ctx context.Context, s *submission, t opened, n int) error {
	if n%8 == 3 && w.click(ctx, s, t) {
		if counted, err := w.counted(ctx, t, n); counted || err != nil {
			return err
		}
	}
	var racing sync.WaitGroup
	voters := w.people[:3]
	errs := make([]error, len(voters))
	for i, p := range voters {
		verdict := "approve"
		if n%6 == 5 && i == 2 {
			verdict = "deny"
		}
		racing.Go(func() { errs[i] = w.vote(ctx, s, t, p, verdict, n+i) })
	}
	racing.Wait()
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

func (w *world) vote(ctx context.Context, s *submission, t opened, p person, verdict string, n int) error {
	w.votes(s, verdict)
	body := map[string]string{"verdict": verdict, "digest": t.Digest}
	if verdict == "deny" {
		body["comment"] = "no"
	}
	return w.insist(ctx, n, http.MethodPost, "/v1/tickets/"+t.ID+"/decisions", p.key, "", body, func(int, []byte) (bool, error) {
		return true, nil // taken, or too late
	})
}

func (w *world) votes(s *submission, verdict string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	s.Approved, s.Denied = s.Approved || verdict == "approve", s.Denied || verdict == "deny"
}

// patience is how long people look for a card before they decide elsewhere.
const patience = 5 * time.Second

// click approves in Slack, at either replica. False: the card did not come, or did not take it.
func (w *world) click(ctx context.Context, s *submission, t opened) bool {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	clicked, n := false, 0
	_ = harness.Until(ctx, func() (bool, error) {
		messages := w.slack.Messages(approvalsChannel)
		i := slices.IndexFunc(messages, func(m emulator.Message) bool {
			return len(m.Buttons) > 0 && strings.Contains(m.Text, t.ID[:8]) && strings.Contains(m.Text, t.ID[len(t.ID)-4:])
		})
		if i < 0 {
			return clicked, nil // it shows what has become of it
		}
		w.votes(s, "approve")
		n++
		w.slack.SetInteractionsURL("http://" + w.replicas[n%len(w.replicas)].Addr + "/slack/interactions")
		seen, err := w.slack.Click(ctx, "U02BO", approvalsChannel, messages[i].TS, "cs.approve", true)
		clicked = clicked || (err == nil && seen.Warning == "")
		return clicked, nil
	})
	return clicked && s.Method == "DELETE"
}

// counted waits until the trail says what became of a click. Where it cannot be found out who has clicked they are refused, and told
// to try again. A click that leaves no trace is waited for in vain.
func (w *world) counted(ctx context.Context, t opened, n int) (counted bool, err error) {
	err = w.insist(ctx, n, http.MethodGet, "/v1/tickets/"+t.ID+"/events", w.people[0].key, "", nil, func(_ int, events []byte) (bool, error) {
		counted = bytes.Contains(events, []byte(`"ticket.decided"`))
		return counted || bytes.Contains(events, []byte(`"ticket.refused"`)), nil
	})
	return counted, err
}
