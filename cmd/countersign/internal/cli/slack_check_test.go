package cli

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/internal/slack/render"
	"countersign/internal/slack/webapi"
	"countersign/slack/emulator"
)

// checked is an installation for slack check, whose public URL leads to its listener.
type checked struct {
	slack          *emulator.Server
	path, database string
}

func serveForCheck(t *testing.T, config emulator.Config, edits ...string) checked {
	t.Helper()
	config.BotToken, config.AppToken, config.SigningSecret, config.Workspace = "xoxb-test", "xapp-test", "signing-secret-of-the-test", emulator.Demo()
	c := checked{slack: emulator.New(config), database: dbtest.Database(t)}
	_, err := c.slack.Start(context.WithoutCancel(t.Context()), "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(c.slack.Close)
	if config.SocketMode {
		edits = append(edits, "signing_secrets: [env:SLACK_SIGNING_SECRET]", "mode: socket\n  app_token: file:"+write(t, "app-token", "xapp-test"))
	}
	text := strings.NewReplacer(edits...).Replace(written{upstream: nowhere, origin: nowhere, slack: c.slack.BaseURL()}.yaml())
	base := serve(t, c.database, write(t, "countersign.yaml", text)).base
	c.path = write(t, "countersign.yaml", strings.Replace(text, publicURL, base, 1)) // the address was not known before
	c.slack.SetInteractionsURL(base + "/slack/interactions")
	c.slack.SetEventsURL(base + "/slack/events")
	c.slack.SetCommandsURL(base + "/slack/commands")
	return c
}

func (c checked) launch(t *testing.T, args ...string) *running {
	t.Helper()
	return launch(t, servingEnv(c.database), append(args, "--config", c.path)...)
}

// anyMessage waits for a message in #billing-approvals.
func anyMessage(t *testing.T, s *emulator.Server, want func(emulator.Message) bool) (found emulator.Message) {
	t.Helper()
	dbtest.Eventually(t, "a message appears", func() bool {
		all := s.Messages("C01BILLING")
		i := slices.IndexFunc(all, want)
		if i >= 0 {
			found = all[i]
		}
		return i >= 0
	})
	return found
}

// pressCheck presses the button of the open test card as bo.
func pressCheck(t *testing.T, slack *emulator.Server) emulator.Seen {
	t.Helper()
	open := anyMessage(t, slack, func(m emulator.Message) bool { return len(m.Buttons) > 0 && strings.Contains(m.Summary, "test card") })
	seen, err := slack.Click(t.Context(), "U02BO", open.Channel, open.TS, render.ActionCheck, true)
	require.NoError(t, err)
	return seen
}

// passCheck does what the test card asks for. It clears the rows with these block ids.
func passCheck(t *testing.T, slack *emulator.Server, cleared ...string) {
	t.Helper()
	view := pressCheck(t, slack).OpenedView
	require.NotNil(t, view)
	for _, row := range cleared {
		_, err := slack.Do(t.Context(), emulator.Action{User: "U02BO", ViewID: view.ID, BlockID: row, ActionID: render.ActionSelect})
		require.NoError(t, err)
	}
	_, err := slack.SubmitView(t.Context(), "U02BO", view.ID, nil)
	require.NoError(t, err)
}

func TestE2ESlackCheckProvesTheConnection(t *testing.T) {
	t.Parallel()
	for name, config := range map[string]emulator.Config{"by http": {}, "by socket": {SocketMode: true, OmitUntouched: true, Scopes: append(emulator.DefaultScopes(), webapi.HistoryScopes()...)}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := serveForCheck(t, config)
			doctor := func() string {
				r := c.launch(t, "doctor", "--only", "slack")
				r.end(t, commandLimit)
				return r.stdout.String()
			}
			require.Contains(t, doctor(), "only a click can prove that one does; run countersign slack check")
			r := c.launch(t, "slack", "check")
			passCheck(t, c.slack)
			dbtest.Eventually(t, "the operator is asked again", func() bool { return strings.Contains(r.stderr.String(), "Press the button again") })
			passCheck(t, c.slack, "row:1")
			require.Zero(t, r.end(t, commandLimit), r.stdout)
			require.Contains(t, r.stdout.String(), "the click of U02BO "+name)
			require.Equal(t, config.OmitUntouched, strings.Contains(r.stdout.String(), "Slack left the untouched row out"), r.stdout)
			require.Len(t, c.slack.Messages(c.slack.DM("U02BO")), 1)
			require.Equal(t, config.SocketMode, strings.Contains(r.stdout.String(), "read the card back"), r.stdout)
			require.Contains(t, doctor(), "the last click arrived at")
			var tickets int
			require.NoError(t, dbtest.PoolOf(t, c.database).QueryRow(t.Context(), `SELECT count(*) FROM tickets`).Scan(&tickets))
			require.Zero(t, tickets)
		})
	}
}

