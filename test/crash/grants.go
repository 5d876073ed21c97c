package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path"
	"strings"
	"sync"
	"time"

	"countersign/audit"
	"countersign/db/invariants"
)

// In each cycle, one call below grantPath gets a standing approval for grantCalls more, and similarCalls race for them.
const (
	grantPath    = "/ok/grant/"
	grantCalls   = 3
	similarCalls = 6
)

// grantRules returns the rule for grantPath.
func (w *peers) grantRules() string {
	return fmt.Sprintf(`
  - name: granted
    match: {path: "%s{cycle}/{n}"}
    grants: {max_duration: 1h, max_calls: 50, same: [body.n]}
    stages: [{name: two, need: [{from: [security], approvals: 2}]}]`, grantPath)
}

// loadGrant has two people approve a grant, and then submits more similar calls than it covers, each twice. In every
// other cycle it revokes the grant meanwhile. It denies the calls that are left waiting.
func (w *peers) loadGrant(ctx context.Context, cycle int) error {
	owner, err := w.approveGrant(ctx, cycle)
	if err != nil {
		return err
	}
	var racing sync.WaitGroup
	calls, tickets, errs := make([]*submission, similarCalls), make([]opened, 2*similarCalls), make([]error, 2*similarCalls+1)
	for i := range calls {
		pinned := cycle
		if i == 0 {
			pinned = -cycle // outside the scope
		}
		calls[i] = w.grantCall(cycle, i+1, pinned)
		for _, j := range []int{i, i + similarCalls} {
			racing.Go(func() {
				time.Sleep(time.Duration(i/2) * 300 * time.Millisecond)
				tickets[j], errs[j] = w.submit(ctx, calls[i], "billing", j+j/similarCalls)
			})
		}
	}
	if cycle%2 == 0 {
		time.Sleep(300 * time.Millisecond)
		errs[len(errs)-1] = w.retry(ctx, cycle, http.MethodPost, "/v1/grants/"+owner+"/revoke", w.people[0].key, "", struct{}{}, requireOK)
	}
	racing.Wait()
	for i := 0; i < len(calls) && errors.Join(errs...) == nil; i++ {
		errs[i] = w.vote(ctx, calls[i], tickets[i], w.people[2], "deny", i)
	}
	return errors.Join(errs...)
}

func requireOK(status int, body []byte) (bool, error) {
	if status != http.StatusOK {
		return false, fmt.Errorf("%d %s", status, body)
	}
	return true, nil
}

// approveGrant submits the first call of a cycle, has a grant approved on it, and returns its id.
func (w *peers) approveGrant(ctx context.Context, cycle int) (string, error) {
	t, err := w.submit(ctx, w.grantCall(cycle, 0, cycle), "billing", cycle)
	body := map[string]any{"verdict": "approve", "digest": t.Digest, "grant": map[string]int{"duration_seconds": 3600, "calls": grantCalls}}
	for i := 0; i < 2 && err == nil; i++ {
		err = w.retry(ctx, i, http.MethodPost, "/v1/tickets/"+t.ID+"/decisions", w.people[i].key, "", body, func(int, []byte) (bool, error) {
			return true, nil // accepted now, or by an attempt whose response was lost
		})
	}
	return t.ID, err
}

// grantCall records a call below grantPath. It counts as approved if it has the pinned value of its cycle.
func (w *peers) grantCall(cycle, n, pinned int) *submission {
	s := &submission{
		Key: fmt.Sprintf("cycle-%d-grant-%d", cycle, n), Method: http.MethodPost, Path: fmt.Sprintf("/billing%s%d/%d", grantPath, cycle, n),
		Body: fmt.Sprintf(`{"n":%d}`, pinned), Tickets: make(map[string]bool), Approved: pinned == cycle,
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.submissions = append(w.submissions, s)
	return s
}

// overgranted reports calls that reached the upstream beyond the count of a grant or a run. It counts what the upstream
// received, so it does not rely on the service's own count.
func (w *peers) overgranted() (found []invariants.Finding) {
	w.mu.Lock()
	defer w.mu.Unlock()
	uses := make(map[string]int) // by cycle
	for _, a := range w.arrivals {
		if cycle, n := path.Split(a.Path); strings.Contains(cycle, grantPath) && n != "0" {
			if uses[cycle]++; uses[cycle] > grantCalls {
				detail := fmt.Sprintf("the upstream got %d calls under a standing approval or run for %d", uses[cycle], grantCalls)
				found = append(found, invariants.Finding{Promise: audit.Unapproved, Ticket: a.Ticket, Detail: detail})
			}
		}
	}
	return found
}
