package smoke_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/client"
	"countersign/db/dbtest"
	"countersign/slack/emulator"
	"countersign/test/harness"
)

// largeGrid starts a Grid workspace whose user group S0SECURITY has 200 members. With LARGE_WORKSPACE set, it has
// 20,000 members and 5,000 channels, every call takes a second, and Slack's rate limits apply. outage is how long the
// test takes Slack down.
func largeGrid(t *testing.T) (grid *emulator.Server, outage time.Duration) {
	t.Helper()
	config := emulator.Config{
		Workspace: emulator.Large(1200, 1200), EnterpriseID: "E0GRID", ShortPages: true, SocketMode: true, AckTimeout: time.Minute,
		Scopes: append(emulator.DefaultScopes(), "users:read.email"),
	}
	if os.Getenv("LARGE_WORKSPACE") != "" {
		config.Workspace, config.Latency, config.Limits = emulator.Large(20_000, 5_000), time.Second, emulator.Limits{On: true}
		config.AckTimeout, outage = 0, time.Minute
	}
	users, security := config.Workspace.Users, &config.Workspace.UserGroups[0]
	for i := range 198 {
		security.Members = append(security.Members, users[i*len(users)/200].ID)
	}
	grid = emulator.New(config)
	_, err := grid.Start(t.Context(), "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(grid.Close)
	return grid, outage
}

// timed runs a step and logs how long it took.
func timed(t *testing.T, what string, step func()) {
	t.Helper()
	began := time.Now()
	step()
	t.Logf("%6.1f s  %s", time.Since(began).Seconds(), what)
}

// awaitCard waits for the nth card of a ticket. It avoids a snapshot, which has every member and channel.
func awaitCard(t *testing.T, grid *emulator.Server, id string, nth int) emulator.Message {
	t.Helper()
	var cards []emulator.Message
	dbtest.Eventually(t, "the card", func() bool {
		cards = slices.DeleteFunc(slices.Clone(grid.Messages("C01BILLING")), func(m emulator.Message) bool {
			return m.ThreadTS != "" || !strings.Contains(m.Text, shortID(id))
		})
		return len(cards) >= nth
	})
	return cards[nth-1]
}

// TestE2ELargeWorkspace runs init, doctor and two-stage approvals against [largeGrid].
func TestE2ELargeWorkspace(t *testing.T) {
	t.Parallel()
	dir, binary := build(t)
	grid, outage := largeGrid(t)
	workspace := slack(grid.BaseURL())
	var calls atomic.Int64
	upstream := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { calls.Add(1) }))
	t.Cleanup(upstream.Close)
	addr, err := harness.FreeAddress(t.Context())
	require.NoError(t, err)
	env := []string{
		"DATABASE_URL=", "MIGRATE_DATABASE_URL=", "READ_DATABASE_URL=", "COUNTERSIGN_CONFIG=" + filepath.Join(dir, "by-name"),
		"SLACK_API_URL=" + grid.APIURL(), "SLACK_BOT_TOKEN=xoxb-emulator", "SLACK_APP_TOKEN=xapp-emulator",
	}
	run := func(args ...string) string {
		out, err := harness.Output(t.Context(), dir, env, append([]string{binary}, args...)...)
		require.NoError(t, err)
		return out
	}
	for _, install := range [][2]string{{"by-address", "bo@example.com"}, {"by-group", "oncall"}, {"by-name", "Bo Lindqvist"}} {
		timed(t, "init, approvers "+install[0], func() {
			run("init", "--dir", filepath.Join(dir, install[0]), "--listen", addr, "--upstream", "billing="+upstream.URL,
				"--channel", "billing-approvals", "--approvers", install[1])
		})
	}
	timed(t, "doctor, one approver", func() { require.Contains(t, run("doctor"), "1 person found") })

	file := filepath.Join(dir, "by-name", "countersign.yaml")
	twoStages := strings.NewReplacer(
		"\ngroups:\n", "\ngroups:\n  - {name: security, slack_usergroup: S0SECURITY, enroll: true}\n",
		"approvals: 1}]}]", "approvals: 1}]}, {name: security, need: [{from: [security], approvals: 1}], comment: both}]")
	require.NoError(t, os.WriteFile(file, []byte(twoStages.Replace(readFile(t, file))), 0o600))
	timed(t, "doctor, a user group of 200", func() { require.Contains(t, run("doctor"), "200 accounts in Slack, 200 can approve") })

	server := &harness.Server{Name: "serve", Addr: addr, Binary: binary, Args: []string{"serve"}, Env: append(os.Environ(), env...)}
	timed(t, "serve, until it is connected", func() {
		start(t, server)
		dbtest.Eventually(t, "a socket", func() bool { return grid.Sockets() > 0 })
	})
	key := strings.TrimSpace(readFile(t, filepath.Join(dir, "by-name", "keys", "caller.key")))
	submit := func(n int) string {
		return fetch[client.Ticket](t, "http://"+addr+"/v1/tickets",
			map[string]any{"upstream": "billing", "method": "POST", "path": fmt.Sprint("/refunds/", n)},
			"Authorization", "Bearer "+key, "Idempotency-Key", fmt.Sprint("large-", n)).ID
	}

	var id string
	var card emulator.Message
	var dialog emulator.Seen
	timed(t, "from the submit to the first card", func() { id = submit(1); card = awaitCard(t, grid, id, 1) })
	timed(t, "from the first click to the second card", func() { workspace.click(t, bo, card, "approve"); card = awaitCard(t, grid, id, 2) })
	timed(t, "from the second click to its dialog", func() {
		workspace.click(t, chen, card, "approve")
		dbtest.Eventually(t, "the dialog", func() bool {
			views := grid.OpenViews(chen)
			if len(views) == 1 && views[0].Submit != "" {
				dialog.OpenedView = &views[0]
			}
			return dialog.OpenedView != nil
		})
	})
	timed(t, "from the comment to the call", func() {
		require.Empty(t, workspace.submit(t, chen, dialog, "comment", "as agreed").Warning)
		dbtest.Eventually(t, "the call", func() bool { return calls.Load() == 1 })
	})

	if outage > 0 {
		id = submit(2)
		card = awaitCard(t, grid, id, 1)
		grid.SetOutage(true)
		<-time.After(31 * time.Second)
		workspace.click(t, bo, card, "approve")
		<-time.After(outage)
		grid.SetOutage(false)
		timed(t, "from the end of an outage until the click made in it counts", func() {
			dbtest.Eventually(t, "the approval", func() bool {
				return len(fetch[client.Ticket](t, "http://"+addr+"/v1/tickets/"+id, nil, "Authorization", "Bearer "+key).Decisions) == 1
			})
		})
	}
	require.NoError(t, server.Stop(t.Context(), os.Interrupt))
	require.EqualValues(t, 1, calls.Load())
}
