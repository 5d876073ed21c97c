package cli

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/client"
	"countersign/cmd/countersign/internal/term"
	"countersign/db/dbtest"
	"countersign/internal/call/briefing"
	"countersign/internal/call/describe"
	"countersign/internal/concurrency/sleep"
)

// office is a service with a caller, an approver, an operator, and an upstream that does as
// it is told by the path: /status/N, /cut, /long, /slow, and anything else is 200.
type office struct {
	served
	database, config string
}

func keyOf(who string) string {
	if who == "bot" {
		return apiKey
	}
	return "csp_key_of_" + who
}

func hashOf(who string) string {
	sum := sha256.Sum256([]byte(keyOf(who)))
	return hex.EncodeToString(sum[:])
}

// openOffice starts one; callbacks is that section of the caller, if it is to have one.
func openOffice(t *testing.T, callbacks ...string) office {
	t.Helper()
	up := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var status int
		switch _, err := fmt.Sscanf(r.URL.Path, "/status/%d", &status); {
		case r.URL.Path == "/cut":
			panic(http.ErrAbortHandler)
		case r.URL.Path == "/slow":
			sleep.For(r.Context(), 2*time.Second)
		case r.URL.Path == "/later":
			w.Header().Set("Retry-After", "300")
			w.WriteHeader(http.StatusTooManyRequests)
		case r.URL.Path == "/long":
			_, _ = w.Write(make([]byte, 1<<20+1)) // the upstream keeps 1 MiB
		case err == nil:
			w.WriteHeader(status)
		}
		body, _ := io.ReadAll(r.Body) // what there is of it
		w.Header().Set("Content-Type", "application/json")
		_, _ = fmt.Fprintf(w, `{"method": %q, "got": %q}`, r.Method, body) //nolint:gosec // no browser reads it
	}))
	t.Cleanup(up.Close)
	config := write(t, "countersign.yaml", fmt.Sprintf(`
server: {listen: "127.0.0.1:1", drain: 1s}
encryption: {keyset: env:KEYSET}
audit: {event_key: env:EVENT_KEY, checkpoint_key: env:CHECKPOINT_KEY}
callers:
  - {name: bot, key_sha256: %s, owners: [ana], upstreams: [billing]%s}
egress: {callbacks: {allow_loopback: true, allow_http: true}}
operators: [dora]
people:
  - {name: ana, slack: U02ANA, key_sha256: %s}
  - {name: bo, slack: U02BO, key_sha256: %s}
  - {name: dora, slack: U02DORA, key_sha256: %s}
upstreams:
  - {name: billing, base_url: %q, request_headers: [accept, content-type]}
rules:
  - {name: no-puts, match: {upstream: billing, methods: [PUT]}, action: deny, reason: nobody puts}
  - {name: read-only, match: {upstream: billing, methods: [GET]}, action: allow}
  - name: change
    match: {upstream: billing}
    stages: [{name: peer, need: [{from: [bo], approvals: 1}]}]
`, hashOf("bot"), strings.Join(callbacks, ""), hashOf("ana"), hashOf("bo"), hashOf("dora"), up.URL))
	database := dbtest.Database(t)
	return office{serve(t, database, config), database, config}
}

// as returns the environment of a command-line user.
func (o office) as(who string) map[string]string {
	return map[string]string{"COUNTERSIGN_URL": o.base, "COUNTERSIGN_KEY": keyOf(who)}
}

// run runs a user's command to its end.
func (o office) run(t *testing.T, who string, args ...string) *running {
	t.Helper()
	return command(t, o.as(who), args...)
}

// open submits a call that waits for bo, and returns its ticket.
func (o office) open(t *testing.T, path string) (id string) {
	t.Helper()
	r := o.run(t, "bot", "submit", "billing", "POST", path, "--json", "--why", "case 991")
	require.Equal(t, 0, r.code, r.stderr)
	id, _ = document(t, r.stdout.String())["id"].(string)
	require.NotEmpty(t, id)
	return id
}

func document(t *testing.T, text string) (out map[string]any) {
	t.Helper()
	require.NoError(t, json.Unmarshal([]byte(text), &out), "one JSON document: %s", text)
	return out
}

func (o office) digest(t *testing.T, id string) string {
	t.Helper()
	r := o.run(t, "bo", "tickets", id, "--json")
	require.Equal(t, 0, r.code, r.stderr)
	digest, _ := document(t, r.stdout.String())["digest"].(string)
	return digest
}

func (o office) approve(t *testing.T, id string) {
	t.Helper()
	r := o.run(t, "bo", "approve", id, "--yes", "--digest", o.digest(t, id))
	require.Equal(t, 0, r.code, r.stderr)
}

var ticketID = regexp.MustCompile(`tkt_[0-9a-z]{26}`)

