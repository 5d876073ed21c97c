package audit

import (
	"fmt"
	"maps"
	"slices"

	"countersign/approvals"
)

// Promise names an invariant of every ticket. Each is named after its violation.
type Promise string

// The invariants that events can violate.
const (
	// Unapproved: a call is sent only after the approvers that its rule names have approved it.
	Unapproved Promise = "unapproved"
	// Doubled: no call is made twice, unless its upstream is idempotent. An attempt that got a 401, a 429 or
	// throttled was not made if retry_on lists that.
	Doubled Promise = "doubled"
	// Altered: what is sent is what was approved.
	Altered Promise = "altered"
	// Late: no decision is accepted after the deadline, no ticket expires before it, and no call is sent outside its
	// time window.
	Late Promise = "late"
	// Redecided: a ticket is decided once, each person counts once, and a denied ticket has a denial.
	Redecided Promise = "redecided"
	// Reopened: a final ticket stays final, and every transition is legal.
	Reopened Promise = "reopened"
	// Guessed: an outcome comes from the upstream's response, or is unknown.
	Guessed Promise = "guessed"
)

// Breach is an event that violated an invariant.
type Breach struct {
	Seq     int64
	Promise Promise
	Detail  string
}

// Judge replays a ticket's events in order and returns the invariant violations. It does not check that the events are
// authentic; [VerifyChain] does. It stops at the first event that cannot follow the previous ones.
func Judge(events []approvals.Event) (out []Breach) {
	var t trail
	for _, e := range events {
		before := t.ticket.State
		class, broken := t.replay(e)
		if class == ClassReplay {
			return append(out, Breach{e.Seq, illegalTransition(before, e.Type), broken.Detail})
		}
		if broken.Detail != "" {
			out = append(out, broken)
		}
	}
	return out
}

// illegalTransition returns the invariant that an illegal transition violates.
func illegalTransition(before approvals.State, to approvals.EventType) Promise {
	switch {
	case before.Final():
		return Reopened
	case to == approvals.EventExecuting && before.Open():
		return Unapproved
	case before == approvals.Approved && (to == approvals.EventApproved || to == approvals.EventDenied):
		return Redecided
	}
	return Reopened
}

// breach returns the invariant that an event violates, or the zero Breach. t is the ticket before the event, and sends
// counts the send intents up to and including it.
//
// These checks repeat the rules of package approvals from the events alone, so an auditor need not trust the service's
// code.
func breach(t approvals.Ticket, e approvals.Event, sends int) Breach {
	if detail := grantBreach(t, e); detail != "" {
		return Breach{Seq: e.Seq, Promise: Unapproved, Detail: detail}
	}
	var b Breach
	switch e.Type { //nolint:exhaustive // the others need only be legal transitions
	case approvals.EventDecided, approvals.EventGlassBroken:
		b = checkDecision(t, e)
	case approvals.EventPreviewed:
		if !t.AwaitsPreview() || e.Data.PreviewDigest == "" {
			b = Breach{Promise: Altered, Detail: "a preview was recorded that the ticket did not await"}
		}
	case approvals.EventApproved:
		b = Breach{Promise: Unapproved, Detail: checkApproval(t, e)}
	case approvals.EventReassigned:
		b = Breach{Promise: Unapproved, Detail: checkReassignment(t, e.Data.Roster)}
	case approvals.EventTightened:
		b = Breach{Promise: Redecided, Detail: checkCarried(t, *e.Data.Amendment)}
	case approvals.EventApprovalLapsed:
		if sends > 0 {
			b = Breach{Promise: Redecided, Detail: "an approval lapsed after the call was sent"}
		}
	case approvals.EventDenied:
		if t.Plan.Action == approvals.ActionApprove && t.Denied() == 0 {
			b = Breach{Promise: Redecided, Detail: "the call was denied without a denial"}
		}
	case approvals.EventExpired:
		if t.State.Open() && e.At.Before(t.ExpiresAt) {
			b = Breach{Promise: Late, Detail: "the ticket expired before its deadline"}
		}
	case approvals.EventClaimed:
		if t.Worker != "" || e.Data.Epoch != t.Epoch+1 {
			b = Breach{Promise: Doubled, Detail: "the ticket was claimed while another worker held it"}
		}
	case approvals.EventExecuting:
		b = checkSend(t, e, sends)
	case approvals.EventSucceeded, approvals.EventFailed:
		b = Breach{Promise: Guessed, Detail: checkOutcome(t, e)}
	}
	if b.Detail == "" {
		return Breach{}
	}
	b.Seq = e.Seq
	return b
}

