package cli

import (
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// parsed returns the values of the command that a line selects.
func parsed(t *testing.T, line string) any {
	t.Helper()
	parser, err := newParser(io.Discard, io.Discard, func(int) {})
	require.NoError(t, err)
	command, err := parser.Parse(strings.Fields(line))
	require.NoError(t, err, line)
	return reflect.Indirect(command.Model.Target).Interface()
}

func TestSubmitTakesJustificationForWhy(t *testing.T) {
	t.Parallel()
	require.Equal(t, parsed(t, "submit b POST /x --why a"), parsed(t, "submit b POST /x --justification a"))
}

func TestDurationsAreWrittenAsInTheConfiguration(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	require.Equal(t, 6*day, parsed(t, "approve tkt_1 --similar 6d").(commands).Approve.Similar)
	require.Equal(t, 36*time.Hour, parsed(t, "wait tkt_1 --timeout 1d12h").(commands).Wait.Timeout)
	require.Equal(t, -time.Second, parsed(t, "wait tkt_1 --timeout=-1s").(commands).Wait.Timeout)
	require.Equal(t, 5*time.Minute, parsed(t, "slack check --timeout 5min").(commands).Slack.Check.Timeout)
	command(t, nil, "wait", "tkt_1", "--timeout", "5").requireRefused(t, exitUsage, "--timeout", "7d")

	now := time.Date(2026, 3, 20, 0, 0, 0, 0, time.UTC)
	for text, age := range map[string]time.Duration{"2 weeks": 14 * day, "1.5d": 36 * time.Hour, "65535d": 65535 * day} {
		at, err := parseTime("--since", text, now)
		require.NoError(t, err)
		require.Equal(t, now.Add(-age), at)
	}
}

func TestABareGroupPrintsItsHelp(t *testing.T) {
	t.Parallel()
	for _, group := range []string{"callbacks", "keys", "audit", "policy", "slack"} {
		r := command(t, nil, group)
		require.Equal(t, 0, r.code, r.stderr)
		require.Contains(t, r.stdout.String(), "Usage: countersign "+group+" <command>")
	}
	command(t, nil, "audit", "verify").requireRefused(t, exitUsage) // exit code 0 would mean "verified"
}

func TestE2EAFailureIsReportedOnce(t *testing.T) {
	t.Parallel()
	o := openOffice(t)
	r := o.run(t, "bot", "submit", "billing", "GET", "/status/422", "--wait")
	require.Equal(t, exitUpstream, r.code)
	require.Len(t, regexp.MustCompile(`upstream \w+ 422`).FindAllString(r.stderr.String(), -1), 1, r.stderr)

	piped := o.run(t, "bot", "wait", ticketID.FindString(r.stderr.String()))
	require.Contains(t, piped.stdout.String(), "failed: the upstream returned 422", "a script may read only standard output")

	r = o.run(t, "bot", "submit", "billing", "PUT", "/x", "--wait")
	require.Equal(t, 1, strings.Count(r.stderr.String(), "nobody puts"), r.stderr)
}

func TestDeliveriesInSeveralStatesAreOneList(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		items, known := map[string]string{
			"pending": `{"id":"msg_4"},{"id":"msg_2"}`, "exhausted": `{"id":"msg_3"},{"id":"msg_2"},{"id":"msg_1"}`, "delivered": "",
		}[strings.Join(r.URL.Query()["state"], "&")]
		if !known {
			w.WriteHeader(http.StatusBadRequest)
		}
		_, _ = io.WriteString(w, `{"items":[`+items+`]}`)
	}))
	t.Cleanup(server.Close)
	env := map[string]string{"COUNTERSIGN_URL": server.URL, "COUNTERSIGN_KEY": apiKey}
	r := command(t, env, "callbacks", "deliveries", "--state", "pending,delivered,exhausted,pending")
	require.Equal(t, []string{"msg_4", "msg_3", "msg_2", "msg_1"}, regexp.MustCompile(`msg_\d`).FindAllString(r.stdout.String(), -1), r.stderr)
	command(t, env, "callbacks", "deliveries", "--state", "pending,lost").requireRefused(t, exitFailed, "400")
}
