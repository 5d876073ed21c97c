package gate

import (
	"slices"

	"countersign/approvals"
	"countersign/db"
	"countersign/internal/call/callcheck"
	"countersign/internal/call/repeat"
	"countersign/policy"
)

// The store decides with [repeat.Decide] whether a request joins an earlier ticket. This file describes the request for
// that decision.

// joinOf says which earlier tickets a held request may join. It returns nil if it can join none.
func joinOf(c *Client, r SubmitParams) *db.Join {
	submit, key := r.Submit, ""
	if submit.Key.Route != unkeyedRoute {
		key = submit.Key.Key
	}
	waiting := &repeat.Request{
		Effect: r.Effect, Hints: &repeat.Hints{ToolReads: r.ToolReads, CallReads: c.Config.Reads}, MayRead: c.APIKey.May(policy.ScopeRead),
		MaySkipCard: AnyPlan(submit, func(p approvals.Plan) bool { return len(p.Stages) == 0 || p.Grants != nil || p.InRun != nil }),
		OnRepeat:    onRepeat(c, r, submit.Plan),
		Denied:      submit.Plan.Action == approvals.ActionDeny && len(submit.Candidates) == 0,
	}
	if call := submit.Submission.Call; r.Upstream.Protocol != policy.ProtocolMCP {
		waiting.Effect = repeat.EffectOf(call)
		if waiting.Effect != repeat.Reads && c.Config.Reads(call) {
			waiting.Effect = repeat.Reads
		}
	}
	// An allowed read does no harm if it is repeated, and its client wants a fresh response.
	allowedRead := waiting.Effect == repeat.Reads && submit.Plan.Action == approvals.ActionAllow
	onlyByKey := waiting.Denied || allowedRead
	if onlyByKey && key == "" {
		return nil
	}
	waiting.Identity = repeat.Identify(submit.Submission, r.Upstream.Preset)
	waiting.Hints.OtherDigests = waiting.Aliases(submit.Submission, c.Run, r.FormerHeaders)
	if submit.Plan.InRun != nil {
		waiting.CoveredSince = c.Run.ExecutionStartedAt
	}
	waiting.Key = repeat.KeyOfClient(key, r.UserAgent, waiting.Identity)
	_, hasOwnKey := submit.Submission.Call.OwnKey(r.Upstream.KeyHeader)
	waiting.ForwardsKey = r.Upstream.Preset != "" && hasOwnKey
	join := &db.Join{Mode: db.JoinUncollected, Request: waiting.Digest, Keyed: key != "", Waiting: waiting}
	if onlyByKey || waiting.Key == repeat.ChosenKey {
		join.Mode = db.JoinByKey
	}
	return join
}

// sameSelectors reports whether two calls select the same account, target, object version and mode.
func sameSelectors(a, b approvals.Call) bool {
	selectors := func(call approvals.Call) []approvals.Header {
		return slices.DeleteFunc(slices.Clone(call.Headers), func(h approvals.Header) bool { return !callcheck.Selector(h.Name) })
	}
	return slices.Equal(selectors(a), selectors(b))
}

// delayed reports whether a repeat can join the ticket although its call has a response.
func (r *Request) delayed() bool { return r.Joined || r.postponed || len(r.Ticket.Decisions) > 0 }

func (r *Request) effect() repeat.Effect {
	if r.submit.Join != nil {
		return r.submit.Join.Waiting.Effect
	}
	return repeat.EffectOf(r.Ticket.Call)
}

// Repeats reports whether the request joined a ticket by being equal to an earlier one, or by its key.
func (r *Request) Repeats() bool { return r.Joined && !r.resumed }

// ReplaysFailure reports whether the request got the failed ticket of an earlier one, and a retry with its key would get
// that ticket again.
func (r *Request) ReplaysFailure() bool {
	t, join := r.Ticket, r.submit.Join
	if !r.Joined || join == nil || !join.Keyed || t.State != approvals.Failed || t.Result == nil {
		return false
	}
	// The store gives a request a failed ticket only if it would do so again.
	delayed := len(t.Decisions) > 0 || r.marked || r.arrivedLate
	return !repeat.SendsAgain(*join.Waiting, repeat.Earlier{State: t.State, Status: t.Result.Status, Delayed: delayed})
}
