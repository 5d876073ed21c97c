package screens

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/slack/emulator"
)

// ending is how a history ends.
type ending string

const (
	succeeds          ending = "the upstream accepts the call"
	fails             ending = "the upstream rejects the call"
	staysInDoubt      ending = "the upstream carries out the call, and answers 502"
	foundToTakeEffect ending = "an operator finds that a call with a 502 took effect"
	staysUnknown      ending = "the response is lost"
	resolvedAsSuccess ending = "a lost response is resolved as succeeded"
	resolvedAsFailure ending = "a lost response is resolved as failed"
	unreachable       ending = "the upstream refuses connections"
	bypassed          ending = "the glass is broken"
	denied            ending = "an approver denies the call"
	expires           ending = "the request expires"
	withdrawn         ending = "the open request is withdrawn"
	stopped           ending = "the approved call is stopped"
	reopened          ending = "an approver of a scheduled call leaves"
)

var endings = []ending{
	succeeds, fails, staysUnknown, resolvedAsSuccess, resolvedAsFailure, unreachable, bypassed, denied, expires, withdrawn, stopped, reopened,
	staysInDoubt, foundToTakeEffect,
}

// A call's body tells the upstream how to respond.
const respondOK, respondError, respondBadGateway, respondNever = "accept", "reject", "bad-gateway", "hang-up"

const (
	maxSteps = 8
	// maxDepartures leaves each stage enough approvers.
	maxDepartures = 2
)

// history is one ticket, from its submit to its end.
type history struct {
	record
	t      *testing.T
	w      *world
	team   *team
	random *rand.Rand
	ending ending
	// name is in the call's path and title. amount is only in its body.
	name, amount string
	// These are options of the rule and the submit.
	summary, direct, mailed, escalates, onBehalf bool
	// deadline is the earliest time at which the request can expire. It is zero if the request has a day.
	deadline   time.Time
	lifetime   time.Duration
	id, digest string
	departures int
	texts      int
	// listed are those of the team's staff whom the history has listed.
	listed []string
	// site is the number of the upstream's address that the call is bound to. rollsOut means that it is new at the submit.
	site     int
	rollsOut bool
	// url is the process that gets the history's requests, if that is not the main one.
	url string
}

func newHistory(t *testing.T, w *world, x *team, n int, random *rand.Rand) *history {
	t.Helper()
	h := &history{
		t: t, w: w, team: x, random: random, ending: endings[n%len(endings)], lifetime: 24 * time.Hour,
		name: fmt.Sprintf("case-%06d", n), amount: fmt.Sprintf("77%06d", n),
	}
	h.summary, h.direct, h.mailed, h.escalates, h.onBehalf = h.chance(2), h.chance(3), h.chance(3), h.chance(3), h.chance(2)
	for i, name := range []string{"finance", "security"}[:1+random.IntN(2)] {
		h.stages = append(h.stages, &stage{name: name, need: 1 + random.IntN(2), members: x.approvers(i)})
	}
	if h.ending == expires {
		h.lifetime, h.escalates = dbtest.Stretch(2*time.Second), false
	}
	h.site, h.rollsOut = x.moves, n%9 == 0 && h.ending != expires && h.ending != unreachable
	h.chooseStaff()
	return h
}

func (h *history) chance(oneIn int) bool { return h.random.IntN(oneIn) == 0 }

func pick[T any](h *history, choices ...T) T { return choices[h.random.IntN(len(choices))] }

// text returns words that occur nowhere else.
func (h *history) text(kind string) string {
	h.texts++
	return fmt.Sprintf("%s-%d-x", kind, h.texts)
}

// note logs a step, so that a failure shows its history.
func (h *history) note(step string, details ...any) {
	h.w.count(step)
	h.t.Log(append([]any{step}, details...)...)
}

