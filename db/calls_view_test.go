package db_test

import (
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db"
	"countersign/db/dbtest"
	"countersign/db/reports"
	"countersign/db/tickets"
	"countersign/internal/call/display"
)

// refund sends a refund that a person has approved. The upstream responds with status.
func (f fixture) refund(t *testing.T, approver string, amount any, status int) string {
	t.Helper()
	p := plan(stage(1))
	p.Report = map[string]any{"amount": amount, "currency": "eur"}
	x := f.open(t, p, func(r *tickets.SubmitRequest) { r.Submission.Call.Method, r.Submission.Call.Path = "POST", "/refunds" })
	f.advance(t, x.ID, sendingSteps(approver, status, "")...)
	return x.ID
}

func finds(tookEffect bool) tickets.Decide {
	return func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.RecordFinding(person("chen"), tookEffect, "seen in the ledger", now)
	}
}

func TestCallsViewHasTheFactsOfEachTicket(t *testing.T) {
	t.Parallel()
	f := setup(t)
	conn := asRole(t, f.url, "countersign_auditor")
	for id, want := range map[string]string{
		prepare(t, f.store, verb{}):                                                     `(pending,,,hard=true,{},f,,)`,
		prepare(t, f.store, verb{after: []string{"Notified", "Cancel"}}):                `(cancelled,not_sent,f,hard=true,{},f,C0X,1.2)`,
		prepare(t, f.store, verb{after: []string{"Decide", "Claim", "BeginExecution"}}): `(executing,unknown,,hard=true,{ana},t,,)`,
		prepare(t, f.store, verb{after: []string{"AfterRestore"}}):                      `(cancelled,unknown,t,hard=true,{},f,,)`,
		f.refund(t, "bo", "1", 402):                                                     `(failed,sent,f,hard=true,{bo},t,C0X,1.2)`,
		f.refund(t, "bo", "1", 502):                                                     `(failed,sent,t,hard=true,{bo},t,C0X,1.2)`,
	} {
		require.Equal(t, []string{want}, queryTexts(t, conn, `SELECT (state, send_state, may_have_been_made, query, approvers, sent_at IS NOT NULL,
			slack_channel, slack_message)::text FROM audit.calls WHERE ticket = $1`, id))
	}
	entered(t, superuser(t, f.url))
	require.Empty(t, verify(t, exported(t, f, reports.Selection{})).Findings)
}

func TestFindingIsRecordedOnce(t *testing.T) {
	t.Parallel()
	f := setup(t)
	elsewhere := dbtest.Store(t, dbtest.PoolOf(t, f.url), &dbtest.Outbox{})
	id := f.refund(t, "ana", "1", 502)
	before, err := elsewhere.Ticket(t.Context(), tickets.Ref{ID: id})
	require.NoError(t, err)

	f.outbox.Fail = os.ErrClosed
	_, err = f.store.Advance(t.Context(), tickets.Ref{ID: id}, finds(false))
	require.ErrorIs(t, err, os.ErrClosed, "the event and the card's job commit together")
	f.outbox.Fail = nil

	errs := make(chan error)
	for _, s := range []*db.Store{f.store, elsewhere, f.store, elsewhere} {
		go func() {
			_, err := s.Advance(t.Context(), tickets.Ref{ID: id}, finds(true))
			errs <- err
		}()
	}
	var codes []approvals.Code
	for range 4 {
		codes = append(codes, approvals.ErrorCode(<-errs))
	}
	require.ElementsMatch(t, []approvals.Code{"", approvals.CodeConflict, approvals.CodeConflict, approvals.CodeConflict}, codes)
	require.Equal(t, []string{"chen succeeded"}, queryTexts(t, superuser(t, f.url),
		`SELECT actor_name || ' ' || (data->>'outcome') FROM service_events WHERE type = 'call.checked'`))

	after, err := elsewhere.Ticket(t.Context(), tickets.Ref{ID: id})
	require.NoError(t, err)
	require.True(t, after.Finding.TookEffect())
	after.Finding = nil
	require.Equal(t, before, after, "nothing else changes")

	for _, clear := range []string{f.refund(t, "ana", "1", 402), f.refund(t, "ana", "1", 200), prepare(t, f.store, verb{})} {
		f.turned(t, clear, approvals.CodeConflict, finds(true))
	}
}

