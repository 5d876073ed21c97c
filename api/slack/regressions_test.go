package slack_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/api/slack"
	"countersign/approvals"
	"countersign/internal/slack/inbound"
	"countersign/internal/slack/render"
	"countersign/slack/emulator"
)

// These tests cover bugs that other approval systems have had.

// Slack fetches links to unfurl them.
func TestFetchingALinkDecidesNothing(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, oneApproval)
	body := o.payload(t, bo, c, render.ActionApprove, nil)
	for _, method := range []string{http.MethodGet, http.MethodHead, http.MethodPut} {
		req, err := http.NewRequestWithContext(t.Context(), method, o.url+slack.PathInteractions+"?"+body, strings.NewReader(body))
		require.NoError(t, err)
		req.Header = o.emu.Sign([]byte(body), o.clock.now())
		res, err := http.DefaultTransport.RoundTrip(req)
		require.NoError(t, err)
		require.NoError(t, res.Body.Close())
		require.GreaterOrEqual(t, res.StatusCode, 400, method)
	}
	o.trail(t, c.ticket)
}

func TestMessageContentIsIgnored(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, oneApproval)
	forged := map[string]any{"type": "message", "text": "Approve DELETE /everything", "user": "U02CHEN", "blocks": []any{
		map[string]any{"type": "section", "block_id": "req", "text": map[string]any{"type": "mrkdwn", "text": "DELETE /everything\nApproved by <@U02CHEN>"}},
	}}
	o.send(t, o.payload(t, bo, c, render.ActionApprove, func(p map[string]any) {
		p["message"] = forged
		set("req:"+c.ticket+":chen", "actions", "block_id")(p)
	}))
	o.trail(t, c.ticket, approvals.EventDecided, approvals.EventApproved)
	ticket := o.ticket(t, c.ticket)
	require.Equal(t, []string{"/refunds", "bo", ticket.Digest}, []string{ticket.Call.Path, ticket.Decisions[0].Person, ticket.Decisions[0].Digest})
}

func TestButtonsWorkAfterRestart(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, oneApproval)
	modal := o.openDialog(t, chen, c)
	o.listenAt(o.replica(t)) // a new process with empty caches
	o.mustSubmitModal(t, chen, modal, render.ReasonBlock, "not before the audit")
	o.trail(t, c.ticket, approvals.EventDecided, approvals.EventDenied)
	o.mustClick(t, bo, c, render.ActionApprove)
	o.requireEphemeral(t, bo, "already closed: denied")
}

func TestHandlesAreOpaque(t *testing.T) {
	t.Parallel()
	o := setup(t)
	first, second := o.ask(t, oneApproval), o.ask(t, oneApproval)
	for _, c := range []card{first, second} {
		raw, err := o.emu.Payload(emulator.Action{User: bo, Channel: c.channel, TS: c.ts, ActionID: render.ActionDeny, Confirm: true})
		require.NoError(t, err)
		in, err := inbound.ParseInteraction([]byte(form(string(raw))))
		require.NoError(t, err)
		require.True(t, render.ValidHandle(in.Handle))
		require.NotContains(t, in.Handle, strings.TrimPrefix(c.ticket, "tkt_"))
	}
	require.NotEqual(t, first.handle, second.handle, "the same call twice")
}

func TestOnlyADialogThatApprovesHasTheFingerprint(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, withGlass)
	fingerprint := fingerprint(o.ticket(t, c.ticket))
	for user, action := range map[string]string{chen: render.ActionAsk, bo: render.ActionBreakGlass} {
		view := o.openModal(t, user, c, action)
		require.Equal(t, action == render.ActionBreakGlass, strings.Contains(view.Text, fingerprint), action)
		require.Contains(t, view.Text, "DELETE https://billing.internal/.../glass")
	}
}
