package slack_test

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/api/slack"
	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/db/slackstate"
	"countersign/internal/egress"
	"countersign/internal/slack/render"
	"countersign/internal/slack/webapi"
)

// storeUnfinished stores a request, as a handler does that then crashes.
func (o *fixture) storeUnfinished(t *testing.T, digit, body string) slackstate.Inbound {
	t.Helper()
	in := slackstate.Inbound{Key: strings.Repeat(digit, 64), Kind: "interaction", Transport: "http", Body: []byte(body), At: o.clock.now()}
	fresh, err := o.store.TakeInbound(t.Context(), in)
	require.NoError(t, err)
	require.True(t, fresh)
	return in
}

func TestRetryOpensNoDialog(t *testing.T) {
	t.Parallel()
	for action, name := range map[string]string{
		render.ActionDeny: "Deny", render.ActionAsk: "Ask for details", render.ActionView: "View full request",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := setup(t)
			c := o.ask(t, oneApproval)
			o.storeUnfinished(t, "a", o.payload(t, bo, c, action, nil))
			require.Equal(t, 1, o.finishAll(t))
			o.requireEphemeral(t, bo, "Please click "+name+" again")
			require.Empty(t, o.emu.OpenViews(bo))
			o.trail(t, c.ticket)
			require.Equal(t, "allowed", o.inbound(t, strings.Repeat("a", 64)))
		})
	}
}

func TestRetryFinishesCommandsAndEvents(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, oneApproval)
	o.storeUnfinished(t, "a", o.payload(t, bo, c, render.ActionApprove, set("A0OTHER", "api_app_id")))
	o.storeUnfinished(t, "b", "payload=of another build")
	require.Equal(t, 2, o.finishAll(t))
	require.Equal(t, "refused: not_found", o.inbound(t, strings.Repeat("a", 64)))
	require.Equal(t, "unreadable", o.inbound(t, strings.Repeat("b", 64)))
	o.trail(t, c.ticket)
}

func TestRetryGivesUpAndTellsUser(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, oneApproval)
	in := o.storeUnfinished(t, "a", o.payload(t, bo, c, render.ActionApprove, nil))
	o.execAsSuperuser(t, `CREATE FUNCTION refuse_all() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE EXCEPTION ''no''; END'`)
	o.execAsSuperuser(t, `CREATE TRIGGER refuse_all BEFORE INSERT ON audit_events FOR EACH ROW EXECUTE FUNCTION refuse_all()`)
	in.Attempts = 1
	require.Error(t, o.handler.Finish(t.Context(), in))
	require.Empty(t, o.inbound(t, in.Key), "it is tried again")
	require.Empty(t, o.ephemerals(bo))
	in.Attempts = 20
	require.NoError(t, o.handler.Finish(t.Context(), in))
	require.Equal(t, "given up", o.inbound(t, in.Key))
	o.requireEphemeral(t, bo, "your click was not counted")
	require.Contains(t, o.logs.String(), "gave up on a Slack request")
	o.trail(t, c.ticket)
}

func TestOldClickIsNotCounted(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, oneApproval)
	in := o.storeUnfinished(t, "a", o.payload(t, bo, c, render.ActionApprove, nil))
	in.At = o.clock.now().Add(-11 * time.Minute) // while the service was down
	require.NoError(t, o.handler.Finish(t.Context(), in))
	require.Equal(t, "too late", o.inbound(t, in.Key))
	o.requireEphemeral(t, bo, "it was not counted. Please click again")
	o.trail(t, c.ticket)
}

func TestRetryUsesCurrentConfiguration(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, oneApproval)
	o.storeUnfinished(t, "a", o.payload(t, bo, c, render.ActionApprove, nil))
	o.configure("fay")
	require.Equal(t, 1, o.finishAll(t))
	o.requireRefused(t, c.ticket, approvals.ActorPerson, "bo", approvals.CodeNotApprover)
}

// The same handler serves Socket Mode.
func TestSocketModeClickDecides(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, oneApproval)
	plain, secure := egress.SlackSocket(egress.SlackSocketConfig{AllowLoopback: true})
	socket, err := webapi.NewSocket(webapi.SocketConfig{
		AppToken: appToken, APIURL: o.emu.APIURL(), HTTP: egress.SlackClient(egress.SlackConfig{AllowLoopback: true}),
		Dial: plain, DialTLS: secure, Connections: 1, HandleFor: longTimeout, Now: wallClock,
		Handle: func(ctx context.Context, e webapi.Envelope) webapi.Ack {
			require.Equal(t, webapi.EnvelopeInteraction, e.Type)
			ack := o.handler.Handle(ctx, slack.Envelope{
				Kind: slack.KindInteraction, Transport: slack.TransportSocket, Key: e.ID, Body: e.Payload,
			})
			return webapi.Ack{Done: ack.Status != http.StatusServiceUnavailable, Payload: ack.Body}
		},
	})
	require.NoError(t, err)
	o.emu.SetSocketMode(true)
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- socket.Run(ctx) }()
	dbtest.Eventually(t, "the socket is open", func() bool { return o.emu.Sockets() == 1 })
	view := o.openDialog(t, bo, c)
	seen := o.giveReason(t, bo, view, "        ")
	require.Contains(t, seen.Errors[render.ReasonBlock], "give a reason", "what the acknowledgement says")
	o.mustClick(t, chen, c, render.ActionApprove)
	o.trail(t, c.ticket, approvals.EventDecided, approvals.EventApproved)
	stop()
	require.NoError(t, <-done)
}

// wallClock is the real clock.
func wallClock() time.Time {
	return time.Now() //nolint:forbidigo // sockets are kept alive by the real clock
}

// A stored request was authenticated on arrival. Its row must be authenticated too, or an attacker who can write the
// table could click as anyone.
func TestForgedStoredClickIsIgnored(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, oneApproval)
	forged, moved := strings.Repeat("a", 64), strings.Repeat("c", 64)
	o.execAsSuperuser(t, `INSERT INTO slack_inbound (replay_key, kind, transport, body, state) VALUES ($1, 'interaction', 'http', $2, 'received')`,
		forged, []byte(o.payload(t, bo, c, render.ActionApprove, nil)))
	o.storeUnfinished(t, "b", o.payload(t, bo, c, render.ActionApprove, nil))
	o.execAsSuperuser(t, `UPDATE slack_inbound SET replay_key = $1 WHERE replay_key = $2`, moved, strings.Repeat("b", 64))
	require.Equal(t, 2, o.finishAll(t))
	o.trail(t, c.ticket)
	require.Equal(t, "unreadable", o.inbound(t, forged))
	require.Equal(t, "unreadable", o.inbound(t, moved))
}