// checkOutcome checks that an outcome has a response, or a reason why nothing was sent. A run has an exit status instead.
func checkOutcome(t approvals.Ticket, e approvals.Event) string {
	if status := e.Data.ExitStatus; t.Plan.Run != nil && e.Type == approvals.EventSucceeded {
		if status == nil || *status != 0 {
			return "the run is recorded as succeeded, but not with the exit status 0"
		}
		return ""
	}
	if e.Data.Result == nil && (e.Type == approvals.EventSucceeded || e.Data.Problem == nil) {
		return "the outcome is recorded as known, but there is no response"
	}
	return ""
}

// checkDecision checks that a decision was made in time, on this call, by an eligible person.
func checkDecision(t approvals.Ticket, e approvals.Event) Breach {
	d := e.Data.Decision
	broken := func(p Promise, format string, args ...any) Breach {
		return Breach{Promise: p, Detail: fmt.Sprintf(format, args...)}
	}
	switch {
	case !t.State.Open():
		return broken(Redecided, "a decision was made while no stage was open")
	case !e.At.Before(t.ExpiresAt):
		return broken(Late, "the decision came after the deadline")
	case d.Digest != t.Digest:
		return broken(Altered, "the decision is on another call")
	case t.AwaitsPreview() && d.Verdict != approvals.Deny:
		return broken(Unapproved, "%s approved before the preview was recorded", d.Person)
	case t.Unassured(*d) != nil:
		return broken(Unapproved, "%s decided without the assurance that the rule requires: %s", d.Person, t.Unassured(*d).Message)
	case slices.Contains(t.Plan.Excluded, d.Person) && !permittedOwnBypass(t, *d), d.For != "" && slices.Contains(t.Plan.Excluded, d.For):
		return broken(Unapproved, "%s counts as the requester, and decided", d.Person)
	case d.Verdict == approvals.GlassBroken != (e.Type == approvals.EventGlassBroken):
		return broken(Unapproved, "the decision does not match its event")
	case d.For != "" && len(t.Plan.Roster) > 0 && t.Plan.Delegates[d.For] != d.Person:
		return broken(Unapproved, "%s decided for %s, who had named another delegate", d.Person, d.For)
	case d.Verdict != approvals.GlassBroken && slices.ContainsFunc(t.Decisions, func(o approvals.Decision) bool {
		return o.Stage == d.Stage && o.Verdict != approvals.GlassBroken && o.Person == d.Person
	}):
		return broken(Redecided, "%s decided twice", d.Person)
	}
	return Breach{}
}

func permittedOwnBypass(t approvals.Ticket, d approvals.Decision) bool {
	return t.OwnBypass(d) && t.AllowsOwnBypass(t.Plan.BreakGlass)
}

// checkApproval checks that an approval comes from an allow rule, from break glass, or from the quorum of every stage.
func checkApproval(t approvals.Ticket, e approvals.Event) string {
	usesGrant := e.Data.Grant != nil && e.Data.Grant.ID != t.ID
	if t.Plan.Action == approvals.ActionAllow || usesGrant { // grantBreach has checked a use
		return ""
	}
	dir := trailDirectory(t)
	if n := len(t.Decisions); n > 0 && t.Decisions[n-1].Verdict == approvals.GlassBroken && t.Decisions[n-1].At.Equal(e.At) {
		if !mayBreakGlass(t, t.Decisions[n-1].Person, dir) {
			return fmt.Sprintf("%s broke the glass without permission", t.Decisions[n-1].Person)
		}
		return ""
	}
	if t.Plan.Action != approvals.ActionApprove || len(t.Plan.Stages) == 0 {
		return "the rule does not let anybody approve this call"
	}
	for i, stage := range t.Plan.Stages {
		if tally := t.Tally(i, dir); !tally.Met() || tally.Refused() {
			return fmt.Sprintf("approved with %d of %d approvals in stage %q", tally.Have, tally.Needed, stage.Name)
		}
	}
	return ""
}

