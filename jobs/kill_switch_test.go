package jobs_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/jobs"
	"countersign/jobs/execute"
	"countersign/jobs/upstream/credexec"
	"countersign/test/jobstest"
)

func TestAPausedQueueStopsDirectCallsToo(t *testing.T) {
	t.Parallel()
	w := setup(t)
	r := w.started()
	pause := func(at string) {
		t.Helper()
		_, err := w.Pool.Exec(t.Context(), `INSERT INTO river_queue (name, created_at, updated_at) VALUES ('execute', now(), now()) ON CONFLICT DO NOTHING`)
		require.NoError(t, err)
		_, err = w.Pool.Exec(t.Context(), `UPDATE river_queue SET paused_at = `+at+` WHERE name = 'execute'`)
		require.NoError(t, err)
	}
	pause("now()")
	halted := w.Submit(outright).ID
	require.ErrorIs(t, r.Direct(t.Context(), halted, newSink()), execute.ErrNotDirect)
	require.Zero(t, w.Upstream.CallsOf(halted))
	require.Equal(t, approvals.Approved, w.Ticket(halted).State, "it waits, like what has a job")
	pause("null")
	dbtest.Eventually(t, "direct calls to be made again", func() bool {
		return r.Direct(t.Context(), w.Submit(outright).ID, newSink()) == nil
	})
}

func TestKillSwitchStopsEveryProcessAndIsAudited(t *testing.T) {
	t.Parallel()
	w := setup(t)
	r, other := w.started(), w.started()
	olga := approvals.Actor{Kind: approvals.ActorPerson, Name: "olga", Via: "console"}
	dbtest.Eventually(t, "the queue to be there", func() bool { return other.Halt(t.Context(), olga, "the upstream is on fire") == nil })
	halted, err := r.Halted(t.Context())
	require.NoError(t, err)
	require.True(t, halted)
	id := w.Submit(outright).ID
	dbtest.Eventually(t, "direct calls to be refused", func() bool {
		return errors.Is(r.Direct(t.Context(), id, newSink()), execute.ErrNotDirect)
	})
	require.Zero(t, w.Upstream.CallsOf(id))
	require.NoError(t, r.Resume(t.Context(), olga, "it is out"))
	dbtest.Eventually(t, "the call to be made", func() bool { return w.Upstream.CallsOf(id) == 1 })
	noted, err := dbtest.ServiceEvents(t.Context(), w.Store, "calls")
	require.NoError(t, err)
	require.Len(t, noted, 2)
	require.Equal(t, []string{"calls.halted", "calls.resumed"}, []string{noted[0].Type, noted[1].Type})
	require.Equal(t, "olga", noted[0].Actor.Name)
}

// A program prints the credential between the claim and the call: here it waits for a file.
func TestE2EKillSwitchStopsAClaimedCall(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	script := filepath.Join(dir, "credential")
	require.NoError(t, os.WriteFile(script, []byte("until [ -e "+dir+"/go ]; do sleep 0.1; done\necho first\n"), 0o600))
	w := setup(t, func(s *jobstest.Shape) { s.Credential = "exec:/bin/sh " + script })
	patient, err := credexec.New(credexec.Config{Timeout: time.Minute, Now: time.Now}) //nolint:forbidigo // how old a credential is
	require.NoError(t, err)
	r := w.started(func(c *jobs.Config) { c.Credentials = patient })
	id := w.approved(jobstest.Call{Quiet: true}).ID
	w.Await(id, "claimed", func(x approvals.Ticket) bool { return x.Worker != "" })
	olga := approvals.Actor{Kind: approvals.ActorPerson, Name: "olga", Via: "console"}
	require.NoError(t, r.Halt(t.Context(), olga, "the upstream is on fire"))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "go"), nil, 0o600))
	w.Await(id, "free again", func(x approvals.Ticket) bool { return x.Worker == "" })
	require.Equal(t, approvals.Approved, w.Ticket(id).State)
	require.Empty(t, w.Upstream.Requests(), "nothing was sent")
	require.NoError(t, r.Resume(t.Context(), olga, "it is out"))
	w.AwaitState(id, approvals.Succeeded)
	require.Equal(t, 1, w.Upstream.CallsOf(id))
}

// The database's owner can write to River's tables, but has no signing key.
func TestE2EUnsignedResumeDoesNotEndAHalt(t *testing.T) {
	t.Parallel()
	w := setup(t)
	r, other := w.started(), w.started()
	olga := approvals.Actor{Kind: approvals.ActorPerson, Name: "olga", Via: "console"}
	dbtest.Eventually(t, "the queue to be there", func() bool { return r.Halt(t.Context(), olga, "the upstream is on fire") == nil })
	_, err := w.Pool.Exec(t.Context(), `UPDATE river_queue SET paused_at = NULL WHERE name = 'execute'`)
	require.NoError(t, err)
	_, err = w.Pool.Exec(t.Context(), `SELECT pg_notify(current_schema || '.river_control', '{"action":"resume","queue":"execute"}')`)
	require.NoError(t, err)
	halted, err := other.Halted(t.Context())
	require.NoError(t, err)
	require.True(t, halted, "the console goes on to offer to make calls again")
	job, direct := w.approved(jobstest.Call{}).ID, w.Submit(outright).ID
	require.ErrorIs(t, other.Direct(t.Context(), direct, newSink()), execute.ErrNotDirect)
	dbtest.Eventually(t, "a job to be put off", func() (put bool) {
		require.NoError(t, w.Pool.QueryRow(t.Context(), `SELECT EXISTS (SELECT FROM river_job WHERE kind = 'execute' AND state = 'scheduled' AND args->>'ticket_id' = $1)`, job).Scan(&put))
		return put
	})
	require.Empty(t, w.Upstream.Requests())
	require.NoError(t, r.Resume(t.Context(), olga, "it is out"))
	w.AwaitState(job, approvals.Succeeded)
	w.AwaitState(direct, approvals.Succeeded)
}
