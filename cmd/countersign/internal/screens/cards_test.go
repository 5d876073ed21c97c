package screens

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/slack/emulator"
	"countersign/test/browsertest"
)

const oldPolicy = `{"Statement":[{"Sid":"Read","Action":["s3:GetObject","s3:GetObjectAcl","s3:GetObjectTagging","s3:ListBucket","s3:ListBucketVersions"]},
	{"Sid":"Logs","Action":["logs:DescribeLogGroups","logs:FilterLogEvents","logs:GetLogEvents"]}],"Note":"NOTE read only NOTE"}`

func withLongNote(text string) string {
	return strings.ReplaceAll(text, "NOTE", strings.Repeat("It is what it is. ", 30))
}

// servePolicy has one object.
func servePolicy(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path != "/policies/app" {
		w.WriteHeader(http.StatusNotFound)
	}
	_, _ = io.WriteString(w, withLongNote(oldPolicy))
}

// newCardWorld has the given groups and rules, and the people chen00, dev00 and eli00 too.
func newCardWorld(t *testing.T, groups, rules string) *formWorld {
	t.Helper()
	return newFormWorld(t, "groups: [", "groups: ["+groups, "rules:\n", "rules:\n"+rules, "people:\n", "people:\n"+entry("chen00")+entry("dev00")+entry("eli00"))
}

func (f *formWorld) call(method, path string, more ...any) fields {
	request := fields{"upstream": "billing", "method": method, "path": path, "body": fields{"charge": "ch_1", "amount": 500}}
	for pair := range slices.Chunk(more, 2) {
		request[pair[0].(string)] = pair[1]
	}
	return f.post(keyOf("bot-office"), "/v1/tickets", request)
}

// card waits for the first message of a channel that has a text.
func (f *formWorld) card(channel, text string) (card emulator.Message) {
	f.t.Helper()
	f.eventually(func(c *assert.CollectT) {
		all := f.w.slack.Messages(channel)
		at := slices.IndexFunc(all, func(m emulator.Message) bool { return strings.Contains(m.Text, text) })
		require.GreaterOrEqual(c, at, 0, "%q in %q", text, f.said(channel))
		card = all[at]
	})
	return card
}

// refused clicks a button, and waits for the reply that only the user sees.
func (f *formWorld) refused(person, channel string, card emulator.Message, action, reply string) {
	f.t.Helper()
	_, err := f.w.slack.Click(f.t.Context(), slackID(person), channel, card.TS, action, true)
	require.NoError(f.t, err)
	f.eventually(func(c *assert.CollectT) {
		replies := f.w.slack.Ephemerals(slackID(person))
		require.NotEmpty(c, replies)
		assert.Contains(c, replies[len(replies)-1].Text, reply)
	})
}

func (f *formWorld) stopOn(person, channel string, card emulator.Message) {
	f.t.Helper()
	_, err := f.w.slack.Click(f.t.Context(), slackID(person), channel, card.TS, "cs.stop", true)
	require.NoError(f.t, err)
	dialog := f.top(slackID(person), "Reason")
	require.Equal(f.t, "Stop this call", dialog.Title)
	f.fillIn(slackID(person), &dialog, "reason", "by mistake")
}

const twoOfThree = "need: [{from: [bo00, chen00, dev00], approvals: 2}]"

