package api_test

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/api"
	"countersign/approvals"
	"countersign/db/dbtest"
)

// These are quick copies of the cases that test/sdktest runs with Vault, gh, git and OpenAI's Agents SDK.
func TestE2EOldResultNeverPassesForANewOne(t *testing.T) {
	t.Parallel()
	w := setupHold(t)
	for name, test := range map[string]func(*testing.T, *holdWorld){
		"RepeatOfASentWriteIsAnError":   refusesRepeatOfSentWrite,
		"RetriesOfADenialOpenNoCard":    keepsDenialForRetries,
		"HostThatGaveUpLearnsTheResult": servesHostThatGaveUp,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, w)
		})
	}
}

// processWith starts another process, with a changed configuration.
func (w *holdWorld) processWith(t *testing.T, edit *strings.Replacer, changes ...func(*api.Config)) *frontWorld {
	t.Helper()
	p := w.startProcess(t, parseConfig(t, edit.Replace(w.configText)), changes...)
	p.key = w.a.key
	return p
}

// requireWarned asserts that a request gets an error instead of the result of the ticket id.
func requireWarned(t *testing.T, r reply, id string) {
	t.Helper()
	require.Equal(t, http.StatusFailedDependency, r.status, "%s", r.raw)
	require.Equal(t, id, r.header.Get("Countersign-Ticket"))
	require.Contains(t, string(r.raw), "The call was NOT made again")
}

func (w *holdWorld) collect(t *testing.T, id string) {
	t.Helper()
	r := w.a.send(t, "GET", "/v1/tickets/"+id+"/result", "")
	require.Equal(t, http.StatusOK, r.status, "%s", r.raw)
}

func refusesRepeatOfSentWrite(t *testing.T, w *holdWorld) {
	t.Helper()
	for _, method := range []string{"POST", "PUT", "PATCH", "DELETE"} {
		path := "/proxy/api/address/" + method
		id := w.approveLate(t, method, path, "a")
		w.approveLate(t, method, path, "b")
		for _, p := range []*frontWorld{w.a, w.b} {
			requireWarned(t, p.send(t, method, path, "a"), id)
		}
		w.collect(t, id)
		w.requireNewTicket(t, id, method, path, "a")
	}
}

func keepsDenialForRetries(t *testing.T, w *holdWorld) {
	t.Helper()
	const path = "/proxy/api/locks/1"
	first := make(chan reply, 1)
	go func() { first <- w.a.send(t, "PUT", path, "lock") }()
	id := w.awaitHeld(t, "/locks/1", 1)
	w.b.decide(t, id, "bo", approvals.Deny)
	require.NotContains(t, string(receive(t, first).raw), "no approver was asked")
	pause := func(d time.Duration) {
		_, err := w.pool.Exec(t.Context(), `UPDATE ticket_joins SET expires_at = expires_at - $2::interval WHERE ticket_id = $1`, id, d)
		require.NoError(t, err)
	}
	for _, p := range []*frontWorld{w.a, w.b, w.a} {
		pause(90 * time.Second)
		r := p.send(t, "PUT", path, "lock", "Prefer", "wait=0")
		require.Equal(t, id, requireOurs(t, r, approvals.Denied))
		require.Contains(t, string(r.raw), "To ask again, wait 2 minutes")
	}
	require.NotEqual(t, id, requireOurs(t, w.a.send(t, "PUT", path, "lock", "Prefer", "wait=0", "Idempotency-Key", "ask-again"), approvals.Pending))
	w.cancel(t, w.tickets(t, "/locks/1")[1])
	pause(2 * time.Minute)
	w.requireNewTicket(t, id, "PUT", path, "lock")
}

func servesHostThatGaveUp(t *testing.T, w *holdWorld) {
	t.Helper()
	for _, late := range []string{"send", "on_repeat"} {
		var waited atomic.Int64
		p := w.processWith(t, strings.NewReplacer("late_approval: send", "late_approval: "+late), func(c *api.Config) {
			c.Now = func() time.Time { return wallClock().Add(time.Duration(waited.Load())) }
		})
		path := "/agent-refunds-" + late
		refund := func() <-chan toolResult {
			out := make(chan toolResult, 1)
			go func() {
				var result toolResult
				defer func() { out <- result }()
				rpc(t, p, "/mcp", "tools/call", `{"name":"api_request","arguments":{"method":"POST","path":"`+path+`"}}`, &result)
			}()
			return out
		}
		// approve waits for the nth ticket, lets the time pass, and approves.
		approve := func(n int, after time.Duration) string {
			dbtest.Eventually(t, "a ticket", func() bool { return len(w.tickets(t, path)) == n })
			waited.Add(int64(after))
			id := w.tickets(t, path)[n-1]
			w.b.approve(t, id, "bo")
			return id
		}

		first := refund()
		id := approve(1, 6*time.Second)
		require.False(t, (<-first).IsError, "a host that still listens gets its result in one call")
		retry := <-refund()
		require.Equal(t, id, retry.ticket())
		require.True(t, retry.IsError, "one call is never two successes")
		require.Regexp(t, `^The call was NOT made again. An identical call WAS made`, retry.Content[0].Text)
		require.Contains(t, retry.text(), "status 200")
		require.Contains(t, retry.text(), "\ndone\n")
		require.Equal(t, 1, w.sent(path))

		second := refund()
		approve(2, 0)
		require.False(t, (<-second).IsError)
		require.Equal(t, 2, w.sent(path))
	}
}
