package db_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	causes "countersign/approvals/outcome"
	"countersign/db/dbtest"
)

// releasedSentences has every form of detail that the releases up to 0.12.0 wrote, by the cause that it states.
var releasedSentences = map[causes.Cause][]string{
	causes.CallerWithdrew: {"withdrawn by the caller", "withdrawn by the caller: wrong amount"},
	causes.NobodyDecided:  {"nobody decided in time"},
	causes.Outage: {
		"the database was unavailable when the call was to start, and the call could not start later; nothing was sent; submit the call again",
		"the start of the call was delayed, and then a check stopped it (an operator halted all calls); nothing was sent; submit the call again",
	},
	causes.Timeout: {
		"the request was sent and no answer was seen; the call may have happened (timeout)",
		"the request was sent but no response arrived; the call may have happened (timeout)",
	},
	causes.RequesterInactive: {
		"its requester ana is inactive, because Slack has deactivated the account; nothing was sent",
		"the current policy denies this call: its requester ana is inactive, because they left; nothing was sent",
		"the upstream answered 429, and the current policy does not allow a retry: the current policy denies this call: its requester ana is inactive, because they left",
	},
	causes.RetryUnlisted: {"the upstream answered 429, and its retry_on no longer allows another attempt"},
	causes.DespiteStatus: {
		"the upstream answered 200, but the tool's result says that it did not succeed",
		"an earlier attempt got 503; the upstream answered 200, but it may only have repeated its response to a call that the restore of the database has lost",
	},
	causes.Status: {"the upstream answered 500", "an earlier attempt got 503; the upstream answered 400"},
	causes.UpstreamError: {
		"the upstream answered 429, and the call could not be sent again", "the upstream answered 429, and the next attempt would come after the deadline",
		"the upstream answered 401 again, although it accepts the credential for other calls", "the upstream answered 403, and reported a rate limit",
		"the object changed after the approvers saw it, so the upstream refused the call (412); submit it again", "the tool reported an error",
	},
	causes.ApprovalStale: {
		"approved, but not begun in time", "approved, but not started in time", "approved, but the run was not started in time",
		"approved, but the request was not repeated in time; nothing was sent", "an attempt got no answer, and the time to make another is over",
		"an attempt got no response, and the time for a retry has passed",
	},
	causes.ApprovalWithdrawn: {
		"an approval is no longer valid (from ana); nothing was sent", "an attempt got no answer, and the approvals for another no longer stand",
		"an attempt got no response, and the approvals are no longer valid for a retry", "its run has ended (it expired); nothing was sent",
	},
	causes.PolicyTightened: {
		"the current policy denies this call by rule \"freeze\"; nothing was sent", "the register of accounts was lost after this call was submitted; nothing was sent",
		"an attempt got no answer, and today's policy does not allow another: x", "the start of the call was delayed, and then a check stopped it (x); nothing was sent",
	},
	causes.BindingViolation: {
		"the request, its upstream or the policy changed after approval; nothing was sent",
		"the upstream's configuration changed after this call was submitted; nothing was sent; submit the call again",
		"an attempt got no response, and the request, its upstream or the policy has changed since; it was not sent again",
	},
	causes.Cancelled: {
		"withdrawn by ana: nobody decided in time", "stopped by ana: ä\nö", "the run was not started (ana stopped it)",
		"an attempt got no answer, and no other is made after a cancel", "the upstream answered 429, and the call is not retried because it was withdrawn by the caller",
	},
	causes.NoResponse: {
		"the request was sent but no response arrived; the call may have happened (reset)",
		"an attempt got no response, and the object changed before the next one (412); the call may have happened",
		"an attempt got no response, the upstream answered a later one with 409, and no attempt succeeded; the call may have happened",
	},
	causes.Unreachable: {
		"the upstream could not be reached; nothing was sent (timeout)", "the MCP server's tools could not be listed (x); the call was not sent",
		"the upstream could not be reached before the execution deadline; nothing was sent (dns)",
		"the upstream could not be reached before the time to make the call was over; nothing was sent (tls)",
	},
	causes.TraceLost: {
		"the database was restored to an earlier state; the call may have been sent since, and is not sent again",
		"the database was set back to an earlier moment; the call may have been made since, and is not made again",
		"the database was restored to an earlier state, so the approval may have been withdrawn; nothing was sent; submit the call again",
	},
	causes.WorkerLost: {
		"the process making the call died before it could record an answer; the call may have happened",
		"the process sending the call died before it could record a response; the call may have been sent",
	},
	causes.Expired:          {"the deadline passed with 1 of 2 approvals; no decision came from ana"},
	causes.Denied:           {"denied by ana, bo"},
	causes.DeniedByPolicy:   {"no rule matches this call", "the database is frozen, but not for long", ""},
	causes.Superseded:       {"another ticket took its place: tkt_1", "replaced by ticket tkt_1, because ana changed the call"},
	causes.DuplicateCall:    {"ticket tkt_1 has the same invoice; nothing was sent"},
	causes.RequestInvalid:   {"the request is not valid HTTP or the upstream's settings forbid it; nothing was sent"},
	causes.NoCredential:     {"the upstream's credential could not be read; nothing was sent"},
	causes.ToolChanged:      {"the tool has changed; nothing was sent"},
	causes.ResolvedAsFailed: {"not in the ledger", "resolved as failed by ana: the upstream answered 500"},
	causes.RunFailed:        {"the command exited with status 1"},
	causes.RunIncomplete:    {"the command exited with status 0, but the gate never sent 1 of the calls that it had accepted"},
	causes.RunEnded:         {"the command exited with status 0, after the run had ended (it expired)"},
	causes.RunLost:          {"the process that started the run stopped sending heartbeats; the command's outcome is unknown"},
}

func TestGoAndSQLReadEveryReleasedSentenceAlike(t *testing.T) {
	t.Parallel()
	const (
		restored = "the call may already have been sent, because the database was restored to an earlier state; "
		acted    = "the call may have taken effect, so check the upstream before you repeat it; "
	)
	warnings := map[string]causes.Facts{
		"": {}, restored: {Restored: true}, acted: {MayHaveActed: true}, restored + acted: {Restored: true, MayHaveActed: true},
	}
	pool := dbtest.Pool(t)
	check := func(p approvals.Problem, want causes.Facts) {
		var got approvals.Problem
		var sendState string
		var inDoubt bool
		require.NoError(t, pool.QueryRow(t.Context(), `SELECT typed_problem($1), send_state('cancelled', NULL, $1, NULL, ''),
			ended_in_doubt('failed', 'sent', 'POST', '{"status": 400}', $1)`, p).Scan(&got, &sendState, &inDoubt))
		require.Equal(t, want, p.Read(), p)
		require.Equal(t, approvals.Problem{Code: p.Code, Detail: p.Detail, Facts: want}, got)
		require.Equal(t, want.Restored || p.Code == causes.ResolvedAsFailed, sendState == "unknown", p)
		require.Equal(t, want.Restored || want.MayHaveActed, inDoubt, p)
	}
	for cause, sentences := range releasedSentences {
		for _, sentence := range sentences {
			for warning, want := range warnings {
				want.Cause = cause
				old := approvals.Problem{Code: cause.Code(), Detail: warning + sentence}
				check(old, want)

				// With a cause, only the fields count.
				typed := old
				typed.Facts = causes.Facts{Cause: causes.Cause(old.Code), Restored: !want.Restored, MayHaveActed: !want.MayHaveActed}
				check(typed, typed.Facts)
			}
		}
	}
}