func TestE2EAnApprovalCanBeTakenBack(t *testing.T) {
	t.Parallel()
	f := newCardWorld(t, "", `  - {name: two, match: {path: "/two/{x}"}, stages: [{name: a, denials: 2, `+twoOfThree+`}]}
  - {name: many, match: {path: "/many/{x}"}, batch: true, stages: [{name: a, `+twoOfThree+`}]}
  - {name: staged, match: {path: /staged}, stages: [{name: a, need: [{from: [bo00], approvals: 1}]}, {name: b, need: [{from: [eli00], approvals: 1}]}]}
`)
	channel, stopped := f.team.channel(0), `"detail":"stopped by bo00: by mistake"`
	ticket := f.call("POST", "/two/slack")
	id := f.approve(ticket)
	card := f.card(channel, "1 of 2 approvals")
	f.refused("bo00", channel, card, "cs.deny", "choose Stop…")
	f.refused("chen00", channel, card, "cs.stop", "can cancel this call; you can deny it.")
	f.refused("eli00", channel, card, "cs.stop", "can cancel this call.")
	f.stopOn("bo00", channel, card)
	f.awaitTicket(id, stopped)
	f.awaitMessage(channel, "Stopped by @bo00", 1)
	f.requireTrue(id)

	ticket = f.call("POST", "/two/api")
	id = f.approve(ticket)
	_, body := f.try(keyOf("bo00"), "/v1/tickets/"+id+"/decisions", fields{"verdict": "deny", "digest": ticket["digest"], "comment": "no"})
	require.Contains(t, body, "cancel the call")
	f.post(keyOf("bo00"), "/v1/tickets/"+id+"/cancel", fields{"reason": "by mistake"})
	f.awaitTicket(id, stopped)

	f.id = f.approve(f.call("POST", "/two/console"))
	browser, page := f.openPage("bo00")
	require.Contains(t, page, "Stop this call")
	csrf := regexp.MustCompile(`name="csrf" value="([^"]+)"`).FindStringSubmatch(page)[1]
	f.postForm(browser, "/console/t/"+f.id+"/cancel", url.Values{"csrf": {csrf}, "text": {"by mistake"}})
	f.awaitTicket(f.id, stopped)
	_, page = f.openPage("bo00")
	require.Contains(t, page, "stopped the call")

	ticket = f.call("POST", "/staged")
	f.card(channel, "/staged")
	id = f.approve(ticket)
	f.stopOn("bo00", channel, f.card(channel, "Stage 1 complete"))
	f.awaitTicket(id, stopped)

	f.call("POST", "/many/1")
	ticket = f.call("POST", "/many/2")
	f.card(channel, "2 calls")
	id = f.approve(ticket)
	f.stopOn("bo00", channel, f.card(channel, "Waits for more approvals"))
	f.awaitTicket(id, stopped)
	f.awaitMessage(channel, "Cancelled: 1.*Stopped by @bo00", 1)
	require.Empty(t, f.bodies.String())
}

// shift returns the hours of a group that works every day, for eight hours from a time on.
func shift(from time.Time) string {
	return fmt.Sprintf(`hours: {timezone: UTC, days: [mon, tue, wed, thu, fri, sat, sun], from: %q, to: %q}`,
		from.UTC().Format("15:04"), from.Add(8*time.Hour).UTC().Format("15:04"))
}

func TestE2EApproversAreToldWhenTheirHoursBegin(t *testing.T) {
	t.Parallel()
	morning := now().Add(80 * time.Second).Truncate(time.Minute)
	const either = "need: [{from: [day, late], approvals: 1}]"
	f := newCardWorld(t, "{name: day, members: [bo00], "+shift(now().Add(-time.Hour))+"}, {name: late, slack_usergroup: S0LATE, "+shift(morning)+"}, ",
		`  - {name: plain, match: {path: /plain}, stages: [{name: a, `+either+`}]}
  - {name: direct, match: {path: /direct}, stages: [{name: a, notify: {channel: C0STAGE200, direct: true}, remind: {every: 5s}, `+either+`}]}
  - {name: many, match: {path: "/many/{x}"}, batch: true, stages: [{name: a, `+either+`}]}
`)
	channel, chen := f.team.channel(0), slackID("chen00")
	f.eventually(func(c *assert.CollectT) { // the service first reads the user groups
		assert.Contains(c, f.ticket(f.call("POST", "/many/0")["id"].(string))["waiting_for"], "chen00")
	})
	for _, path := range []string{"/plain", "/direct", "/many/1"} {
		f.call("POST", path)
	}
	f.awaitMessage(channel, "/plain.*waiting for @bo00 · 1 more outside their working hours", 1)
	f.card(f.team.channel(1), "Reminder 1")
	if before := fmt.Sprint(f.said(channel), f.said(f.team.channel(1)), f.w.slack.DM(chen)); now().Before(morning) {
		require.NotRegexp(t, "@late|@chen00|D0", before)
	}

	time.Sleep(morning.Sub(now())) //nolint:forbidigo // hours begin at a whole minute
	f.awaitMessage(channel, "Working hours began. @late, please decide", 2)
	f.awaitMessage(channel, "/plain.*waiting for @late, @bo00 · expires", 1)
	f.card(f.dm(chen), "Your decision is needed")
	f.reconfigure("max: 500", "max: 400") // another pass
	f.call("POST", "/plain", "justification", "a later one")
	f.card(channel, "a later one")
	f.awaitMessage(channel, "please decide", 2)
}

