package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"

	"countersign/internal/slack/render"
	"countersign/slack/emulator"
	"countersign/test/harness"
)

// In each cycle, batchCalls calls below batchPath share a message.
const (
	batchPath     = "/ok/batch/"
	batchCalls    = 6
	batchApprover = "U02CHEN"
)

// batchRules returns the rule for batchPath.
func (w *peers) batchRules() string {
	return fmt.Sprintf(`
  - name: batched
    match: {path: "%s{cycle}/{n}"}
    batch: true
    stages: [{name: one, need: [{from: [security], approvals: 1}]}]`, batchPath)
}

// loadBatch submits calls that share a message, and opens their list. One more call arrives, and then all listed calls but
// the first are approved. Only those may reach the upstream. It denies the calls that are left waiting.
func (w *peers) loadBatch(ctx context.Context, cycle int) error {
	calls, tickets, errs := make([]*submission, batchCalls), make([]opened, batchCalls), make([]error, batchCalls)
	for i := range calls {
		calls[i] = &submission{
			Key: fmt.Sprintf("cycle-%d-batch-%d", cycle, i), Method: http.MethodPost, Path: fmt.Sprintf("/billing%s%d/%d", batchPath, cycle, i),
			Body: fmt.Sprintf(`{"n":%d}`, i), Tickets: make(map[string]bool),
		}
	}
	w.mu.Lock()
	w.submissions = append(w.submissions, calls...)
	w.mu.Unlock()
	var racing sync.WaitGroup
	last := batchCalls - 1
	for i := range last {
		racing.Go(func() { tickets[i], errs[i] = w.submit(ctx, calls[i], "billing", i) })
	}
	racing.Wait()
	list := w.openList(ctx, cycle)
	tickets[last], errs[last] = w.submit(ctx, calls[last], "billing", last)
	if list != nil {
		w.awaitDecisions(ctx, w.approveList(ctx, list, calls), tickets)
	}
	for i := 0; i < len(calls) && errors.Join(errs...) == nil; i++ {
		errs[i] = w.vote(ctx, calls[i], tickets[i], w.people[2], "deny", i)
	}
	return errors.Join(errs...)
}

// openList opens the list of a cycle's batch. It returns nil if a fault prevents that for too long.
func (w *peers) openList(ctx context.Context, cycle int) (list *emulator.View) {
	ctx, cancel := context.WithTimeout(ctx, 2*cardTimeout)
	defer cancel()
	_ = harness.Until(ctx, func() (bool, error) {
		for _, m := range w.slack.Messages(approvalsChannel) {
			if strings.Contains(m.Text, fmt.Sprintf("%s%d/", batchPath, cycle)) {
				if seen, err := w.slack.Click(ctx, batchApprover, approvalsChannel, m.TS, render.ActionApproveBatch, true); err == nil {
					list = seen.OpenedView
				}
			}
		}
		return list != nil, nil
	})
	return list
}

// approveList clears the first checkbox and submits the list. The calls that stay selected count as approved, and
// their indexes are returned.
func (w *peers) approveList(ctx context.Context, list *emulator.View, calls []*submission) (selected []int) {
	var titles []string
	for _, part := range list.Parts {
		for _, e := range part.Elements {
			if e.ActionID == render.ActionSelect && e.BlockID != "row:0" {
				titles = append(titles, fmt.Sprint(e.Options[0].Text))
			}
		}
	}
	for i, s := range calls {
		if slices.ContainsFunc(titles, func(title string) bool { return strings.Contains(title, strings.TrimPrefix(s.Path, "/billing")) }) {
			w.recordVote(s, "approve")
			selected = append(selected, i)
		}
	}
	_, _ = w.slack.SubmitView(ctx, batchApprover, list.ID, map[string]map[string]string{"row:0": {render.ActionSelect: ""}}) // a fault may lose it
	for _, v := range w.slack.OpenViews(batchApprover) {
		_, _ = w.slack.CloseView(ctx, batchApprover, v.ID)
	}
	return selected
}

// awaitDecisions gives a submitted list time to be retried after a crash, so that the denials do not overtake it.
func (w *peers) awaitDecisions(ctx context.Context, selected []int, tickets []opened) {
	ctx, cancel := context.WithTimeout(ctx, 4*cardTimeout)
	defer cancel()
	for _, i := range selected {
		_, _ = w.counted(ctx, tickets[i], i) // Slack does not resend a submission that no replica received
	}
}
