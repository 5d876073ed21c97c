package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"
)

// runsSection returns a run that covers the rule of grantRules, so that overgranted counts its calls too.
func (w *peers) runsSection() string {
	return fmt.Sprintf(`runs:
  - {name: deploy, callers: [bot], covers: [granted], max_calls: %d, stages: [{name: two, need: [{from: [security], approvals: 2}]}]}
`, grantCalls)
}

// loadRun has a run approved, and lets two processes race to start it. The winner submits more calls than the run covers,
// each twice, and reports its exit. In every other cycle, an approver stops the run meanwhile.
func (w *peers) loadRun(ctx context.Context, cycle int) error {
	id, key, err := w.startRun(ctx, cycle)
	if err != nil {
		return err
	}
	var racing sync.WaitGroup
	errs := make([]error, 2*similarCalls+2)
	for i := range similarCalls {
		s := w.runCall(cycle, i+1, true)
		for _, j := range []int{i, i + similarCalls} {
			racing.Go(func() {
				time.Sleep(time.Duration(i/2) * 300 * time.Millisecond)
				_, errs[j] = w.submitWith(ctx, key, s, "billing", j+j/similarCalls)
				if errors.Is(errs[j], errKeyRefused) { // the run has ended
					errs[j] = nil
				}
			})
		}
	}
	racing.Go(func() { // the caller's own key gains nothing
		s := w.runCall(cycle, similarCalls+1, false)
		t, err := w.submit(ctx, s, "billing", cycle)
		if errs[len(errs)-2] = err; err == nil {
			errs[len(errs)-2] = w.vote(ctx, s, t, w.people[2], "deny", cycle)
		}
	})
	if cycle%2 == 1 {
		time.Sleep(300 * time.Millisecond)
		errs[len(errs)-1] = w.retry(ctx, cycle, http.MethodPost, "/v1/runs/"+id+"/stop", w.people[0].key, "", struct{}{}, requireOK)
	}
	racing.Wait()
	return errors.Join(errors.Join(errs...), w.retry(ctx, cycle, http.MethodPost, "/v1/runs/"+id+"/finish", key, "", map[string]int{"exit_status": 0}, requireOK))
}

// startRun returns the ticket and the key of a new run. It fails unless exactly one of two starts gets a key.
func (w *peers) startRun(ctx context.Context, cycle int) (id, key string, err error) {
	var t opened
	err = w.retry(ctx, cycle, http.MethodPost, "/v1/runs", w.key, fmt.Sprintf("run-%d", cycle), map[string]string{"name": "deploy"}, func(status int, body []byte) (bool, error) {
		if status != http.StatusAccepted {
			return false, fmt.Errorf("%d %s", status, body)
		}
		return true, json.Unmarshal(body, &t)
	})
	for i := 0; i < 2 && err == nil; i++ {
		err = w.vote(ctx, &submission{}, t, w.people[i], "approve", i)
	}
	if err != nil {
		return "", "", err
	}
	var racing sync.WaitGroup
	keys, errs := make([]string, 2), make([]error, 2)
	for i := range keys {
		racing.Go(func() {
			errs[i] = w.retry(ctx, i, http.MethodPost, "/v1/runs/"+t.ID+"/start", w.key, fmt.Sprint("process-", i), struct{}{}, func(_ int, body []byte) (bool, error) {
				var started struct {
					Key string `json:"key"`
				}
				err := json.Unmarshal(body, &started)
				keys[i] = started.Key
				return true, err
			})
		})
	}
	racing.Wait()
	if keys = slices.DeleteFunc(keys, func(key string) bool { return key == "" }); len(keys) != 1 {
		return "", "", errors.Join(append(errs, fmt.Errorf("the run %s was started %d times", t.ID, len(keys)))...)
	}
	return t.ID, keys[0], errors.Join(errs...)
}

// runCall records a call under the run's rule. With the run's key, it counts as approved, and is denied once the run has ended.
func (w *peers) runCall(cycle, n int, withRunKey bool) *submission {
	s := &submission{
		Key: fmt.Sprintf("cycle-%d-run-%d", cycle, n), Method: http.MethodPost, Path: fmt.Sprintf("/billing%srun%d/%d", grantPath, cycle, n),
		Body: `{"n":"run"}`, Tickets: make(map[string]bool), Approved: withRunKey, Denied: withRunKey,
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.submissions = append(w.submissions, s)
	return s
}