func TestSubmitApproveAndPrintTheResponse(t *testing.T) {
	t.Parallel()
	o := openOffice(t)
	file := write(t, "body.json", `{"amount":1200}`+"\n")
	waiting := launch(t, o.as("bot"), "submit", "billing", "post", "/refunds?a=1", "--why", "double charge", "-d", "@"+file,
		"-H", "Accept: application/json", "--query", "b=2", "--metadata", "case=991", "--wait")
	var id string
	require.Eventually(t, func() bool {
		r := o.run(t, "bo", "tickets", "--mine")
		id = ticketID.FindString(r.stdout.String())
		return id != ""
	}, commandLimit, 20*time.Millisecond, "it waits for bo")
	sheet := o.run(t, "bo", "tickets", id).stdout.String()
	for _, words := range []string{id, "pending", "POST billing /refunds?a=1&b=2", "double charge", "peer (1 of 1): 0 of 1 approvals", "bo", "case=991", "Digest"} {
		require.Contains(t, sheet, words)
	}
	o.approve(t, id)
	require.Equal(t, 0, waiting.end(t, commandLimit), waiting.stderr)
	require.True(t, strings.HasPrefix(waiting.stderr.String(), id+"  POST billing /refunds"), "whoever waits knows for what: %s", waiting.stderr)
	require.Equal(t, `{"method": "POST", "got": "{\"amount\":1200}"}`, waiting.stdout.String(), "the upstream's body, and nothing else")
	for _, words := range []string{"bot", "submitted the call", "bo", "approved at stage 1, 1 of 1", "the call is being sent", "succeeded: the upstream returned 200"} {
		require.Contains(t, waiting.stderr.String(), words, "what happened is shown")
	}
	again := o.run(t, "bot", "tickets", id, "--result")
	require.Equal(t, waiting.stdout.String(), again.stdout.String(), "and can be read later")
}

func TestE2EOrdinaryClientCallsThroughTheProxy(t *testing.T) {
	t.Parallel()
	o := openOffice(t)
	c, err := client.New(client.Config{BaseURL: o.base, Key: apiKey})
	require.NoError(t, err)
	transport, err := c.Transport(client.TransportConfig{Upstream: "billing"})
	require.NoError(t, err)
	billing := &http.Client{Transport: transport}
	do := func(method, path string) (status int, body string) {
		req, err := http.NewRequestWithContext(t.Context(), method, "http://billing"+path, nil)
		require.NoError(t, err)
		res, err := billing.Do(req)
		if err != nil {
			return 0, err.Error()
		}
		defer res.Body.Close() //nolint:errcheck // read to its end
		raw, err := io.ReadAll(res.Body)
		require.NoError(t, err)
		require.Regexp(t, ticketID, res.Header.Get("Countersign-Ticket"))
		return res.StatusCode, string(raw)
	}
	status, body := do("GET", "/a")
	require.Equal(t, 200, status, "what is allowed is made at once: %s", body)
	require.Equal(t, `{"method": "GET", "got": ""}`, body)
	status, body = do("GET", "/status/503")
	require.Equal(t, 503, status, "the upstream's own status")
	require.Equal(t, `{"method": "GET", "got": ""}`, body)
	_, body = do("GET", "/cut")
	require.Contains(t, body, "outcome_unknown")
	_, body = do("PUT", "/a")
	require.Contains(t, body, "is denied")

	made := make(chan string, 1)
	go func() {
		_, body := do("DELETE", "/customers/42")
		made <- body
	}()
	var id string
	require.Eventually(t, func() bool {
		id = ticketID.FindString(o.run(t, "bo", "tickets", "--mine").stdout.String())
		return id != ""
	}, commandLimit, 20*time.Millisecond, "it waits for bo")
	o.approve(t, id)
	require.Equal(t, `{"method": "DELETE", "got": ""}`, arrival(t, made, "the answer"))
}

