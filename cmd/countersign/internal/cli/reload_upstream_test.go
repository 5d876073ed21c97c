package cli

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/slack/emulator"
)

// doctorOn runs doctor with a candidate configuration against the service's database.
func (h *hot) doctorOn(t *testing.T, change func(*written)) string {
	t.Helper()
	candidate := h.policy
	change(&candidate)
	return command(t, servingEnv(h.database), "doctor", "--only", "database", "--config", write(t, "candidate.yaml", candidate.yaml())).stdout.String()
}

func TestE2EUpstreamSettingsChangeKeepsWaitingTickets(t *testing.T) {
	t.Parallel()
	h := hotService(t, func(p *written) { p.settings = ", timeout: 5s, request_headers: [content-type, x-tenant]" })
	id := h.refund(t, map[string]any{"headers": map[string]any{"X-Tenant": "7"}})
	card := h.asked(t, id, 1)
	change := func(p *written) {
		p.settings = ", timeout: 9s, max_response: 2MiB, success: [2xx, 404], response_headers: [etag], methods: [GET, POST], idempotent: true"
	}
	require.Contains(t, h.doctorOn(t, change), "would end no waiting ticket")
	h.reload(t, change)
	h.approve(t, "U02BO", card)
	h.state(t, id, "succeeded")
	require.Equal(t, "7", arrival(t, h.calls, "the call").header.Get("X-Tenant"))
}

func TestE2EUpstreamChangeEndsWaitingTickets(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*written){
		"base_url":       func(p *written) { p.upstream += "/elsewhere" },
		"credentials":    func(p *written) { p.token = "env:SLACK_SIGNING_SECRET" },
		"not idempotent": func(p *written) { p.settings = "" },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := hotService(t, func(p *written) { p.settings = ", idempotent: true" })
			pending := h.refund(t, nil)
			card := h.asked(t, pending, 1)
			approved := h.refund(t, map[string]any{"not_before": time.Now().Add(time.Hour)}) //nolint:forbidigo // the service uses the real clock
			h.approve(t, "U02BO", h.asked(t, approved, 1))
			h.state(t, approved, "approved")
			require.Contains(t, h.doctorOn(t, change), "waiting tickets of upstream billing that this configuration would end: 2")

			h.reload(t, change)
			require.Contains(t, fmt.Sprint(h.await(t, pending, "ticket.cancelled", 1).Data), "submit the call again")
			h.state(t, approved, "failed")
			for range 2 {
				require.Contains(t, string(arrival(t, h.callbacks, "the callback").body), "binding_violation")
			}
			require.Eventually(t, func() bool {
				return slices.ContainsFunc(h.slack.Messages(card.Channel), func(m emulator.Message) bool {
					return m.TS == card.TS && len(m.Buttons) == 0 && strings.Contains(m.Text, "configuration changed")
				})
			}, commandLimit, 10*time.Millisecond, "the card says why it ended")
			require.Empty(t, h.calls)

			again := h.refund(t, nil)
			h.approve(t, "U02BO", h.asked(t, again, 1))
			h.state(t, again, "succeeded")
		})
	}
}
