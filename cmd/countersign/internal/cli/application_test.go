package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/stretchr/testify/require"

	"countersign/client"
	"countersign/cmd/countersign/internal/service"
	"countersign/db/dbtest"
)

// lateReceiver responds with 503 until it is given its secret.
func lateReceiver(t *testing.T) (url string, start func(secret string), got <-chan client.CallbackEvent) {
	t.Helper()
	events := make(chan client.CallbackEvent, 20)
	var handler atomic.Pointer[http.Handler]
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if h := handler.Load(); h != nil && r.URL.Path == "/hook" {
			(*h).ServeHTTP(w, r)
			return
		}
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	t.Cleanup(srv.Close)
	return srv.URL + "/hook", func(secret string) {
		verify, err := client.VerifyCallback(client.CallbackConfig{Secrets: []client.Secret{client.Secret(strings.TrimSpace(secret))}})
		require.NoError(t, err)
		handler.Store(new(verify(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			e, _ := client.EventFrom(r.Context())
			events <- e
		}))))
	}, events
}

func TestE2EFirstSubmitAfterInitGetsItsCallback(t *testing.T) {
	t.Parallel()
	dir := readableDir(t)
	upstream, _ := recorder(t, http.StatusOK)
	hook, startReceiver, got := lateReceiver(t)
	r := command(t, nil, "init", "--dir", dir, "--upstream", "shop="+upstream, "--listen", unusedAddress(t), "--callback", hook)
	require.Equal(t, 0, r.code, r.stderr)
	require.Contains(t, r.stdout.String(), "keys/callback.secret")
	require.Equal(t, 0, command(t, nil, "serve", "--check", "--strict", "--config", dir).code)

	env := map[string]string{"COUNTERSIGN_CONFIG": dir}
	launch(t, env, "serve").logged(t, "serving")
	dbtest.Eventually(t, "the challenge at the start", func() bool {
		id := strings.Fields(command(t, env, "callbacks", "list").stdout.lines()[1] + " none")[0]
		return strings.Contains(command(t, env, "callbacks", "show", id).stdout.String(), "the receiver answered 503")
	})
	secret, err := os.ReadFile(filepath.Join(dir, "keys", "callback.secret")) //nolint:gosec // the test's own directory
	require.NoError(t, err)
	startReceiver(string(secret))

	r = command(t, env, "submit", "shop", "POST", "/orders", "--json") // init has made the hook the default
	require.Equal(t, 0, r.code, r.stderr)
	ticket := document(t, r.stdout.String())
	r = command(t, env, "approve", ticket["id"].(string), "--yes", "--digest", ticket["digest"].(string))
	require.Equal(t, 0, r.code, r.stderr)
	require.Equal(t, "ticket.succeeded", arrival(t, got, "the callback").Type)

	command(t, env, "submit", "shop", "POST", "/orders", "--callback", "http://127.0.0.1:9/").requireRefused(t, exitFailed, "callbacks.origins")
	command(t, env, "submit", "shop", "POST", "/orders", "--callback", "https://10.0.0.1/").requireRefused(t, exitFailed, "allow_prefixes", "restart")
}