func TestE2EExitCodesSayWhatBecameOfTheCall(t *testing.T) {
	t.Parallel()
	o := openOffice(t)
	for name, row := range map[string]struct {
		path string
		do   func(t *testing.T, id string)
		code int
		says string
	}{
		"succeeded": {"/a", o.approve, 0, ""},
		"denied": {"/a", func(t *testing.T, id string) {
			t.Helper()
			r := o.run(t, "bo", "deny", id, "--yes", "--digest", o.digest(t, id), "--comment", "not without a contract")
			require.Equal(t, 0, r.code, r.stderr)
			require.Contains(t, r.stdout.String(), id+"  denied")
		}, exitDenied, "is denied"},
		"cancelled": {"/a", func(t *testing.T, id string) {
			t.Helper()
			require.Equal(t, 0, o.run(t, "bot", "cancel", id, "--reason", "no longer needed").code)
		}, exitEnded, "is cancelled"},
		"failed upstream": {"/status/500", o.approve, exitUpstream, "is failed"},
		"in doubt":        {"/cut", o.approve, exitUnknown, "is outcome_unknown"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			id := o.open(t, row.path)
			row.do(t, id)
			r := o.run(t, "bot", "wait", id)
			require.Equal(t, row.code, r.code, r.stderr)
			require.Contains(t, r.stdout.String(), "submitted the call")
			if row.says == "" {
				require.Empty(t, r.stderr.String())
			} else {
				require.Len(t, r.said(), 1)
				require.Contains(t, r.said()[0], row.says)
			}
			asJSON := o.run(t, "bot", "wait", id, "--json")
			require.Equal(t, row.code, asJSON.code)
			require.Equal(t, id, document(t, asJSON.stdout.String())["id"], "standard output is the ticket alone")
		})
	}
	r := o.run(t, "bot", "submit", "billing", "PUT", "/a")
	require.Equal(t, exitDenied, r.code, "a rule denies at once")
	require.Contains(t, r.stderr.String(), "nobody puts")
}

func TestE2EOperatorResolvesAnUnknownOutcomeFromTheCommandLine(t *testing.T) {
	t.Parallel()
	o := openOffice(t)
	id := o.open(t, "/cut")
	o.approve(t, id)
	require.Equal(t, exitUnknown, o.run(t, "bot", "wait", id).code)
	require.Equal(t, exitNotAllowed, o.run(t, "bo", "resolve", id, "succeeded", "--reason", "saw it").code, "not an operator")
	r := o.run(t, "dora", "resolve", id, "succeeded", "--reason", "the customer is gone")
	require.Equal(t, 0, r.code, r.stderr)
	require.Contains(t, r.stdout.String(), id+"  succeeded")
	require.Equal(t, 0, o.run(t, "bot", "wait", id).code)
	r = o.run(t, "bot", "tickets", id, "--result")
	require.Equal(t, exitFailed, r.code, "there is no answer to be printed")
	require.Contains(t, r.stderr.String(), "no_result")
}

func TestE2EAQuestionIsAskedAndAnsweredFromTheCommandLine(t *testing.T) {
	t.Parallel()
	o := openOffice(t)
	id := o.open(t, "/a")
	require.Contains(t, o.run(t, "bo", "ask", id, "which contract?").stdout.String(), "needs_info")
	require.Contains(t, o.run(t, "bot", "tickets", id).stdout.String(), "bo: which contract?")
	require.Contains(t, o.run(t, "bot", "answer", id, "4711").stdout.String(), id+"  pending")
	require.Equal(t, exitFailed, o.run(t, "bot", "answer", id, "again").code, "there is no question any more")
}

func TestE2EAWaitThatEndsFirstSaysHowToGoOn(t *testing.T) {
	t.Parallel()
	o := openOffice(t)
	id := o.open(t, "/a")
	late := o.run(t, "bot", "wait", id, "--timeout", "1s")
	require.Equal(t, exitNotDone, late.code, late.stderr)
	require.Contains(t, late.stderr.String(), "countersign wait "+id)
	require.NotContains(t, late.stderr.String(), "deadline", "nothing but that sentence")

	interrupted := launch(t, o.as("bot"), "wait", id)
	require.Eventually(t, func() bool { return strings.Contains(interrupted.stdout.String(), "submitted the call") },
		commandLimit, 10*time.Millisecond, "the timeline begins")
	interrupted.stop() // as Ctrl-C does
	require.Equal(t, exitNotDone, interrupted.end(t, commandLimit))
	require.Contains(t, interrupted.stderr.String(), "countersign wait "+id)
	require.Contains(t, o.run(t, "bot", "tickets", id).stdout.String(), "pending", "the ticket goes on")
}

func TestE2ETruncatedResponseIsPrintedWithAWarning(t *testing.T) {
	t.Parallel()
	o := openOffice(t)
	waited := o.run(t, "bot", "submit", "billing", "GET", "/long", "--wait")
	require.Equal(t, exitTruncated, waited.code, waited.stderr)
	require.Contains(t, waited.stderr.String(), "was truncated")
	id := ticketID.FindString(o.run(t, "bot", "tickets").stdout.String())
	later := o.run(t, "bot", "tickets", id, "--result")
	require.Equal(t, exitTruncated, later.code, later.stderr)
	require.Len(t, later.stdout.String(), 1<<20)
	require.Contains(t, later.stderr.String(), "was truncated")
	for _, args := range [][]string{{"tickets"}, {"tickets", id}, {"wait", id}} {
		r := o.run(t, "bot", args...)
		require.Equal(t, 0, r.code, r.stderr)
		require.Contains(t, r.stdout.String(), describe.TruncatedMark, args)
	}
	require.Regexp(t, `result_truncated,took_effect,sent_at,found_at,derived_key\s+.*,"true","yes","[^"]+","",""\s+$`, o.run(t, "dora", "tickets", "--csv").stdout.String())

	submit := []string{"submit", "billing", "POST", "/long", "--idempotency-key", "export-of-march-2026"}
	id = ticketID.FindString(o.run(t, "bot", submit...).stdout.String())
	o.approve(t, id)
	written := o.run(t, "bot", append(submit, "--wait")...)
	require.Equal(t, 0, written.code, "a script must not repeat a write")
	require.Contains(t, written.stderr.String(), "was truncated")
	require.Equal(t, exitTruncated, o.run(t, "bot", "wait", "--result", id).code)
}

