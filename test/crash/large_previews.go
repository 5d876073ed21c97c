package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"countersign/internal/text/shorten"
	"countersign/test/harness"
)

const (
	// previewCalls concurrent previews must fit in previewMemory MiB.
	previewCalls, previewMemory = 12, 300
	// Each call replaces a text of oldTextSize bytes, which is nearly the most that a preview reads, with one of newTextSize.
	oldTextSize, newTextSize = 250_000, 1_000_000

	documentsPath = "/documents/"
)

// previewRules returns the rule for documents.
func (w *peers) previewRules() string {
	return `
  - name: previewed
    match: {upstream: large, methods: [PATCH], path: "` + documentsPath + `{id}"}
    preview: {path: "` + documentsPath + `{id}", full_view_only: false}
    stages: [{name: one, need: [{from: [security], approvals: 1}]}]`
}

// document returns an object with a random text. Texts of different sizes share no passage.
func document(size int) string {
	const letters = "abcdefghijklmnopqrstuvwxyz "
	random := rand.New(rand.NewPCG(uint64(size), 0))
	text := make([]byte, size)
	for i := range text {
		text[i] = letters[random.IntN(len(letters))]
	}
	return `{"text":"` + string(text) + `"}`
}

// largePreviews submits changes of large texts to a new process, all at once. It fails unless each card shows its change,
// and the process stays within its memory.
func (c *campaign) largePreviews(ctx context.Context) error {
	if err := c.peers.configure("{open: 500}"); err != nil {
		return err
	}
	if err := c.startReplicas(ctx, 1, c.postgres.direct); err != nil {
		return err
	}
	body := document(newTextSize)
	began := time.Now()
	var clients errgroup.Group
	for n := range previewCalls {
		clients.Go(func() error { return c.patchDocument(ctx, n, body) })
	}
	if err := clients.Wait(); err != nil {
		return err
	}
	var cards int
	var memory float64
	err := harness.Until(ctx, func() (bool, error) {
		cards = c.cardsWithChanges()
		memory = harness.PeakResidentMiB(c.replicas[0].Process().Pid)
		return cards == previewCalls || memory >= previewMemory, nil
	})
	if err != nil {
		return fmt.Errorf("%d of %d cards show their change: %w", cards, previewCalls, err)
	}
	c.report(memory < previewMemory, "previews",
		"%d of %d previews of %d MB in %s | memory=%.0fMiB", cards, previewCalls, newTextSize/1_000_000, brief(time.Since(began)), memory)
	return nil
}

// patchDocument submits a change. It tries again while the process has no room for another large body.
func (c *campaign) patchDocument(ctx context.Context, n int, body string) error {
	call := fmt.Sprintf(`{"upstream":"large","method":"PATCH","path":"%s%d","body":%s}`, documentsPath, n, body)
	return harness.Until(ctx, func() (bool, error) {
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+c.replicas[0].Addr+"/v1/tickets", strings.NewReader(call))
		if err != nil {
			return false, err
		}
		req.Header.Set("Authorization", "Bearer "+c.peers.key)
		req.Header.Set("Content-Type", "application/json")
		req.Header.Set("Idempotency-Key", fmt.Sprint("document-", n))
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return false, err
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusAccepted && resp.StatusCode != http.StatusServiceUnavailable {
			return false, fmt.Errorf("submit document %d: status %d", n, resp.StatusCode)
		}
		return resp.StatusCode == http.StatusAccepted, nil
	})
}

func (c *campaign) cardsWithChanges() (n int) {
	for _, m := range c.peers.slack.Messages(approvalsChannel) {
		if strings.Contains(m.Text, documentsPath) && strings.Contains(m.Text, shorten.MoreChanges) {
			n++
		}
	}
	return n
}
