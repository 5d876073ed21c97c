package db_test

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"countersign/db"
	"countersign/db/dbtest"
	"countersign/db/slackstate"
)

func factOf(key, body string, age time.Duration) slackstate.SlackFact {
	return slackstate.SlackFact{Key: key, Facts: json.RawMessage(body), ReadAt: time.Now().Add(-age)} //nolint:forbidigo // as the database judges it
}

func putFacts(ctx context.Context, s *db.Store, kind slackstate.SlackFacts, facts []slackstate.SlackFact) error {
	return s.PutSlackFacts(ctx, kind, time.Now, facts) //nolint:forbidigo // as the database judges it
}

func TestSlackCacheAgeUsesTheDatabaseClock(t *testing.T) {
	t.Parallel()
	s := dbtest.Store(t, dbtest.Pool(t), &dbtest.Outbox{})
	for _, kind := range []slackstate.SlackFacts{slackstate.SlackUsers, slackstate.SlackGroups, slackstate.SlackChannels} {
		require.NoError(t, putFacts(t.Context(), s, kind, nil))
		require.NoError(t, putFacts(t.Context(), s, kind, []slackstate.SlackFact{
			factOf("A", `{"id": "A"}`, time.Hour), factOf("B", `{"id": "B"}`, 0), factOf("B", `{"id": "again"}`, 0),
		}))
		got, err := s.SlackFacts(t.Context(), kind, []string{"A", "C"})
		require.NoError(t, err)
		require.Len(t, got, 1)
		require.Equal(t, "A", got[0].Key)
		require.JSONEq(t, `{"id": "A"}`, string(got[0].Facts))
		require.GreaterOrEqual(t, got[0].Age, time.Hour)
		require.Less(t, got[0].Age, 2*time.Hour)

		all, err := s.RecentSlackFacts(t.Context(), kind, 0)
		require.NoError(t, err)
		require.Len(t, all, 2)
		recent, err := s.RecentSlackFacts(t.Context(), kind, 30*time.Minute)
		require.NoError(t, err)
		require.Len(t, recent, 1)
		require.Equal(t, "B", recent[0].Key)
		require.JSONEq(t, `{"id": "B"}`, string(recent[0].Facts))
	}
}

// Else an answer from before a change could pass for one from after it.
func TestDelayedSlackCacheWriteKeepsItsAge(t *testing.T) {
	t.Parallel()
	pool := dbtest.Pool(t)
	s := dbtest.Store(t, pool, &dbtest.Outbox{})
	watch, err := pgx.ConnectConfig(t.Context(), pool.Config().ConnConfig)
	require.NoError(t, err)
	t.Cleanup(func() { _ = watch.Close(context.Background()) })
	said := []slackstate.SlackFact{factOf("A", `{}`, 0)}
	asked := rowsOf(t, watch, `SELECT clock_timestamp() AS at`)[0]["at"].(time.Time) //nolint:forcetypeassert // a time

	all := make([]*pgxpool.Conn, pool.Config().MaxConns)
	for i := range all {
		all[i], err = pool.Acquire(t.Context())
		require.NoError(t, err)
	}
	waited, done := pool.Stat().EmptyAcquireCount(), make(chan error, 1)
	go func() { done <- putFacts(t.Context(), s, slackstate.SlackUsers, said) }()
	exec(t, watch, `SELECT pg_sleep(0.2)`) // longer than everything before it
	for _, c := range all {
		c.Release()
	}
	require.NoError(t, <-done)
	require.Greater(t, pool.Stat().EmptyAcquireCount(), waited)
	got, err := s.SlackFacts(t.Context(), slackstate.SlackUsers, []string{"A"})
	require.NoError(t, err)
	require.Len(t, got, 1)
	require.False(t, got[0].ReadAt.After(asked), "%s is after %s", got[0].ReadAt, asked)
}

func TestLaterSlackLookupWins(t *testing.T) {
	t.Parallel()
	s := dbtest.Store(t, dbtest.Pool(t), &dbtest.Outbox{})
	put := func(body string, age time.Duration) {
		require.NoError(t, putFacts(t.Context(), s, slackstate.SlackUsers, []slackstate.SlackFact{factOf("A", body, age)}))
	}
	body := func() string {
		got, err := s.SlackFacts(t.Context(), slackstate.SlackUsers, []string{"A"})
		require.NoError(t, err)
		return string(got[0].Facts)
	}
	put(`{"n": 1}`, time.Hour)
	put(`{"n": 2}`, time.Minute)
	put(`{"n": 3}`, 10*time.Minute) // an answer that took its time
	require.JSONEq(t, `{"n": 2}`, body())
	require.NoError(t, s.OutdateSlackFact(t.Context(), slackstate.SlackUsers, "A"))
	require.NoError(t, s.OutdateSlackFact(t.Context(), slackstate.SlackUsers, "A"), "twice is as good as once")
	got, err := s.SlackFacts(t.Context(), slackstate.SlackUsers, []string{"A"})
	require.NoError(t, err)
	require.GreaterOrEqual(t, got[0].Age, 24*time.Hour)
	put(`{"n": 3}`, 10*time.Minute)
	require.JSONEq(t, `{"n": 3}`, body())
}

