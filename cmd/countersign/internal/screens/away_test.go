package screens

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/slack/emulator"
)

// openAway opens a person's form for an absence, from the Home tab or with the command.
func (h *history) openAway(person string, fromHome bool) (form emulator.View) {
	user := slackID(person)
	h.eventually(func(c *assert.CollectT) {
		for _, open := range h.w.slack.OpenViews(user) {
			_, _ = h.w.slack.CloseView(h.t.Context(), user, open.ID)
		}
		var err error
		if fromHome {
			_, err = h.w.slack.OpenHome(h.t.Context(), user)
			require.NoError(c, err)
			home, _ := h.w.slack.PublishedHome(user)
			_, err = h.w.slack.Do(h.t.Context(), emulator.Action{User: user, ViewID: home.ID, ActionID: "cs.away"})
		} else {
			_, err = h.w.slack.Slash(h.t.Context(), user, h.team.channel(0), "/approvals", "away")
		}
		require.NoError(c, err)
		open := h.w.slack.OpenViews(user)
		require.Len(c, open, 1)
		require.Equal(c, "Save", open[0].Submit, open[0].Text)
		form = open[0]
	})
	return form
}

func (h *history) submitAway(person string, form emulator.View, first, last time.Time) emulator.Seen {
	seen, err := h.w.slack.SubmitView(h.t.Context(), slackID(person), form.ID, map[string]map[string]string{
		"field:first_day": {"v": first.Format(time.DateOnly)}, "field:last_day": {"v": last.Format(time.DateOnly)},
	})
	require.NoError(h.t, err)
	return seen
}

func (h *history) awaitDialog(person, text string) {
	h.eventually(func(c *assert.CollectT) {
		open := h.w.slack.OpenViews(slackID(person))
		require.NotEmpty(c, open)
		assert.Contains(c, open[0].Text, text)
	})
}

// enterAbsence has a person leave now, for a week.
func (h *history) enterAbsence(person string, fromHome bool) {
	h.note("an absence is entered", person)
	today := now().UTC()
	require.Empty(h.t, h.submitAway(person, h.openAway(person, fromHome), today, today.AddDate(0, 0, 7)).Errors)
	h.awaitDialog(person, "Saved")
}

func (h *history) comeBack(person string, fromHome bool) {
	h.note("an absence is ended", person)
	form := h.openAway(person, fromHome)
	require.Contains(h.t, form.Text, "You are away from")
	_, err := h.w.slack.Do(h.t.Context(), emulator.Action{User: slackID(person), ViewID: form.ID, ActionID: "cs.back"})
	require.NoError(h.t, err)
	h.awaitDialog(person, "has ended")
}

// awaitAsked waits until the API, the card and the command line agree on who can approve, and on the count.
func (h *history) awaitAsked(have int, people ...string) {
	h.t.Helper()
	h.eventually(func(c *assert.CollectT) {
		got := h.ticket()
		assert.ElementsMatch(c, h.allStored(people), got.WaitingFor)
		assert.Equal(c, have, got.Stage.Have)
		messages := h.messagesIn(h.team.channel(0))
		require.NotEmpty(c, messages)
		for _, person := range people {
			if !slices.Contains(h.team.crew(), person) { // the card mentions the crew as a group
				assert.Contains(c, messages[0].Text, "@"+person)
			}
		}
	})
	out := screen{h.t, "the command line", h.run(h.team.caller(), "tickets", h.id)}
	out.says(fmt.Sprint(have, " of 3 approvals"))
	for _, person := range people {
		out.says(h.shown(person))
	}
}

func (h *history) approveAs(person string) {
	h.do("approve", action{person: person, path: "decisions", form: "decide", fields: fields{"verdict": "approve", "digest": h.digest}, button: "cs.approve"})
}