func TestE2EApproveShowsTheCardsWarnings(t *testing.T) {
	t.Parallel()
	o := openOffice(t)
	submit := func(body string) string {
		return ticketID.FindString(o.run(t, "bot", "submit", "billing", "POST", "/refunds", "-d", body).stdout.String())
	}
	approve := func(id string) string {
		r := o.run(t, "bo", "approve", id, "--yes", "--digest", o.digest(t, id))
		require.Equal(t, 0, o.run(t, "bot", "wait", id).code)
		return r.stderr.String()
	}
	first := submit(`{"a":1,"b":2}`)
	require.Empty(t, approve(first))
	second := submit(`{"b": 2, "a": 1}`)
	for _, who := range []string{"bot", "ana"} {
		shown := o.run(t, who, "tickets", second, "--json").stdout.String()
		require.Contains(t, shown, second)
		require.NotContains(t, shown, "same call", who)
	}
	require.Equal(t, "Warning: "+briefing.DuplicateSentLine+"\n", approve(second))
	require.Regexp(t, "Warning: The same call already took effect on .*"+first, approve(submit(`{"a":1,"b":2}`)))
}

func TestE2EWhatIsNotAllowedIsExitCode8(t *testing.T) {
	t.Parallel()
	o := openOffice(t)
	id := o.open(t, "/a")
	for name, r := range map[string]*running{
		"a wrong key":            command(t, map[string]string{"COUNTERSIGN_URL": o.base, "COUNTERSIGN_KEY": "csk_wrong"}, "tickets"),
		"no such ticket":         o.run(t, "bot", "wait", "tkt_00000000000000000000000000"),
		"a caller decides":       o.run(t, "bot", "deny", id, "--yes", "--digest", o.digest(t, id)),
		"an owner decides":       o.run(t, "ana", "approve", id, "--yes", "--digest", o.digest(t, id)),
		"a person submits":       o.run(t, "bo", "submit", "billing", "POST", "/a"),
		"an upstream not theirs": o.run(t, "bot", "submit", "crm", "POST", "/a"),
	} {
		r.requireRefused(t, exitNotAllowed)
		require.NotContains(t, r.stderr.String(), "csk_wrong", name)
		require.Empty(t, r.stdout.String(), name)
	}
}

func TestE2EDecisionIsBoundToTheReviewedDigest(t *testing.T) {
	t.Parallel()
	o := openOffice(t)
	id := o.open(t, "/a")
	o.run(t, "bo", "approve", id, "--yes").requireRefused(t, exitUsage, "--digest")
	o.run(t, "bo", "approve", id).requireRefused(t, exitUsage, "no terminal")
	o.run(t, "bo", "approve", id, "--yes", "--digest", "5b1f").requireRefused(t, exitUsage, "64")
	o.run(t, "bo", "approve", id, "--yes", "--digest", strings.Repeat("0", 64)).requireRefused(t, exitFailed, "review the ticket again")
	require.Contains(t, o.run(t, "bo", "tickets", id).stdout.String(), "0 of 1 approvals")
}

// typed is standard input on a terminal.
type typed struct{ io.Reader }

// Terminal says so.
func (typed) Terminal() bool { return true }

func TestE2ETerminalShowsTheCallAndAsksForConfirmation(t *testing.T) {
	t.Parallel()
	o := openOffice(t)
	r := o.run(t, "bot", "submit", "billing", "POST", "/refunds", "--json", "-d", "{\"note\":\"a\u202eb\x1b[31m\"}\n",
		"--why", "say \u202eyes\x1b[2J", "-H", "Accept: text/plain", "-H", "Content-Type: text/plain")
	require.Equal(t, 0, r.code, r.stderr)
	id, _ := document(t, r.stdout.String())["id"].(string)

	no := launchWith(t, o.as("bo"), typed{strings.NewReader("y\n")}, "approve", id)
	require.Equal(t, exitFailed, no.end(t, commandLimit))
	require.Contains(t, no.stderr.String(), "nothing was decided")

	yes := launchWith(t, o.as("bo"), typed{strings.NewReader("yes\n")}, "approve", id, "--comment", "checked")
	require.Equal(t, 0, yes.end(t, commandLimit), yes.stderr)
	shown := yes.stderr.String()
	for _, words := range []string{"POST billing /refunds", `{"note":"a\u202eb\u001b[31m"}`, "Accept: text/plain", "The call is sent as soon as you approve. Type yes:", `say \u202eyes\u001b[2J`} {
		require.Contains(t, shown, words)
	}
	require.NotContains(t, shown, "\x1b", "nothing for the terminal to obey")
	require.NotContains(t, shown, "\u202e")
	require.Contains(t, yes.stdout.String(), id)
	require.Equal(t, 0, o.run(t, "bot", "wait", id).code)
}

