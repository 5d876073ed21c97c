// Package settle lets a test wait until the service has no work left that is due. The test can then assert any effect of
// what it did, also that something has not happened.
//
// Tests of concurrency, crashes, halts and held requests must race, so they never use it. They wait for the one effect
// that they need with [dbtest.Eventually].
package settle

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
)

// dueWork names the kinds of work that are left. It is one statement, so it cannot miss work that one transaction hands
// to the next. Work that starts within 5 s counts as due, and so does a job or a message that waits for a retry.
const dueWork = `WITH soon (at) AS (SELECT statement_timestamp() + interval '5 seconds') SELECT ARRAY(
	SELECT 'a job of kind ' || kind FROM river_job, soon
		WHERE state IN ('available', 'running', 'retryable') OR state = 'scheduled' AND scheduled_at < soon.at
	UNION SELECT 'a stored click' FROM slack_inbound WHERE state = 'received'
	UNION SELECT 'a Slack message of kind ' || kind FROM slack_outbox, soon
		WHERE state IN ('sending', 'unknown') OR state = 'queued' AND (due_at < soon.at OR attempts > 0)
	UNION SELECT 'a card' FROM cards WHERE desired > shown AND ts <> ''
	UNION SELECT 'a copy of a card' FROM card_copies WHERE desired > shown
	UNION SELECT 'a callback' FROM deliveries d LEFT JOIN callback_endpoints e ON e.id = d.endpoint_id
		WHERE d.state = 'pending' AND d.next_attempt_at <= statement_timestamp() AND NOT coalesce(
			e.disabled_at IS NOT NULL OR e.verification = 'unverified'
			OR greatest(e.held_until, (e.health->>'open_until')::timestamptz) > statement_timestamp(), false))`

// Wait waits until the service on a database has no job, stored click, Slack message, card or callback left that is due.
func Wait(tb testing.TB, databaseURL string) {
	tb.Helper()
	conn, err := pgx.Connect(tb.Context(), databaseURL)
	require.NoError(tb, err)
	var left []string
	defer func() {
		_ = conn.Close(context.WithoutCancel(tb.Context()))
		if len(left) > 0 {
			tb.Logf("the work that is left: %q", left)
		}
	}()
	dbtest.Eventually(tb, "the service has no work left that is due", func() bool {
		require.NoError(tb, conn.QueryRow(tb.Context(), dueWork).Scan(&left))
		return len(left) == 0
	})
}
