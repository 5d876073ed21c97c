package cli

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/cmd/countersign/internal/doctor"
	"countersign/db/dbtest"
	"countersign/internal/pagerduty/pagerdutytest"
	"countersign/slack/emulator"
)

// enrollingWorkspace has a security group with a second account of bo, accounts that may not act, and enough members
// to need the user list.
func enrollingWorkspace(t *testing.T) *emulator.Server {
	t.Helper()
	w := emulator.Demo()
	w.Users = append(w.Users, emulator.User{ID: "U03BO", Name: "bo2", Email: "bo@example.com"})
	members := []string{"U02ANA", "U02BO", "U02CHEN", "U03BO", "U02GUEST", "U02LEFT", "U02CI"}
	for i := range 30 {
		id := fmt.Sprintf("U04M%d", i)
		w.Users, members = append(w.Users, emulator.User{ID: id, Name: id, Email: id + "@example.com"}), append(members, id)
	}
	w.UserGroups[0].Members = members
	w.Channels[0].Members = append(w.Channels[0].Members, "U03BO", "U02GUEST")
	s := emulator.New(emulator.Config{
		BotToken: "xoxb-test", SigningSecret: "signing-secret-of-the-test", Workspace: w, Scopes: append(emulator.DefaultScopes(), "users:read.email"),
	})
	_, err := s.Start(context.WithoutCancel(t.Context()), "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(s.Close)
	return s
}

// requireRefusedClick clicks Approve and expects a refusal with these words.
func (h *hot) requireRefusedClick(t *testing.T, user string, card emulator.Message, words string) {
	t.Helper()
	before := len(h.slack.Ephemerals(user))
	h.approve(t, user, card)
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		assert.Contains(c, fmt.Sprint(h.slack.Ephemerals(user)[before:]), words)
	}, commandLimit, 10*time.Millisecond)
}

func TestE2EEnrolledMembersApprove(t *testing.T) {
	t.Parallel()
	h := serveWithSlack(t, enrollingWorkspace(t),
		"  - {name: bo, slack: U02BO}\n", "", "  - {name: chen, slack: U02CHEN}\n", "", "  - {name: dev, slack: U02DEV}\n", "",
		"members: [bo, chen, dev]", "slack_usergroup: S0SECURITY, enroll: true", "members: [dev]", "members: [fay]", "approvals: 1", "approvals: 2")

	id := h.refund(t, nil)
	card := h.asked(t, id, 1)
	h.requireRefusedClick(t, "U02ANA", card, "You count as the requester")
	h.requireRefusedClick(t, "U02GUEST", card, "is a guest")
	h.requireRefusedClick(t, "U02DEV", card, "You are not in the Slack user group @security; a Slack admin")
	h.approve(t, "U02BO", card)
	require.Equal(t, "slack:U02BO", h.await(t, id, "ticket.decided", 1).Actor["name"])
	h.requireRefusedClick(t, "U03BO", card, "same e-mail address or mailbox as slack:U02BO")
	h.slack.UpdateUser("U02CHEN", func(u *emulator.User) { u.Name, u.RealName = "bo", "Bo Lindqvist" })
	h.approve(t, "U02CHEN", card)
	require.Equal(t, "slack:U02CHEN", h.await(t, id, "ticket.decided", 2).Actor["name"])
	h.executed(t, id)

	for _, who := range []string{"Bo@example.com", "U02BO"} {
		h.requireRefusedClick(t, "U02BO", h.asked(t, h.refund(t, map[string]any{"on_behalf_of": who}), 1), "You count as the requester")
	}
}

const onCallKey = "csp_0123456789abcdefghijklmnopqrstuvwxyzABCDEFG"

// onCallEdits make the group security a PagerDuty schedule, and give bo and chen addresses and chen an API key.
func onCallEdits(t *testing.T, pd *pagerdutytest.Server) []string {
	t.Helper()
	return []string{
		"\ngroups:", fmt.Sprintf("\npagerduty: {token: \"file:%s\", api_url: %q}\ngroups:", write(t, "token", pagerdutytest.Token), pd.URL),
		"members: [bo, chen, dev]", "pagerduty: {schedule: P123ABC}", "slack: U02BO}", "slack: U02BO, email: bo@example.com}",
		"slack: U02CHEN}", fmt.Sprintf("slack: U02CHEN, email: chen@example.com, key_sha256: %x}", sha256.Sum256([]byte(onCallKey))),
	}
}

// changeShift sets who is on call, and waits until the service may no longer reuse its last lookup.
func changeShift(pd *pagerdutytest.Server, status int, emails ...string) {
	pd.SetOnCall("P123ABC", emails...)
	pd.Respond(status, nil)
	<-time.NewTimer(1100 * time.Millisecond).C
}

// approveAsChen approves a ticket through the API.
func (h *hot) approveAsChen(t *testing.T, id, more string) (int, string) {
	t.Helper()
	var ticket struct{ Digest string }
	require.NoError(t, json.Unmarshal(h.get(t, "/v1/tickets/"+id).body, &ticket))
	body := fmt.Sprintf(`{"verdict":"approve","digest":%q%s}`, ticket.Digest, more)
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, h.base+"/v1/tickets/"+id+"/decisions", strings.NewReader(body))
	require.NoError(t, err)
	req.Header.Set("Authorization", "Bearer "+onCallKey)
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer resp.Body.Close() //nolint:errcheck // read to its end
	text, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	return resp.StatusCode, string(text)
}

