package db_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/dbtest"
	"countersign/db/execution"
	"countersign/db/reports"
	"countersign/db/retention"
	"countersign/internal/envelope"
)

// noteVersion records that a process loaded a version with a revision and a policy digest, and returns the version.
func noteVersion(t *testing.T, f fixture, revision, policy string) string {
	t.Helper()
	settings := []byte(`{"revision":"` + revision + `","rules":[{"action":"deny","denials":2,"name":"refund","reason":"ü \u003c"}]}`)
	by := approvals.Actor{Kind: approvals.ActorWorker, Name: "host-" + revision}
	require.NoError(t, f.store.NoteConfigVersion(t.Context(), audit.TypeConfigReloaded, by, settings, map[string]any{"policy": policy}))
	return audit.VersionDigest(settings)
}

func TestHistoryHasEachTimeThatAnotherVersionCameIntoForce(t *testing.T) {
	t.Parallel()
	f := setup(t)
	policy := f.submit(t, plan(stage(1))).Plan.PolicyDigest
	one, two := noteVersion(t, f, "one", "other"), noteVersion(t, f, "two", policy)
	noteVersion(t, f, "two", policy)
	ticket := f.submit(t, plan(stage(1)))
	three := noteVersion(t, f, "three", policy)
	noteVersion(t, f, "one", "other")
	loads, err := f.store.ConfigHistory().Loads(t.Context())
	require.NoError(t, err)
	var versions []string
	for _, l := range loads {
		versions = append(versions, l.Version)
	}
	require.Equal(t, []string{one, two, three, one}, versions)
	version, err := f.store.VersionOfTicket(t.Context(), ticket.ID)
	require.NoError(t, err)
	require.Equal(t, two, version)

	exec(t, superuser(t, f.url), `UPDATE config_versions SET settings = settings - 'rules'`)
	_, err = f.store.ConfigHistory().Settings(t.Context(), one)
	require.ErrorContains(t, err, "was changed in the database")
}

func TestHistoryIsOutdatedOnceTheProcessOfItsLastVersionHasStopped(t *testing.T) {
	t.Parallel()
	f := setup(t)
	outdated := func(version string, gone time.Duration) bool {
		is, err := f.store.VersionOutdated(t.Context(), version, gone)
		require.NoError(t, err)
		return is
	}
	require.True(t, outdated("mine", time.Hour), "a restore has removed the load")
	mine, other := noteVersion(t, f, "mine", "a"), noteVersion(t, f, "other", "b")
	require.False(t, outdated(mine, time.Hour), "the other process may not have reported itself yet")
	require.False(t, outdated(other, 0))
	require.True(t, outdated(mine, 0))
	require.NoError(t, f.store.ReportProcess(t.Context(), execution.Process{ID: execution.NewProcessID(), Host: "host-other", Config: "b"}))
	exec(t, superuser(t, f.url), `UPDATE processes SET seen_at = now() + interval '1 hour'`)
	require.False(t, outdated(mine, 0))
}

func TestE2ERetentionKeepsTheVersionsThatAreNeeded(t *testing.T) {
	t.Parallel()
	f := setup(t)
	policy := f.of(t, retired)
	policy = f.advance(t, policy, verbs["Refuse"].do).Plan.PolicyDigest
	for _, load := range [][2]string{{"old", "a"}, {"again", "b"}, {"before-ticket", policy}, {"ticket", policy}, {"running", "c"}, {"replaced", "c"}, {"last", "d"}} {
		noteVersion(t, f, load[0], load[1])
	}
	require.NoError(t, f.store.ReportProcess(t.Context(), execution.Process{ID: execution.NewProcessID(), Host: "host-running", Config: "c"}))
	super := superuser(t, f.url)
	moveEvents := func(by time.Duration) { // the signed times are put back before the log is verified
		exec(t, super, `SET session_replication_role = replica`)
		exec(t, super, `UPDATE service_events SET at = at + $1::interval WHERE stream = 'config' AND seq <= 7`, by)
		exec(t, super, `RESET session_replication_role`)
	}
	noteVersion(t, f, "again", "b")
	entered(t, super)
	const years = 50 * 365 * 24 * time.Hour
	moveEvents(-years)
	stored := func() []string { return queryTexts(t, super, `SELECT revision FROM audit.config_versions ORDER BY 1`) }
	_, _, err := retention.WouldRetain(t.Context(), dbtest.PoolOf(t, f.url), dbtest.Signer(t), retired)
	require.NoError(t, err)
	require.Len(t, stored(), 7)
	_, _, err = retention.Retain(t.Context(), dbtest.PoolOf(t, f.url), dbtest.Signer(t), retired, person("vera"))
	require.NoError(t, err)
	require.Equal(t, []string{"again", "last", "running", "ticket"}, stored())

	moveEvents(years)
	noteVersion(t, f, "old", "a")
	entered(t, super)
	require.Contains(t, stored(), "old", "a deleted version can come into force again")
	require.Empty(t, verify(t, exported(t, f, reports.Selection{})).Findings)
}

func TestTheKeyOfFingerprintsOutlastsARotation(t *testing.T) {
	t.Parallel()
	f := setup(t)
	key, err := f.store.SettingsKey(t.Context())
	require.NoError(t, err)
	require.NoError(t, f.store.CheckKeys(t.Context()))
	rotated, err := envelope.Rotate(dbtest.Keyset)
	require.NoError(t, err)
	box, err := envelope.New(rotated)
	require.NoError(t, err)
	_, err = f.store.TakeKeys(t.Context(), box)
	require.NoError(t, err)
	done, err := f.store.Reencrypt(t.Context(), 0, 10)
	require.NoError(t, err)
	require.True(t, done.Over)
	var sealed []byte
	require.NoError(t, superuser(t, f.url).QueryRow(t.Context(), `SELECT sealed FROM config_fingerprint_key`).Scan(&sealed))
	require.Equal(t, box.Primary(), sealed[:len(box.Primary())])
	again, err := f.store.SettingsKey(t.Context())
	require.NoError(t, err)
	require.Equal(t, key, again)
}
