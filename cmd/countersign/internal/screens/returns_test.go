package screens

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/slack/emulator"
)

// absence is a way in which an approval stops counting, until its cause is undone.
type absence string

const (
	delegateChanges absence = "the manager gets another delegate"
	delegateLeaves  absence = "the delegate is deactivated"
	managerChanges  absence = "the requester gets another manager"
	approverLeaves  absence = "an approver leaves the group"
	memberLeaves    absence = "an approver leaves the user group"
)

var absences = []absence{delegateChanges, delegateLeaves, managerChanges, approverLeaves, memberLeaves}

// comeback is when an approval counts again.
type comeback string

const (
	soon           comeback = "an approval returns within a minute"
	tooLate        comeback = "an approval returns after a minute, and would complete the ticket"
	beforeApproval comeback = "an approval returns after a minute, before a further one"
)

var comebacks = []comeback{tooLate, soon, beforeApproval}

const withdrawAndAsk = "withdraw the request and ask again"

// The teams cover each absence with each comeback. They wait out their minute together.
func TestE2EScreensAgreeWhenPeopleLeaveAndReturn(t *testing.T) {
	t.Parallel()
	seed := number(t, "SEED", os.Getenv("SEED"), "1")
	w := newWorld(t)
	var playing sync.WaitGroup
	for n, team := range w.teams { //nolint:paralleltest // -parallel must not limit how many wait together
		playing.Go(func() {
			how, when := absences[n%len(absences)], comebacks[n%len(comebacks)]
			t.Run(fmt.Sprint(how, "/", when), func(t *testing.T) {
				random := rand.New(rand.NewPCG(uint64(seed), uint64(n))) //nolint:gosec // histories must be repeatable
				newHistory(t, w, team, n*len(endings), random).playReturn(how, when)
			})
			if when == soon && n < 2*len(comebacks) { // these teams are done early
				t.Run("holidays from both sources, listing and unlisting", func(t *testing.T) {
					random := rand.New(rand.NewPCG(uint64(seed), uint64(n))) //nolint:gosec // histories must be repeatable
					newHistory(t, w, team, (n+teamCount)*len(endings), random).playHolidays()
				})
			}
		})
	}
	playing.Wait()
}

// playReturn plays a ticket whose first stage loses an approval, and gets it back.
func (h *history) playReturn(how absence, when comeback) {
	defer h.logSlackState()
	person := h.submitAndPassFirstStage(how)
	h.disturbSlack()
	h.setAbsent(how, person, true)
	h.votes[0].lapsed = true
	h.catchUp()
	lapsedBy := now()
	if when != beforeApproval {
		for h.stage == 1 {
			h.approve()
			h.catchUp()
		}
	}
	if when != soon {
		if h.managed() {
			h.checkAdviceToAskAgain(how)
		}
		<-time.NewTimer(lapsedBy.Add(61 * time.Second).Sub(now())).C
	}

	h.setAbsent(how, person, false)
	h.votes[0].lapsed = false
	if when == beforeApproval {
		h.approveFully()
	}
	h.stage = 1
	h.eventually(func(c *assert.CollectT) {
		h.state = h.ticket().State
		assert.Contains(c, []string{"succeeded", "cancelled"}, h.state)
	})
	h.approved = h.state == "succeeded"
	const lapseLasted = `SELECT (max(at) - min(at) > interval '1 minute')::text FROM audit_events WHERE ticket_id = $1 AND type LIKE 'ticket.approval\_%'`
	givenUp := when != beforeApproval && h.column(lapseLasted)[0] == "true" // a busy machine can be late too
	require.Equal(h.t, !givenUp, h.approved, "whether the call was sent")
	if givenUp {
		h.reason = h.ticket().Error.Detail
		require.Contains(h.t, h.reason, "ask again")
	}
	h.catchUp()
	h.checkScreens()
}

// submitAndPassFirstStage returns the first approver.
func (h *history) submitAndPassFirstStage(how absence) string {
	first := &stage{name: "finance", need: 1 + h.random.IntN(2), members: h.team.approvers(0)}
	switch how {
	case approverLeaves:
	case memberLeaves:
		first.enrolled, first.members = true, h.team.crew()
	case delegateChanges, delegateLeaves, managerChanges:
		first.managed, first.need, first.members = true, 1, []string{h.team.manager(0)}
		h.onBehalf = false
	}
	h.stages = []*stage{first, {name: "security", need: 1 + h.random.IntN(2), members: h.team.approvers(1)}}
	h.escalates = false
	h.configure()
	h.resetStaff()
	h.submit()
	if how == delegateChanges || how == delegateLeaves {
		first.members = []string{h.team.approvers(0)[2]}
		h.setDelegate(first.members[0])
		h.eventually(func(c *assert.CollectT) {
			assert.Contains(c, h.column(`SELECT type FROM audit_events WHERE ticket_id = $1`), "ticket.delegated")
		})
	}
	for h.catchUp(); h.stage == 0; h.catchUp() {
		h.approve()
	}
	return h.votes[0].person
}