func (h *history) play() {
	defer h.logSlackState()
	h.w.list(h.team, nil)
	h.configure()
	h.resetStaff()
	if h.chance(3) {
		h.disturbSlack()
	}
	if h.rollsOut {
		h.submitDuringRollout()
	} else {
		h.submit()
	}
	for range h.random.IntN(maxSteps + 1) {
		pick(h, h.possibleSteps()...)()
		h.catchUp()
	}
	h.finish()
	h.catchUp()

	// The account of a finished ticket must not depend on today's groups and address.
	h.w.move(h.team)
	h.emptyGroups(h.team.crewID(), h.team.department(0))
	h.w.reconfigure(h.t, h.team, h.groups(func(*stage) []string { return successors }), h.rule())
	h.checkScreens()
	if h.ending == resolvedAsSuccess || h.ending == resolvedAsFailure || h.ending == foundToTakeEffect {
		h.resolve()
		h.checkScreens()
	}
}

func (h *history) configure() {
	h.w.reconfigure(h.t, h.team, h.groups(func(s *stage) []string { return s.members }), h.rule())
}

func (h *history) groups(members func(*stage) []string) (text string) {
	for _, s := range h.stages {
		if !s.managed && !s.enrolled {
			text += fmt.Sprintf("  - {name: %s%s, members: [%s]}\n", s.name, h.team.suffix, strings.Join(members(s), ", "))
		}
	}
	return text
}

func (h *history) rule() string {
	text := fmt.Sprintf("  - name: refund%s\n    match: {caller: %s, path: \"/refunds/{name}\"}\n", h.team.suffix, h.team.caller())
	text += fmt.Sprintf("    expires_in: %ds\n    break_glass: {from: [oncall]}\n", h.lifetime/time.Second)
	text += "    redact: [query.token]\n    report: {amount: body.amount, token: query.token}\n"
	if h.ending == unreachable {
		text += "    execute_within: 1s\n"
	}
	if h.summary {
		text += "    summary: {title: 'Refund {{ vars.name }}'}\n"
	}
	text += "    stages:\n"
	for i, s := range h.stages {
		from := s.name + h.team.suffix
		if s.managed {
			from = "requester:manager"
		} else if s.enrolled {
			from = "crew" + h.team.suffix
		}
		text += fmt.Sprintf("      - name: %s\n        need: [{from: [%q], approvals: %d}]\n", s.name, from, s.need)
		text += fmt.Sprintf("        notify: {channel: %s, direct: %t, email: %t}\n", h.team.channel(i), h.direct, h.mailed)
		if h.escalates {
			text += fmt.Sprintf("        escalate: [{after: 1s, to: [%s], mode: add}]\n", h.team.deputy(i))
		}
	}
	return text
}

func (h *history) scheduled() bool { return h.ending == stopped || h.ending == reopened }

func (h *history) losesResponse() bool {
	return h.ending == staysUnknown || h.ending == resolvedAsSuccess || h.ending == resolvedAsFailure
}

func (h *history) answersBadGateway() bool {
	return h.ending == staysInDoubt || h.ending == foundToTakeEffect
}

func (h *history) body() string {
	respond := respondOK
	switch {
	case h.ending == fails:
		respond = respondError
	case h.answersBadGateway():
		respond = respondBadGateway
	case h.losesResponse():
		respond = respondNever
	}
	return fmt.Sprintf(`{"amount":%s,"respond":%q}`, h.amount, respond)
}

func (h *history) submit() {
	request := fields{
		"upstream": h.team.upstream(), "method": "POST", "path": "/refunds/" + h.name, "query": fields{"customer": h.name, "token": secret}, "body": rawJSON(h.body()),
		"callback": fields{"url": h.w.receiver + "/" + h.name},
	}
	if h.ending == unreachable {
		request["upstream"] = "offline"
	}
	if h.onBehalf {
		request["on_behalf_of"] = h.team.owner()
	}
	if h.managed() {
		request["on_behalf_of"] = pick(h, h.team.colleague()+"@example.com", slackID(h.team.colleague()))
	}
	if h.scheduled() {
		request["not_before"] = now().Add(time.Hour).UTC().Format(time.RFC3339)
	}
	if h.ending == expires {
		h.deadline = now().Add(h.lifetime.Truncate(time.Second))
	}
	var got ticket
	status, body := h.request(h.team.caller(), http.MethodPost, "/v1/tickets", request, &got)
	require.Equal(h.t, http.StatusAccepted, status, body)
	h.id, h.digest, h.state = got.ID, got.Digest, "pending"
	h.note("submit", h.id, "\n"+h.rule())
}

