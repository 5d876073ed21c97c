//go:build servers

package sdktest_test

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
)

// newMCPSite returns a site whose shell has countersign and the programs of scripts/mcp-servers.
func newMCPSite(t *testing.T) (s *site, scripts string) {
	t.Helper()
	root, err := filepath.Abs("../..")
	require.NoError(t, err)
	s, scripts = &site{gate: newGate(t), dir: t.TempDir(), seen: map[string]bool{}}, root+"/scripts/mcp-servers"
	s.startSlack(t)
	path := []string{filepath.Dir(s.server.Binary), scripts + "/node_modules/.bin", os.Getenv("PATH")}
	s.env = append(offline(t), "PATH="+strings.Join(path, ":"), "BROWSER=true")
	return s, scripts
}

// daemon is a script that runs until it is stopped.
type daemon struct {
	stdout, stderr string // paths
	stop           func()
}

func (s *site) startDaemon(t *testing.T, script string) daemon {
	t.Helper()
	d := daemon{stdout: writeFile(t, "stdout", nil), stderr: writeFile(t, "stderr", nil)}
	cmd := s.command(t, "exec >"+d.stdout+" 2>"+d.stderr+"\ntrap true INT\n"+script)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel, cmd.WaitDelay = func() error { return nil }, 0 // stop ends it
	require.NoError(t, cmd.Start())
	d.stop = sync.OnceFunc(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGINT)
		_ = cmd.Wait()
		if log, _ := os.ReadFile(d.stderr); t.Failed() {
			t.Logf("%s\n%s", script, log)
		}
	})
	t.Cleanup(d.stop)
	return d
}

// awaitMatch waits until a file has a pattern, and returns the first match.
func awaitMatch(t *testing.T, path, pattern string) (match string) {
	t.Helper()
	dbtest.Eventually(t, "output with "+pattern, func() bool {
		text, _ := os.ReadFile(path) //nolint:gosec // a file of this test
		match = regexp.MustCompile(pattern).FindString(string(text))
		return match != ""
	})
	return match
}

const printedEntry = `(?s)upstreams:.*credentials:.*\n`

// gateExposed serves the entry that mcp expose printed with a recipe's rules, and connects an agent.
func (s *site) gateExposed(t *testing.T, d daemon, name, heading string) *mcp.ClientSession {
	t.Helper()
	_, rules, _ := strings.Cut(recipeIn(t, upstreamRecipes, heading, "yaml"), "rules:")
	rules = "rules:" + strings.ReplaceAll(rules, "[approvers]", "[bo]")
	s.restart(t, fmt.Sprintf(siteConfiguration, s.server.Addr, s.slackURL, name)+awaitMatch(t, d.stdout, printedEntry)+"    hold: 3s\n"+rules)
	command := s.command(t, "COUNTERSIGN_KEY="+s.key+" exec countersign mcp --server "+s.url+" "+name)
	session, err := mcp.NewClient(&mcp.Implementation{Name: "test", Version: "1"}, nil).Connect(t.Context(), &mcp.CommandTransport{Command: command}, nil)
	require.NoError(t, err)
	t.Cleanup(func() { _ = session.Close() })
	return session
}

// approvedTool makes a tool call that needs approval, approves it, and waits for the state in which it ends.
func (s *site) approvedTool(t *testing.T, agent *mcp.ClientSession, tool, arguments, state string) card {
	t.Helper()
	waiting, text := callText(t, agent, tool, arguments)
	require.True(t, waiting.IsError, text)
	c := s.nextCard(t)
	s.decideTicket(t, c.ticket, "approve", "fine")
	s.awaitState(t, c.ticket, state)
	return c
}