func TestE2EInitLoosensEgressOnlyForLoopback(t *testing.T) {
	t.Parallel()
	for answer, want := range map[string]string{
		"":                                "",
		"localhost:9000":                  "http://localhost:9000 / loopback=true http=true",
		"http://app.localhost:9002/h":     "http://app.localhost:9002 /h loopback=true http=true",
		"https://[::1]:9443/a%20b":        "https://[::1]:9443 /a%20b loopback=true http=false",
		"Hooks.example.com/countersign/":  "https://hooks.example.com:443 /countersign/ loopback=false http=false",
		"https://hooks.example.com/f?c=1": "https://hooks.example.com:443  loopback=false http=false",
		"http://hooks.example.com/\nhttps://10.0.0.1/\nftp://x/": "", // each is refused, and then the input ends
	} {
		dir := readableDir(t)
		r := launchWith(t, nil, strings.NewReader("shop=http://127.0.0.1:9\n\n\n\n\n\n"+answer), "init", "--dir", dir)
		require.Equal(t, 0, r.end(t, startLimit), "%s%s", r.stdout, r.stderr)
		config, err := (&service.ConfigSource{Path: dir, Getenv: func(string) string { return "" }}).Load()
		require.NoError(t, err)
		var got string
		for _, e := range config.Callers[0].Endpoints {
			require.False(t, e.Waived)
			got = fmt.Sprintf("%s %s loopback=%t http=%t", e.Origin, e.Verify, config.Egress.Callbacks.AllowLoopback, config.Egress.Callbacks.AllowHTTP)
		}
		require.Equal(t, want, got, answer)
	}
	command(t, nil, "init", "--dir", t.TempDir(), "--callback", "http://hooks.example.com").requireRefused(t, exitUsage, "allow_http")
}

func TestE2EDevHasACallForEachEnding(t *testing.T) {
	t.Parallel()
	hook, startReceiver, got := lateReceiver(t)
	dir := openDir(t)
	require.NoError(t, os.Chmod(dir, 0o700)) //nolint:gosec // as mktemp makes it
	at := announced(t, launch(t, nil, "dev", "--json", "--port", "0", "--dir", dir, "--callback", hook))
	require.Equal(t, hook, at["callback"])
	startReceiver(at["callback_secret"])
	env := map[string]string{"COUNTERSIGN_URL": at["api"], "COUNTERSIGN_KEY": at["api_key"]}
	for _, byValue := range []bool{false, true} { // no ending affects a later call
		for ending, want := range map[string]string{
			"succeeded": "succeeded sent false", "denied": "denied not_sent false", "expired": "expired not_sent false",
			"failed": "failed sent false", "failed-in-doubt": "failed sent true", "outcome-unknown": "outcome_unknown unknown true",
		} {
			path, charge := "/test/"+ending, "ch_1"
			if byValue {
				path, charge = "/refunds", "ch_test_"+strings.ReplaceAll(ending, "-", "_")
			}
			r := command(t, env, "submit", "billing", "POST", path, "-d", `{"amount": 1, "charge": "`+charge+`"}`, "--callback", hook, "--wait", "--json")
			ticket := document(t, r.stdout.String())
			require.Equal(t, want, fmt.Sprintf("%v %v %v", ticket["state"], ticket["send_state"], ticket["may_have_been_made"]), ending)
			require.Equal(t, fmt.Sprint("ticket.", ticket["state"]), arrival(t, got, "the callback").Type)
		}
	}
}

