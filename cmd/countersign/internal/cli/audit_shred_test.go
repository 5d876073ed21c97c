package cli

import (
	"encoding/json"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
)

// After an operator shreds by age, older tickets have no data, newer ones do, and the log verifies for both.
func TestE2EShredCommandDestroysOldTicketData(t *testing.T) {
	t.Parallel()
	url := dbtest.Database(t)
	upstream, _ := recorder(t, 200)
	policy := written{upstream: upstream, origin: nowhere, slack: workspace(t).BaseURL()}
	config := write(t, "gate.yaml", policy.yaml())
	s := serve(t, url, config)
	made := func(method, path, state string) string {
		id := s.submit(t, map[string]any{"upstream": "billing", "method": method, "path": path})
		s.state(t, id, state)
		return id
	}
	old, another, open := made("GET", "/one", "succeeded"), made("GET", "/two", "succeeded"), made("POST", "/refunds", "pending")
	border := clock(t, url)
	young := made("GET", "/three", "succeeded")

	env := servingEnv(url)
	env["COUNTERSIGN_CONFIG"] = config
	shred := func(args ...string) string {
		t.Helper()
		r := command(t, env, append([]string{"audit", "shred", "--reason", "erasure, case 4711"}, args...)...)
		require.Equal(t, 0, r.code, r.stderr)
		return r.stdout.String()
	}
	result := func(id string) int { return s.get(t, "/v1/tickets/"+id+"/result").status }
	period := []string{"--before", border.Format(time.RFC3339Nano)}
	require.Contains(t, shred(append(period, "--dry-run")...), "the data of 2 tickets")
	require.Contains(t, shred(old, "--dry-run"), "(dry run)")
	require.Equal(t, 200, result(old), "only tried")

	require.Contains(t, shred(old), "the data of "+old+" is destroyed")
	require.Equal(t, 410, result(old))
	require.Contains(t, shred(old), "was already destroyed", "a second run succeeds")
	require.Contains(t, shred(old, "--json"), `"shredded":0`)
	require.Equal(t, 200, result(another), "nobody asked for that yet")
	var got struct {
		Shredded int
		Left     map[string]int
	}
	require.NoError(t, json.Unmarshal([]byte(shred(append(period, "--json")...)), &got))
	require.Equal(t, 1, got.Shredded, "the one that was left")
	require.Equal(t, map[string]int{"due": 0, "open": 1, "in_doubt": 0, "keyless": 0}, got.Left)
	require.Contains(t, string(s.get(t, "/v1/tickets/"+another+"/result").body), `"shredded"`)
	require.Equal(t, 200, result(young), "made after the time")
	s.state(t, open, "pending")
	require.Contains(t, shred(period...), "the data of 0 tickets", "there is nothing left to do")

	refused := func(args ...string) *running {
		return command(t, env, append([]string{"audit", "shred", "--reason", "x"}, args...)...)
	}
	last := made("GET", "/four", "succeeded")
	refused(young, "42").requireRefused(t, exitUsage, "nothing was shredded")
	require.Equal(t, 200, result(young))
	several := refused(old, open, young+"\r\n"+last, last)
	require.Equal(t, exitFailed, several.code)
	require.Regexp(t, `(?s)`+open+` is skipped: .*has not ended.*skipped 1 of 4 tickets`, several.stderr.String())
	require.Equal(t, []int{410, 410}, []int{result(young), result(last)}, "a skipped ticket stops no other")
	refused().requireRefused(t, exitUsage, "--before")
	refused(old, "--before", "1d").requireRefused(t, exitUsage, "--before")
	refused("--before", "2199-01-01").requireRefused(t, exitUsage, "future")
	refused("42").requireRefused(t, exitUsage, "not a ticket id")

	s.stop()
	require.Equal(t, 0, s.end(t, startLimit), s.stderr)
	out := filepath.Join(t.TempDir(), "evidence.tar")
	require.Equal(t, 0, command(t, env, "audit", "export", "--out", out).code)
	r := command(t, nil, "audit", "verify", out, "--key", checkpointKey(t))
	require.Equal(t, 0, r.code, r.stdout)
	require.Contains(t, r.stdout.String(), "VERIFIED")
}

// clock is the time of the database, which dates tickets.
func clock(t *testing.T, url string) (now time.Time) {
	t.Helper()
	require.NoError(t, dbtest.PoolOf(t, url).QueryRow(t.Context(), `SELECT clock_timestamp()`).Scan(&now))
	return now.UTC()
}
