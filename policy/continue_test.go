package policy_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/policy"
)

const (
	frozen    = `match: {reads: false, when: 'now >= timestamp("2020-01-01T00:00:00Z")'}`
	needsDee  = "stages: [{name: duty, need: [{from: [dee], approvals: 1}]}]"
	allowRest = "{name: rest, match: {}, action: allow}"
)

func TestAFreezeWithContinueOnlyAdds(t *testing.T) {
	t.Parallel()
	c := doubtful(t, "generic", "keys, users",
		"{name: emergency, continue: true, "+frozen+", "+needsDee+"}",
		"{name: never, match: {path: /never}, action: deny}",
		"{name: keys, match: {path: /keys}, "+needsTwo+"}",
		"{name: users, match: {path: /users}, redact: [body.password], summary: {title: Add a user}, "+withGrants+needsOne+"}",
		"{name: few, match: {path: /few}, redact: [body.pin], action: allow, budget: {calls: 5, per: 1h}}",
		"{name: notes, match: {path: /few}, action: allow}")
	require.Empty(t, c.Warnings())
	require.Equal(t, "never", explainWire(c, "POST /never").Plan.Rule)
	require.Equal(t, "no rule matches this call", explainWire(c, "POST /other").Plan.Reason)
	keys := explainWire(c, "POST /keys")
	require.Equal(t, []string{"two", "emergency: duty"}, stageNames(keys.Plan))
	require.Empty(t, keys.Runs)
	require.Equal(t, []string{"two"}, stageNames(explainWire(c, "GET /keys").Plan))

	users := explainWire(c, "POST /users")
	require.Equal(t, []any{"users", []string{"body.password"}, "Add a user"}, []any{users.Plan.Rule, users.Plan.Redact, users.Summary.Title})
	require.Nil(t, users.Plan.Grants)

	few := explainWire(c, "POST /few")
	require.Equal(t, []any{"emergency", approvals.ActionApprove}, []any{few.Plan.Rule, few.Plan.Action})
	require.Equal(t, `Rule "emergency" was added: it matches, and adds to the rule that decides. Rule "notes" alone would allow the call.`, few.Plan.Reason)
	require.Equal(t, policy.Step{Rule: "notes", Matched: true, Why: "it is the first rule without continue that matches"}, few.Steps[len(few.Steps)-1])
	bot, _ := c.Caller("bot")
	require.Equal(t, []string{"body.pin"}, c.WithRedactions(few.Plan, bot, wire("POST /few")).Redact)
}

func TestAFreezeShortensOnlyTheTimesThatItStates(t *testing.T) {
	t.Parallel()
	for stated, want := range map[string][4]time.Duration{
		"":                     {120 * time.Hour, 4 * time.Hour, 24 * time.Hour, time.Hour},
		"expires_in: 24h, ":    {24 * time.Hour, 4 * time.Hour, 24 * time.Hour, time.Hour},
		"execute_within: 2h, ": {120 * time.Hour, 2 * time.Hour, 24 * time.Hour, 2 * time.Hour},
	} {
		c := doubtful(t, "generic", "keys",
			"{name: emergency, continue: true, reason: the books are closed., "+stated+frozen+", "+needsDee+"}",
			"{name: keys, match: {path: /keys}, expires_in: 5d, execute_within: 4h, "+needsTwo+"}",
			"{name: rest, match: {}, action: allow, execute_within: 1h}")
		asks, allows := explainWire(c, "POST /keys").Plan, explainWire(c, "POST /other").Plan
		require.Equal(t, want, [4]time.Duration{asks.ExpiresIn, asks.ExecuteWithin, allows.ExpiresIn, allows.ExecuteWithin}, stated)
		require.Equal(t, `Rule "emergency" was added: the books are closed.`, asks.Reason)
	}
}