func TestE2EEachPersonHasOneName(t *testing.T) {
	t.Parallel()
	f := setup(t)
	eventfulWorld(t, f)
	for stored, name := range map[string]string{"slack:U0ONE": "sam", "slack:U0TWO": "sam"} {
		require.NoError(t, f.store.NamePerson(t.Context(), stored, audit.PersonName{Name: name}))
	}
	const names = `SELECT audit.person(stored) FROM unnest('{sam,slack:U0SAM,slack:U0ONE,slack:U0TWO,slack:U0NEW}'::text[]) stored`
	conn := asRole(t, f.url, "countersign_auditor")
	require.Equal(t, []string{"sam", "sam", "sam (slack:U0ONE)", "sam (slack:U0TWO)", "slack:U0NEW"}, queryTexts(t, conn, names))

	exec(t, superuser(t, f.url), `INSERT INTO auditor_limits VALUES ('countersign_auditor', 'ci')`)
	require.Equal(t, []string{"sam", "slack:U0SAM", "slack:U0ONE", "slack:U0TWO", "slack:U0NEW"}, queryTexts(t, conn, names),
		"a limited login reads no service events")
}

// Releases before 0.5.0 recorded queries with some of their hidden values.
func TestE2ECallsViewShowsNoQueryThatTodaysRedactionWouldChange(t *testing.T) {
	t.Parallel()
	conn := superuser(t, dbtest.Database(t))
	random := rand.New(rand.NewPCG(1, 1)) //nolint:gosec // it must be repeatable
	pick := func(choices ...string) string { return choices[random.IntN(len(choices))] }
	var hidden, shown int
	for range 4000 {
		redact := []string{pick("query.token", "body.api_key", "body.card.number", "body.items[*].pin", "body", "headers.token", "body.params.arguments.token", "query.*", "body.*.pin",
			"body.größe", "body.名前", "body.İd", "query.card.number", "body.items.0", "body.$.token")}
		var pairs []string
		for range 1 + random.IntN(2) {
			name := pick("id", "id", "token", "TOKEN", "%74oken", "api_key", "apiKey", "api+key", "api%2Dkey", "card[number]", "card%5Bcvc%5D", "card", "card.number",
				"items[0][pin]", "items", "to\u212Aen", "token[]", "token%00x", "a.pin", "card_number", "cardNumber[0]", "api.key", "+token", "token+x", "[token]", "0.token",
				"member.token", "gr%C3%B6%C3%9Fe", "%E5%90%8D%E5%89%8D", "to%E2%84%AAen", "%C2%A0token", "items%2E0", "token]x", "page_token", "%C4%B1d")
			pairs = append(pairs, name+pick("=1", "=1", "=1", "", "=1;token=2", `={"api_key":1}`, "=%7B%22token%22%3A1%7D", "=[redacted]"))
		}
		query := strings.Join(pairs, "&")
		var reveals bool
		require.NoError(t, conn.QueryRow(t.Context(), `SELECT may_reveal_hidden($1, $2)`, query, redact).Scan(&reveals))
		if reveals {
			hidden++
			continue
		}
		shown++
		require.Equal(t, query, display.NewRedaction(redact).Query(query), redact)
	}
	require.Greater(t, min(hidden, shown), 300)

	const ordinary = "page_token=1&token_type=2&password_reset=3&gr%C3%B6%C3%9Fe=4&%E5%90%8D%E5%89%8D=5&token=[redacted]"
	require.Equal(t, []string{"false"}, queryTexts(t, conn, `SELECT may_reveal_hidden($1, '["query.token", "body.password"]')::text`, ordinary))
}

// The verifier must reach the same result as the view, or it reports tampering.
func TestVerifierAgreesOnWhichQueriesAreShown(t *testing.T) {
	t.Parallel()
	f := setup(t)
	for _, redact := range []string{"query.token", "body.card.number", "body.items[*].pin", "body", "query.*", "body.größe"} {
		for _, query := range []string{
			"id=1", "page_token=1", "token=1&id", "%C3%A4=1", "f=%7B%22a%22%3A1%7D", "number%5B0%5D=1", "card=1", "a%5Cb=1", "=", "gre=1",
			"card_number=1", "a%5Btoken%5D=1", "to%E2%84%AAen=1", "card%2Enumber=1", "ä=1",
		} {
			p := plan(stage(1))
			p.Redact = []string{redact}
			f.open(t, p, func(r *tickets.SubmitRequest) { r.Submission.Call.Query = query })
		}
	}
	conn := superuser(t, f.url)
	entered(t, conn)
	require.Empty(t, verify(t, exported(t, f, reports.Selection{})).Findings)
	require.ElementsMatch(t, []string{"true", "false"}, queryTexts(t, conn, `SELECT DISTINCT (query IS NULL)::text FROM audit.calls`))
}
