package simulation_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/client"
	"countersign/db/dbtest"
	"countersign/test/harness"
)

const callbackSecret = "whsec_MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE="

// installation is two processes of the built program on one database, behind a load balancer.
type installation struct {
	t   *testing.T
	dir string
	// binary is this build.
	binary string
	keys   harness.Keys
	url    string
	// http sends each request to one of the processes.
	http *http.Client

	// mu is held while the processes, their database or their file change.
	mu        sync.Mutex
	processes [2]*harness.Server
	// database is in use, and a restore fills spare.
	database, spare string
}

func newInstallation(t *testing.T) *installation {
	t.Helper()
	dir, err := os.MkdirTemp("", "countersign-simulation-") //nolint:usetesting // a failed run keeps it
	require.NoError(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the configuration and the logs are in %s", dir)
		} else {
			assert.NoError(t, os.RemoveAll(dir))
		}
	})
	g := &installation{t: t, dir: dir, database: emptyDatabase(t), spare: emptyDatabase(t)}
	g.keys, err = harness.NewKeys("simulation")
	require.NoError(t, err)
	g.build()
	for n := range g.processes {
		address, err := harness.FreeAddress(t.Context())
		require.NoError(t, err)
		log, err := os.Create(filepath.Join(dir, fmt.Sprint(n, ".log")))
		require.NoError(t, err)
		process := &harness.Server{Name: fmt.Sprint("process ", n), Addr: address, Log: log, Args: []string{"serve", "--listen", address}}
		t.Cleanup(func() { process.Kill(); log.Close() })
		g.processes[n] = process
	}
	g.url = "http://" + g.processes[0].Addr
	g.http = &http.Client{
		Transport:     balancer{g, &http.Transport{MaxIdleConnsPerHost: 100}},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return g
}

// build compiles the program. The tag faultinject lets the simulation turn off the limits that spare a real Slack.
func (g *installation) build() {
	if g.binary = os.Getenv("SIMULATED_BINARY"); g.binary == "" {
		g.binary = filepath.Join(g.dir, "countersign")
		require.NoError(g.t, harness.Build(g.t.Context(), "", g.binary, "faultinject"))
	}
}

// emptyDatabase returns the superuser's URL of a new database.
func emptyDatabase(t *testing.T) string {
	t.Helper()
	cluster, err := url.Parse(dbtest.ClusterURL(t))
	require.NoError(t, err)
	database, err := url.Parse(dbtest.Empty(t))
	require.NoError(t, err)
	cluster.Path = database.Path
	return cluster.String()
}

func (g *installation) env() []string {
	return append(g.keys.Env(), "DATABASE_URL="+g.database, "MIGRATE_DATABASE_URL="+g.database, "COUNTERSIGN_CONFIG="+g.file(),
		"BOT_TOKEN=xoxb-emulator", "SIGNING_SECRET=emulator-signing-secret", "CALLBACK_SECRET="+callbackSecret, "CREDENTIAL="+credential,
		"CRASH_SLACK_LIMITS=off")
}

func (g *installation) file() string { return filepath.Join(g.dir, "countersign.yaml") }

// write replaces the configuration in one step. JSON is valid YAML.
func (g *installation) write(configuration object) {
	text, err := json.MarshalIndent(configuration, "", " ")
	assert.NoError(g.t, errors.Join(err, os.WriteFile(g.file()+".new", text, 0o600), os.Rename(g.file()+".new", g.file())))
}

// start migrates the database, and starts this build or the last release.
func (g *installation) start(released bool) {
	binary := g.binary
	if released {
		binary = filepath.Join(g.dir, "countersign-released")
		require.NoError(g.t, harness.LastRelease().Build(g.t.Context(), binary))
	}
	require.NoError(g.t, harness.Migrate(g.t.Context(), binary, g.database))
	for _, p := range g.processes {
		p.Binary, p.Env = binary, g.env()
		require.NoError(g.t, p.Start(g.t.Context()))
	}
}

// reload has the running processes read a new configuration.
func (g *installation) reload(configuration func() object) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.write(configuration())
	for _, p := range g.processes {
		assert.NoError(g.t, p.Process().Signal(syscall.SIGHUP))
	}
}

// run runs a command of this build.
func (g *installation) run(args ...string) string {
	out, err := harness.Output(g.t.Context(), g.dir, g.env(), append([]string{g.binary}, args...)...)
	assert.NoError(g.t, err)
	return out
}

// query returns the rows of a statement, whose columns must be texts.
func (g *installation) query(sql string, args ...any) [][]string {
	conn, err := pgx.Connect(g.t.Context(), g.database)
	require.NoError(g.t, err)
	defer conn.Close(context.Background())
	rows, _ := conn.Query(g.t.Context(), sql, args...)
	out, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (cells []string, _ error) {
		for _, cell := range row.RawValues() {
			cells = append(cells, string(cell))
		}
		return cells, nil
	})
	require.NoError(g.t, err)
	return out
}

// as returns a client of the API that makes one attempt at each request.
func (g *installation) as(key string) *client.Client {
	c, err := client.New(client.Config{BaseURL: g.url, Key: client.Secret(key), HTTPClient: g.http, Attempts: 1})
	assert.NoError(g.t, err)
	return c
}

// balancer sends a request to a random process, or to the other one if that refuses the connection.
type balancer struct {
	gate *installation
	next http.RoundTripper
}

func (b balancer) RoundTrip(r *http.Request) (response *http.Response, err error) {
	for _, n := range rand.Perm(len(b.gate.processes)) {
		forwarded := r.Clone(r.Context())
		forwarded.URL.Host = b.gate.processes[n].Addr
		if r.GetBody != nil {
			forwarded.Body, _ = r.GetBody()
		}
		response, err = b.next.RoundTrip(forwarded)
		if !errors.Is(err, syscall.ECONNREFUSED) {
			break
		}
	}
	return response, err
}
