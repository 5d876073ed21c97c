package screens

import (
	"fmt"
	"net/http"
	"testing"

	"countersign/test/settle"
)

func TestE2ERequesterKeepsOneOutcomeThroughFindings(t *testing.T) {
	t.Parallel()
	i := newIncidentWorld(t)
	i.id = i.approved("billing", "bounces", fields{"on_behalf_of": i.team.owner()})
	settle.Wait(t, i.w.database)
	dm := i.w.slack.DM(slackID(i.team.owner()))
	i.awaitMessage(dm, "^Succeeded", 1)

	for n, finding := range []struct{ outcome, line string }{{"failed", "No effect"}, {"succeeded", "Succeeded, and took effect"}} {
		reason := fmt.Sprint("by statement ", n)
		i.post(keyOf(operator), "/v1/tickets/"+i.id+"/resolve", fields{"outcome": finding.outcome, "reason": reason, "correct": true})
		i.awaitMessage(dm, "^"+finding.line+".*"+reason, 1)
		i.awaitMessage(dm, `^`+finding.line+`: [^\n]+ · tkt_\S+$`, n+1)
		i.awaitMessage(dm, "Your request, made by", 1)
	}
}

func TestE2ETwoStagesOfABatchShowOneOutcomeInDirectMessages(t *testing.T) {
	t.Parallel()
	i := newIncidentWorld(t)
	const stage = "notify: {direct: true}, need: [{from: [bo00, olga], approvals: 1}]"
	i.edit("rules:\n", "rules:\n  - {name: twice, match: {upstream: billing}, batch: true, stages: [{name: first, "+stage+"}, {name: second, "+stage+"}]}\n")
	var batch []fields
	for n := range 3 {
		batch = append(batch, i.submit(keyOf("bot00"), http.MethodPut, "billing", fmt.Sprint(n), nil))
	}
	settle.Wait(t, i.w.database)
	dm := i.w.slack.DM(slackID(operator))
	for _, person := range []string{"bo00", operator} {
		i.awaitMessage(dm, "Approval needed: 3 calls", 1)
		for _, ticket := range batch {
			i.decideAs(person, ticket, "approve")
		}
		settle.Wait(t, i.w.database)
	}
	i.awaitMessage(dm, `^Stage 1 \(first\) of 3 calls from bot00, approved by bo00[^\n]*$`, 1)
	i.awaitMessage(dm, `\(succeeded\)`, 1)
}