func TestACallCanBeScheduledIntoAndOutOfAFreeze(t *testing.T) {
	t.Parallel()
	begins, ends := noon.Add(time.Hour), noon.Add(3*time.Hour)
	when := fmt.Sprintf(`match: {when: 'now >= timestamp("%s") && now < timestamp("%s")'}`, begins.Format(time.RFC3339), ends.Format(time.RFC3339))
	c := doubtful(t, "generic", "", "{name: emergency, continue: true, "+when+", "+needsDee+"}", "{name: keys, match: {}, "+needsTwo+"}")
	bot, _ := c.Caller("bot")
	for _, times := range [][2]time.Time{{noon, begins}, {begins, ends}} {
		require.Equal(t, []string{"two", "emergency: duty"}, stageNames(c.PlanAt(bot, "", wire("POST /keys"), times[0], times[1])))
		require.Equal(t, []string{"two", "emergency: duty"}, stageNames(c.ExplainSubmit(bot, "", wire("POST /keys"), times[0], times[1]).Plan))
	}
	require.Equal(t, []string{"two"}, stageNames(c.PlanAt(bot, "", wire("POST /keys"), noon, ends)))
}

func TestAFreezeFromAReloadDoesNotExpireATicketThatWaits(t *testing.T) {
	t.Parallel()
	c := doubtful(t, "generic", "", "{name: emergency, continue: true, expires_in: 1m, execute_within: 1m, match: {}, "+needsDee+"}",
		"{name: keys, match: {}, expires_in: 5d, "+needsTwo+"}")
	ticket := approvals.Ticket{Caller: "bot", Call: wire("POST /keys"), CreatedAt: noon}
	due := c.AtSend(ticket, noon.Add(time.Hour))
	require.Equal(t, []time.Duration{120 * time.Hour, 15 * time.Minute}, []time.Duration{due.ExpiresIn, due.ExecuteWithin})
	ticket.Plan.Round = 1 // the freeze's approvers were asked
	due = c.AtSend(ticket, noon.Add(time.Hour))
	require.Equal(t, []time.Duration{120 * time.Hour, time.Minute}, []time.Duration{due.ExpiresIn, due.ExecuteWithin})
}

func TestARuleWithoutStagesAddsToAWholeUpstream(t *testing.T) {
	t.Parallel()
	c := doubtful(t, "generic", "users",
		"{name: all, continue: true, match: {upstream: billing}, redact: [query.token], justification: required}",
		"{name: reads, match: {methods: [GET]}, action: allow, record: access, execute_within: 2h}",
		"{name: few, match: {path: /few}, action: allow, budget: {calls: 5, per: 1h}}",
		"{name: users, match: {path: /users}, batch: true, "+withGrants+needsOne+"}")
	for call, rule := range map[string]string{"GET /a": "reads", "POST /few": "few", "POST /users": "users"} {
		p := explainWire(c, call).Plan
		require.Equal(t, []any{rule, "", []string{"query.token"}}, []any{p.Rule, p.Reason, p.Redact})
		require.Equal(t, `rule "all" requires a justification`, c.Justify(c.InRun(p, "bot", approvals.RunRef{Name: "job"}), "").Refusal)
	}
	read, users := explainWire(c, "GET /a"), explainWire(c, "POST /users")
	require.Equal(t, []any{policy.RecordAccess, 2 * time.Hour}, []any{read.Record, read.Plan.ExecuteWithin})
	require.Equal(t, []string{"job"}, users.Runs)
	require.NotNil(t, users.Plan.Grants)
	require.True(t, c.Batches(approvals.Ticket{Plan: users.Plan}))
	require.Equal(t, approvals.ActionDeny, explainWire(c, "POST /other").Plan.Action)
}

func TestARuleWithContinueFailsClosedAndSeesOtherSpellings(t *testing.T) {
	t.Parallel()
	c := doubtful(t, "generic", "", `{name: big, continue: true, match: {path: /pay, when: "body.amount > 5"}, `+needsOne+"}", allowRest)
	for _, path := range []string{"/pay", "/Pay", "/pay/", "/pay.json", "/pay;a"} {
		require.Equal(t, approvals.ActionApprove, explainWire(c, "POST "+path+jsonBody+`{"amount":6}`).Plan.Action, path)
		require.Equal(t, approvals.ActionAllow, explainWire(c, "POST "+path+jsonBody+`{"amount":5}`).Plan.Action, path)
		require.Contains(t, explainWire(c, "POST "+path+jsonBody+`{"amount":null}`).Plan.Reason, "body.amount: it is null", path)
	}
}

