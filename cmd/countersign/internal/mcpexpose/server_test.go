package mcpexpose

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const testToken = "0123456789abcdef"

// TestMain makes the test binary an MCP server if its arguments are "program" and a file, to which it logs each call.
func TestMain(m *testing.M) {
	if len(os.Args) != 3 || os.Args[1] != "program" {
		os.Exit(m.Run())
	}
	if _, err := os.Stat(os.Args[2] + ".broken"); err == nil { //nolint:gosec // a temporary file
		os.Exit(4)
	}
	log, _ := os.OpenFile(os.Args[2], os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	fmt.Println("Server started")
	var held []byte
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var m message
		_ = json.Unmarshal(lines.Bytes(), &m)
		reply := message{ID: m.ID, Result: m.Params}.line()
		if m.Method == "tools/call" {
			_, _ = fmt.Fprintf(log, "%s\n", m.Params)
		}
		switch {
		case m.ID == nil:
		case strings.Contains(string(m.Params), "crash"):
			os.Exit(3)
		case strings.Contains(string(m.Params), "pair") && held == nil:
			held = reply
		default:
			_, _ = os.Stdout.Write(append(reply, held...))
			held = nil
		}
	}
}

func serve(t *testing.T, command ...string) (endpoint string, err error) {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	ctx, stop := context.WithCancel(t.Context())
	ready, done := make(chan struct{}), make(chan error, 1)
	go func() {
		done <- Serve(ctx, listener, Config{Command: command, Token: testToken, Stderr: io.Discard, Log: func(string) {}, Ready: func() { close(ready) }})
	}()
	select {
	case err := <-done:
		stop()
		return "", err
	case <-ready:
		t.Cleanup(func() { stop(); require.NoError(t, <-done) })
		return "http://" + listener.Addr().String() + Path, nil
	}
}

// post returns the status and the body, or "no response".
func post(t *testing.T, endpoint, body string, headers ...string) string {
	t.Helper()
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, endpoint, strings.NewReader(body))
	req.Close = true
	req.Header.Set("Authorization", "Bearer "+testToken)
	if len(headers) > 0 {
		req.Header.Set(headers[0], headers[1])
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return "no response"
	}
	defer res.Body.Close() //nolint:errcheck // read to the end
	got, _ := io.ReadAll(res.Body)
	return fmt.Sprintf("%d %s", res.StatusCode, strings.TrimSpace(string(got)))
}

func TestServe(t *testing.T) {
	t.Parallel()
	log := filepath.Join(t.TempDir(), "calls")
	endpoint, err := serve(t, os.Args[0], "program", log)
	require.NoError(t, err)
	call := func(word string, headers ...string) string {
		return post(t, endpoint, `{"jsonrpc":"2.0","id":7,"method":"tools/call","params":{`+"\n"+`"name":"`+word+`"}}`, headers...)
	}
	echo := func(word string) string { return `200 {"jsonrpc":"2.0","id":7,"result":{"name":"` + word + `"}}` }

	require.Contains(t, call("refused", "Authorization", "Bearer wrong"), "401 ")
	require.Contains(t, call("refused", "Origin", "http://localhost"), "403 ")
	require.Contains(t, post(t, endpoint, `{`), "400 ")
	require.Contains(t, post(t, endpoint, `{"id":1,"method":"server/discover"}`), "-32601")
	require.Contains(t, post(t, endpoint, `{"id":1,"method":"initialize"}`), "2025-11-25")

	other := make(chan string)
	go func() { other <- call("pair<1>") }()
	require.Equal(t, echo("pair<2>"), call("pair<2>"), "two clients use the same id, and are answered out of order")
	require.Equal(t, echo("pair<1>"), <-other)

	require.Equal(t, "no response", call("crash"))
	require.Equal(t, echo("after"), call("after"), "the request waits for the restart")
	calls, err := os.ReadFile(log) //nolint:gosec // a temporary file
	require.NoError(t, err)
	require.Equal(t, 1, strings.Count(string(calls), "crash"))
	require.NotContains(t, string(calls), "refused")
}

func TestServeFailsForAProgramThatIsNoServer(t *testing.T) {
	t.Parallel()
	_, err := serve(t, filepath.Join(t.TempDir(), "missing"))
	require.ErrorIs(t, err, os.ErrNotExist)
	_, err = serve(t, os.Args[0], "-test.run=^$")
	require.ErrorContains(t, err, "must be an MCP server")
}

func TestTokenIsCreatedOnceAndPrivate(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "new", "token")
	first, err := Token(path)
	require.NoError(t, err)
	second, err := Token(path)
	require.NoError(t, err)
	require.Equal(t, first, second)
	info, err := os.Stat(path)
	require.NoError(t, err)
	require.EqualValues(t, 0o600, info.Mode().Perm())
	require.NoError(t, os.WriteFile(path, []byte("\n"), 0o600))
	_, err = Token(path)
	require.ErrorContains(t, err, "16 to 1000")
}

func TestE2EServeReportsAProgramThatKeepsExiting(t *testing.T) {
	t.Parallel()
	log := filepath.Join(t.TempDir(), "calls")
	endpoint, err := serve(t, os.Args[0], "program", log)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(log+".broken", nil, 0o600))
	require.Equal(t, "no response", post(t, endpoint, `{"id":1,"method":"tools/call","params":"crash"}`))
	const list = `{"id":1,"method":"tools/list","params":{}}`
	require.Regexp(t, `^503 .*"the program keeps exiting.*exit status 4`, post(t, endpoint, list))
	require.NoError(t, os.Remove(log+".broken"))
	require.Eventually(t, func() bool { return strings.HasPrefix(post(t, endpoint, list), "200 ") }, time.Minute, 50*time.Millisecond)
}

func TestServeEndsOnHangup(t *testing.T) { //nolint:paralleltest // the signal reaches every server in the process
	if signal.Ignored(syscall.SIGHUP) {
		t.Skip("the tests run under nohup")
	}
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	self, err := os.FindProcess(os.Getpid())
	require.NoError(t, err)
	require.NoError(t, Serve(t.Context(), listener, Config{
		Command: []string{os.Args[0], "program", filepath.Join(t.TempDir(), "calls")}, Token: testToken, Stderr: io.Discard, Log: func(string) {},
		Ready: func() { require.NoError(t, self.Signal(syscall.SIGHUP)) },
	}), "Serve returns only after the program has exited")
}
