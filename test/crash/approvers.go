package main

import (
	"bytes"
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"countersign/slack/emulator"
	"countersign/test/harness"
)

// decide has one approver decide in Slack, or three at once over the API. Sometimes one of the three denies.
func (w *peers) decide(ctx context.Context, s *submission, t opened, n int) error {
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

func (w *peers) vote(ctx context.Context, s *submission, t opened, p person, verdict string, n int) error {
	w.recordVote(s, verdict)
	body := map[string]string{"verdict": verdict, "digest": t.Digest}
	if verdict == "deny" {
		body["comment"] = "no"
	}
	return w.retry(ctx, n, http.MethodPost, "/v1/tickets/"+t.ID+"/decisions", p.key, "", body, func(int, []byte) (bool, error) {
		return true, nil // accepted, or too late
	})
}

func (w *peers) recordVote(s *submission, verdict string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	s.Approved, s.Denied = s.Approved || verdict == "approve", s.Denied || verdict == "deny"
}

// cardTimeout is how long an approver waits for a card before deciding over the API.
const cardTimeout = 5 * time.Second

// click approves in Slack, at either replica. It returns false if the card did not arrive or the click failed.
func (w *peers) click(ctx context.Context, s *submission, t opened) bool {
	ctx, cancel := context.WithTimeout(ctx, cardTimeout)
	defer cancel()
	clicked, n := false, 0
	_ = harness.Until(ctx, func() (bool, error) {
		messages := w.slack.Messages(approvalsChannel)
		i := slices.IndexFunc(messages, func(m emulator.Message) bool {
			_, open := m.Button("cs.deny")
			return open && strings.Contains(m.Text, t.ID[:8]+"…"+t.ID[len(t.ID)-4:]+" · ")
		})
		if i < 0 {
			return clicked, nil // the card no longer asks for a decision
		}
		w.recordVote(s, "approve")
		n++
		w.slack.SetInteractionsURL("http://" + w.replicas[n%len(w.replicas)].Addr + "/slack/interactions")
		seen, err := w.slack.Click(ctx, "U02BO", approvalsChannel, messages[i].TS, "cs.approve", true)
		clicked = clicked || (err == nil && seen.Warning == "")
		return clicked, nil
	})
	return clicked && s.Method == "DELETE"
}

// counted waits until the trail records a click as a decision or a refusal. A click is refused if its user cannot be
// looked up. A click that leaves no event makes this time out.
func (w *peers) counted(ctx context.Context, t opened, n int) (counted bool, err error) {
	err = w.retry(ctx, n, http.MethodGet, "/v1/tickets/"+t.ID+"/events", w.people[0].key, "", nil, func(_ int, events []byte) (bool, error) {
		counted = bytes.Contains(events, []byte(`"ticket.decided"`))
		return counted || bytes.Contains(events, []byte(`"ticket.refused"`)), nil
	})
	return counted, err
}