func TestARuleWithContinueCannotDecideOrDescribe(t *testing.T) {
	t.Parallel()
	for settings, want := range map[string]string{
		"action: allow":                        "cannot have action",
		"action: deny":                         "cannot have action",
		"summary: {title: a}, " + needsOne:     "cannot have summary",
		"preview: {path: /a}, " + needsOne:     "cannot have preview",
		"batch: true, " + needsOne:             "cannot have batch",
		"success: [200], " + needsOne:          "cannot have success",
		"budget: {calls: 1, per: 1h}":          "cannot have budget",
		"redact: [body.a], expires_in: 1h":     "expires_in applies only to rules with stages",
		"redact: [body.a], assurance: passkey": "assurance applies only to rules with stages",
		"sensitive: false":                     "the rule adds nothing",
	} {
		text := sections(map[string]string{"rules": "rules:\n  - {name: a, match: {}, continue: true, " + settings + "}\n  - " + allowRest + "\n"})
		require.ErrorContains(t, problems(t, strings.ReplaceAll(text, "[team]", "[bo]")), want)
	}
	const hide = "{name: hide, match: {}, continue: true, redact: [body.a]}"
	require.ErrorContains(t, problems(t, sections(map[string]string{"rules": "rules:\n  - " + allowRest + "\n  - " + hide + "\n"})), "put it before")
	require.ErrorContains(t, doubtful(t, "generic", "", "{name: a, match: {path: /a}, action: deny}", hide).Warnings(), "adds to no rule")
	require.ErrorContains(t, problems(t, sections(ruledSections([]string{"{name: a, match: {path: /a}, action: allow}", hide}))), "adds to no rule")
}

func TestARuleThatAsksByTheTimeWarnsOfTheGuardsThatItSkips(t *testing.T) {
	t.Parallel()
	for later, want := range map[string]string{
		"match: {path: /a}, action: deny":                           "denies them",
		"match: {path: /a}, redact: [body.pin], action: allow":      "redacts body.pin",
		"match: {path: /a}, assurance: passkey, " + needsOne:        "needs a passkey",
		"match: {path: /a}, redact: [body.user.ssn], " + needsTwo:   "",
		"match: {reads: true}, action: deny":                        "",
		"match: {methods: [GET]}, redact: [query.a], action: allow": "",
	} {
		warnings := doubtful(t, "generic", "", "{name: night, "+frozen+", redact: [body.user], "+needsOne+"}", "{name: later, "+later+"}").Warnings()
		if want == "" {
			require.Empty(t, warnings, later)
			continue
		}
		require.ErrorContains(t, warnings, want)
		require.ErrorContains(t, warnings, "continue: true")
	}
	byDay := doubtful(t, "generic", "", "{name: day, match: {path: /a, when: 'now.getHours() < 18'}, "+needsOne+"}",
		"{name: night, match: {path: /a}, "+needsTwo+"}", "{name: rest, match: {}, action: deny}")
	require.Empty(t, byDay.Warnings(), "no call of the first rule could reach the denial")
	require.Equal(t, []string{"one"}, stageNames(explainWire(byDay, "POST /a").Plan))
}

func TestEachRuleKeepsItsChannels(t *testing.T) {
	t.Parallel()
	rule := func(name, more, channel string) string {
		notify := ""
		if channel != "" {
			notify = ", notify: {email: false, channel: '" + channel + "'}"
		}
		return "{name: " + name + ", match: {}, " + more + "break_glass: {from: [dee], announce: '#" + name + "'}, " +
			"stages: [{name: one, need: [{from: [team], approvals: 1}]" + notify + "}]}"
	}
	for _, c := range []struct{ added, exact, want string }{
		{"#private", "", "#private"}, {"", "#private", "#private"}, {"#x", "#x", "#x"}, {"#x", "#y", "#y #x"},
	} {
		p := explainWire(doubtful(t, "generic", "", rule("a", "continue: true, ", c.added), rule("b", "", c.exact)), "POST /a").Plan
		var channels []string
		for _, s := range p.Stages {
			channels = append(channels, s.Channel)
		}
		require.Equal(t, c.want, strings.Join(channels, " "))
		require.Equal(t, []string{"#b", "#a"}, p.BreakGlass.Channels())
	}
}