func TestE2ESlackCheckNamesWhatIsBroken(t *testing.T) {
	t.Parallel()
	reject := func(method, code string) func(checked) {
		return func(c checked) {
			c.slack.AddFault(emulator.Fault{Method: method, Kind: emulator.ErrorReply, Error: code, Times: 10})
		}
	}
	interactivityOff := func(c checked) { c.slack.SetInteractivity(false) }
	for name, test := range map[string]struct {
		socket, press, times bool
		edits                []string
		breaks               func(checked)
		step, advice         string
	}{
		"a wrong signing secret": {
			press: true, breaks: func(c checked) { c.slack.SetSigningSecret("the-real-secret") }, step: "click", advice: "Signing Secret under Basic Information",
		},
		"an unreachable URL": {
			times: true, edits: []string{publicURL, nowhere}, step: "click", advice: "the Request URL is unreachable",
			breaks: func(c checked) { c.slack.SetInteractionsURL(nowhere) },
		},
		"interactivity off":           {times: true, breaks: interactivityOff, step: "click", advice: "turn on Interactivity under Interactivity & Shortcuts"},
		"interactivity off by socket": {times: true, socket: true, breaks: interactivityOff, step: "click", advice: "turn on Interactivity under"},
		"Socket Mode off":             {socket: true, breaks: func(c checked) { c.slack.SetSocketMode(false) }, step: "token", advice: "turn it on under Socket Mode"},
		"a missing scope": {
			breaks: func(c checked) { c.slack.SetScopes(emulator.DefaultScopes()[1:]) }, step: "token",
			advice: "the scope chat:write is missing; it is needed for cards and their updates; add it under OAuth & Permissions",
		},
		"not in the channel": {edits: []string{"#billing-approvals", "#elsewhere"}, breaks: func(checked) {}, step: "card", advice: "/invite the app"},
		"rejected blocks":    {breaks: reject("chat.postMessage", "invalid_blocks"), step: "card", advice: "Slack rejected the blocks: invalid_blocks"},
		"a rejected dialog":  {press: true, breaks: reject("views.open", "invalid_arguments"), step: "dialog", advice: "report it as a bug"},
		"another app":        {press: true, edits: []string{"A0EMULATOR", "A0OTHER"}, breaks: func(checked) {}, step: "click", advice: "the app A0EMULATOR"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := serveForCheck(t, emulator.Config{SocketMode: test.socket}, test.edits...)
			if test.socket {
				dbtest.Eventually(t, "the service has connected", func() bool { return c.slack.Sockets() == 2 })
			}
			test.breaks(c)
			timeout := commandLimit
			if test.times { // no click can arrive, so none is needed
				timeout = 2 * time.Second
			}
			r := c.launch(t, "slack", "check", "--timeout", timeout.String())
			if test.press {
				pressCheck(t, c.slack)
			}
			require.Equal(t, exitFailed, r.end(t, commandLimit), r.stdout)
			require.Regexp(t, `(?m)^fail +`+test.step+` .*`, r.stdout.String())
			require.Contains(t, r.stdout.String(), test.advice)
			if test.press && test.step == "click" {
				doctor := c.launch(t, "doctor", "--only", "slack")
				doctor.end(t, commandLimit)
				require.Contains(t, doctor.stdout.String(), test.advice)
				require.NotContains(t, doctor.stdout.String(), "the last click arrived")
			}
			for _, secret := range []string{"xoxb-test", "xapp-test", "signing-secret-of-the-test", "postgres://"} {
				require.NotContains(t, r.stdout.String()+r.stderr.String(), secret)
			}
		})
	}
}