func TestE2EWorkingHoursSpareAndWarn(t *testing.T) {
	t.Parallel()
	f := newCardWorld(t, "{name: day, members: [bo00], "+shift(now().Add(-time.Hour))+"}, {name: night, members: [chen00, dev00], "+shift(now().Add(9*time.Hour))+"}, ",
		`  - {name: short, match: {path: /short}, expires_in: 1h, stages: [{name: a, need: [{from: [night], approvals: 1}]}]}
  - {name: up, match: {path: /up}, stages: [{name: a, need: [{from: [day, night], approvals: 1}], escalate: [{after: 2s, to: [night]}]}]}
  - {name: split, match: {path: /split}, stages: [{name: a, denials: 2, notify: {channel: C0STAGE200, direct: true}, need: [{from: [day, eli00, night], approvals: 2}]}]}
  - {name: either, match: {path: /either}, stages: [{name: a, need: [{from: [day, night], approvals: 1}]}]}
`)
	const warning = "not at work before its deadline"
	channel := f.team.channel(0)
	f.call("POST", "/short", "on_behalf_of", "eve")
	f.awaitMessage(channel, warning+".*waiting for @chen00, @dev00", 1)
	f.awaitMessage(f.dm(slackID("eve")), warning, 1)

	ticket := f.call("POST", "/either")
	f.awaitMessage(channel, "/either.*waiting for @bo00 · 2 more", 1)
	f.post(keyOf("chen00"), "/v1/tickets/"+ticket["id"].(string)+"/decisions", fields{"verdict": "approve", "digest": ticket["digest"]})
	f.awaitTicket(ticket["id"].(string), `"state":"succeeded"`)

	ticket = f.call("POST", "/split")
	f.awaitMessage(f.team.channel(1), "/split.*2 more outside", 1)
	f.post(keyOf("bo00"), "/v1/tickets/"+ticket["id"].(string)+"/decisions", fields{"verdict": "deny", "digest": ticket["digest"], "comment": "no"})
	f.awaitMessage(f.team.channel(1), "@chen00 and @dev00, please decide", 1)
	f.card(f.dm(slackID("chen00")), "/split")

	f.call("POST", "/up")
	f.awaitMessage(channel, "@chen00 and @dev00, please decide.*Escalation", 1)
	require.NotContains(t, fmt.Sprint(f.said(f.dm(slackID("dev00")))), "/up", "the channel has told them")
}