// possibleSteps lists what can happen next without ending the ticket.
func (h *history) possibleSteps() []func() {
	steps := []func(){h.disturbSlack, h.approveAsOwner}
	if h.missing() > 1 {
		steps = append(steps, h.approve, h.approve, h.approve)
	}
	if h.state == "pending" {
		steps = append(steps, h.ask, h.ask)
	} else {
		steps = append(steps, h.answer, h.answer)
	}
	if h.state == "needs_info" && len(h.questions) > 1 {
		steps = append(steps, h.answerLate, h.answerLate, h.answerLate)
	}
	racesDeadline := h.ending == expires || h.ending == unreachable
	if h.departures < maxDepartures-1 && !racesDeadline { // the ending may need the last departure
		steps = append(steps, h.leave, h.leave)
	}
	if !racesDeadline {
		steps = append(steps, h.listStaff)
	}
	if h.escalates && h.state == "pending" && h.current().deputy == "" {
		steps = append(steps, h.awaitEscalation)
	}
	return steps
}

func (h *history) finish() {
	h.note(string(h.ending))
	switch h.ending {
	case succeeds, fails, staysInDoubt, foundToTakeEffect, staysUnknown, resolvedAsSuccess, resolvedAsFailure, unreachable:
		h.approveFully()
		h.awaitOutcome()
	case bypassed:
		h.vote(operator, "break_glass")
		h.approved = true
		h.awaitOutcome()
	case denied:
		h.deny()
	case expires:
		h.state = "expired"
	case withdrawn:
		h.cancel(pick(h, h.team.caller(), pick(h, h.requesters()...), pick(h, h.requesters()...), operator))
	case stopped:
		h.approveFully()
		h.stop()
	case reopened:
		h.approveFully()
		h.catchUp()
		h.leave()
		h.catchUp()
		if h.open() && h.chance(2) {
			h.deny()
			return
		}
		h.approveFully()
		h.stop()
	}
}

func (h *history) approveFully() {
	for h.open() {
		h.catchUp()
		h.approve()
	}
}

func (h *history) awaitOutcome() {
	switch {
	case h.ending == unreachable: // it expires instead, if a busy machine makes no attempt in time
		h.eventually(func(c *assert.CollectT) {
			h.state = h.ticket().State
			assert.Contains(c, []string{"failed", "expired"}, h.state)
		})
	case h.ending == fails, h.answersBadGateway():
		h.state = "failed"
	case h.losesResponse():
		h.state = "outcome_unknown"
	default:
		h.state = "succeeded"
	}
}

func (h *history) vote(person, verdict string) bool {
	v := vote{person: person, stored: h.stored(person), verdict: verdict, stage: h.stage}
	a := action{person: person, path: "decisions", form: "decide", fields: fields{"verdict": verdict, "digest": h.digest}}
	if verdict != "approve" {
		v.comment = h.text("comment")
		a.fields["comment"] = v.comment
	}
	if verdict != "break_glass" {
		a.button, a.block, a.text = "cs."+verdict, "reason", v.comment
	}
	if !h.do(verdict, a) {
		return false
	}
	h.votes = append(h.votes, v)
	return true
}

func (h *history) approve() {
	if h.vote(pick(h, h.undecided()...), "approve") {
		h.advance()
	}
}

func (h *history) deny() {
	h.vote(pick(h, h.undecided()...), "deny")
	last := h.votes[len(h.votes)-1]
	h.state, h.endedBy, h.reason = "denied", last.person, last.comment
}

func (h *history) approveAsOwner() { h.approveInVain(h.team.owner()) }

// approveInVain tries an approval that must change nothing.
func (h *history) approveInVain(person string) {
	h.note("refused approval", person)
	status, body := h.request(person, http.MethodPost, h.ticketPath("decisions"), fields{"verdict": "approve", "digest": h.digest}, nil)
	require.GreaterOrEqual(h.t, status, http.StatusBadRequest, body)
}