// TestE2ETerminalApproverIsWarnedOfARestore, as cards and pages warn: the call may have been made already.
func TestE2ETerminalApproverIsWarnedOfARestore(t *testing.T) {
	t.Parallel()
	o := openOffice(t)
	id := o.open(t, "/refunds")
	require.NotContains(t, o.run(t, "bo", "tickets", id).stdout.String(), "already have been sent")
	conn, err := pgx.Connect(t.Context(), o.database)
	require.NoError(t, err)
	defer conn.Close(t.Context()) //nolint:errcheck // a test's
	_, err = conn.Exec(t.Context(), `INSERT INTO audit_status (part, held_since) VALUES ('signer', clock_timestamp())
		ON CONFLICT (part) DO UPDATE SET held_since = excluded.held_since`)
	require.NoError(t, err)
	dbtest.Eventually(t, "it is known", func() bool {
		return strings.Contains(o.run(t, "bo", "tickets", id, "--json").stdout.String(), `"may_have_been_made":true`)
	})
	no := launchWith(t, o.as("bo"), typed{strings.NewReader("no\n")}, "approve", id)
	require.Equal(t, exitFailed, no.end(t, commandLimit))
	require.Contains(t, no.stderr.String(), "Warning: This call may already have been sent")
}

func TestTheNullDeviceIsNoTerminal(t *testing.T) {
	t.Parallel()
	null, err := os.Open(os.DevNull)
	require.NoError(t, err)
	defer null.Close() //nolint:errcheck // nothing was written
	r := launchWith(t, map[string]string{"COUNTERSIGN_URL": "http://127.0.0.1:1", "COUNTERSIGN_KEY": "csp_x"}, null, "approve", "tkt_1")
	r.end(t, commandLimit)
	r.requireRefused(t, exitUsage, "no terminal", "--yes")
}

func TestE2ETicketsAreATableForPeopleAndLinesOfJSONForScripts(t *testing.T) {
	t.Parallel()
	o := openOffice(t)
	first, second := o.open(t, "/a"), o.open(t, "/b")
	require.Equal(t, 0, o.run(t, "bot", "cancel", first).code)
	table := o.run(t, "bot", "tickets").stdout.lines()
	require.Regexp(t, `^ID +STATE +AGE +CALLER +CALL +WHY +SENT +REQUESTERS +APPROVERS +REASON$`, table[0])
	require.Regexp(t, `^`+second+` +pending +\d+s +bot +POST billing /b +case 991 +not yet`, table[1], "newest first")
	require.Regexp(t, `^`+first+` +cancelled`, table[2])
	require.NotContains(t, strings.Join(table, ""), "\x1b", "no colours where nobody looks")

	require.Empty(t, o.run(t, "bot", "tickets", "--limit", "2").stderr.String())
	cut := o.run(t, "bot", "tickets", "--json", "--limit", "1")
	require.Contains(t, cut.stderr.String(), "The list is cut after 1 row")
	lines := cut.stdout.lines()
	require.Equal(t, second, document(t, lines[0])["id"])
	require.Equal(t, []string{""}, lines[1:], "one line a ticket")
	only := o.run(t, "bot", "tickets", "--state", "cancelled,expired", "--since", "1h")
	require.Contains(t, only.stdout.String(), first)
	require.NotContains(t, only.stdout.String(), second)
	found := o.run(t, "bot", "tickets", "--search", second, "--path", "/").stdout.String()
	require.Contains(t, found, second)
	require.NotContains(t, found, first)
	for _, filter := range []string{"--rule=none", "--upstream=none", "--person=none", "--path=none", "--until=1h"} {
		require.NotContains(t, o.run(t, "bot", "tickets", filter).stdout.String(), second, filter)
	}
	require.Contains(t, o.run(t, "bot", "tickets", "--rule", "refnd").stderr.String(), "Check the spelling")
	o.run(t, "bot", "tickets", "--since", "2027-01-01", "--until", "2026-01-01").requireRefused(t, exitUsage, "--until must be later")
	o.run(t, "bot", "tickets", "--state", "no-such").requireRefused(t, exitFailed, "state")
}