func TestE2EServiceListensAgainOnceSocketModeIsBackOn(t *testing.T) {
	t.Parallel()
	c := serveForCheck(t, emulator.Config{SocketMode: true})
	doctorSays := func(text string) {
		dbtest.Eventually(t, "doctor says "+text, func() bool {
			r := c.launch(t, "doctor", "--only", "slack")
			r.end(t, commandLimit)
			return strings.Contains(r.stdout.String(), text)
		})
	}
	doctorSays("has 2 connections to Slack")
	c.slack.SetSocketMode(false)
	doctorSays("is not connected to Slack: socket mode is turned off")
	c.slack.SetSocketMode(true)
	doctorSays("has 2 connections to Slack")
	r := c.launch(t, "slack", "check")
	passCheck(t, c.slack, "row:1")
	require.Zero(t, r.end(t, commandLimit), r.stdout)
}

func TestE2EDoctorReportsAPausedSenderThatHasLeftItsLease(t *testing.T) {
	t.Parallel()
	h := hotService(t)
	h.slack.AddFault(emulator.Fault{Method: "chat.postMessage", Kind: emulator.ErrorReply, Error: "invalid_auth", Times: 1000})
	h.refund(t, nil)
	pool := dbtest.PoolOf(t, h.database)
	dbtest.Eventually(t, "the sender pauses", func() bool {
		tag, err := pool.Exec(t.Context(), `UPDATE slack_state SET lease_until = NULL WHERE value::text LIKE '%invalid_auth%'`)
		return err == nil && tag.RowsAffected() == 1
	})
	require.Contains(t, h.doctorSays(t, h.database), "the service has paused its calls to Slack")
}

func TestE2ERejectedBlocksStillLeadToTheTicket(t *testing.T) {
	t.Parallel()
	h := hotService(t)
	reject := func(method, code string, times int) {
		h.slack.AddFault(emulator.Fault{Method: method, Kind: emulator.ErrorReply, Error: code, Times: times})
	}
	reject("chat.update", "invalid_blocks", 1000) // an update that Slack accepts would bring the whole card back
	reject("chat.postMessage", "invalid_blocks", 2)
	id := h.refund(t, nil)
	text := anyMessage(t, h.slack, func(m emulator.Message) bool { return strings.Contains(m.Summary, publicURL+"/console/t/"+id) })
	require.Empty(t, text.Buttons)
	require.Contains(t, h.doctorSays(t, h.database), "Slack rejected a message (invalid_blocks)")

	reject("chat.postMessage", "invalid_blocks", 1)
	id = h.refund(t, nil)
	plain := anyMessage(t, h.slack, func(m emulator.Message) bool { return len(m.Buttons) > 0 })
	require.Contains(t, plain.Text, "[Deny…] [View full request]")
	require.NotContains(t, plain.Text, "[Approve")
	require.Contains(t, plain.Text, "To approve, open the full request")
	reject("views.open", "invalid_arguments", 1)
	_, err := h.slack.Click(t.Context(), "U02BO", plain.Channel, plain.TS, render.ActionView, true)
	require.NoError(t, err)
	dbtest.Eventually(t, "bo is told", func() bool { return len(h.slack.Ephemerals("U02BO")) == 1 })
	require.Contains(t, h.slack.Ephemerals("U02BO")[0].Summary, "another click will not help. Open the request in the console: "+publicURL+"/console/t/"+id)
}

func TestE2ESlackCheckWaitsForTheFirstMigration(t *testing.T) {
	t.Parallel()
	c := serveForCheck(t, emulator.Config{})
	c.database = dbtest.Empty(t)
	r := c.launch(t, "slack", "check", "--timeout", "1s")
	require.Equal(t, exitFailed, r.end(t, commandLimit))
	require.Contains(t, r.stderr.String(), "waiting for the service to start")
	require.Contains(t, r.stdout.String(), "the service's database is not ready")
	require.NotContains(t, r.stdout.String(), "SQLSTATE")
}