// playHolidays plays a ticket that needs all three of an enrolled crew, who leave and return in every way.
func (h *history) playHolidays() {
	defer h.logSlackState()
	crew, deputies := h.team.crew(), h.team.approvers(0)
	una, vic, wes, eli, dev := crew[0], crew[1], crew[2], deputies[3], deputies[2]
	h.stages = []*stage{{name: "finance", need: 3, enrolled: true, members: crew}}
	h.escalates, h.onBehalf, h.direct = true, false, false
	configure := func(away string, listed ...string) {
		h.w.mu.Lock()
		h.team.delegate, h.team.away, h.team.listed = "", away, listed
		h.team.delegates = fmt.Sprintf("{%s: %s, %s: %[2]s}", slackID(una), eli, slackID(vic))
		h.w.mu.Unlock()
		h.listed = listed
		h.w.reconfigure(h.t, h.team, "", strings.Replace(h.rule(), "after: 1s", "after: 20h", 1))
	}
	configure("")
	h.resetStaff()
	h.w.setMembers(h.team.crewID(), una, vic, wes)
	h.submit()
	h.awaitAsked(0, una, vic, wes)

	// Two people with one delegate leave too few approvers, and that starts no tier.
	h.enterAbsence(una, h.chance(2))
	h.awaitAsked(0, eli, vic, wes)
	h.enterAbsence(vic, h.chance(2))
	h.awaitAsked(0, eli, wes)
	h.comeBack(vic, h.chance(2))
	h.awaitAsked(0, eli, vic, wes)
	h.approveAs(eli)
	h.awaitAsked(1, vic, wes)

	// The absence follows una when she is listed, and her place stays used when she returns.
	configure("", una)
	h.comeBack(una, h.chance(2))
	h.approveInVain(una)
	h.click(action{person: una, button: "cs.approve"})
	h.eventually(func(c *assert.CollectT) {
		assert.Contains(c, fmt.Sprint(h.w.slack.Ephemerals(slackID(una))), "Your delegate has already decided")
	})
	configure("")
	h.awaitAsked(1, vic, wes)

	// An entered absence after a configured one lapses nothing, although its delegate is another.
	configure(fmt.Sprintf("away: {until: %s, delegate: %s}, ", now().AddDate(0, 0, 7).Format(time.DateOnly), dev), vic)
	h.awaitAsked(1, dev, wes)
	h.approveAs(dev)
	h.awaitAsked(2, wes)
	configure("", vic)
	h.enterAbsence(vic, h.chance(2))
	h.comeBack(vic, h.chance(2))
	h.awaitAsked(2, wes)
	const startedOrLapsed = `SELECT type FROM audit_events WHERE ticket_id = $1 AND type IN ('ticket.escalated', 'ticket.approval_lapsed')`
	require.Empty(h.t, h.column(startedOrLapsed))

	// Without his entry, vic's place is free again. With it, the place has two approvals, and counts once.
	h.awaitNamed(vic, vic)
	configure("")
	h.awaitAsked(1, vic, wes)
	h.approveAs(vic)
	h.awaitAsked(2, wes)
	configure("", vic)
	h.awaitAsked(2, wes)
	calls, _, _ := h.w.received(h.name)
	require.Empty(h.t, calls)
	h.approveAs(wes)
	h.awaitState("succeeded")
	calls, _, _ = h.w.received(h.name)
	require.Len(h.t, calls, 1)
	require.NotContains(h.t, h.column(startedOrLapsed), "ticket.escalated")

	// The absence of a requester gives their delegate no place.
	h.resetStaff()
	h.enterAbsence(una, h.chance(2))
	h.name += "-own"
	var own ticket
	call := fields{"upstream": h.team.upstream(), "method": "POST", "path": "/refunds/" + h.name, "on_behalf_of": slackID(una)}
	status, body := h.request(h.team.caller(), http.MethodPost, "/v1/tickets", call, &own)
	require.Equal(h.t, http.StatusAccepted, status, body)
	h.id, h.digest = own.ID, own.Digest
	h.awaitAsked(0, crew[1:]...)
	_, body = h.request(eli, http.MethodPost, h.ticketPath("decisions"), fields{"verdict": "approve", "digest": h.digest}, nil)
	require.Contains(h.t, body, "who counts as the requester")
}

// awaitNamed waits until the audit log has recorded under which name a person is listed. That is "" if they are not.
func (h *history) awaitNamed(person, listedAs string) {
	h.eventually(func(c *assert.CollectT) {
		var got string
		const query = `SELECT coalesce(listed_as, '') FROM audit.people WHERE person = $1`
		assert.NoError(c, h.w.pool.QueryRow(h.t.Context(), query, "slack:"+slackID(person)).Scan(&got))
		assert.Equal(c, listedAs, got)
	})
}

