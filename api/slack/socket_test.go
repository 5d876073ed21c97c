package slack_test

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/api/slack"
	"countersign/approvals"
	"countersign/internal/slack/render"
	"countersign/internal/slack/webapi"
	"countersign/slack/emulator"
)

// envelope returns the Socket Mode envelope of a click.
func (o *fixture) envelope(t *testing.T, id, user string, c card, action string) slack.Envelope {
	t.Helper()
	payload, err := url.QueryUnescape(strings.TrimPrefix(o.payload(t, user, c, action, nil), "payload="))
	require.NoError(t, err)
	return slack.Envelope{Kind: slack.KindInteraction, Transport: slack.TransportSocket, Key: id, Body: []byte(payload)}
}

func TestRedeliveredEnvelopeDecidesOnce(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, twoApprovals)
	e := o.envelope(t, "envelope-1", bo, c, render.ActionApprove)
	for range 3 {
		require.Equal(t, slack.Ack{Status: http.StatusOK}, o.handler.Handle(t.Context(), e))
	}
	o.trail(t, c.ticket, approvals.EventDecided)
	require.Empty(t, o.ephemerals(bo))
	require.Equal(t, http.StatusOK, o.handler.Handle(t.Context(), o.envelope(t, "envelope-2", bo, c, render.ActionApprove)).Status)
	o.trail(t, c.ticket, approvals.EventDecided, approvals.EventRefused)
}

// An acknowledgement that loses its view closes the dialog, as if the approval had counted.
func TestFreshDialogThatIsTooLongForASocketFollowsItsAcknowledgement(t *testing.T) {
	t.Parallel()
	o := setup(t)
	call := fmt.Sprintf(`{"upstream":"billing","method":"POST","path":"/refunds","body":%q}`, strings.Repeat("<", 5000))
	c := o.ask(t, call)
	review := o.openModal(t, bo, c, render.ActionView)
	o.mustSubmitModal(t, chen, o.openModal(t, chen, o.ask(t, call), render.ActionView).ID, render.CommentBlock, "")
	o.emu.SetInteractionsURL(serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		e := slack.Envelope{Kind: slack.KindInteraction, Transport: slack.TransportSocket, Key: uuid.NewString(), Body: []byte(r.PostFormValue("payload"))}
		ack := o.handler.Handle(r.Context(), e)
		assert.True(t, webapi.FitsAck(ack.Body))
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write(ack.Body)
	})))
	require.Contains(t, o.submitModal(t, bo, review.ID, render.CommentBlock, "").OpenedView.Text, "Your approval was not counted")
	require.NoError(t, o.emu.Wait(t.Context(), func(s emulator.Snapshot) bool { return len(s.Views) == 1 && s.Views[0].Submit == "Approve" }))
	o.mustSubmitModal(t, bo, review.ID, render.CommentBlock, "")
	require.Equal(t, approvals.Approved, o.ticket(t, c.ticket).State)
}

func TestMalformedEnvelopeIsRejected(t *testing.T) {
	t.Parallel()
	o := setup(t)
	for _, e := range []slack.Envelope{
		{},
		{Kind: "other", Transport: slack.TransportSocket, Body: []byte("{}")},
		{Kind: slack.KindInteraction, Transport: slack.TransportSocket, Body: []byte("payload={}")},
		{Kind: slack.KindCommand, Transport: slack.TransportSocket, Body: []byte("{}")},
		{Kind: slack.KindEvent, Transport: slack.TransportSocket, Body: []byte("null")},
	} {
		require.Equal(t, http.StatusBadRequest, o.handler.Handle(t.Context(), e).Status)
	}
}

func TestSocketModeRefusesHTTP(t *testing.T) {
	t.Parallel()
	o := setup(t, func(c *slack.Config) { c.Verifier = nil })
	c := o.ask(t, oneApproval)
	require.Equal(t, http.StatusUnauthorized, o.send(t, o.payload(t, bo, c, render.ActionApprove, nil)).Status)
	o.trail(t, c.ticket)
}

func TestUnknownRoutesAreRejected(t *testing.T) {
	t.Parallel()
	o := setup(t)
	for _, path := range []string{"/", "/slack", "/slack/interactions/", "/slack/other"} {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, o.url+path, nil)
		require.NoError(t, err)
		res, err := http.DefaultTransport.RoundTrip(req)
		require.NoError(t, err)
		require.NoError(t, res.Body.Close())
		require.Equal(t, http.StatusNotFound, res.StatusCode, path)
	}
}