func TestE2EDevHasKeysThatApproveAndResolve(t *testing.T) {
	t.Parallel()
	hook, startReceiver, got := lateReceiver(t)
	at := announced(t, launch(t, nil, "dev", "--json", "--port", "0", "--dir", openDir(t), "--callback", hook))
	startReceiver(at["callback_secret"])
	as := func(key string, args ...string) map[string]any {
		r := command(t, map[string]string{"COUNTERSIGN_URL": at["api"], "COUNTERSIGN_KEY": at[key]}, append(args, "--json")...)
		require.NotEmpty(t, r.stdout.String(), "%s with %s: %s", args, key, r.stderr)
		return document(t, r.stdout.String())
	}
	one := []string{"approver_key"}
	for call, keys := range map[string][]string{
		"POST /refunds": one, "POST /transfers": one, "POST /credits": one, "POST /rebates": one, "POST /exports": one, "PATCH /contacts/7": one,
		"POST /coupons": {"approver_key", "operator_key"}, "DELETE /customers/42": {"person_key", "approver_key", "operator_key"},
	} {
		method, path, _ := strings.Cut(call, " ")
		id := as("api_key", "submit", "billing", method, path, "-d", `{"amount": 20000, "customer": "cus_1"}`)["id"].(string)
		if method == http.MethodPatch { // no one can approve until its preview is read
			dbtest.Eventually(t, "the preview is read", func() bool {
				return strings.Contains(command(t, map[string]string{"COUNTERSIGN_URL": at["api"], "COUNTERSIGN_KEY": at["operator_key"]},
					"audit", "query", "--json", "--ticket", id).stdout.String(), "ticket.previewed")
			})
		}
		for _, key := range keys {
			as(key, "approve", id, "--yes", "--digest", as(key, "tickets", id)["digest"].(string))
		}
		require.Equal(t, "succeeded", as("api_key", "wait", id)["state"], call)
	}

	for _, outcome := range []client.State{client.Failed, client.Succeeded} {
		id := as("api_key", "submit", "billing", "POST", "/refunds", "-d", `{"charge": "`+string(outcome)+`_test_outcome_unknown"}`, "--callback", hook)["id"].(string)
		require.Nil(t, arrival(t, got, "the ending").Data.Finding)
		polled := as("operator_key", "resolve", id, string(outcome), "--reason", "I read the ledger")["finding"].(map[string]any)
		resolved := arrival(t, got, "the resolution")
		require.Equal(t, "ticket.resolved", resolved.Type)
		found := resolved.Data.Finding
		require.Equal(t, []any{outcome, "I read the ledger", "chen"}, []any{found.Outcome, found.Reason, found.Person})
		require.Equal(t, polled["outcome"], string(found.Outcome))
		require.Equal(t, polled["person"], found.Person)
	}
}

func TestE2ERefusalNamesTheKeyThatWasUsed(t *testing.T) {
	t.Parallel()
	dir := readableDir(t)
	upstream, _ := recorder(t, http.StatusOK)
	require.Equal(t, 0, command(t, nil, "init", "--dir", dir, "--upstream", "shop="+upstream, "--listen", unusedAddress(t)).code)
	env := map[string]string{"COUNTERSIGN_CONFIG": dir}
	launch(t, env, "serve").logged(t, "serving")
	id := document(t, command(t, env, "submit", "shop", "POST", "/orders", "--json").stdout.String())["id"].(string)
	callerFile, operatorFile := filepath.Join(dir, "keys", "caller.key"), filepath.Join(dir, "keys", "operator.key")
	callerKey, err := os.ReadFile(callerFile) //nolint:gosec // the test's own directory
	require.NoError(t, err)
	const unknown = "tkt_01jd8xk3r4f6v8w9y0z1a2b3c4"

	r := command(t, env, "cancel", unknown)
	require.Equal(t, exitNotAllowed, r.code)
	require.Contains(t, r.stderr.String(), "used the key in "+callerFile+". To use another, add --key-file "+operatorFile)
	r = command(t, map[string]string{"COUNTERSIGN_CONFIG": dir, "COUNTERSIGN_KEY": string(callerKey)}, "halt", "--reason", "a drill")
	require.Contains(t, r.stderr.String(), "used the key in $COUNTERSIGN_KEY. To use another, add --key-file "+operatorFile)
	require.NotContains(t, r.stderr.String(), strings.TrimSpace(string(callerKey)))
	r = command(t, env, "submit", "shop", "POST", "/orders", "--key-file", operatorFile)
	require.Contains(t, r.stderr.String(), "add --key-file "+callerFile)

	for _, args := range [][]string{{"tickets", unknown}, {"cancel", unknown, "--key-file", operatorFile}} {
		r = command(t, env, args...)
		require.Equal(t, exitNotAllowed, r.code)
		require.NotContains(t, r.stderr.String(), "used the key", "no other key would be the usual one")
	}
	for _, args := range []string{"tickets", "tickets list", "tickets --json list", "tickets ls --state pending", "tickets " + id, "tickets show " + id} {
		r = command(t, env, strings.Fields(args)...)
		require.Equal(t, 0, r.code, "%s: %s", args, r.stderr)
		require.Contains(t, r.stdout.String(), id, args)
	}
}