func (h *history) ask() {
	q := question{person: pick(h, h.undecided()...), text: h.text("question")}
	if h.do("ask", action{
		person: q.person, text: q.text, path: "questions", fields: fields{"question": q.text}, form: "ask", button: "cs.ask", block: "question",
	}) {
		h.state, h.questions = "needs_info", append(h.questions, q)
	}
}

func (h *history) answer() {
	text := h.text("answer")
	if h.do("answer", action{
		person: pick(h, h.team.caller(), pick(h, h.requesters()...), pick(h, h.requesters()...)), text: text,
		path: "answers", fields: fields{"question": len(h.questions), "answer": text}, form: "answer", button: "cs.answer", block: "answer",
	}) {
		h.state, h.questions[len(h.questions)-1].answer = "pending", text
	}
}

// answerLate answers an earlier question while another is open.
func (h *history) answerLate() {
	h.note("late answer")
	status, body := h.request(h.team.caller(), http.MethodPost, h.ticketPath("answers"), fields{"question": len(h.questions) - 1, "answer": "late"}, nil)
	require.Equal(h.t, http.StatusConflict, status, body)
}

// leave takes a person out of their group by a reload or in Slack. It prefers one who has approved.
func (h *history) leave() {
	stage := h.random.IntN(h.reached + 1)
	people := slices.DeleteFunc(h.approvers(stage), func(name string) bool { return name == h.team.deputy(stage) })
	step := "an approval lapses"
	if len(people) == 0 {
		people, step = h.stages[stage].members, "an undecided approver leaves"
	}
	if len(people) == 0 { // the manager has changed already
		return
	}
	person := pick(h, people...)
	h.note(step, person)
	h.departures++
	h.record.leave(stage, person)
	switch s := h.stages[stage]; {
	case s.managed:
		h.changeDepartment()
	case s.enrolled:
		h.w.setMembers(h.team.crewID(), s.members...)
	default:
		h.configure()
	}
}

func (h *history) awaitEscalation() {
	h.note("escalation")
	deputy := h.team.deputy(h.stage)
	h.eventually(func(c *assert.CollectT) { assert.Contains(c, h.ticket().WaitingFor, deputy) })
	h.current().deputy = deputy
}

func (h *history) stop() {
	h.catchUp()
	h.cancel(pick(h, h.team.caller(), pick(h, h.requesters()...), operator, pick(h, h.approvers(h.stage)...)))
}

func (h *history) cancel(by string) {
	reason := h.text("reason")
	a := action{person: by, text: reason, path: "cancel", fields: fields{"reason": reason}, form: "cancel", button: "cs.stop", block: "reason"}
	h.do("cancel", a)
	h.state, h.endedBy, h.reason = "cancelled", by, reason
}

func (h *history) resolve() {
	outcome, reason := "succeeded", h.text("finding")
	if h.ending == resolvedAsFailure {
		outcome = "failed"
	}
	h.do("resolve", action{person: operator, path: "resolve", fields: fields{"outcome": outcome, "reason": reason}, form: "resolve"})
	h.finding, h.evidence = outcome, reason
	if h.ending != foundToTakeEffect {
		h.state, h.endedBy, h.reason, h.resolved = outcome, operator, reason, true
	}
}

// disturbSlack makes the next posts or updates fail, before or after Slack has carried them out.
func (h *history) disturbSlack() {
	fault := emulator.Fault{
		Method: pick(h, "chat.postMessage", "chat.update"), Times: 1 + h.random.IntN(3),
		Kind: pick(h, emulator.CommitThenDrop, emulator.CommitThenDrop, emulator.Drop, emulator.ServerError, emulator.HTML),
	}
	h.note("Slack fault", fault.Method, fault.Kind, fault.Times)
	h.w.slack.AddFault(fault)
}

// overdue reports whether the request may have expired by now.
func (h *history) overdue() bool { return !h.deadline.IsZero() && now().After(h.deadline) }