// The tokens of a cluster or a CI system end long before people have decided.
func TestATokenThatIsReplacedInItsFileIsUsedFromThenOn(t *testing.T) {
	t.Parallel()
	file, shown := write(t, "token", "first"), make(chan string, 2)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		shown <- r.Header.Get("Authorization")
		if len(shown) == 2 {
			w.WriteHeader(http.StatusNotFound)
			return
		}
		if err := os.WriteFile(file, []byte("second\n"), 0o600); err != nil {
			t.Error(err)
		}
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	t.Cleanup(server.Close)
	command(t, nil, "tickets", "tkt_1", "--server", server.URL, "--key-file", file)
	require.Equal(t, []string{"Bearer first", "Bearer second"}, []string{<-shown, <-shown})
}

// TestAKeyFromAPipeIsReadOnce: --key-file <(vault read ...), as shells have it, says it once.
func TestAKeyFromAPipeIsReadOnce(t *testing.T) {
	t.Parallel()
	shown := make(chan string, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		shown <- r.Header.Get("Authorization")
		w.WriteHeader(http.StatusNotFound)
	}))
	t.Cleanup(server.Close)
	from, to, err := os.Pipe()
	require.NoError(t, err)
	t.Cleanup(func() { _ = from.Close() })
	_, err = to.WriteString(apiKey + "\n")
	require.NoError(t, errors.Join(err, to.Close()))
	r := command(t, nil, "tickets", "tkt_1", "--server", server.URL, "--key-file", fmt.Sprintf("/dev/fd/%d", from.Fd()))
	require.Contains(t, r.stderr.String(), "404", "the server was asked")
	require.Equal(t, "Bearer "+apiKey, <-shown)
}

func TestE2ETheKeyIsNeverPartOfTheCommandLine(t *testing.T) {
	t.Parallel()
	o := openOffice(t)
	id := o.open(t, "/a")
	file := write(t, "key", keyOf("bot")+"\n")
	r := command(t, nil, "tickets", id, "--server", o.base, "--key-file", file)
	require.Equal(t, 0, r.code, r.stderr)
	r = launchWith(t, nil, strings.NewReader(keyOf("bot")), "tickets", id, "--server", o.base, "--key-file", "-")
	require.Equal(t, 0, r.end(t, commandLimit), r.stderr)
	command(t, nil, "tickets", "--key", apiKey).requireRefused(t, exitUsage, "--key")
	command(t, map[string]string{"COUNTERSIGN_KEY": apiKey}, "tickets").requireRefused(t, exitUsage, "COUNTERSIGN_URL")
	command(t, map[string]string{"COUNTERSIGN_URL": o.base}, "tickets").requireRefused(t, exitUsage, "COUNTERSIGN_KEY")
	command(t, map[string]string{"COUNTERSIGN_URL": "http://countersign.example.com", "COUNTERSIGN_KEY": apiKey}, "tickets").
		requireRefused(t, exitUsage, "--server", "use https")
	command(t, nil, "tickets", "--server", o.base, "--key-file", file+"-not").requireRefused(t, exitUsage, "--key-file")
}

func TestE2EMistakesInACallAreUsageErrors(t *testing.T) {
	t.Parallel()
	env := map[string]string{"COUNTERSIGN_URL": nowhere, "COUNTERSIGN_KEY": apiKey}
	for words, args := range map[string][]string{
		"--query":          {"--query", "force"},
		"--metadata":       {"--metadata", "case"},
		"--header":         {"-H", "Accept"},
		"more than once":   {"-H", "Accept: a", "-H", "accept: b"},
		"--not-before":     {"--not-before", "tomorrow"},
		"--callback-event": {"--callback-event", "ticket.approved"},
		"--data":           {"-d", "@/nonexistent/body"},
		"invalid query":    {"/a?b=%zz"},
	} {
		line := append([]string{"submit", "billing", "POST"}, args...)
		if args[0][0] == '-' {
			line = append(line, "/a")
		}
		command(t, env, line...).requireRefused(t, exitUsage, words)
	}
	command(t, env, "tickets", "--limit", "-1").requireRefused(t, exitUsage, "--limit")
	command(t, env, "tickets", "--result").requireRefused(t, exitUsage, "--result")
	command(t, env, "resolve", "tkt_1", "maybe", "--reason", "x").requireRefused(t, exitUsage, "outcome")
	command(t, env, "approve", "tkt_1", "--break-glass").requireRefused(t, exitUsage, "--comment")
	command(t, env, "redeliver").requireRefused(t, exitUsage, "--endpoint")
	command(t, env, "redeliver", "--endpoint", "end_1").requireRefused(t, exitUsage, "--since")
	command(t, env, "redeliver", "msg_1", "--since", "1h").requireRefused(t, exitUsage, "a delivery id cannot be combined")
}

