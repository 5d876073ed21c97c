package approvals_test

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	causes "countersign/approvals/outcome"
	"countersign/approvals/story"
)

// misleading has a sentence for each fact that a released sentence can carry.
var misleading = []string{
	"",
	"the call may already have been sent, because the database was restored to an earlier state; x",
	"the call may have taken effect, so check the upstream before you repeat it; x",
	"withdrawn by the caller", "nobody decided in time", "the database was unavailable", "x (timeout)",
	"its requester ana is inactive, because she left", "its retry_on no longer allows another attempt",
	"the upstream answered 200, but x", "the upstream answered 500", "the configuration lacks its caller bot", "no decision after 1h0m0s",
	"this attempt did not leave: the upstream will be asked again", "the upstream limits its rate: it will be asked again",
	"the upstream throttled the call: it will be asked again",
}

// decisions lists what is decided from the events that follow a ticket.
func decisions(t approvals.Ticket, events []approvals.Event) (out []any) {
	for _, e := range events {
		t = t.After(e)
		if hasCause(e) {
			out = append(out, e.Data.Why())
		}
		out = append(out, e.Data.Problem.Read(), t.ShownProblem().Read(), t.SendState(time.Time{}), t.InDoubt(time.Time{}),
			story.FinalEffect(t), story.Orphaned(t), t.Attempts, t.RetryAt(), t.DueAt())
	}
	return out
}

func hasCause(e approvals.Event) bool {
	return e.Type == approvals.EventStalled || e.Type == approvals.EventEscalated || e.Type == approvals.EventClaimReleased
}

// reworded returns the events as they are read back from storage, with another sentence in each.
func reworded(t *testing.T, events []approvals.Event, sentence string) (out []approvals.Event) {
	t.Helper()
	stored, err := json.Marshal(events)
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(stored, &out))
	for i := range out {
		out[i].Data.Reason = sentence
		if p := out[i].Data.Problem; p != nil {
			p.Detail = sentence
		}
	}
	return out
}

func TestRewordingASentenceChangesNoDecision(t *testing.T) {
	t.Parallel()
	all := situations(t)
	for _, edit := range []func(*approvals.Plan){retryOn429, retryOnAll} {
		waiting := attempted(t, edit, 429)
		at := waiting.RetryAt()
		claimed := must(t)(waiting.Claim(worker, office(), waiting.Plan, at))
		sending := must(t)(claimed.BeginExecution(claimed.Epoch, worker, claimed.Digest, office(), claimed.Plan, at))
		all = append(all, situation{"between attempts", waiting, at}, situation{"second attempt", sending, at})
	}
	finish := func(o approvals.Outcome) func(approvals.Ticket, time.Time) (approvals.Transition, error) {
		return func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
			return t.FinishExecution(t.Epoch, worker, o, now)
		}
	}
	limited := answer(403)
	limited.RateLimited = true
	verbs := append(actions(), action{"rate limit", finish(limited)}, action{"orphan", func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return t.ReassessOrphan("caller bot", office(), now)
	}}, action{"retry_on unlisted", func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		today := t.Plan
		today.RetryOn = nil
		return t.Claim(worker, office(), today, now)
	}})

	seen := map[causes.Cause]bool{}
	var restored, mayHaveActed bool
	for _, s := range all {
		for _, a := range verbs {
			tr, _ := a.do(s.ticket, s.now)
			caused := false
			for _, e := range tr.Events {
				if p := e.Data.Problem; p != nil {
					require.NotEmpty(t, p.Cause, "%s: %s", s.name, a.name)
					require.Equal(t, p.Code, p.Cause.Code())
					seen[p.Cause], restored, mayHaveActed, caused = true, restored || p.Restored, mayHaveActed || p.MayHaveActed, true
				}
				if hasCause(e) {
					require.NotEmpty(t, e.Data.Cause, "%s: %s", s.name, a.name)
					seen[e.Data.Cause], caused = true, true
				}
			}
			if !caused {
				continue
			}
			want := decisions(s.ticket, tr.Events)
			for _, sentence := range misleading {
				require.Equal(t, want, decisions(s.ticket, reworded(t, tr.Events, sentence)), "%s: %s: %q", s.name, a.name, sentence)
			}
		}
	}
	require.True(t, restored && mayHaveActed)
	for _, cause := range []causes.Cause{
		causes.Orphan, causes.TooFewApprovers, causes.TierDue, causes.RateLimited, causes.NotSent, causes.RetryUnlisted, causes.RequesterInactive,
	} {
		require.True(t, seen[cause], cause)
	}
}

func TestRecheckKeepsTheCauseOfADenial(t *testing.T) {
	t.Parallel()
	today := approvals.Plan{Action: approvals.ActionDeny, Reason: "any words", Cause: causes.RequesterInactive}
	for _, tk := range []approvals.Ticket{approved(t, retryOn429), attempted(t, retryOn429, 429)} {
		tr, err := tk.Claim(worker, office(), today, tk.UpdatedAt.Add(time.Minute))
		var refusal *approvals.Error
		require.ErrorAs(t, err, &refusal)
		require.Equal(t, causes.RequesterInactive, refusal.Cause)
		require.Equal(t, causes.RequesterInactive, tr.Ticket.Problem.Cause)
		require.Equal(t, causes.PolicyTightened, tr.Ticket.Problem.Code)
	}
}

func TestReleasedReasonsKeepTheirMeaning(t *testing.T) {
	t.Parallel()
	for reason, want := range map[string]causes.Cause{
		"the configuration lacks its caller bot":                       causes.Orphan,
		"no decision after 30m0s":                                      causes.TierDue,
		"1 of 2 approvals after 1h0m0s":                                causes.TierDue,
		"this attempt did not leave: the upstream will be asked again": causes.NotSent,
		"the upstream limits its rate: it will be asked again":         causes.RateLimited,
		"the upstream throttled the call: it will be asked again":      causes.Throttled,
		"the upstream responded with 404":                              causes.NotFound,
		`Rule "freeze" was added: the books are closed.`:               causes.RuleAdded,

		"the upstream rejected the credential: it will be asked again":             "",
		"upstream is idempotent: it will be asked again":                           "",
		"the upstream responded with 403":                                          "",
		"out of reach: 2 approvals of team cannot be given by those who are asked": "",
	} {
		require.Equal(t, want, approvals.Data{Reason: reason}.Why(), reason)
	}
}

func TestAFindingRemovesTheWarningsWhateverTheySay(t *testing.T) {
	t.Parallel()
	p := approvals.Problem{Code: causes.UpstreamError, Detail: "look first; the upstream answered 500; twice", Cause: causes.UpstreamError, MayHaveActed: true}
	require.Equal(t, "the upstream answered 500; twice", p.WithoutDoubt())
	p.Detail, p.Restored = "it was restored; "+p.Detail, true
	require.Equal(t, "the database was restored to an earlier state; the upstream answered 500; twice", p.WithoutDoubt())
}
