package cli

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/policy"
)

const bankConfig = `
encryption: {keyset: env:KEYSET}
audit: {event_key: env:EVENT_KEY, checkpoint_key: env:CHECKPOINT_KEY}
callers: [{name: %s, key_sha256: "%s", upstreams: [bank]}]
people: [{name: ana, key_sha256: "%s"}]
operators: [ana]
upstreams: [{name: bank, base_url: "%s", preset: generic, idempotent: PayPal-Request-Id}]
rules:
  - {name: once, match: {upstream: bank, path: /payouts}, continue: true, unique: {kind: payout, by: [body.invoice], for: 400d}}
  - {name: ask, match: {upstream: bank, path: /refunds}, stages: [{name: peer, need: [{from: [ana], approvals: 1}]}]}
  - {name: pay, match: {upstream: bank}, action: allow}
`

// bank is an upstream that acts once for each PayPal-Request-Id, and a gate in front of it.
type bank struct {
	t           *testing.T
	env         map[string]string
	caller, ana string
	config      func(callerName string) string
	service     *running
	base        string

	mu sync.Mutex
	// ledger has the key of each payment.
	ledger []string
}

// ServeHTTP marks a replay only under /marked. The first response of /marked/flaky is a 502, and /marked/lost has none.
func (b *bank) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	b.mu.Lock()
	defer b.mu.Unlock()
	key := r.Header.Get("PayPal-Request-Id")
	if slices.Contains(b.ledger, key) {
		if strings.HasPrefix(r.URL.Path, "/marked") {
			w.Header().Set("Idempotent-Replayed", "true")
		}
		return
	}
	b.ledger = append(b.ledger, key)
	switch r.URL.Path {
	case "/marked/flaky":
		w.WriteHeader(http.StatusBadGateway)
	case "/marked/lost":
		panic(http.ErrAbortHandler)
	}
}

func (b *bank) payments() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.ledger)
}

func newBank(t *testing.T) *bank {
	t.Helper()
	b := &bank{t: t, env: servingEnv(dbtest.Database(t))}
	up := httptest.NewServer(b)
	t.Cleanup(up.Close)
	caller, callerHash, err := policy.NewKey()
	require.NoError(t, err)
	ana, anaHash, err := policy.NewPersonKey()
	require.NoError(t, err)
	b.caller, b.ana = caller, ana
	b.config = func(name string) string {
		return write(t, "countersign.yaml", fmt.Sprintf(bankConfig, name, callerHash, anaHash, up.URL))
	}
	b.env["COUNTERSIGN_CONFIG"], b.env["PATH"] = b.config("bot"), os.Getenv("PATH")
	b.start()
	return b
}

func (b *bank) start() {
	b.service = launch(b.t, b.env, "serve", "--listen", "127.0.0.1:0")
	b.base = "http://" + b.service.logged(b.t, "serving")["address"].(string)
}

type bankTicket struct {
	ID, Digest, Detail string
	Done               bool
	TookEffect         string `json:"took_effect"`
	UpstreamKey        string `json:"upstream_key"`
	status             int
}

// request sends JSON. headers are names and values.
func (b *bank) request(key, method, path, body string, headers ...string) (out bankTicket) {
	req, err := http.NewRequestWithContext(b.t.Context(), method, b.base+path, strings.NewReader(body))
	require.NoError(b.t, err)
	req.Header = http.Header{"Authorization": {"Bearer " + key}, "Content-Type": {"application/json"}}
	for pair := range slices.Chunk(headers, 2) {
		req.Header.Set(pair[0], pair[1])
	}
	resp, err := http.DefaultClient.Do(req)
	require.NoError(b.t, err)
	defer resp.Body.Close() //nolint:errcheck // only read
	raw, err := io.ReadAll(resp.Body)
	require.NoError(b.t, err)
	out.ID, out.status = resp.Header.Get("Countersign-Ticket"), resp.StatusCode
	if len(raw) > 0 {
		require.NoError(b.t, json.Unmarshal(raw, &out), string(raw))
	}
	return out
}

// submit submits a call with a new key. ownKey may be "".
func (b *bank) submit(path, invoice, ownKey string) bankTicket {
	headers := "{}"
	if ownKey != "" {
		headers = fmt.Sprintf(`{"PayPal-Request-Id":%q}`, ownKey)
	}
	call := fmt.Sprintf(`{"upstream":"bank","method":"POST","path":%q,"headers":%s,"body":{"invoice":%q}}`, path, headers, invoice)
	return b.request(b.caller, http.MethodPost, "/v1/tickets", call, "Idempotency-Key", rand.Text())
}

func (b *bank) approve(x bankTicket) {
	got := b.request(b.ana, http.MethodPost, "/v1/tickets/"+x.ID+"/decisions", `{"verdict":"approve","digest":"`+x.Digest+`"}`)
	require.Equal(b.t, http.StatusOK, got.status, got.Detail)
}