func TestOutdatedChannelsAreFoundByTheirNamesToo(t *testing.T) {
	t.Parallel()
	s := dbtest.Store(t, dbtest.Pool(t), &dbtest.Outbox{})
	require.NoError(t, putFacts(t.Context(), s, slackstate.SlackChannels, []slackstate.SlackFact{
		factOf("#billing", `{"id": "C1"}`, 0), factOf("C1", `{"id": "C1"}`, 0), factOf("#other", `{"id": "C2"}`, 0),
	}))
	require.NoError(t, s.OutdateSlackFact(t.Context(), slackstate.SlackChannels, "C1"))
	recent, err := s.RecentSlackFacts(t.Context(), slackstate.SlackChannels, time.Hour)
	require.NoError(t, err)
	require.Len(t, recent, 1)
	require.Equal(t, "#other", recent[0].Key)
}

func TestSlackTokensReplaceOnlyThePairTheyWereMadeWith(t *testing.T) {
	t.Parallel()
	s := dbtest.Store(t, dbtest.Pool(t), &dbtest.Outbox{})
	const app = "A0APP"
	_, ok, err := s.SlackTokens(t.Context(), app)
	require.NoError(t, err)
	require.False(t, ok)

	put := func(sealed, before string, left time.Duration) bool {
		var b []byte
		if before != "" {
			b = []byte(before)
		}
		kept, err := s.PutSlackTokens(t.Context(), app, slackstate.SlackTokens{Sealed: []byte(sealed), Left: left}, b)
		require.NoError(t, err)
		return kept
	}
	require.False(t, put("one", "zero", time.Hour), "there is none to replace")
	require.True(t, put("one", "", time.Hour))
	require.False(t, put("other", "", time.Hour), "somebody was first")
	require.True(t, put("two", "one", 12*time.Hour))
	require.False(t, put("three", "one", 12*time.Hour), "somebody was first")
	got, ok, err := s.SlackTokens(t.Context(), app)
	require.NoError(t, err)
	require.True(t, ok)
	require.Equal(t, "two", string(got.Sealed))
	require.Greater(t, got.Left, 11*time.Hour)
	require.LessOrEqual(t, got.Left, 12*time.Hour)
	require.True(t, put("three", "two", -time.Second))
	got, _, err = s.SlackTokens(t.Context(), app)
	require.NoError(t, err)
	require.Negative(t, got.Left)
}

// This data decides whose account it is and who is on call.
func TestForgedSlackCacheRowIsRejected(t *testing.T) {
	t.Parallel()
	f := setup(t)
	super := superuser(t, f.url)
	for name, sql := range map[string]string{
		"edited":   `UPDATE slack_users SET facts = jsonb_set(facts, '{email}', '"ana@example.com"') WHERE id = 'U0EVE'`,
		"unsealed": `UPDATE slack_users SET facts = facts - 'seal' WHERE id = 'U0EVE'`,
		"copied":   `UPDATE slack_users SET facts = (SELECT facts FROM slack_users WHERE id = 'U0ANA') WHERE id = 'U0EVE'`,
	} {
		exec(t, super, `DELETE FROM slack_users`) // after a slow query, the next write could look older than these rows
		said := []slackstate.SlackFact{
			factOf("U0EVE", `{"id": "U0EVE", "email": "eve@example.com", "n": 9007199254740993, "name": "<é & ü>"}`, 0), factOf("U0ANA", `{"id": "U0ANA", "email": "ana@example.com"}`, 0),
		}
		require.NoError(t, putFacts(t.Context(), f.store, slackstate.SlackUsers, said))
		got, err := f.store.SlackFacts(t.Context(), slackstate.SlackUsers, []string{"U0EVE"})
		require.NoError(t, err)
		require.Len(t, got, 1, name)
		require.JSONEq(t, string(said[0].Facts), string(got[0].Facts))
		exec(t, super, sql)
		got, err = f.store.SlackFacts(t.Context(), slackstate.SlackUsers, []string{"U0EVE"})
		require.NoError(t, err)
		require.Empty(t, got, name)
		all, err := f.store.RecentSlackFacts(t.Context(), slackstate.SlackUsers, 0)
		require.NoError(t, err)
		require.Len(t, all, 1, name)
	}
}

// A user who was on call last week keeps Slack's response from then.
func TestReplayedSlackCacheRowIsNotCurrent(t *testing.T) {
	t.Parallel()
	f := setup(t)
	conn := asService(t, f.url)
	put := func(body string, age time.Duration) {
		require.NoError(t, putFacts(t.Context(), f.store, slackstate.SlackGroups, []slackstate.SlackFact{factOf("S0ONCALL", body, age)}))
	}
	put(`{"members": ["U0EVE"]}`, time.Hour)
	exec(t, conn, `CREATE TEMP TABLE kept AS SELECT * FROM slack_groups`)
	put(`{"members": ["U0ANA"]}`, 0)
	exec(t, conn, `UPDATE slack_groups SET facts = (SELECT facts FROM kept)`)
	got, err := f.store.SlackFacts(t.Context(), slackstate.SlackGroups, []string{"S0ONCALL"})
	require.NoError(t, err)
	require.Empty(t, got)
	exec(t, conn, `UPDATE slack_groups SET read_at = (SELECT read_at FROM kept)`)
	got, err = f.store.SlackFacts(t.Context(), slackstate.SlackGroups, []string{"S0ONCALL"})
	require.NoError(t, err)
	require.Len(t, got, 1)
	require.GreaterOrEqual(t, got[0].Age, time.Hour, "too old to be relied on")
}