func TestE2EOnlyThoseWhoNeedAMessageGetOne(t *testing.T) {
	t.Parallel()
	f := newFormWorld(t, "people:\n", fmt.Sprintf(`runs: [{name: job, callers: [bot-office], covers: [step], max_duration: 1h, max_calls: 5, stages: *approval}]
people:
  - {name: chen00, slack: %s, away: {until: %q, delegate: bo00}}
  - {name: lone, slack: U0LONE}
`, slackID("chen00"), now().Add(48*time.Hour).Format(time.RFC3339)), "rules:\n", `rules:
  - {name: step, match: {path: "/steps/{n}"}, stages: *approval}
  - {name: pair, match: {path: /pair}, stages: [{name: a, need: [{from: [bo00, chen00, lone], approvals: 1}]}]}
`)
	ticket := f.call("POST", "/pair")
	f.card(f.team.channel(0), "/pair")
	f.awaitTicket(f.approve(ticket), `"state":"succeeded"`)
	require.Empty(t, f.w.slack.DM(slackID("bo00")), "a delegate who is an approver anyway reads the channel")

	report, _ := f.cli("doctor", "--config", f.w.path, "--only", "slack")
	require.Regexp(t, `(?m)^warn .*not in C0STAGE100 and get no direct message.*: lone;`, report)

	id := f.approve(f.post(keyOf("bot-office"), "/v1/runs", fields{"name": "job", "on_behalf_of": "eve"}))
	key := f.post(keyOf("bot-office"), "/v1/runs/"+id+"/start", fields{})["key"].(string)
	for n := range 3 {
		call := f.post(key, "/v1/tickets", fields{"upstream": "billing", "method": "POST", "path": fmt.Sprint("/steps/", n), "body": fields{"charge": "ch_1", "amount": 500}})
		f.awaitTicket(call["id"].(string), `"state":"succeeded"`)
	}
	f.post(key, "/v1/runs/"+id+"/finish", fields{"exit_status": 0})
	f.card(f.dm(slackID("eve")), "Run job")
	require.Len(t, f.said(f.dm(slackID("eve"))), 1)
}

func TestE2EAFreezesNoteNamesItsOwnGroup(t *testing.T) {
	t.Parallel()
	f := newCardWorld(t, "{name: late, slack_usergroup: S0LATE}, ", "  - {name: it, match: {path: /it}, stages: [{name: a, need: [{from: [late], approvals: 1}]}]}\n")
	require.True(t, f.w.slack.UpdateUserGroup("S0LATE", func(g *emulator.UserGroup) { g.Members = append(g.Members, slackID("bo00")) }))
	var ticket fields
	f.eventually(func(c *assert.CollectT) {
		ticket = f.call("POST", "/it")
		assert.Len(c, f.ticket(ticket["id"].(string))["waiting_for"], 2)
	})
	f.card(f.team.channel(0), "/it")
	f.reconfigure("rules:\n", "rules:\n  - {name: freeze, continue: true, match: {path: /it}, stages: [{name: b, need: [{from: [chen00], approvals: 1}]}]}\n")
	f.approve(ticket)
	f.awaitMessage(f.team.channel(0), "needed approval again.*@chen00, please decide", 1)
}

func TestE2EAShortIDShowsATicketAndChangesNone(t *testing.T) {
	t.Parallel()
	f := newFormWorld(t)
	ticket := f.post(keyOf("bot-eve"), "/v1/tickets", refundOf(500))
	f.id = ticket["id"].(string)
	short := approvals.ShortenID(f.id)
	for _, typed := range []string{short, strings.Replace(short, "…", "...", 1), "`" + short + "`", "<" + f.w.url + "/t/" + f.id + "|" + short + ">"} {
		require.Contains(t, f.slash(slackID("bo00"), "show "+typed).Message.Text, f.id)
	}
	require.Contains(t, f.slash(sam, "show "+short).Message.Text, "no such ticket")
	for _, args := range [][]string{{"tickets", short}, {"tickets", "--search", short}, {"audit", "query", "--ticket", short}} {
		shown, code := f.cli(args...)
		require.Zero(t, code, shown)
		require.Contains(t, shown, f.id)
	}
	browser, _ := f.openPage("bo00")
	_, page := f.send(browser, http.MethodGet, "/console/t/"+url.PathEscape(short), http.Header{}, nil)
	require.Contains(t, page, f.id)
	for name, want := range map[string]int{"bot-eve": http.StatusOK, "bot-office": http.StatusNotFound} {
		status, _ := f.request(name, http.MethodGet, "/v1/tickets/"+url.PathEscape(short), nil, nil)
		require.Equal(t, want, status, name)
	}

	for _, args := range [][]string{{"cancel", short}, {"deny", short, "--yes", "--digest", ticket["digest"].(string)}, {"resolve", short, "failed", "--reason", "x"}} {
		shown, code := f.cli(args...)
		require.NotZero(t, code)
		require.Contains(t, shown, "whole ID")
	}
	require.Equal(t, "pending", f.ticket(f.id)["state"])
}