func TestE2EEveryScreenShowsAnEnteredAbsence(t *testing.T) {
	t.Parallel()
	i := newIncidentWorld(t)
	seen, err := i.w.slack.Slash(t.Context(), slackID("bo00"), i.team.channel(0), "/approvals", "away")
	require.NoError(t, err)
	require.Contains(t, seen.Message.Text, "Ask a Countersign operator (olga) to add “bo00: NAME” under delegates")

	i.w.slack.UpdateUser(slackID("bo00"), func(u *emulator.User) { u.TimeZone = "Pacific/Kiritimati" })
	i.reconfigure(i.config + "delegates: {bo00: olga}\n")
	i.id = i.submit(keyOf(i.team.caller()), http.MethodPost, "billing", "waiting", nil)["id"].(string)
	today := now().UTC().Add(14 * time.Hour)
	last := today.AddDate(0, 0, 7)
	form := i.openAway("bo00", true)
	require.Contains(t, i.submitAway("bo00", form, today, today.AddDate(0, 0, 90)).Errors["field:last_day"], "at most 90 days")
	before := now()
	require.Empty(t, i.submitAway("bo00", form, today, last).Errors)

	days := "through " + last.Format("Monday, 2 January 2006")
	i.awaitDialog("bo00", days)
	i.history.awaitMessage("bo00", days+". Meanwhile, olga decides in your place.")
	i.history.awaitMessage(operator, days+". Meanwhile, you decide in their place.")
	i.eventually(func(c *assert.CollectT) {
		home, _ := i.w.slack.PublishedHome(slackID("bo00"))
		assert.Contains(c, home.Text, days)
	})
	require.Contains(t, i.awaitPage(operator, "/console/in-force", "delegate: olga (entered in Slack)"), last.Format(time.DateOnly)+"T10:00")
	i.awaitTicket(i.id, `"waiting_for":["olga"]`)
	i.awaitPage(operator, "/console/audit?type=absence.entered", "through "+last.Format(time.DateOnly))
	during := now()

	i.comeBack("bo00", false)
	i.awaitMessage(i.w.slack.DM(slackID(operator)), "bo00 came back", 1)
	i.awaitMessage(i.w.slack.DM(slackID("bo00")), "You came back", 1)
	i.awaitMessage(i.team.channel(0), "waiting for @bo00", 1)
	i.enterAbsence("bo00", true) // a second absence adds no event to the ticket
	i.awaitMessage(i.team.channel(0), "waiting for @olga", 1)
	i.comeBack("bo00", true)
	i.awaitMessage(i.team.channel(0), "waiting for @bo00", 1)
	for at, away := range map[time.Time]bool{before: false, during: true, now(): false} {
		out, code := i.cli("policy", "approvers", "--at", at.UTC().Format(time.RFC3339Nano))
		require.Zero(t, code, out)
		screen{t, "policy approvers", out}.saysIf(away, "in place of bo00, who was away")
	}
}

func TestE2EAbsenceIsSavedOnceIfSlackIsSlowOrFails(t *testing.T) {
	t.Parallel()
	i := newIncidentWorld(t)
	i.reconfigure(i.config + "delegates: {bo00: olga}\n")
	today := now().UTC()
	for n, fault := range []emulator.Fault{
		{Method: "users.info", Kind: emulator.Slow, DelayMS: 4000, Times: 2},
		{Method: "users.info", Kind: emulator.RateLimited, RetryAfter: 1},
		{Method: "users.info", Kind: emulator.ErrorReply},
	} {
		form := i.openAway("bo00", false)
		last := today.AddDate(0, 0, n+1)
		i.w.slack.AddFault(fault)
		require.Empty(t, i.submitAway("bo00", form, today, last).Errors)

		days := "through " + last.Format("Monday, 2 January 2006")
		for _, person := range []string{operator, "bo00"} {
			i.history.awaitMessage(person, days)
		}
		i.awaitMessage(i.w.slack.DM(slackID(operator)), days, 1)
	}
}

