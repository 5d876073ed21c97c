package execute

import (
	"net/http"
	"slices"

	"countersign/approvals"
	"countersign/db/execution"
	"countersign/internal/incident"
	"countersign/jobs/upstream"
)

// ownRejection reports whether a 401 concerns only this call: it has had one before, and the same credential has worked since.
func (x *Execution) ownRejection(got upstream.Result) bool {
	first := slices.IndexFunc(x.earlier, func(a approvals.Attempt) bool { return a.Status() == http.StatusUnauthorized })
	return got.Status == http.StatusUnauthorized && first >= 0 && x.e.Sender.Accepts(&x.call, x.earlier[first].EndedAt)
}

// attemptEvidence is what circuit breakers and incidents learn from an attempt.
type attemptEvidence struct {
	incident.Evidence
	health execution.CallHealth
}

// evidence returns what the attempt has shown besides its outcome.
func (x *Execution) evidence(o approvals.Outcome) attemptEvidence {
	e := attemptEvidence{health: x.got.Health}
	e.FailsAtOnce = !x.outlastsOutage(x.ticket)
	if o.Kind == approvals.Unknown && x.ticket.Plan.Action == approvals.ActionAllow {
		e.AllowedRead = x.e.Sender.Reads(x.config, x.ticket)
	}
	if x.got.Observation == nil {
		return e
	}
	if !x.call.Approved {
		e.Observation = x.got.Observation.AllowedLoss()
		return e
	}
	seen := *x.got.Observation
	seen.Approved, seen.Success = true, o.Success
	switch {
	case o.RateLimited, o.Throttled:
		seen.Cause = incident.RateLimited
	case o.Success, o.Final && seen.Cause == incident.Rejected:
		seen.Cause = ""
	}
	listed := o.RateLimited || o.Throttled || x.ticket.Plan.RetriesOn(x.got.Status)
	if listed && len(x.earlier) > 0 && !o.Final && x.ticket.CancelRequestedAt.IsZero() {
		seen.WaitedSince = x.earlier[0].StartedAt
	}
	e.Observation = &seen
	return e
}