func TestE2EDoctorCountsStrandedCallbacks(t *testing.T) {
	t.Parallel()
	const callbacks = `, callbacks: {verification: waived, origins: ["http://127.0.0.1:9"], secret: env:CALLBACK_SECRET}`
	o := openOffice(t, callbacks)
	for _, method := range []string{"POST", "GET"} { // one waits for approval, and the other's callback for another attempt
		r := o.run(t, "bot", "submit", "billing", method, "/a", "--callback", "http://127.0.0.1:9/?token="+method)
		require.Equal(t, 0, r.code, r.stderr)
	}
	text, err := os.ReadFile(o.config)
	require.NoError(t, err)
	doctor := func(text string) string {
		return command(t, servingEnv(o.database), "doctor", "--only", "database", "--config", write(t, "new.yaml", text)).stdout.String()
	}
	require.Contains(t, doctor(string(text)), "would strand no callback")
	report := doctor(strings.Replace(string(text), "127.0.0.1:9\"", "127.0.0.1:10\"", 1))
	require.Contains(t, report, "tickets whose callbacks to bot at http://127.0.0.1:9 this configuration would give up: 2")
}

// interrupt signals a command once it has printed some words, and returns its exit code.
func (r *running) interrupt(t *testing.T, after string) int {
	t.Helper()
	require.Eventually(t, func() bool { return strings.Contains(r.stdout.String()+r.stderr.String(), after) }, commandLimit, 10*time.Millisecond)
	r.stop()
	return r.end(t, commandLimit)
}

func TestE2ECancelOnInterrupt(t *testing.T) {
	t.Parallel()
	o := openOffice(t)
	state := func(id string) any {
		return document(t, o.run(t, "bot", "tickets", id, "--json").stdout.String())["state"]
	}

	r := launch(t, o.as("bot"), "submit", "billing", "POST", "/a", "--wait", "--cancel-on-interrupt", "--json")
	require.Equal(t, exitEnded, r.interrupt(t, "submitted the call"), r.stderr)
	require.Equal(t, "cancelled", document(t, r.stdout.String())["state"])

	r = launch(t, o.as("bot"), "submit", "billing", "POST", "/a", "--wait", "--cancel-on-interrupt")
	require.Equal(t, exitEnded, r.interrupt(t, ""), "a signal during the submit: %s", r.stderr)

	id := o.open(t, "/a")
	require.Equal(t, exitNotDone, o.run(t, "bot", "wait", id, "--cancel-on-interrupt", "--timeout", "1s").code)
	require.Equal(t, exitNotDone, launch(t, o.as("bot"), "wait", id).interrupt(t, "submitted the call"))
	r = launch(t, o.as("bo"), "wait", id, "--cancel-on-interrupt")
	require.Equal(t, exitNotDone, r.interrupt(t, "submitted the call"))
	require.Contains(t, r.stderr.String(), "The cancel failed, so the call may still be sent")
	require.Equal(t, "pending", state(id), "only a signal cancels, and only with the flag and the right")

	r = launch(t, o.as("bot"), "submit", "billing", "GET", "/slow", "--wait", "--cancel-on-interrupt")
	require.Equal(t, 0, r.interrupt(t, "the call is being sent"), r.stderr)
	require.Contains(t, r.stderr.String(), "The cancel came too late")
	require.Contains(t, r.stdout.String(), `"method": "GET"`)

	o.run(t, "bot", "submit", "billing", "POST", "/a", "--cancel-on-interrupt").requireRefused(t, exitUsage, "needs --wait")
}

