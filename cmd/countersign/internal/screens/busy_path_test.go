package screens

import (
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/cmd/countersign/internal/service"
	"countersign/internal/concurrency/sleep"
	"countersign/internal/slack/render"
	"countersign/test/settle"
)

// TestE2EReportsTheTimeOfAListOnABusyPath is a benchmark. Each of its clicks goes to a new process, which has no digest cached.
func TestE2EReportsTheTimeOfAListOnABusyPath(t *testing.T) { //nolint:paralleltest // it measures
	if os.Getenv("BUSY_PATH") == "" {
		t.Skip("set BUSY_PATH to the number of calls")
	}
	b := newBriefingWorld(t, "rules:\n  - {name: small, match: {caller: bot01}, action: allow}\n"+rulesFor("pay", "", approvers))
	payout := func(n int) fields {
		return fields{"upstream": "billing", "method": "POST", "path": "/pay/list/out", "body": fields{"amount": n, "note": strings.Repeat("x", 200)}}
	}
	calls := number(t, "BUSY_PATH", os.Getenv("BUSY_PATH"), "")
	const submitters = 16
	var submitting sync.WaitGroup
	for first := range submitters {
		submitting.Go(func() {
			for n := render.MaxRows + first; n < calls; n += submitters {
				if status, body := b.try(keyOf("bot01"), "/v1/tickets", payout(n)); status >= http.StatusMultipleChoices {
					t.Error(body)
				}
			}
		})
	}
	submitting.Wait()
	for b.count(`SELECT count(*) FROM tickets WHERE finished_at IS NULL`) > 0 {
		sleep.For(t.Context(), time.Second)
	}
	for n := range render.MaxRows {
		b.open("bot00", payout(n))
	}
	b.awaitMessage(b.team.channel(0), "47 calls from", 1)
	settle.Wait(t, b.w.database)
	for range 5 {
		listener, err := service.Listen(t.Context(), "127.0.0.1:0", "")
		require.NoError(t, err)
		stop := b.w.serve(t, b.w.path, listener, false)
		b.w.slack.SetInteractionsURL("http://" + listener.Addr().String() + "/slack/interactions")
		for _, process := range []string{"new", "warm"} {
			m := b.message(t, b.team.channel(0), "cs.batch.approve", "47 calls")
			seen, err := b.w.slack.Click(t.Context(), slackID("bo00"), m.Channel, m.TS, "cs.batch.approve", true)
			require.NoError(t, err)
			require.Contains(t, seen.OpenedView.Text, "47 calls")
			require.NotContains(t, seen.OpenedView.Text, "could not check")
			t.Logf("%s process: %d ms, %.0f%% of 1.5 s", process, seen.AckMS, float64(seen.AckMS)/15)
		}
		stop()
	}
}