func TestAPersonVotesInEachRuleIfThereAreTooFewPeople(t *testing.T) {
	t.Parallel()
	c := doubtful(t, "generic", "",
		"{name: twice, match: {}, continue: true, distinct: stage, stages: [{name: a, need: [{from: [bo, dee], approvals: 2}]}, {name: b, need: [{from: [dee], approvals: 1}]}]}",
		"{name: once, match: {}, stages: [{name: a, need: [{from: [bo, chen], approvals: 1}]}, {name: b, need: [{from: [bo, chen], approvals: 1}]}]}")
	dir, call := c.Directory().At(noon), wire("POST /a")
	accepted, err := approvals.Accept(approvals.Submission{ID: approvals.TicketID([16]byte{1}), Caller: "bot", Call: call}, explainWire(c, "POST /a").Plan, dir)
	require.NoError(t, err)
	ticket := accepted.Open(noon).Ticket
	for i, person := range []string{"bo", "chen", "bo", "dee", "dee"} {
		if i == 1 {
			require.Equal(t, []string{"chen"}, ticket.WaitingFor(dir), "the rule counts bo once")
		}
		actor := approvals.Actor{Kind: approvals.ActorPerson, Name: person, Via: "api"}
		tr, err := ticket.Decide(actor, approvals.Decision{Person: person, Verdict: approvals.Approve, Stage: ticket.Stage, Digest: ticket.Digest}, dir, noon)
		require.NoError(t, err, "vote %d", i)
		ticket = tr.Ticket
	}
	require.Equal(t, approvals.Approved, ticket.State)
	_, err = ticket.Claim("worker", dir, c.Today(ticket), noon)
	require.NoError(t, err)
}

func TestACallThatPassesABudgetKeepsItsRestrictions(t *testing.T) {
	t.Parallel()
	rules := []string{
		"{name: small, match: {path: /a, when: 'body.n < 5'}, action: allow, budget: {calls: 5, per: 1h}, sensitive: true, justification: required}",
		"{name: big, match: {path: /a}, " + needsOne + "}",
	}
	freeze := doubtful(t, "generic", "", append([]string{"{name: emergency, continue: true, " + frozen + ", " + needsDee + "}"}, rules...)...)
	usedUp, err := doubtful(t, "generic", "", rules...).WithBudgetsUsed(map[string]string{"small": "5"})
	require.NoError(t, err)
	for _, c := range []*policy.Config{freeze, usedUp} {
		e := explainWire(c, "POST /a"+jsonBody+`{"n":1}`)
		require.Equal(t, []any{"big", true}, []any{e.Plan.Rule, e.Plan.Sensitive})
		require.Equal(t, `rule "small" requires a justification`, c.Justify(e.Plan, "").Refusal)
		require.Contains(t, e.Steps[len(e.Steps)-2].Why, "its restrictions apply")
		require.False(t, explainWire(c, "POST /a"+jsonBody+`{"n":9}`).Plan.Sensitive)
	}
}

func TestAStageThatIsLeftOutKeepsItsReminders(t *testing.T) {
	t.Parallel()
	c := doubtful(t, "generic", "",
		"{name: emergency, continue: true, "+frozen+", stages: [{name: duty, need: [{from: [dee], approvals: 1}], remind: {every: 1h}}]}",
		"{name: usual, match: {}, "+needsDee+"}")
	stages := explainWire(c, "POST /a").Plan.Stages
	require.Len(t, stages, 1)
	require.Equal(t, time.Hour, stages[0].RemindEvery)
}
