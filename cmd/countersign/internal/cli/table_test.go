//go:build linux

package cli

import (
	"bufio"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"countersign/test/pty"
)

// onScreen returns what a command prints in a terminal of a given width.
func onScreen(t *testing.T, env map[string]string, width int, args ...string) (lines []string) {
	t.Helper()
	screen, terminal := pty.Open(t)
	require.NoError(t, unix.IoctlSetWinsize(int(terminal.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Col: uint16(width)})) //nolint:gosec // a small number
	go func() {
		environment{ctx: t.Context(), getenv: func(name string) string { return env[name] }, stdout: terminal, stderr: terminal}.run(args)
		_ = terminal.Close()
	}()
	for scanner := bufio.NewScanner(screen); scanner.Scan(); {
		lines = append(lines, scanner.Text())
	}
	return lines
}

func TestTablesFitTheTerminal(t *testing.T) {
	t.Parallel()
	const id = "tkt_01jd8xk3r4f6v8w9y0z1a2b3c4"
	why := strings.Repeat("返", 180)
	item := `{"id":"` + id + `","ticket_id":"` + id + `","stream":"` + id + `","state":"succeeded","took_effect":"no","done":true,
		"caller":"payroll-bot","on_behalf_of":"ana","upstream":"billing","method":"POST","path":"/customers/cus_42/subscriptions/sub_7/refunds",
		"justification":"` + why + `","reason":"the payout bounced at the bank two days later","rule":"big-refund","approvers":["bo","chen"],
		"type":"ticket.succeeded","url":"https://hooks.example.com/countersign/payroll","origin":"https://hooks.payroll.internal.example.com",
		"created_at":"2026-03-02T09:00:00Z","at":"2026-03-02T09:00:00Z"}`
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, id) {
			_, _ = io.WriteString(w, item)
			return
		}
		_, _ = io.WriteString(w, `{"items":[`+item+`]}`)
	}))
	t.Cleanup(server.Close)
	env := map[string]string{"COUNTERSIGN_URL": server.URL, "COUNTERSIGN_KEY": apiKey, "NO_COLOR": "1"}
	for _, args := range []string{"tickets", "tickets " + id, "grants", "audit query", "callbacks list", "callbacks deliveries"} {
		for _, width := range []int{80, 100, 160} {
			lines := onScreen(t, env, width, strings.Fields(args)...)
			text := strings.Join(lines, "\n")
			for _, line := range lines {
				require.LessOrEqual(t, utf8.RuneCountInString(line)+strings.Count(line, "返"), width, text)
			}
			shown := id
			if args == "tickets" && width < 160 { // the title would be cut
				shown = "tkt_01jd…b3c4"
			}
			require.Contains(t, text, shown)
			require.Equal(t, strings.Count(text, "tkt_"), strings.Count(text, shown), "no ID is cut:\n%s", text)
			require.NotContains(t, text, "Not shown")
			if strings.HasPrefix(args, "tickets") {
				require.Contains(t, text, "effect", "the remark on the state is never cut")
			}
			t.Log("\n" + text)
		}
	}
	require.Equal(t, 180, strings.Count(strings.Join(onScreen(t, env, 60, "tickets", id), ""), "返"), "one ticket is shown in full")
	require.Contains(t, command(t, env, "tickets").stdout.String(), why+"  ", "a pipe gets whole cells")
}

func TestNarrowListSaysThatAFailedCallMayHaveTakenEffect(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"items":[{"id":"tkt_01jd8xk3r4f6v8w9y0z1a2b3c4","state":"failed","took_effect":"unknown","done":true,
			"caller":"payroll-bot","on_behalf_of":"ana","upstream":"pay","method":"POST","path":"/refunds"}]}`)
	}))
	t.Cleanup(server.Close)
	env := map[string]string{"COUNTERSIGN_URL": server.URL, "COUNTERSIGN_KEY": apiKey, "NO_COLOR": "1"}
	require.Regexp(t, `failed, may have taken effect.*POST pay /refunds`, strings.Join(onScreen(t, env, 80, "tickets"), "\n"))
}

func TestNarrowListOfDeliveriesKeepsBothIDs(t *testing.T) {
	t.Parallel()
	const message, ticket = "msg_01jd8xk3r4f6v8w9y0z1a2b3c4", "tkt_01jd8xk3r4f6v8w9y0z1a2b3c5"
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"items":[{"id":"`+message+`","ticket_id":"`+ticket+`","state":"delivered","type":"ticket.succeeded"}]}`)
	}))
	t.Cleanup(server.Close)
	env := map[string]string{"COUNTERSIGN_URL": server.URL, "COUNTERSIGN_KEY": apiKey, "NO_COLOR": "1"}
	require.Equal(t, []string{message, ticket, "delivered"}, strings.Fields(onScreen(t, env, 80, "callbacks", "deliveries")[1]))
	require.Regexp(t, `^ID +STATE +ATTEMPTS +AGE +TYPE +TICKET +TO\n`, command(t, env, "callbacks", "deliveries").stdout.String())
}