func TestE2ECancelOnTimeout(t *testing.T) {
	t.Parallel()
	o := openOffice(t)
	r := o.run(t, "bot", "submit", "billing", "POST", "/a", "--wait", "--timeout", "1s", "--cancel-on-timeout", "--json")
	require.Equal(t, exitEnded, r.code, r.stderr)
	require.Equal(t, "cancelled", document(t, r.stdout.String())["state"])

	id := o.open(t, "/b")
	r = o.run(t, "bo", "wait", id, "--timeout", "1s", "--cancel-on-timeout")
	require.Equal(t, exitNotDone, r.code)
	require.Contains(t, r.stderr.String(), "The cancel failed, so the call may still be sent")
	r = o.run(t, "bot", "wait", id, "--timeout", "1ns", "--cancel-on-timeout")
	require.Equal(t, exitEnded, r.code, "the timeout came before the first response: %s", r.stderr)

	r = o.run(t, "bot", "submit", "billing", "GET", "/slow", "--json")
	id = document(t, r.stdout.String())["id"].(string)
	require.Eventually(t, func() bool {
		return strings.Contains(o.run(t, "bot", "tickets", id, "--json").stdout.String(), `"execution_started_at":"`)
	},
		commandLimit, 10*time.Millisecond)
	r = o.run(t, "bot", "wait", id, "--timeout", "1ns", "--cancel-on-timeout", "--result")
	require.Equal(t, 0, r.code, r.stderr)
	require.Contains(t, r.stderr.String(), "The cancel came too late")
	require.Contains(t, r.stdout.String(), `"method": "GET"`)

	o.run(t, "bot", "submit", "billing", "POST", "/a", "--wait", "--cancel-on-timeout").requireRefused(t, exitUsage, "needs --wait and --timeout")
	o.run(t, "bot", "wait", id, "--cancel-on-timeout").requireRefused(t, exitUsage, "needs --timeout")
}

func TestE2ESubmitNamesAnEarlierTicketAndAMissingRequester(t *testing.T) {
	t.Parallel()
	o := openOffice(t)
	deploy := []string{"submit", "billing", "GET", "/a", "--wait", "--idempotency-key", "deploy-a1"}
	first, again := o.run(t, "bot", deploy...), o.run(t, "bot", deploy...)
	require.NotContains(t, first.stderr.String(), "earlier ticket")
	require.Regexp(t, `This is the earlier ticket for this key, from \d{4}-\d\d-\d\d`, again.stderr.String())
	require.Equal(t, []any{0, first.stdout.String()}, []any{again.code, again.stdout.String()})
}

func TestRefusedDuplicateHasItsOwnExitCode(t *testing.T) {
	t.Parallel()
	require.Equal(t, exitDuplicate, codeOf(&client.ProblemError{Status: 409, Code: client.ErrDuplicateCall}))
	require.Equal(t, exitFailed, codeOf(&client.ProblemError{Status: 409, Code: client.ErrIdempotencyInProgress}))
}

func TestE2EInterruptStopsTheRetriesOfACall(t *testing.T) {
	t.Parallel()
	o := openOffice(t)
	text, err := os.ReadFile(o.config)
	require.NoError(t, err)
	config := write(t, "retrying.yaml", strings.Replace(string(text), "request_headers:", "retry_on: [429], request_headers:", 1))
	o.served = serve(t, dbtest.Database(t), config)
	id := o.open(t, "/later")
	ticket := document(t, o.run(t, "bo", "tickets", id, "--json").stdout.String())
	require.Zero(t, o.run(t, "bo", "approve", id, "--yes", "--digest", ticket["digest"].(string)).code)
	r := launch(t, o.as("bot"), "wait", id, "--cancel-on-interrupt")
	require.Equal(t, exitUpstream, r.interrupt(t, " 429"), r.stderr)
	require.Contains(t, r.stderr.String(), "The cancel stopped the further attempts")
}

func TestKeyFileFromPowerShell(t *testing.T) {
	t.Parallel()
	var wide []byte
	for _, unit := range utf16.Encode([]rune("\ufeffcsk_1\r\n")) {
		wide = append(wide, byte(unit&0xff), byte(unit>>8))
	}
	for _, content := range []string{"\ufeffcsk_1\r\n", string(wide)} {
		key, err := remoteFlags{KeyFile: write(t, "key", content)}.key(environment{getenv: func(string) string { return "" }})
		require.NoError(t, err)
		require.Equal(t, client.Secret("csk_1"), key)
	}
}
