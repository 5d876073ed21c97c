package render_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/slack/inbound"
	"countersign/internal/slack/render"
	"countersign/internal/slack/webapi"
	"countersign/internal/slack/wire"
	"countersign/slack/emulator"
)

const signingSecret = "emulator-signing-secret"

func formOf(payload string) []byte { return []byte(url.Values{"payload": {payload}}.Encode()) }

// app receives interactions as the API will: verify, parse, answer.
type app struct {
	verifier *inbound.Verifier
	got      chan inbound.Interaction
	act      func(inbound.Interaction) []byte
}

func (a *app) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	raw, err := io.ReadAll(r.Body)
	if err == nil {
		err = a.verifier.Verify(r.Header, raw)
	}
	if err != nil {
		http.Error(w, "no", http.StatusUnauthorized)
		return
	}
	in, err := inbound.ParseInteraction(raw)
	if err != nil {
		http.Error(w, "no", http.StatusBadRequest)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(a.act(in))
	a.got <- in
}

// listening starts an app behind an emulated workspace; it opens the deny modal by itself.
func listening(t *testing.T, onSubmit func(inbound.Interaction) []byte) (*emulator.Server, *webapi.Client, *app) {
	t.Helper()
	emu, client := workspace(t)
	verifier, err := inbound.NewVerifier(inbound.VerifierConfig{
		SigningSecrets: []wire.Secret{signingSecret}, Now: time.Now, //nolint:forbidigo // the emulator signs with the wall clock
	})
	require.NoError(t, err)
	v := pendingView(t, reasoned)
	a := &app{verifier: verifier, got: make(chan inbound.Interaction, 10)}
	a.act = func(in inbound.Interaction) []byte {
		switch {
		case in.Type == inbound.ViewSubmission:
			return onSubmit(in)
		case in.ActionID == render.ActionDeny:
			if err := client.OpenView(t.Context(), in.TriggerID, render.DenyModal(v)); err != nil {
				t.Error(err)
			}
		}
		return nil
	}
	srv := httptest.NewServer(a)
	t.Cleanup(srv.Close)
	emu.SetInteractionsURL(srv.URL + "/slack/interactions")
	return emu, client, a
}

func TestAClickOnApproveArrivesAsPressedAfterItsConfirmation(t *testing.T) {
	t.Parallel()
	emu, client, app := listening(t, nil)
	ref, err := client.Post(t.Context(), channel, render.Card(pendingView(t, nil)), webapi.PostOptions{})
	require.NoError(t, err)
	seen, err := emu.Click(t.Context(), "U02BO", channel, ref.TS, render.ActionApprove, false)
	require.NoError(t, err)
	require.False(t, seen.Sent)
	seen, err = emu.Click(t.Context(), "U02BO", channel, ref.TS, render.ActionApprove, true)
	require.NoError(t, err)
	require.Empty(t, seen.Warning)
	in := <-app.got
	require.Equal(t, inbound.BlockActions, in.Type)
	require.Equal(t, inbound.User{ID: "U02BO", TeamID: "T0EMULATOR"}, in.User)
	require.Equal(t, []string{ref.Channel, ref.TS, render.ActionApprove, handle}, []string{in.Channel, in.MessageTS, in.ActionID, in.Handle})
	require.Equal(t, []string{"T0EMULATOR", "A0EMULATOR"}, []string{in.TeamID, in.AppID})

	require.NoError(t, client.Respond(t.Context(), in.ResponseURL, render.Refusal("not_approver", "")+" <!channel>"))
	whispers := emu.Ephemerals("U02BO")
	require.Len(t, whispers, 1)
	require.Contains(t, whispers[0].Text, "You are not an approver for this request")
	require.Contains(t, whispers[0].Text, "<!channel>")
	require.Empty(t, emu.Ephemerals("U02CHEN"))
}

func TestADenialAsksForItsReasonAndCanBeCorrected(t *testing.T) {
	t.Parallel()
	emu, client, app := listening(t, func(in inbound.Interaction) []byte {
		switch {
		case strings.HasPrefix(in.Typed(), "again"):
			return render.AckError(render.ReasonBlock, "Please say more.")
		case strings.HasPrefix(in.Typed(), "late"):
			return render.AckNotice("This request is already closed.")
		}
		return nil
	})
	ref, err := client.Post(t.Context(), channel, render.Card(pendingView(t, nil)), webapi.PostOptions{})
	require.NoError(t, err)
	seen, err := emu.Click(t.Context(), "U02CHEN", channel, ref.TS, render.ActionDeny, true)
	require.NoError(t, err)
	require.Empty(t, seen.Warning)
	require.NotNil(t, seen.OpenedView)
	require.Contains(t, seen.OpenedView.Text, "DELETE https://billing.internal/v1/customers/42?hard=true")
	<-app.got
	submit := func(reason string) emulator.Seen {
		seen, err := emu.SubmitView(t.Context(), "U02CHEN", seen.OpenedView.ID, map[string]map[string]string{"reason": {"v": reason}})
		require.NoError(t, err)
		return seen
	}
	require.False(t, submit("").Sent, "the reason is required")
	require.Equal(t, map[string]string{"reason": "Please say more."}, submit("again: no").Errors)
	require.Empty(t, submit("late as it is").Warning)
	views := emu.OpenViews("U02CHEN")
	require.Len(t, views, 1)
	require.Contains(t, views[0].Text, "This request is already closed.")
	<-app.got
	in := <-app.got
	require.Equal(t, []string{handle, render.CallbackDeny, "late as it is"}, []string{in.Handle, in.View.CallbackID, in.Typed()})
}

