//go:build deploy

package deploytest_test

import (
	"context"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/internal/concurrency/sleep"
	"countersign/test/harness"
	"countersign/test/manual"
)

const (
	// outside is the address of this machine's servers, also in the guest. It exists only in the test's network namespace.
	outside = "10.0.2.100"
	shopURL = "http://" + outside + ":9000"
	// server begins the URLs of the database's administrator.
	server = "postgres://admin:secret@" + outside
	// patience bounds each script and each wait.
	patience = 20 * time.Minute
)

// site has the servers outside the guest. The guest gets its directory files as /mnt.
type site struct {
	dir string
	env []string

	mu    sync.Mutex
	calls map[string]int // what the upstream has received, by path
}

func newSite(t *testing.T) *site {
	t.Helper()
	interfaces, err := net.Interfaces()
	require.NoError(t, err)
	for _, i := range interfaces {
		require.True(t, i.Flags&net.FlagLoopback != 0 || i.Flags&net.FlagUp == 0, "this machine has a network. Run make test-deploy")
	}
	checkout, err := filepath.Abs("../..")
	require.NoError(t, err)
	s := &site{calls: map[string]int{}}
	s.dir, err = harness.TempDir("deploy")
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(s.dir)) })
	s.env = append(os.Environ(), "CHECKOUT="+checkout, "SITE="+s.dir, "OUTSIDE="+outside, "KUBECONFIG="+s.dir+"/files/kubeconfig",
		"PATH="+s.dir+"/bin:"+harness.PostgresPrograms(t, 15)+":"+os.Getenv("PATH")) // the guest has pg_dump 15
	s.run(t, `ip address replace $OUTSIDE/32 dev lo
mkdir bin files
certificate() { openssl req -x509 -newkey rsa:2048 -nodes "$@" 2>/dev/null; }
certificate -subj /CN=authority -keyout ca.key -out files/ca.pem
certificate -subj /CN=outside -CA files/ca.pem -CAkey ca.key -addext subjectAltName=IP:$OUTSIDE -keyout tls.key -out tls.crt`)

	upstream := httptest.NewUnstartedServer(s)
	require.NoError(t, upstream.Listener.Close())
	upstream.Listener, err = new(net.ListenConfig).Listen(t.Context(), "tcp", outside+":9000")
	require.NoError(t, err)
	upstream.Start()
	t.Cleanup(upstream.Close)
	return s
}

// ServeHTTP is the upstream. It never responds to /hang, and takes a while for /slow.
func (s *site) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	s.calls[r.URL.Path]++
	s.mu.Unlock()
	if r.URL.Path == "/hang" {
		<-r.Context().Done()
	} else if strings.HasPrefix(r.URL.Path, "/slow") {
		sleep.For(r.Context(), 10*time.Second)
	}
}

func (s *site) received() map[string]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.calls)
}

// command prepares a script. The end of ctx kills it with its children.
func (s *site) command(ctx context.Context, script string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "bash", "-euo", "pipefail", "-c", script) //nolint:gosec // the test's own
	cmd.Dir, cmd.Env, cmd.WaitDelay = s.dir, s.env, time.Minute
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	return cmd
}

// try runs a script outside the guest, also in a cleanup. It shows and returns the output.
func (s *site) try(t *testing.T, script string) (string, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), patience)
	defer cancel()
	var output strings.Builder
	cmd := s.command(ctx, script)
	cmd.Stdout = io.MultiWriter(&output, t.Output())
	cmd.Stderr = cmd.Stdout
	err := cmd.Run()
	return output.String(), err
}

func (s *site) run(t *testing.T, script string) string {
	t.Helper()
	output, err := s.try(t, script)
	require.NoError(t, err)
	return output
}

// launch runs a server until the test ends, or until kill is called.
func (s *site) launch(t *testing.T, command string) (kill func()) {
	t.Helper()
	log := strings.Fields(command)[0] + ".log"
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	cmd := s.command(ctx, "exec "+strings.ReplaceAll(command, "\n", " ")+" &>"+log)
	require.NoError(t, cmd.Start())
	kill = sync.OnceFunc(func() {
		cancel()
		_ = cmd.Wait() // it was killed
		if t.Failed() {
			_, _ = s.try(t, "tail -v -n 5 "+log)
		}
	})
	t.Cleanup(kill)
	return kill
}

const (
	asPostgres    = "setpriv --reuid nobody --regid nogroup --clear-groups "
	startPostgres = asPostgres + "pg_ctl --silent --pgdata postgres --log postgres/log start\n"
	stopPostgres  = asPostgres + "pg_ctl --silent --pgdata postgres stop\n"
)

// createPostgres starts a server that has its own CA, and an administrator who is no superuser. SCRAM would be too slow.
func (s *site) createPostgres(t *testing.T) {
	t.Helper()
	s.run(t, `install -d -o nobody postgres
`+asPostgres+`initdb --pgdata postgres --username postgres --auth trust --encoding UTF8 --no-locale >/dev/null
install -o nobody -m 600 tls.key postgres/server.key
install -o nobody tls.crt postgres/server.crt
printf '%s\n' 'ssl = on' "listen_addresses = '$OUTSIDE'" "unix_socket_directories = ''" >>postgres/postgresql.conf
printf '%s\n' 'hostssl all postgres all trust' 'hostssl all all all password' >postgres/pg_hba.conf
`+startPostgres)
	t.Cleanup(func() { _, _ = s.try(t, stopPostgres) })
	s.run(t, `psql -h $OUTSIDE -U postgres -c "CREATE ROLE admin LOGIN CREATEROLE CREATEDB PASSWORD 'secret'"`)
}

// local replaces the manual's addresses and secrets, and names the database's CA as the manual says.
var local = strings.NewReplacer(
	"postgres://admin:…@db.example.com", server, "postgres://admin:…@db", server, "https://billing.example.com", shopURL, "bil_…", "bil_secret",
	"/countersign?sslmode=verify-full", "/countersign?sslmode=verify-full&sslrootcert=keys/database-ca.pem",
	"/etc/ssl/certs/ca-certificates.crt", "/mnt/ca.pem", "deploy/helm", "$CHECKOUT/deploy/helm",
)

// blocks returns the marked code of a page.
func blocks(t *testing.T, page string, kinds ...string) (code []string) {
	t.Helper()
	for _, block := range manual.Blocks(t, page, kinds...) {
		code = append(code, local.Replace(block.Code))
	}
	require.NotEmpty(t, code)
	return code
}

// helpers are the shell functions that the checks use in init's folder. A call's path also names its ticket.
const helpers = `submit() { countersign submit shop POST "/$1" --why test --json | grep -o 'tkt_[0-9a-z]*' | sed -n 1p >"$1.id"; }
ticket() { countersign tickets "$(cat "$1.id")" --json; }
approve() { countersign approve "$(cat "$1.id")" --yes --digest "$(ticket "$1" | sed -E 's/.*"digest":"([^"]+)".*/\1/')"; }
await() { local text=$1; shift; until { "$@" 2>&1 || true; } | grep -- "$text"; do sleep 3; done; }
ends() { await "\"state\":\"$2\"" ticket "$1" >/dev/null; }
fails() { if "$@"; then echo "this should have failed: $*"; exit 1; fi; }
`