func TestAServerThatIsNotThereIsExitCode1(t *testing.T) {
	t.Parallel()
	gone := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	t.Cleanup(gone.Close)
	r := command(t, map[string]string{"COUNTERSIGN_URL": gone.URL, "COUNTERSIGN_KEY": apiKey}, "answer", "tkt_1", "yes")
	r.requireRefused(t, exitFailed)
}

func TestTerminalEscapesUntrustedText(t *testing.T) {
	t.Parallel()
	for in, want := range map[string]string{
		"plain – größe 漢字":                "plain – größe 漢字",
		"a\x1b[2Jb":                       `a\u001b[2Jb`,
		"a\nb\tc\r":                       `a↵b⇥c␍`,
		"pay \u202elive":                  `pay \u202elive`,
		"zero\u200bwidth":                 `zero\u200bwidth`,
		"\u3164fill\u2800er":              `\u3164fill\u2800er`,
		"tag\U000e0041":                   `tag\U000e0041`,
		"bad\xff":                         `bad\xff`,
		"c1\u009b31m":                     `c1\u009b31m`,
		"z\u0301\u0301\u0301\u0301\u0301": "z\u0301\u0301\u0301" + `\u0301\u0301`,
	} {
		require.Equal(t, want, term.Line(in))
	}
	require.Equal(t, "  a\n  b\\u001b\n", term.Lines("  ", "a\nb\x1b"))
	require.Equal(t, "abcd…", term.Truncate("abcdefgh", 5))
}

func TestE2EUsageErrorComesBeforeAnyRequest(t *testing.T) {
	t.Parallel()
	o := openOffice(t)
	r := o.run(t, "bot", "submit", "billing", "POST", "/refunds", "-d", `{"amount": 42`)
	require.Equal(t, exitUsage, r.code)
	require.Contains(t, r.stderr.String(), "looks like JSON but is invalid")
	r = o.run(t, "bot", "submit", "billing", "POST", "/refunds", "-d", `{"amount": 42`, "-H", "Content-Type: text/plain")
	require.Equal(t, 0, r.code, r.stderr)
	id := ticketID.FindString(r.stdout.String())

	r = o.run(t, "bot", "approve", id, "--yes", "--digest", o.digest(t, id))
	require.Equal(t, exitNotAllowed, r.code)
	require.Contains(t, r.stderr.String(), "a caller's key cannot decide")
	r = o.run(t, "nobody", "tickets")
	require.Equal(t, exitNotAllowed, r.code)
	require.Contains(t, r.stderr.String(), "--key-file or $COUNTERSIGN_KEY")
}

func TestJSONOutputIsTerminalSafeAndEquivalent(t *testing.T) {
	t.Parallel()
	text := "é 😀 \u009b2J \u202egnp.exe \x7f \U000e0041"
	raw, err := json.Marshal(map[string]string{"said": text})
	require.NoError(t, err)
	out := &strings.Builder{}
	require.NoError(t, printJSON(environment{stdout: out}, []byte(strings.Replace(string(raw), ":", ":\r\n\t", 1))))
	require.NotContains(t, out.String(), "\r")
	for _, r := range "\u009b\u202e\x7f\U000e0041" {
		require.NotContains(t, out.String(), string(r))
	}
	var got map[string]string
	require.NoError(t, json.Unmarshal([]byte(out.String()), &got))
	require.Equal(t, text, got["said"])
}

// lossy is a proxy that hands everything on and loses the answers.
func (o office) lossy(t *testing.T) map[string]string {
	t.Helper()
	to, err := url.Parse(o.base)
	require.NoError(t, err)
	front := httputil.NewSingleHostReverseProxy(to)
	front.ModifyResponse = func(*http.Response) error { return io.ErrUnexpectedEOF }
	front.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) {
		w.Header().Set("Retry-After", "600") // longer than the client waits for
		w.WriteHeader(http.StatusGatewayTimeout)
	}
	proxy := httptest.NewServer(front)
	t.Cleanup(proxy.Close)
	env := o.as("bot")
	env["COUNTERSIGN_URL"] = proxy.URL
	return env
}

func TestE2ESubmitWithoutAResponseExplainsHowToRetry(t *testing.T) {
	t.Parallel()
	o := openOffice(t)
	call := []string{"submit", "billing", "POST", "/refunds", "-d", `{"amount":7}`}
	lost := command(t, o.lossy(t), call...)
	lost.requireRefused(t, exitFailed, "504", "a ticket may have been created", "--idempotency-key")
	_, key, _ := strings.Cut(strings.TrimSpace(lost.stderr.String()), "--idempotency-key ")
	again := o.run(t, "bot", append(call, "--idempotency-key", key)...)
	require.Equal(t, 0, again.code, again.stderr)
	require.Len(t, ticketID.FindAllString(o.run(t, "bot", "tickets").stdout.String(), -1), 1, "it is the ticket of the first run")
	refused := o.run(t, "bot", "submit", "crm", "POST", "/a")
	require.NotContains(t, refused.stderr.String(), "a ticket may have been created", "what was refused opened none")
}