func TestE2EBrowserChangedCards(t *testing.T) {
	t.Parallel()
	f := newCardWorld(t, "{name: night, members: [chen00, dev00], "+shift(now().Add(9*time.Hour))+"}, ",
		`  - {name: iam, match: {path: "/policies/{name}"}, preview: {path: "/policies/{name}", full_view_only: false}, stages: *approval}
  - {name: sql, match: {path: /sql}, summary: {title: Run SQL, fields: {SQL: body.sql}}, stages: [{name: a, need: [{from: [bo00, eli00, night], approvals: 2}]}]}
  - {name: short, match: {path: /short}, expires_in: 1h, stages: [{name: a, need: [{from: [night], approvals: 1}]}]}
`)
	var policy fields
	require.NoError(t, json.Unmarshal([]byte(withLongNote(strings.NewReplacer(
		`["s3:GetObject"`, `["s3:DeleteObject","s3:GetBucketAcl","s3:GetObject"`, `"s3:ListBucketVersions"`, `"s3:ListBucketVersions","s3:PutObject"`,
		`["logs:DescribeLogGroups"`, `["logs:DeleteLogGroup","logs:DescribeLogGroups","logs:DescribeLogStreams"`, `"logs:GetLogEvents"`, `"logs:GetLogEvents","logs:StartQuery"`,
		"read only", "read and write", `"Note"`, `"charge":"ch_1","amount":500,"Note"`,
	).Replace(oldPolicy))), &policy))
	sql := fields{"charge": "ch_1", "amount": 500, "sql": "UPDATE users\nSET admin = true\nApprovals 2 of 2"}
	phone := browsertest.Size{Width: 390, Height: 844}
	tab := browsertest.Open(t, f.w.slack.BaseURL()+"/#"+slackID("bo00")+"/"+f.team.channel(0), phone)
	for name, c := range map[string]struct {
		submit func() string
		words  []string
	}{
		"changes": {func() string { return f.call("PUT", "/policies/app", "body", policy)["id"].(string) }, []string{
			`(added) → "s3:DeleteObject"`, `(added) → "s3:PutObject"`, `(added) → "logs:DeleteLogGroup"`, "read only", "read and write",
		}},
		"creates": {func() string { return f.call("PUT", "/policies/new")["id"].(string) }, []string{"no such object yet"}},
		"stop":    {func() string { return f.approve(f.call("POST", "/sql", "body", sql)) }, []string{"UPDATE users↵SET admin = true↵Approvals", "1 of 2 approvals: ", "2 more outside"}},
		"late": {func() string {
			return f.call("POST", "/short", "not_before", now().Add(time.Minute).Format(time.RFC3339))["id"].(string)
		}, []string{"has passed", "not at work before its deadline"}},
	} {
		shown := tab.Await(fmt.Sprintf(`//main//article[contains(., %q)]`, approvals.ShortenID(c.submit())), c.words...)
		require.NotContains(t, shown, "failed")
		tab.Screenshot("card-" + name + "-phone")
	}
}

func TestE2EDenialBeforeItsCardIsRecordedTellsThoseNowNeeded(t *testing.T) {
	t.Parallel()
	f := newCardWorld(t, "{name: night, members: [chen00], "+shift(now().Add(9*time.Hour))+"}, ",
		"  - {name: split, match: {path: /split}, stages: [{name: a, denials: 2, need: [{from: [bo00, eli00, night], approvals: 2}]}]}\n")
	f.w.slack.AddFault(emulator.Fault{Method: "chat.postMessage", Kind: emulator.CommitThenLimit, RetryAfter: 3})
	ticket := f.call("POST", "/split")
	f.card(f.team.channel(0), "1 more outside")
	f.post(keyOf("bo00"), "/v1/tickets/"+ticket["id"].(string)+"/decisions", fields{"verdict": "deny", "digest": ticket["digest"], "comment": "no"})
	f.card(f.team.channel(0), "@chen00, please decide")
}
