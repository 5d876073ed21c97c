package cli

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/cmd/countersign/internal/service"
	"countersign/db/dbtest"
	"countersign/db/tickets"
	"countersign/internal/envelope"
	"countersign/policy"
)

func TestExternalDatabaseRequiresKeys(t *testing.T) {
	t.Parallel()
	without := settings{keyless: true}.file(t)
	for _, flags := range [][]string{{"--check"}, nil} {
		r := command(t, servingEnv(dbtest.Database(t)), append([]string{"serve", "--config", without, "--listen", "127.0.0.1:0"}, flags...)...)
		require.Equal(t, exitUsage, r.code, "flags %v", flags)
		require.Contains(t, r.stderr.String(), "countersign keys encryption > keyset.json")
	}
}

func TestCheckNeedsNoKeysWithTheEmbeddedDatabase(t *testing.T) {
	t.Parallel()
	env := servingEnv("")
	env["MALFORMED"] = "no key"
	for sections, want := range map[string]int{
		"":                                      0,
		"encryption: {keyset: env:KEYSET}\n":    0,
		"audit: {event_key: env:EVENT_KEY}\n":   0,
		"encryption: {keyset: env:MALFORMED}\n": exitUsage,
		"audit: {event_key: env:MALFORMED}\n":   exitUsage,
	} {
		r := command(t, env, "serve", "--config", settings{keyless: true, more: sections}.file(t), "--check")
		require.Equal(t, want, r.code, "%s%s", sections, r.stderr.String())
	}
}

func TestOtherKeysThanBeforeAreRefusedAtTheStart(t *testing.T) {
	t.Parallel()
	url := dbtest.Database(t)
	require.NoError(t, dbtest.Store(t, dbtest.PoolOf(t, url), &dbtest.Outbox{}).CheckKeys(t.Context()), "an earlier start")
	env := servingEnv(url)
	other, err := envelope.NewKeyset()
	require.NoError(t, err)
	env["KEYSET"] = other
	r := command(t, env, "serve", "--config", settings{}.file(t), "--listen", "127.0.0.1:0")
	require.NotEqual(t, 0, r.code)
	require.Contains(t, r.stderr.String(), "not the one that this database was written with")
}

// TestE2EReencryptionWaitsUntilEveryProcessHasTheKey: one that has the keyset of before.
func TestE2EReencryptionWaitsUntilEveryProcessHasTheKey(t *testing.T) {
	t.Parallel()
	url := dbtest.Database(t)
	pool, env := dbtest.PoolOf(t, url), servingEnv(url)
	store := dbtest.Store(t, pool, &dbtest.Outbox{})
	require.NoError(t, store.CheckKeys(t.Context()), "a process at work")
	id := recordedOn(t, url).submit(t, "ci", "", "POST", "/refunds").ID
	rotated, err := envelope.Rotate(dbtest.Keyset)
	require.NoError(t, err)
	env["KEYSET"] = rotated
	config := settings{}.file(t)
	r := command(t, env, "keys", "reencrypt", "--config", config)
	require.Equal(t, exitFailed, r.code)
	require.Contains(t, r.stderr.String(), "give every process the new keyset, send SIGHUP")
	_, err = store.Ticket(t.Context(), tickets.Ref{ID: id})
	require.NoError(t, err)

	conn, err := pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	defer conn.Close(t.Context()) //nolint:errcheck // a test's
	_, err = conn.Exec(t.Context(), `UPDATE encryption_keys SET used_at = used_at - interval '3 minutes'`)
	require.NoError(t, err)
	r = command(t, env, "keys", "reencrypt", "--config", config)
	require.Equal(t, 0, r.code, r.stderr.String())
	require.Contains(t, r.stdout.String(), "can remove them from the keyset")
}