func TestEmptyKeyOrRequesterIsRefused(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(server.Close)
	env := map[string]string{"COUNTERSIGN_URL": server.URL, "COUNTERSIGN_KEY": apiKey}
	for _, args := range [][]string{{"submit", "billing", "POST", "/refunds"}, {"run", "deploy", "--", "true"}} {
		stderr := func(flags ...string) string {
			return command(t, env, slices.Concat(args[:1], flags, args[1:])...).stderr.String()
		}
		for _, flag := range []string{"--idempotency-key", "--on-behalf-of"} {
			for _, flags := range [][]string{{flag, ""}, {flag, " "}, {flag + "="}} {
				require.Contains(t, stderr(flags...), flag+": the value is empty", args)
			}
			require.NotContains(t, stderr(flag, "job-7")+stderr(), "is empty", args)
		}
	}
}

func TestAWaitAtAnAddressThatNeverAnswersEnds(t *testing.T) {
	t.Parallel()
	nobody := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Retry-After", "600") // longer than the client waits for
		w.WriteHeader(http.StatusBadGateway)
	}))
	t.Cleanup(nobody.Close)
	env := map[string]string{"COUNTERSIGN_URL": nobody.URL, "COUNTERSIGN_KEY": apiKey}
	command(t, env, "wait", "tkt_00000000000000000000000000").requireRefused(t, exitFailed, "502", "is the address right?")
}

// TestAWaitOfDaysSaysWhichDayItIs wherever that is not today or the one of the line above.
func TestAWaitOfDaysSaysWhichDayItIs(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		for i, at := range []string{"2026-01-02T12:00:00Z", "2026-01-02T12:30:00Z", "2026-01-04T12:00:00Z"} {
			_, _ = fmt.Fprintf(w, "id: %d\nevent: ticket.reminded\ndata: {\"sequence\":%d,\"type\":\"ticket.reminded\",\"at\":%q,\"actor\":{\"kind\":\"worker\"},\"data\":{\"number\":%d},\"done\":%t}\n\n", i+1, i+1, at, i+1, i == 2)
		}
	}))
	t.Cleanup(server.Close)
	remote, err := client.New(client.Config{BaseURL: server.URL, Key: apiKey})
	require.NoError(t, err)
	var out strings.Builder
	env := environment{now: func() time.Time { return time.Date(2026, 1, 4, 12, 0, 0, 0, time.UTC) }, getenv: func(string) string { return "" }}
	_, err = timeline(t.Context(), env, remote, follower{id: "tkt_00000000000000000000000000", lines: &out})
	require.NoError(t, err)
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	require.Len(t, lines, 5)
	require.Equal(t, []string{"2026-01-02", "2026-01-04"}, []string{lines[0], lines[3]})
}

func TestKeyThatExpiresDuringAWaitKeepsTheTicketsExitCode(t *testing.T) {
	t.Parallel()
	const id = "tkt_00000000000000000000000000"
	for state, code := range map[string]int{"succeeded": 0, "denied": exitDenied, "outcome_unknown": exitUnknown, "": exitNotDone} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.Method == http.MethodPost:
				w.Header().Set("Content-Type", "application/json")
				w.WriteHeader(http.StatusAccepted)
				_, _ = fmt.Fprintf(w, `{"id":%q,"state":"pending"}`, id)
			case strings.HasSuffix(r.URL.Path, "/events") && state != "": // the stream began before the expiry
				w.Header().Set("Content-Type", "text/event-stream")
				_, _ = fmt.Fprintf(w, "id: 1\nevent: ticket.%[1]s\ndata: {\"sequence\":1,\"type\":\"ticket.%[1]s\",\"state\":%[1]q,\"done\":true}\n\n", state)
			default:
				w.Header().Set("Content-Type", "application/problem+json")
				w.WriteHeader(http.StatusUnauthorized)
				_, _ = fmt.Fprint(w, `{"status":401,"code":"unauthenticated"}`)
			}
		}))
		t.Cleanup(server.Close)
		r := command(t, map[string]string{"COUNTERSIGN_URL": server.URL, "COUNTERSIGN_KEY": apiKey}, "submit", "billing", "POST", "/a", "--wait")
		require.Equal(t, code, r.code, "%s: %s", state, r.stderr)
		require.Contains(t, r.stderr.String(), "countersign wait --result "+id)
	}
}