func TestE2EOtherProcessReadsAnAbsenceBeforeEachVote(t *testing.T) {
	t.Parallel()
	i := newIncidentWorld(t)
	i.reconfigure(i.config + "delegates: {bo00: olga}\n")
	for n := range 3 {
		i.url = i.second
		ticket := i.submit(keyOf(i.team.caller()), http.MethodPost, "billing", fmt.Sprint(n), nil)
		i.id, i.digest = ticket["id"].(string), ticket["digest"].(string)
		vote := fields{"verdict": "approve", "digest": i.digest}

		i.enterAbsence("bo00", false) // Slack talks only to the first process
		status, body := i.request("bo00", http.MethodPost, i.ticketPath("decisions"), vote, nil)
		require.Equal(t, http.StatusForbidden, status, body)
		require.Contains(t, body, "marked as away")

		i.comeBack("bo00", false)
		status, body = i.request(operator, http.MethodPost, i.ticketPath("decisions"), vote, nil)
		require.Equal(t, http.StatusForbidden, status, body)
		require.Contains(t, body, "You decide for bo00 only while they are away")
		i.approve(ticket)
	}
}

func TestE2EOnePersonHasOneHistory(t *testing.T) {
	t.Parallel()
	i := newIncidentWorld(t)
	una, vic := i.team.crew()[0], i.team.crew()[1]
	i.w.slack.UpdateUser(slackID(una), func(u *emulator.User) { u.RealName = "Una O'Hara" })
	i.w.setMembers(i.team.crewID(), una, vic)
	base := strings.Replace(i.config, "from: [bo00]", "from: [crew]", 1) + "groups: [{name: crew, slack_usergroup: " + i.team.crewID() + ", enroll: true}]\n"
	approve := func(n int) {
		i.name = fmt.Sprint(canary, "/", n)
		i.eventually(func(c *assert.CollectT) { // the service first reads the user group
			var got ticket
			call := fields{"upstream": "billing", "method": "POST", "path": "/" + i.name}
			status, body := i.request(i.team.caller(), http.MethodPost, "/v1/tickets", call, &got)
			assert.Equal(c, http.StatusAccepted, status, body)
			i.id = got.ID
		})
		i.click(action{person: una, button: "cs.approve"})
		i.awaitTicket(i.id, `"state":"succeeded"`)
	}
	rows := func(person string) int {
		out, code := i.cli("tickets", "--csv", "--person", person)
		require.Zero(t, code, out)
		return strings.Count(out, "tkt_")
	}
	check := func(shown string) {
		for _, name := range []string{"holiday", "Una O’Hara", una + "@example.com", slackID(una), "slack:" + slackID(una)} {
			require.Equal(t, 3, rows(name), name)
			out, _ := i.cli("audit", "query", "--person", name, "--type", "ticket.decided")
			require.Equal(t, 3, strings.Count(out, "tkt_"), name)
		}
		require.Equal(t, []string{shown + " 3"}, i.column(`SELECT audit.person(person) || ' ' || count(*) FROM audit.decisions WHERE ticket <= $1 GROUP BY audit.person(person)`))
	}
	list := func(entry string) { i.reconfigure(base + "---\npeople: [{name: holiday, " + entry + "}]\n") }

	i.reconfigure(base)
	approve(1)
	approve(2)
	list("slack: " + slackID(una) + ", email: " + una + "@example.com")
	i.awaitNamed(una, "holiday")
	approve(3)
	check("holiday")

	i.reconfigure(base)
	i.awaitNamed(una, "")
	check("Una O'Hara (slack:" + slackID(una) + ")")
	figures := i.awaitPage(operator, "/console/figures", "Una O'Hara (Slack) 3")
	require.NotContains(t, pageText(figures), "holiday")
	out, code := i.cli("tickets", "--csv", "--person", "holliday")
	require.Zero(t, code)
	require.Contains(t, out, "No tickets match. Check the spelling")

	// The name passes to a person without Slack, and then to another account.
	for _, entry := range []string{"email: new@example.com", "slack: " + slackID(vic)} {
		list(entry)
		if strings.HasPrefix(entry, "slack") {
			i.awaitNamed(vic, "holiday")
		}
		i.reconfigure(base)
		i.awaitNamed(vic, "")
		require.Equal(t, []int{1, 2, 0}, []int{rows("holiday"), rows(slackID(una)), rows(slackID(vic))}, entry)
		require.True(t, slices.Contains(i.column(`SELECT audit.person(person) FROM audit.decisions WHERE ticket <= $1`), "holiday"), entry)
	}
}