// requireEffect waits until a ticket has ended, and returns it as its caller sees it.
func (b *bank) requireEffect(want string, x bankTicket) bankTicket {
	b.t.Helper()
	require.NotEmpty(b.t, x.ID, x.Detail)
	dbtest.Eventually(b.t, "the ticket ends", func() bool {
		x = b.request(b.caller, http.MethodGet, "/v1/tickets/"+x.ID, "")
		return x.Done
	})
	require.Equal(b.t, want, x.TookEffect)
	return x
}

func (b *bank) noEffect(x bankTicket) {
	succeeds(b.t, nil, "resolve", x.ID, "failed", "--correct", "--reason", "it bounced", "--server", b.base, "--key-file", write(b.t, "ana.key", b.ana))
}

// The backup is older than the first ticket under unique.
func TestE2EPayoutThatARestoreHasLostIsNotPaidAgain(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	waiting := b.submit("/refunds", "1", "")
	dump := filepath.Join(t.TempDir(), "b.dump")
	succeeds(t, b.env, "backup", "--out", dump)
	lost := b.requireEffect("yes", b.submit("/payouts", "7", ""))
	b.approve(waiting)
	b.requireEffect("yes", waiting)
	require.Equal(t, []string{lost.UpstreamKey, waiting.ID}, b.payments())
	stopService(t, b.service)

	b.env["DATABASE_URL"] = dbtest.Empty(t)
	succeeds(t, b.env, "restore", dump)
	succeeds(t, b.env, "audit", "continue", "--reason", "drill")
	b.start()
	again := b.requireEffect("unknown", b.submit("/payouts", " 7", ""))
	b.approve(waiting)
	b.requireEffect("unknown", waiting)
	require.Equal(t, lost.UpstreamKey, again.UpstreamKey)
	require.Len(t, b.payments(), 2)
	b.requireEffect("yes", b.submit("/orders", "8", ""))

	stopService(t, b.service) // a running signer would take the earlier time for another restore
	runSQL(t, b.env["DATABASE_URL"], `UPDATE audit_status SET held_since = held_since - interval '25 hours'`)
	b.start()
	b.noEffect(again)
	next := b.requireEffect("yes", b.submit("/payouts", "7", ""))
	require.Equal(t, next.UpstreamKey, b.payments()[3], "the payout after a bounce needs a new key")
	succeeds(t, b.env, "doctor", "--deep", "--only", "database")
}

func TestE2ECallersOwnKeyWinsInTheNamedHeader(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	first := b.requireEffect("yes", b.submit("/payouts", "7", "mine"))
	require.Empty(t, first.UpstreamKey)
	b.noEffect(first)
	require.Contains(t, b.submit("/payouts", "7", "mine").Detail, "a new Paypal-Request-Id header")
	derived := b.requireEffect("yes", b.submit("/payouts", "7", "")).UpstreamKey
	require.Equal(t, []string{"mine", derived}, b.payments())
	require.Equal(t, http.StatusUnprocessableEntity, b.submit("/orders", "8", derived).status)
}

func TestE2EReplayIsASuccessOnlyForARetry(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	b.requireEffect("yes", b.submit("/marked", "1", "same"))
	b.requireEffect("unknown", b.submit("/marked", "1", "same"))
	b.requireEffect("yes", b.submit("/marked/lost", "2", "")) // the gate's second attempt

	retry := func() bankTicket {
		return b.request(b.caller, http.MethodPost, "/proxy/bank/marked/flaky", `{}`, "PayPal-Request-Id", "of-an-sdk")
	}
	require.Equal(t, http.StatusBadGateway, retry().status)
	second := b.requireEffect("yes", retry())
	require.Equal(t, second.ID, retry().ID)
	require.Len(t, b.payments(), 3)
}

func TestE2EKeyIsRefusedAfterADayAndAfterARename(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	ways := map[string]string{"/v1/tickets": `{"upstream":"bank","method":"POST","path":"/orders"}`, "/proxy/bank/orders": `{}`}
	send := func(path, key string) bankTicket {
		return b.request(b.caller, http.MethodPost, path, ways[path], "Idempotency-Key", key)
	}
	first := make(map[string]string)
	requireRefused := func(why string) {
		for path := range ways {
			got := send(path, "invoice-12")
			require.Equal(t, http.StatusUnprocessableEntity, got.status, path)
			require.Regexp(t, first[path]+".*"+why, got.Detail)
		}
	}
	for path := range ways {
		first[path] = b.requireEffect("yes", send(path, "invoice-12")).ID
	}
	restart := func(caller, sql string) {
		stopService(t, b.service)
		runSQL(t, b.env["DATABASE_URL"], `SET session_replication_role = replica; `+sql)
		b.env["COUNTERSIGN_CONFIG"] = b.config(caller)
		b.start()
	}
	restart("bot", `UPDATE tickets SET finished_at = finished_at - interval '25 hours'`)
	requireRefused("more than 24 hours ago")
	restart("billing-bot", `UPDATE tickets SET finished_at = finished_at + interval '25 hours'`)
	requireRefused("before it was renamed")
	require.Len(t, b.payments(), 2)
	b.requireEffect("yes", send("/v1/tickets", "invoice-13"))
}
