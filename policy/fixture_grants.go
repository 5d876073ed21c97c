package policy

import (
	"countersign/policy/fixtures"
	"countersign/policy/phrase"
)

// submitSimilar submits the later calls of a case, after its decisions.
func (c *Config) submitSimilar(o *fixtures.Outcome, one fixtures.Case) {
	for _, call := range one.Similar {
		caller, known := c.Caller(call.Caller)
		if !known {
			o.ReportUnknown("similar.call.caller", call.Caller, phrase.SortedKeys(c.callers), call.Line)
		}
		person, known := c.AssumeRequester(caller, call.OnBehalfOf)
		if !known {
			o.ReportUnknown("similar.call.on_behalf_of", call.OnBehalfOf, phrase.SortedKeys(o.People), call.Line)
		}
		c.checkCaseUpstream(o, call.Case)
		plan := c.Plan(caller, person, call.Call, call.At)
		if why := c.refusal(call.Call); why != "" {
			plan = c.refusedPlan(why)
		}
		o.SubmitSimilar(call, person, plan)
	}
}