// checkSend checks that the approved call was sent in time, by the claiming worker, and only once unless the upstream
// is idempotent or has refused every earlier attempt in a way that the plan lists.
func checkSend(t approvals.Ticket, e approvals.Event, sends int) Breach {
	holds := e.Data.Worker == t.Worker && e.Data.Epoch == t.Epoch
	claims := t.Worker == "" && e.Data.Epoch == t.Epoch+1
	switch {
	case sends > 1 && !t.Plan.Idempotent && !onlyRefused(t):
		return Breach{Promise: Doubled, Detail: "the call was made twice"}
	case t.ApprovedAt.IsZero():
		return Breach{Promise: Unapproved, Detail: "the call was made without an approval"}
	case e.Data.Reason == "" && needsLapsedApproval(t):
		return Breach{Promise: Unapproved, Detail: "the call was made with an approval that had lapsed"}
	case e.Data.Digest != t.Digest:
		return Breach{Promise: Altered, Detail: "what was sent is not what was approved"}
	case !e.At.Before(t.ExecuteBy) && e.Data.Reason == "": // a send intent with a reason was recorded later, after a restore
		return Breach{Promise: Late, Detail: "the call was made after its approval had gone stale"}
	case e.At.Before(t.NotBefore):
		return Breach{Promise: Late, Detail: "the call was made before its scheduled time"}
	case e.Data.Worker == "", !holds && !claims:
		return Breach{Promise: Doubled, Detail: "the call was made by a process that did not hold the ticket"}
	}
	return Breach{}
}

// onlyRefused reports whether every attempt that left has got a refusal that the plan lists.
func onlyRefused(t approvals.Ticket) bool {
	mayHaveActed := func(a approvals.Attempt) bool { return a.Kind != approvals.NotSent && !listedRefusal(t.Plan, a) }
	return len(t.Attempts) > 0 && t.Plan.HasRetryOn() && !slices.ContainsFunc(t.Attempts, mayHaveActed)
}

// listedRefusal reports whether a plan lists the reason that an attempt's event gives, and the response can have that reason.
func listedRefusal(p approvals.Plan, a approvals.Attempt) bool {
	const statusUnauthorized, statusForbidden, statusTooManyRequests = 401, 403, 429
	switch {
	case a.Result == nil:
		return false
	case a.Throttled: // only the body can show that, and the events do not have it
		return p.RetryThrottled
	case a.Status() == statusTooManyRequests:
		return p.RetriesOn(statusTooManyRequests) && (a.Result.Status == statusTooManyRequests || a.Result.Status == statusForbidden)
	}
	return a.Result.Status == statusUnauthorized && p.RetriesOn(statusUnauthorized)
}

// needsLapsedApproval reports whether an approved ticket falls short without its lapsed approvals.
func needsLapsedApproval(t approvals.Ticket) bool {
	if !slices.ContainsFunc(t.Decisions, approvals.Decision.Lapsed) {
		return false
	}
	t.Decisions = slices.Clone(t.Decisions)
	for i, d := range t.Decisions {
		if d.Lapsed() {
			t.Decisions[i] = approvals.Decision{} // the others keep their positions
		}
	}
	return checkApproval(t, approvals.Event{At: t.ApprovedAt}) != ""
}

// trailDirectory returns the group memberships that a ticket's own events prove: the rosters in its plan. Events do not
// list the members of a Slack user group, so everyone who decided counts as a member of those.
func trailDirectory(t approvals.Ticket) approvals.Directory {
	dir := approvals.Directory{People: make(map[string]approvals.Person), Groups: make(map[string][]string), Live: t.Plan.Live}
	maps.Copy(dir.Groups, t.Plan.Roster)
	var voters []string
	for _, d := range t.Decisions {
		for _, name := range []string{d.Person, d.For} {
			if name != "" {
				dir.People[name] = approvals.Person{Name: name}
				voters = append(voters, name)
			}
		}
	}
	for _, name := range t.Plan.Asks() {
		if _, listed := t.Plan.Roster[name]; !listed && (t.Plan.Live[name] != "" || t.Plan.Roster == nil) {
			dir.Groups[name] = voters
		}
	}
	return dir
}