func TestUnsignedClickIsRefused(t *testing.T) {
	t.Parallel()
	emu, client, app := listening(t, nil)
	ref, err := client.Post(t.Context(), channel, render.Card(pendingView(t, nil)), webapi.PostOptions{})
	require.NoError(t, err)
	payload, err := emu.Payload(emulator.Action{User: "U02BO", Channel: channel, TS: ref.TS, ActionID: render.ActionApprove, Confirm: true})
	require.NoError(t, err)
	body, forged := string(formOf(string(payload))), string(formOf(strings.ReplaceAll(string(payload), "U02BO", "U02EVE")))
	for name, raw := range map[string]emulator.Raw{
		"no signature":          {Body: body},
		"old":                   {Body: body, Sign: true, SkewSeconds: -400},
		"from the future":       {Body: body, Sign: true, SkewSeconds: 400},
		"payload in the query":  {Query: forged, Sign: true},
		"payload twice, signed": {Body: body + "&" + forged, Sign: true},
	} {
		reply, err := emu.SendRaw(t.Context(), raw)
		require.NoError(t, err, name)
		require.NotEqual(t, http.StatusOK, reply.Status, name)
	}
	reply, err := emu.SendRaw(t.Context(), emulator.Raw{Body: body, Query: forged, Sign: true})
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, reply.Status)
	require.Equal(t, "U02BO", (<-app.got).User.ID, "the query is not signed and must not count")
}

func TestEveryModalCanBeSubmitted(t *testing.T) {
	t.Parallel()
	v := viewOf(submitted(t, submission(), breakable()), 0)
	emu, client, app := listening(t, func(inbound.Interaction) []byte { return nil })
	opening := app.act
	app.act = func(in inbound.Interaction) []byte {
		m, ok := render.Modal(v, in.ActionID)
		if !ok {
			return opening(in)
		}
		if err := client.OpenView(t.Context(), in.TriggerID, m); err != nil {
			t.Error(err)
		}
		return nil
	}
	ref, err := client.Post(t.Context(), channel, render.Card(v), webapi.PostOptions{})
	require.NoError(t, err)
	for action, text := range map[string]string{
		render.ActionDeny: "", render.ActionAsk: "Which <!channel>?", render.ActionBreakGlass: "production is down",
	} {
		seen, err := emu.Click(t.Context(), "U02BO", channel, ref.TS, action, true)
		require.NoError(t, err, action)
		require.NotNil(t, seen.OpenedView, action)
		<-app.got
		seen, err = emu.SubmitView(t.Context(), "U02BO", seen.OpenedView.ID, map[string]map[string]string{render.InputOf(action): {render.InputAction: text}})
		require.NoError(t, err, action)
		require.Empty(t, seen.Errors, action)
		require.True(t, seen.Closed, action)
		in := <-app.got
		require.Equal(t, []string{action, text, handle}, []string{in.View.CallbackID, in.Typed(), in.Handle})
	}
}

func TestAReviewIsReadPageByPageAndApprovedOnItsLast(t *testing.T) {
	t.Parallel()
	v := withConfirm(pendingView(t, withBody(longBody(20_000))), approvals.ConfirmCode)
	review := render.NewReview(v)
	emu, client, app := listening(t, func(inbound.Interaction) []byte { return nil })
	page := 1
	app.act = func(in inbound.Interaction) []byte {
		var err error
		switch in.ActionID {
		case render.ActionApprove, render.ActionView:
			err = client.OpenView(t.Context(), in.TriggerID, review.Modal(reviewHandle, page, render.ReviewApprove))
		case render.ActionNext, render.ActionPrev:
			page += map[string]int{render.ActionNext: 1, render.ActionPrev: -1}[in.ActionID]
			err = client.UpdateView(t.Context(), in.View.ID, in.View.Hash, review.Modal(reviewHandle, page, render.ReviewApprove))
		}
		if err != nil {
			t.Error(err)
		}
		return nil
	}
	ref, err := client.Post(t.Context(), channel, render.Card(v), webapi.PostOptions{})
	require.NoError(t, err)
	seen, err := emu.Click(t.Context(), "U02BO", channel, ref.TS, render.ActionApprove, true)
	require.NoError(t, err)
	require.NotNil(t, seen.OpenedView)
	require.Contains(t, seen.OpenedView.Text, "Page 1 of 3")
	<-app.got
	for i, action := range []string{render.ActionNext, render.ActionNext, render.ActionPrev, render.ActionNext} {
		_, err = emu.Do(t.Context(), emulator.Action{User: "U02BO", ViewID: seen.OpenedView.ID, ActionID: action})
		require.NoError(t, err)
		in := <-app.got
		require.Equal(t, []string{reviewHandle, string(inbound.SurfaceModal), seen.OpenedView.ID}, []string{in.Handle, string(in.Surface), in.View.ID})
		require.Contains(t, emu.OpenViews("U02BO")[0].Text, []string{"Page 2 of 3", "Page 3 of 3", "Page 2 of 3", "Page 3 of 3"}[i])
	}
	digits := v.Fingerprint[len(v.Fingerprint)-4:]
	seen, err = emu.SubmitView(t.Context(), "U02BO", seen.OpenedView.ID, map[string]map[string]string{
		render.CommentBlock: {render.InputAction: "checked with legal"}, render.CodeBlock: {render.InputAction: digits},
	})
	require.NoError(t, err)
	require.Empty(t, seen.Errors)
	require.True(t, seen.Closed)
	in := <-app.got
	require.Equal(t, []string{render.CallbackApprove, reviewHandle, "checked with legal", digits}, []string{in.View.CallbackID, in.Handle, in.Typed(), in.Code()})
}