func TestE2EOnCallIsCheckedAtTheClickAndBeforeTheCall(t *testing.T) {
	t.Parallel()
	pd := pagerdutytest.New(t)
	pd.SetOnCall("P123ABC", "chen@example.com")
	h := serveWithSlack(t, workspace(t), append(onCallEdits(t, pd), "from: [security]", "from: [security, oncall]")...)
	id := h.refund(t, nil)
	card := h.asked(t, id, 1)

	changeShift(pd, 0, "bo@example.com")
	h.requireRefusedClick(t, "U02CHEN", card, "chen@example.com is not on call in the PagerDuty schedule P123ABC")

	changeShift(pd, http.StatusForbidden, "bo@example.com")
	h.requireRefusedClick(t, "U02BO", card, "PagerDuty did not say who is on call")
	h.approve(t, "U02DEV", card) // a member of the other group does not depend on PagerDuty
	h.executed(t, id)

	changeShift(pd, 0, "bo@example.com")
	id = h.refund(t, map[string]any{"not_before": time.Now().Add(6 * time.Second).UTC().Format(time.RFC3339)}) //nolint:forbidigo // the service uses the real clock
	h.approve(t, "U02BO", h.asked(t, id, 1))
	h.await(t, id, "ticket.approved", 1)
	changeShift(pd, 0, "chen@example.com")
	h.await(t, id, "ticket.reopened", 1)
	require.Empty(t, h.calls)
}

func TestE2EEscalationAsksAnEnrolledPersonOnCall(t *testing.T) {
	t.Parallel()
	pd := pagerdutytest.New(t)
	pd.SetOnCall("P123ABC", "bo@example.com")
	h := serveWithSlack(t, enrollingWorkspace(t), append([]string{
		"  - {name: bo, slack: U02BO}\n", "", "members: [dev]}", "members: [dev]}\n  - {name: all, slack_usergroup: S0SECURITY, enroll: true}",
		"{from: [security], approvals: 1}]", "{from: [fay], approvals: 1}], escalate: [{after: 1s, to: [security]}]",
	}, onCallEdits(t, pd)...)...)
	id := h.refund(t, nil)
	h.await(t, id, "ticket.escalated", 1)
	h.approve(t, "U02BO", anyMessage(t, h.slack, func(m emulator.Message) bool { return len(m.Buttons) > 0 }))
	h.executed(t, id)
}

func TestE2EOnCallWithoutSlack(t *testing.T) {
	t.Parallel()
	pd := pagerdutytest.New(t)
	pd.SetOnCall("P123ABC", "chen@example.com")
	h := &hot{policy: written{rule: "    grants: {max_duration: 1h, max_calls: 5, same: [path]}\n"}}
	h.policy.upstream, h.calls = recorder(t, http.StatusOK)
	h.policy.origin, h.callbacks = recorder(t, http.StatusNoContent)
	text := strings.NewReplacer(onCallEdits(t, pd)...).Replace(h.policy.yaml())
	text = text[:strings.Index(text, "slack:\n")] + text[strings.Index(text, "callers:"):] //nolint:gocritic // a missing section fails the test
	h.served = serve(t, dbtest.Database(t), write(t, "countersign.yaml", text))
	id := h.refund(t, nil)

	changeShift(pd, http.StatusForbidden, "chen@example.com")
	status, body := h.approveAsChen(t, id, "")
	require.Equal(t, http.StatusServiceUnavailable, status, body)

	changeShift(pd, 0, "bo@example.com")
	status, body = h.approveAsChen(t, id, "")
	require.Equal(t, http.StatusForbidden, status, body)
	require.Contains(t, body, "can add an override")

	changeShift(pd, 0, "chen@example.com")
	status, body = h.approveAsChen(t, id, `,"grant":{"duration_seconds":3600,"calls":5}`)
	require.Equal(t, http.StatusOK, status, body)
	h.executed(t, id)
	h.executed(t, h.refund(t, nil)) // under the standing approval

	changeShift(pd, http.StatusForbidden, "bo@example.com")
	id = h.refund(t, nil)
	h.logged(t, "an approved call is postponed")
	pd.Respond(0, nil)
	h.state(t, id, "pending")
	require.Empty(t, h.calls)
}

func TestE2EDoctorChecksEnrolledAndOnCallGroups(t *testing.T) {
	t.Parallel()
	pd, c := pagerdutytest.New(t), newClinic(t)
	pd.SetOnCall("P123ABC", "bo@example.com", "nobody@example.com")
	c.url, c.env["PAGERDUTY_TOKEN"] = enrollingWorkspace(t).BaseURL(), pagerdutytest.Token
	c.replace(t, "  - {name: bo, slack: U02BO}\n", "")
	c.replace(t, "S0SECURITY}", "S0SECURITY, enroll: true}\n  - {name: oncall, pagerduty: {schedule: P123ABC}}\n"+
		"pagerduty: {token: env:PAGERDUTY_TOKEN, api_url: \""+pd.URL+"\"}")
	findings, _ := c.examine(t, "--only", "slack", "--only", "pagerduty")
	requireFound(t, findings, doctor.LevelOK, "37 accounts in Slack, 33 can approve")
	requireFound(t, findings, doctor.LevelWarn, "U02GUEST cannot approve")
	requireFound(t, findings, doctor.LevelWarn, "U03BO is not enrolled")
	requireFound(t, findings, doctor.LevelOK, "bo@example.com is on call, as slack:U02BO")
	requireFound(t, findings, doctor.LevelFail, "nobody@example.com is on call")

	c.env["PAGERDUTY_TOKEN"] = "wrong"
	findings, _ = c.examine(t, "--only", "pagerduty")
	requireFound(t, findings, doctor.LevelFail, "refused the token")
}