func TestHostedMCPWithOAuthServer(t *testing.T) { //nolint:paralleltest // the recipe has a fixed port
	const heading = "A hosted MCP server with an OAuth sign-in"
	s, scripts := newMCPSite(t)
	port := freePort(t)
	hosted := "http://127.0.0.1:" + port
	s.startDaemon(t, "node "+scripts+"/oauth-server.js "+port)
	dbtest.Eventually(t, "the hosted server", func() bool { return responds(t, hosted+"/record", http.StatusOK) })
	command := origin.ReplaceAllString(recipeIn(t, upstreamRecipes, heading, "sh"), hosted)
	exposed := s.startDaemon(t, command)
	s.run(t, "curl -fsSL --retry 10 --retry-connrefused '"+strings.TrimSpace(awaitMatch(t, exposed.stderr, hosted+`/authorize\S+\s`))+"'")
	agent := s.gateExposed(t, exposed, "tracker", heading)

	s.approvedTool(t, agent, "create_issue", `{"title": "first"}`, "succeeded")
	s.run(t, "curl -fsS -X POST "+hosted+"/expire")
	s.approvedTool(t, agent, "create_issue", `{"title": "refreshed"}`, "succeeded")
	exposed.stop()
	s.run(t, "curl -fsS -X POST "+hosted+"/expire")
	awaitMatch(t, s.startDaemon(t, command).stdout, printedEntry)
	s.approvedTool(t, agent, "create_issue", `{"title": "restarted"}`, "succeeded")

	var lost struct {
		TookEffect string `json:"took_effect"`
	}
	s.asApprover(t, http.MethodGet, "/v1/tickets/"+s.approvedTool(t, agent, "create_issue", `{"title": "lost"}`, "failed").ticket, nil, &lost)
	require.Equal(t, "unknown", lost.TookEffect)

	_, text := callText(t, agent, "list_issues", `{}`)
	require.Equal(t, "issues: first,refreshed,restarted,lost", text)
	var record struct{ SignIns, Refreshes int }
	require.NoError(t, json.Unmarshal([]byte(s.run(t, "curl -fsS "+hosted+"/record")), &record))
	require.Equal(t, 1, record.SignIns)
	require.GreaterOrEqual(t, record.Refreshes, 2)
}

func TestSQLWithApprovalServer(t *testing.T) { //nolint:paralleltest // the recipe has a fixed port
	const heading = "SQL with approval"
	s, _ := newMCPSite(t)
	write := dbtest.Empty(t)
	conn, err := pgx.Connect(t.Context(), write)
	require.NoError(t, err)
	defer conn.Close(t.Context())                   //nolint:errcheck // nothing is pending
	login := "read_" + strings.ToLower(rand.Text()) // roles are shared by all databases
	_, err = conn.Exec(t.Context(), `CREATE TABLE orders (id int); INSERT INTO orders VALUES (1), (2);
		CREATE FUNCTION purge() RETURNS void LANGUAGE sql AS 'DELETE FROM orders';`+
		strings.ReplaceAll(recipeIn(t, upstreamRecipes, heading, "sql"), "agent_read", login))
	require.NoError(t, err)
	read, err := url.Parse(write)
	require.NoError(t, err)
	read.User = url.UserPassword(login, "change-me")
	s.env = append(s.env, "READ_DSN="+read.String(), "WRITE_DSN="+write)
	agent := s.gateExposed(t, s.startDaemon(t, recipeIn(t, upstreamRecipes, heading, "sh")), "shop", heading)
	requireOrders := func(want string) {
		result, text := callText(t, agent, "execute_sql_read", `{"sql": "SELECT 'orders=' || count(*) FROM orders"}`)
		require.False(t, result.IsError, text)
		require.Contains(t, text, "orders="+want)
	}

	for _, statement := range []string{"DELETE FROM orders", "SELECT purge()", "SELECT 1; COMMIT; DROP TABLE orders", "CREATE TABLE more (id int)", "BEGIN"} {
		result, _ := callText(t, agent, "execute_sql_read", fmt.Sprintf(`{"sql": %q}`, statement))
		require.True(t, result.IsError, statement)
	}
	requireOrders("2")
	require.Empty(t, s.newPending(t))

	const statement = "INSERT INTO orders VALUES (3)"
	c := s.approvedTool(t, agent, "execute_sql_write", `{"sql": "`+statement+`"}`, "succeeded")
	require.Contains(t, c.text, statement)
	requireOrders("3")
	s.approvedTool(t, agent, "execute_sql_write", `{"sql": "DELETE FROM orders; SELECT 1/0"}`, "failed")
	requireOrders("3")
}
