package gate

import (
	"cmp"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/db/tickets"
	"countersign/internal/call/callcheck"
	"countersign/internal/call/repeat"
	"countersign/internal/call/request"
	"countersign/policy"
)

// The store decides with [repeat.Decide] whether a request joins an earlier ticket. This file describes the request for
// that decision.

// joinOf says which earlier tickets a request may join. It returns nil if it can join none.
func joinOf(c *Client, r SubmitParams) *tickets.Join {
	if !r.Held && !r.keylessWrite() { // its client has a key or a ticket to go by
		return nil
	}
	submit, key := r.Submit, ""
	if submit.Key.Route != unkeyedRoute {
		key = submit.Key.Key
	}
	waiting := &repeat.Request{
		Effect: r.Effect, Async: !r.Held, Tool: r.Tool, Retry: r.Retry, MayRead: c.APIKey.May(policy.ScopeRead),
		Denied:       submit.Plan.Action == approvals.ActionDeny && len(submit.Candidates) == 0,
		MayIgnoreKey: cmp.Or(r.Upstream.Preset, "generic") == "generic" && !r.Upstream.Idempotent,
	}
	// An allowed read does no harm if it is repeated, and its client wants a fresh response.
	allowedRead := waiting.Effect == repeat.Reads && submit.Plan.Action == approvals.ActionAllow
	onlyByKey := waiting.Denied || allowedRead
	if onlyByKey && key == "" {
		return nil
	}
	waiting.Identity = repeat.Identify(submit.Submission, r.Upstream.Preset)
	waiting.OtherDigests = waiting.Aliases(submit.Submission, c.Run, r.FormerHeaders)
	if submit.Plan.InRun != nil {
		waiting.CoveredSince = c.Run.ExecutionStartedAt
	}
	waiting.Key = repeat.KeyOfClient(key, r.UserAgent, waiting.Identity)
	_, waiting.ForwardsKey = submit.Submission.Call.OwnKey(r.Upstream.KeyHeader)
	join := &tickets.Join{Mode: tickets.JoinUncollected, Request: waiting.Digest, Keyed: key != "", Waiting: waiting}
	if onlyByKey || waiting.Key == repeat.ChosenKey {
		join.Mode = tickets.JoinByKey
	}
	return join
}

// effectOf classifies a request's call.
func effectOf(c *Client, r SubmitParams) repeat.Effect {
	if r.Upstream.Protocol == policy.ProtocolMCP {
		return r.Effect
	}
	call := r.Submit.Submission.Call
	effect := repeat.EffectOf(call)
	if effect == repeat.Reads || c.Config.Reads(call) || isGraphQLQuery(call) {
		return repeat.Reads
	}
	return effect
}

// isGraphQLQuery needs no preset, because it decides only what a repeat gets, and never what a rule allows.
func isGraphQLQuery(call approvals.Call) bool {
	return strings.Contains(call.Path, "graphql") && request.Read(call).GraphQL().Operation.Text() == "query"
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

// MayBeRetry reports whether the request has got its ticket only to be told that the same write was just sent.
func (r *Request) MayBeRetry() bool { return r.waiter.Caveat == repeat.MayBeRetry }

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
	delayed := len(t.Decisions) > 0 || r.arrivedLate
	return !repeat.SendsAgain(*join.Waiting, repeat.Earlier{State: t.State, Status: t.Result.Status, Delayed: delayed})
}