func TestAnEmbeddedDatabaseMakesItsKeysOnceForItsOwnerOnly(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	first, err := service.LoadKeyset(t.Context(), &policy.Config{}, dir)
	require.NoError(t, err)
	sealed, err := first.Seal([]byte("kept"), "place")
	require.NoError(t, err)
	info, err := os.Stat(filepath.Join(dir, "keyset.json"))
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), info.Mode().Perm())
	second, err := service.LoadKeyset(t.Context(), &policy.Config{}, dir)
	require.NoError(t, err)
	plain, err := second.Open(sealed, "place")
	require.NoError(t, err, "the next start has the same keys")
	require.Equal(t, "kept", string(plain))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "keyset.json"), []byte("hunter2"), 0o600))
	_, err = service.LoadKeyset(t.Context(), &policy.Config{}, dir)
	require.ErrorIs(t, err, envelope.ErrKeyset, "never silently new ones")
	require.NotContains(t, err.Error(), "hunter2")
}

// keysNamed reads a configuration that names keys and little else.
func keysNamed(t *testing.T, sections string) *policy.Config {
	t.Helper()
	config, err := policy.Load(settings{keyless: true, more: sections}.file(t), func(string) string { return "of a test" })
	require.NoError(t, err)
	return config
}

// A KMS, a vault or whatever else has a program that prints the keys.
func TestKeysMayBeWhatAProgramPrints(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	put := func(name, text string) string {
		path := filepath.Join(dir, name)
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		return path
	}
	config := keysNamed(t, fmt.Sprintf("encryption: {keyset: exec:/bin/cat %s}\naudit: {event_key: exec:/bin/cat %s, checkpoint_key: exec:/bin/cat %s}\n",
		put("keyset", dbtest.Keyset), put("event", dbtest.EventKey), put("checkpoint", dbtest.CheckpointKey)))
	box, err := service.LoadKeyset(t.Context(), config, "")
	require.NoError(t, err)
	same, err := envelope.New(dbtest.Keyset)
	require.NoError(t, err)
	require.Equal(t, same.Primary(), box.Primary())
	keys, err := service.LoadAuditKeys(t.Context(), config, "")
	require.NoError(t, err)
	require.Equal(t, dbtest.Signer(t).Public(), keys.Event.Public())
	require.NotNil(t, keys.Checkpoint)
}

func TestFailingKeyProgramIsNamedWithoutItsOutput(t *testing.T) {
	t.Parallel()
	script := write(t, "kms.sh", "echo hunter2\nexit 3\n")
	config := keysNamed(t, fmt.Sprintf("encryption: {keyset: exec:/bin/sh %s}\naudit: {event_key: exec:/bin/echo hunter2}\n", script))
	_, err := service.LoadKeyset(t.Context(), config, t.TempDir())
	require.ErrorContains(t, err, "encryption.keyset: the credential is not available: the program ended with exit status 3 "+
		"(/bin/sh printed no error; its only variables were PATH")
	_, err = service.LoadAuditKeys(t.Context(), config, t.TempDir())
	require.ErrorContains(t, err, "audit.event_key")
	require.NotContains(t, err.Error(), "hunter2")
}

func TestE2EKeysetIsReloadedIfItFitsTheDatabase(t *testing.T) {
	t.Parallel()
	h := hotService(t)
	id := h.refund(t, nil)
	other, err := envelope.NewKeyset()
	require.NoError(t, err)
	rotated, err := envelope.Rotate(dbtest.Keyset)
	require.NoError(t, err)
	named := func(keyset string) func(*written) {
		return func(p *written) { p.keyset = "exec:/bin/cat " + write(t, "keyset.json", keyset) }
	}
	said := func(message string) {
		t.Helper()
		require.Eventually(t, func() bool { return len(h.lines(message, all)) > 0 }, startLimit, 10*time.Millisecond, message)
	}

	h.save(t, named(other))
	said("new keyset rejected; the old one stays in effect")
	require.Equal(t, http.StatusOK, h.get(t, "/v1/tickets/"+id).status, "what there is can be read")
	h.refund(t, nil)

	h.save(t, named(rotated))
	said("keyset reloaded; older data is re-encrypted once every process has the new keyset")
	require.Equal(t, http.StatusOK, h.get(t, "/v1/tickets/"+id).status)
	require.Equal(t, http.StatusOK, h.get(t, "/v1/tickets/"+h.refund(t, nil)).status)
	for _, line := range h.stderr.lines() {
		require.NotContains(t, line, "keyData")
	}
}
