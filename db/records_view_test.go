package db_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/reports"
	"countersign/db/tickets"
)

// payoutPlan reports an amount, and the ID in the response.
func payoutPlan(amount any) approvals.Plan {
	p := plan(stage(1))
	p.Report, p.ResponseReport = map[string]any{"amount": amount, "currency": "eur"}, map[string]string{"id": "response.body.id"}
	return p
}

// sendingSteps approve a ticket in Slack, and send it. The upstream responds with a status, and with an ID unless that is "".
func sendingSteps(approver string, status int, id string) []tickets.Decide {
	return []tickets.Decide{
		verbs["Notified"].do, approveInSlack(approver), verbs["Claim"].do, verbs["BeginExecution"].do,
		func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
			result := &approvals.Result{ResultSummary: approvals.ResultSummary{Status: status, Size: 2, Digest: "d", ExecutedAt: now}, Body: []byte("{}")}
			if id != "" {
				result.Report = map[string]any{"id": id}
			}
			return x.FinishExecution(x.Epoch, "w1", approvals.Outcome{Kind: approvals.Answered, Success: status == 200, Result: result}, now)
		},
	}
}

// payout opens a payout, and takes it through some steps.
func (f fixture) payout(t *testing.T, amount any, steps []tickets.Decide, more ...tickets.Decide) string {
	t.Helper()
	x := f.open(t, payoutPlan(amount), func(r *tickets.SubmitRequest) {
		r.Submission.Call.Upstream, r.Submission.Call.Method, r.Submission.Call.Path = "bank", "POST", "/payouts"
	})
	f.advance(t, x.ID, append(steps, more...)...)
	return x.ID
}

func withID(find tickets.Decide, id string) tickets.Decide {
	return func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		tr, err := find(x, now)
		return tr.WithReport(x, map[string]any{"id": id}, person("dora"), "by the statement", now), err
	}
}

func TestRecordsViewHasTodaysTruthAndIsVerified(t *testing.T) {
	t.Parallel()
	f := setup(t)
	lost := slices.Concat(sendingSteps("bo", 0, "")[:4], []tickets.Decide{verbs["Abandon"].do})
	resolves := func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.Resolve(person("chen"), true, "in the ledger", now)
	}
	run := prepare(t, f.store, verbs["UseRun"])
	f.advance(t, run, verbs["FinishRun"].do, corrects(false))
	bounced := f.payout(t, "1", sendingSteps("bo", 200, "po_2"), corrects(false))
	rows := map[string]string{
		f.payout(t, "1", sendingSteps("bo", 0, "")[:1]):                                    `(,,,f)`,
		f.payout(t, "1", sendingSteps("bo", 200, "po_1")):                                  `(yes,po_1,,f)`,
		f.payout(t, "1", sendingSteps("bo", 200, "po_3"), corrects(false), corrects(true)): `(yes,po_3,dora,f)`,
		f.payout(t, "1", sendingSteps("bo", 402, ""), corrects(false)):                     `(no,,dora,f)`,
		f.payout(t, "1", sendingSteps("bo", 502, ""), finds(false)):                        `(no,,chen,f)`,
		f.payout(t, "1", sendingSteps("bo", 502, ""), withID(finds(true), "po_4")):         `(yes,po_4,chen,f)`,
		f.payout(t, "1", sendingSteps("bo", 502, ""), finds(true), corrects(false)):        `(no,,dora,t)`,
		f.payout(t, "1", lost, withID(resolves, "po_5")):                                   `(yes,po_5,chen,f)`,
		f.payout(t, "1", lost, withID(resolves, "typo"), withID(corrects(true), "po_6")):   `(yes,po_6,chen,f)`,
		f.payout(t, "1", lost, withID(resolves, "po_7"), corrects(false)):                  `(no,po_7,dora,t)`,
		bounced: `(no,po_2,dora,t)`,
		run:     `(no,,dora,t)`,
	}
	root, auditor := superuser(t, f.url), asRole(t, f.url, "countersign_auditor")
	entered(t, root)
	for _, s := range []reports.Selection{{}, {Ticket: bounced}} {
		require.Empty(t, verify(t, exported(t, f, s)).Findings)
	}
	exec(t, root, `INSERT INTO auditor_limits VALUES ('countersign_auditor', 'ci')`)
	require.Empty(t, queryTexts(t, auditor, `SELECT ticket FROM audit.records`))
	exec(t, root, `UPDATE auditor_limits SET caller = 'payroll-bot'`) // it reads no service events, but needs the findings
	for id, want := range rows {
		require.Equal(t, []string{want}, queryTexts(t, auditor,
			`SELECT (took_effect, report->>'id', found_by, coalesce(reversed_at = found_at, false))::text FROM audit.records WHERE ticket = $1`, id))
	}
	require.Equal(t, []string{"({bo},{U0BO},C0X,1.2)"}, queryTexts(t, auditor,
		`SELECT (approvers, approver_slack_ids, slack_channel, slack_message)::text FROM audit.records WHERE ticket = $1`, bounced))
	exec(t, root, `DELETE FROM auditor_limits`)

	past(t, f)(`UPDATE tickets SET reported = '{"id": "po_other"}' WHERE id = $1`, bounced)
	exec(t, root, `CREATE OR REPLACE VIEW reversals AS SELECT id AS ticket, finished_at AS at FROM tickets WHERE false`)
	var details string
	for _, finding := range verify(t, exported(t, f, reports.Selection{})).Findings {
		details += finding.Detail + "\n"
	}
	require.Contains(t, details, "audit.records: report is")
	require.Contains(t, details, "audit.records: reversed_at is null")
}