// setDelegate makes the requester's manager absent, or present if delegate is "".
func (h *history) setDelegate(delegate string) {
	h.w.mu.Lock()
	h.team.delegate = delegate
	h.w.mu.Unlock()
	h.configure()
}

// setAbsent takes a person's approval away, or gives it back.
func (h *history) setAbsent(how absence, person string, absent bool) {
	h.note(string(how), person, absent)
	first := h.stages[0]
	first.members = slices.DeleteFunc(first.members, func(name string) bool { return name == person })
	department, delegate := 1, h.team.approvers(0)[3]
	if !absent {
		first.members = append(first.members, person)
		department, delegate = 0, pick(h, "", person)
	}
	switch how {
	case delegateChanges:
		h.setDelegate(delegate)
	case delegateLeaves:
		h.awaitPostsTo(person)
		h.w.slack.UpdateUser(slackID(person), func(u *emulator.User) { u.Deleted = absent })
		require.NoError(h.t, h.w.slack.WaitEvents(h.t.Context())) // the emulator delivers all teams' events one at a time
	case managerChanges:
		h.w.setMembers(h.team.department(1 - department))
		h.w.setMembers(h.team.department(department), h.team.colleague())
	case approverLeaves:
		h.configure()
	case memberLeaves:
		h.w.setMembers(h.team.crewID(), first.members...)
	}
}

// awaitPostsTo waits until Slack has confirmed or refused each post to a person. Once their account is deactivated, Slack
// does not reveal a card whose response was lost.
func (h *history) awaitPostsTo(person string) {
	h.eventually(func(c *assert.CollectT) {
		assert.NotContains(c, h.column(`SELECT destination FROM slack_outbox WHERE ticket_id = $1 AND done_at IS NULL`), slackID(person))
	})
}

// checkAdviceToAskAgain checks what people read when no one can replace the lapsed approval.
func (h *history) checkAdviceToAskAgain(how absence) {
	h.eventually(func(c *assert.CollectT) {
		for _, channel := range []string{h.team.channel(0), h.team.channel(1), h.w.slack.DM(slackID(h.team.colleague()))} {
			messages := h.messagesIn(channel)
			require.NotEmpty(c, messages, channel)
			screen{c, "the first message in " + channel, messages[0].Text}.says(withdrawAndAsk)
		}
	})
	_, page := h.openPage(operator)
	screen{h.t, "the console", pageText(page)}.says(withdrawAndAsk)
	screen{h.t, "the command line", h.run(h.team.caller(), "tickets", h.id)}.says(withdrawAndAsk)
	for _, person := range []string{h.team.manager(0), h.team.approvers(0)[3]} {
		h.approveInVain(person)
		h.click(action{person: person, button: "cs.approve"})
		h.eventually(func(c *assert.CollectT) {
			s := screen{c, "the refusal of " + person, fmt.Sprint(h.w.slack.Ephemerals(slackID(person)))}
			s.says(withdrawAndAsk)
			s.saysIf(how == managerChanges && person == h.team.manager(0), "you have already decided")
		})
	}
	_, refusal := h.request(h.team.owner(), http.MethodPost, h.ticketPath("decisions"), fields{"verdict": "approve", "digest": h.digest}, nil)
	screen{h.t, "the API's refusal", refusal}.says(withdrawAndAsk)
}

func TestE2EBreakGlassIsCheckedAgainstTodaysRules(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	h := newHistory(t, w, w.teams[0], 0, rand.New(rand.NewPCG(1, 1))) //nolint:gosec // histories must be repeatable
	h.stages, h.escalates = []*stage{{name: "finance", need: 1, members: h.team.approvers(0)}}, false
	h.configure()
	h.submit()
	const permission = "break_glass: {from: [oncall]}"
	for _, today := range []struct{ rule, says string }{
		{"  - {name: closed, match: {caller: " + h.team.caller() + "}, action: deny, reason: no refunds}\n", "no refunds"},
		{strings.Replace(h.rule(), permission, "", 1), "does not let you"},
		{strings.Replace(h.rule(), permission, "break_glass: {from: [lee]}", 1), "does not let you"},
	} {
		w.reconfigure(t, h.team, h.team.groups, today.rule)
		status, body := h.request(operator, http.MethodPost, h.ticketPath("decisions"), fields{"verdict": "break_glass", "digest": h.digest, "comment": "urgent"}, nil)
		require.GreaterOrEqual(t, status, http.StatusBadRequest, body)
		require.Contains(t, body, today.says)
	}
	h.approve() // once is enough
	h.awaitOutcome()
	h.catchUp()
	h.checkScreens() // none announces a bypass
}
