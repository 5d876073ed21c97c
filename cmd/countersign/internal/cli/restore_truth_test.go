package cli

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/db/pg"
	"countersign/policy"
)

// The source is LATIN1, and the target's default is UTF8. Every checkpoint, and one justification, has text beyond ASCII.
func TestE2ERestoreKeepsTheEncodingAndTheWarning(t *testing.T) {
	t.Parallel()
	up, calls := recorder(t, http.StatusOK)
	caller, callerHash, err := policy.NewKey()
	require.NoError(t, err)
	ana, anaHash, err := policy.NewPersonKey()
	require.NoError(t, err)
	server := newPrivateServer(t, `CREATE DATABASE live TEMPLATE template0 ENCODING 'LATIN1' LOCALE 'C'`, `CREATE DATABASE other`)
	env, dump := servingEnv(server.url(t, "", "live")), filepath.Join(t.TempDir(), "b.dump")
	env["COUNTERSIGN_CONFIG"], env["PATH"] = write(t, "countersign.yaml", fmt.Sprintf(standingConfig, callerHash, anaHash, up)), os.Getenv("PATH")
	_, _, err = pg.Migrate(t.Context(), env["DATABASE_URL"])
	require.NoError(t, err)
	var service *running
	var base string
	start := func(args ...string) {
		service = launch(t, env, append([]string{"serve", "--listen", "127.0.0.1:0"}, args...)...)
		base = "http://" + service.logged(t, "serving")["address"].(string)
	}
	type response struct {
		ID, Digest, State, Justification string
		Warned                           bool `json:"may_have_been_made"`
		Evidence                         struct{ Checkpoint string }
	}
	request := func(key, method, path, body string) (r response) {
		req, err := http.NewRequestWithContext(t.Context(), method, base+"/v1/tickets"+path, strings.NewReader(body))
		require.NoError(t, err)
		req.Header = http.Header{"Authorization": {"Bearer " + key}, "Content-Type": {"application/json"}, "Idempotency-Key": {rand.Text()}}
		resp, err := http.DefaultClient.Do(req)
		require.NoError(t, err)
		defer resp.Body.Close() //nolint:errcheck // only read
		require.NoError(t, json.NewDecoder(resp.Body).Decode(&r))
		return r
	}
	submit := func(more string) response {
		return request(caller, "POST", "", `{"upstream":"billing","method":"DELETE","path":"/a","justification":"Zoë — 日本"`+more+`}`)
	}
	decide := func(r response, verdict string) response {
		return request(ana, "POST", "/"+r.ID+"/decisions", fmt.Sprintf(`{"verdict":%q,"digest":%q,"comment":"because"}`, verdict, r.Digest))
	}

	start()
	cancelled, denied, superseded, approved := submit(""), submit(""), submit(""), submit("")
	dbtest.Eventually(t, "a checkpoint", func() bool { return request(caller, "GET", "/"+denied.ID, "").Evidence.Checkpoint != "" })
	stopService(t, service)
	start("--no-workers")
	require.Equal(t, "approved", decide(approved, "approve").State)
	stopService(t, service)
	succeeds(t, env, "backup", "--out", dump)

	env["DATABASE_URL"] = server.url(t, "", "other")
	fails(t, env, "the backup has the encoding LATIN1", "restore", dump)
	env["DATABASE_URL"] = server.url(t, "", "restored")
	env["MIGRATE_DATABASE_URL"] = server.url(t, "", "postgres")
	restore := launch(t, env, "restore", dump)
	require.Equal(t, 0, restore.end(t, 3*startLimit), restore.stderr)
	require.NotContains(t, restore.stderr.String(), "will not start")
	delete(env, "MIGRATE_DATABASE_URL")

	start()
	request(caller, "POST", "/"+cancelled.ID+"/cancel", "{}")
	request(caller, "POST", "/"+approved.ID+"/cancel", "{}")
	decide(denied, "deny")
	require.Empty(t, submit(`,"supersedes":"`+superseded.ID+`"`).ID, "its card would have no warning")
	fresh := submit("")
	for id, state := range map[string]string{cancelled.ID: "cancelled", denied.ID: "denied", superseded.ID: "pending", approved.ID: "outcome_unknown"} {
		got := request(caller, "GET", "/"+id, "")
		require.Equal(t, state, got.State)
		require.True(t, got.Warned, state)
		require.Equal(t, "Zoë — 日本", got.Justification)
	}
	got := request(caller, "POST", "/"+fresh.ID+"/cancel", "{}")
	require.Equal(t, "cancelled", got.State)
	require.False(t, got.Warned)
	stopService(t, service)
	succeeds(t, env, "audit", "continue", "--reason", "restored")
	require.Empty(t, calls)
	succeeds(t, env, "doctor", "--deep", "--only", "database")
}

func TestE2ERefusedRestoreLeavesNoEmbeddedDatabase(t *testing.T) {
	t.Parallel()
	dir, env := readableDir(t), map[string]string{"PATH": os.Getenv("PATH")}
	succeeds(t, env, "init", "--dir", dir, "--upstream", "shop=http://127.0.0.1:9", "--listen", unusedAddress(t))
	env["COUNTERSIGN_CONFIG"] = dir + "/countersign.yaml"
	damaged := write(t, "damaged.dump", "not a dump")
	instances := func() []string {
		found, err := filepath.Glob(dir + "/data/pg*")
		require.NoError(t, err)
		return found
	}
	succeeds(t, env, "backup", "--out", dir+"/b.dump")
	fails(t, env, "cannot be restored", "restore", damaged)
	require.Len(t, instances(), 1, "the existing database stays")
	require.NoError(t, os.RemoveAll(instances()[0]))
	fails(t, env, "cannot be restored", "restore", damaged)
	require.Empty(t, instances())
	succeeds(t, env, "restore", dir+"/b.dump")
	require.Len(t, instances(), 1)
}