func TestRecordsViewSaysHowACallWasApproved(t *testing.T) {
	t.Parallel()
	f := setup(t)
	breaks := func(name string) string {
		p := plan(stage(2))
		p.BreakGlass = &approvals.BreakGlass{From: []string{name}, OwnCalls: true}
		id := f.submit(t, p).ID
		f.advance(t, id, verbs["Decide"].do, votes(name, approvals.GlassBroken, directory))
		return id
	}
	covered := request(t, plan())
	granted(t, f.store, &covered)
	inRun := request(t, eventful())
	inRun.Plan.InRun = &approvals.RunRef{ID: prepare(t, f.store, verbs["UseRun"]), Name: "deploy", Digest: "scope"}
	inRun.Submission.Caller = runCaller.Name
	want := map[string]string{
		f.payout(t, "1", sendingSteps("bo", 200, "po_1")): "none",
		breaks("chen"):                           "break glass",
		breaks("dora"):                           "break glass on their own call",
		submitted(t, f.store, covered).Ticket.ID: "standing approval",
		submitted(t, f.store, inRun).Ticket.ID:   "run",
	}
	auditor := asRole(t, f.url, "countersign_auditor")
	for id, through := range want {
		require.Equal(t, []string{through + " 991"},
			queryTexts(t, auditor, `SELECT coalesce(approved_through, 'none') || ' ' || (metadata->>'case') FROM audit.records WHERE ticket = $1`, id))
	}
	root := superuser(t, f.url)
	entered(t, root)
	require.Empty(t, verify(t, exported(t, f, reports.Selection{})).Findings)

	definition := strings.TrimSuffix(queryTexts(t, root, `SELECT pg_get_viewdef('audit.records')`)[0], ";")
	exec(t, root, `CREATE OR REPLACE VIEW audit.records AS `+strings.ReplaceAll(definition, `'break glass'`, `''`))
	findings := verify(t, exported(t, f, reports.Selection{})).Findings
	require.Len(t, findings, 1)
	require.Contains(t, findings[0].Detail, `audit.records: approved_through is null, but the signed events say "break glass"`)
}
