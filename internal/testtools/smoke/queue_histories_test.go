package smoke_test

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/client"
)

// historiesPerRound is how many tickets share a service and its faults.
const historiesPerRound = 100

// reaction is what the upstream does with one request. Status 0 means that it hangs, and -1 that it closes the connection.
type reaction struct {
	acts   bool
	status int
}

var reactions = []reaction{
	{true, 0},
	{false, 0},
	{true, -1},
	{true, 502},
	{false, 503},
	{false, 409},
	{false, 400},
	{false, 429},
	{false, 429},
	{false, 401},
	{false, throttled},
	{false, throttled},
}

// throttled stands for a 400 with the error code of a rate limit at AWS.
const throttled = -2

// variant is the configuration of one upstream.
type variant struct {
	idempotent, retries bool
	credential          string // none, flaky or broken
	// also is the further entry of retry_on: none, 401 or throttled.
	also string
}

// didNothing reports whether retry_on states that a response had no effect.
func (v variant) didNothing(status int) bool {
	further := map[string]int{"401": http.StatusUnauthorized, "throttled": throttled}[v.also]
	return v.retries && (status == http.StatusTooManyRequests || status != 0 && status == further)
}

func (v variant) name() string {
	return fmt.Sprintf("%t-%t-%s-%s", v.idempotent, v.retries, v.credential, v.also)
}

// callHistory is one ticket, and what the upstream knows about it.
type callHistory struct {
	variant
	id, method, path string
	// script has the reactions to its first requests. The upstream then recovers.
	script []reaction

	keys    []string // of each request
	effects int
}

// ledger is an upstream that records its own effects.
type ledger struct {
	mu        sync.Mutex
	histories []*callHistory
	arrivals  map[string][]int // the numbers of the PUTs to each path
}

func (l *ledger) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	n, err := strconv.Atoi(string(body))
	if err != nil {
		return // the request broke off
	}
	switch status := l.react(n, r); status {
	case 0:
		<-r.Context().Done()
	case -1:
		panic(http.ErrAbortHandler)
	case throttled:
		w.WriteHeader(http.StatusBadRequest)
		_, _ = io.WriteString(w, `{"__type":"ThrottlingException"}`)
	default:
		if n%2 == 0 {
			w.Header().Set("Retry-After", "1")
		}
		w.WriteHeader(status)
	}
}

func (l *ledger) react(n int, r *http.Request) (status int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	h, key, next := l.histories[n], r.Header.Get("Idempotency-Key"), reaction{true, http.StatusOK}
	if len(h.keys) < len(h.script) {
		next = h.script[len(h.keys)]
	}
	replayed := h.idempotent && h.effects > 0 && slices.Contains(h.keys, key)
	if next.acts && !replayed {
		h.effects++
	}
	h.keys = append(h.keys, key)
	if r.Method == http.MethodPut {
		l.arrivals[r.URL.Path] = append(l.arrivals[r.URL.Path], n)
	}
	return next.status
}

// TestE2EQueueAgainstALedger plays HISTORIES tickets from SEED. RELEASED_BINARY plays them against a release without retry_on.
func TestE2EQueueAgainstALedger(t *testing.T) {
	t.Parallel()
	count, err := strconv.Atoi(cmp.Or(os.Getenv("HISTORIES"), "200"))
	require.NoError(t, err)
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("SEED"), "1"), 10, 64)
	require.NoError(t, err)
	binary := os.Getenv("RELEASED_BINARY")
	released := binary != ""
	if !released {
		_, binary = build(t)
	}
	for round := range (count + historiesPerRound - 1) / historiesPerRound {
		t.Run(fmt.Sprint("round ", round), func(t *testing.T) {
			t.Parallel()
			playRound(t, binary, released, round%3 == 1, rand.New(rand.NewPCG(seed, uint64(round))))
		})
	}
}

func playRound(t *testing.T, binary string, released, restores bool, random *rand.Rand) {
	t.Helper()
	l := &ledger{arrivals: make(map[string][]int), histories: randomHistories(random, released)}
	upstream := httptest.NewServer(l)
	t.Cleanup(upstream.Close)
	secret := filepath.Join(t.TempDir(), "secret")
	names, upstreams := upstreamsOf(l.histories, upstream.URL, secret)
	spare := emptyDatabase(t) // it must outlast the servers, whose log is verified at the end
	q := startQueue(t, binary, "50s", names, upstreams)
	for n, h := range l.histories {
		h.id = q.approved(client.Call{Upstream: h.name(), Method: h.method, Path: h.path, Body: []byte(strconv.Itoa(n))})
	}
	if restores {
		q.run("backup", "--out", "backup.dump")
	}
	for range 5 {
		_, _ = q.caller.Cancel(t.Context(), l.histories[random.IntN(len(l.histories))].id, "") // it may have ended
	}
	q.stall(time.Duration(random.IntN(12_000)) * time.Millisecond)
	require.NoError(t, os.WriteFile(secret, []byte("unsealed"), 0o600))
	if restores {
		<-time.After(3 * time.Second) // for calls that the backup lacks
		q.restore("backup.dump", spare)
	}
	l.check(t, q, restores)
	for _, entry := range []string{"401", "throttled"} {
		resent := func(h *callHistory) bool { return h.also == entry && h.resentAfterFurtherEntry() }
		t.Logf("a call was sent again after %s: %t", entry, slices.ContainsFunc(l.histories, resent))
	}
	if report := q.verify(); !restores { // a backup may have no second attempt yet
		assert.Contains(t, report, "more than one attempt")
	}
}

func randomHistories(random *rand.Rand, released bool) (out []*callHistory) {
	for range historiesPerRound {
		h := &callHistory{method: []string{http.MethodPost, http.MethodPut}[random.IntN(2)], variant: variant{
			idempotent: random.IntN(2) == 0, retries: random.IntN(3) > 0 && !released,
			credential: []string{"none", "none", "none", "none", "flaky", "broken"}[random.IntN(6)],
		}}
		if h.also = "none"; h.retries {
			h.also = []string{"none", "401", "throttled"}[random.IntN(3)]
		}
		h.path = fmt.Sprintf("/%s/%d", h.name(), random.IntN(3))
		for range random.IntN(6) {
			h.script = append(h.script, reactions[random.IntN(len(reactions))])
		}
		out = append(out, h)
	}
	return out
}

// upstreamsOf returns the configuration of the histories' upstreams. A flaky credential works once the file secret exists.
func upstreamsOf(histories []*callHistory, url, secret string) (list, text string) {
	var names []string
	for _, h := range histories {
		if slices.Contains(names, h.name()) {
			continue
		}
		names = append(names, h.name())
		text += fmt.Sprintf("  - name: %s\n    base_url: %s\n    timeout: 3s\n    idempotent: %t\n", h.name(), url, h.idempotent)
		if h.retries {
			further := map[bool]string{true: ", 5xx"}[h.idempotent] + map[string]string{"401": ", 401", "throttled": ", throttled"}[h.also]
			text += "    preset: aws\n    retry_on: [429" + further + "]\n"
		}
		if file := map[string]string{"flaky": secret, "broken": secret + ".missing"}[h.credential]; file != "" {
			text += fmt.Sprintf("    credentials: {header: Authorization, value: 'exec:/bin/cat %s'}\n", file)
		}
	}
	return strings.Join(names, ", "), text
}

// stall keeps every ticket from changing for a while.
func (q *queue) stall(length time.Duration) {
	conn, err := pgx.Connect(q.tb.Context(), q.database)
	require.NoError(q.tb, err)
	defer func() { _ = conn.Close(context.Background()) }()
	_, err = conn.Exec(q.tb.Context(), fmt.Sprintf(`BEGIN; LOCK TABLE tickets IN EXCLUSIVE MODE; SELECT pg_sleep(%f); COMMIT`, length.Seconds()))
	require.NoError(q.tb, err)
}

// restore kills the service, and starts it again on a backup.
func (q *queue) restore(backup, database string) {
	for _, s := range q.servers {
		s.Kill()
	}
	q.database = database
	q.run("restore", backup)
	for _, s := range q.servers {
		s.Env = q.env()
		require.NoError(q.tb, s.Start(q.tb.Context()))
	}
	q.run("audit", "continue", "--reason", "a test")
}

// check waits for every ticket, and compares it with the ledger.
func (l *ledger) check(t *testing.T, q *queue, restored bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	var tickets []client.Ticket
	for _, h := range l.histories {
		ticket, err := q.caller.Wait(ctx, h.id)
		require.NoError(t, err)
		tickets = append(tickets, ticket)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	endings := make(map[string]int)
	for n, h := range l.histories {
		h.check(t, tickets[n], restored)
		endings[fmt.Sprintf("%s after %d", tickets[n].State, len(h.keys))]++
	}
	for path, order := range l.arrivals {
		assert.IsNonDecreasing(t, order, "calls to %s started out of order", path)
	}
	t.Logf("restored: %t; tickets by state and requests: %v", restored, endings)
}

func (h *callHistory) resentAfterFurtherEntry() bool {
	followed := h.script[:max(0, min(len(h.script), len(h.keys)-1))]
	return slices.ContainsFunc(followed, func(r reaction) bool { return r.status != http.StatusTooManyRequests && h.didNothing(r.status) })
}

func (h *callHistory) check(t *testing.T, ticket client.Ticket, restored bool) {
	t.Helper()
	never := func(broken bool, what string) {
		if broken {
			t.Errorf("%s: %+v is %s, %s, %+v", what, *h, ticket.State, ticket.SendState, ticket.Error)
		}
	}
	succeeded, arrived := ticket.State == client.Succeeded, len(h.keys)
	doubted := restored && ticket.Error != nil && strings.Contains(ticket.Error.Detail, "restored")
	never(h.effects > 1, "an effect happened twice")
	never(succeeded && h.effects == 0, "a success is false")
	never(h.effects > 0 && !succeeded && !ticket.MayHaveBeenMade, "a ticket denies an effect")
	never(arrived > 0 && ticket.SendState == client.SendStateNotSent, "a ticket denies a request")
	inFlightAtBackup := restored && ticket.Error != nil && ticket.Error.Code == "worker_lost"
	never(arrived == 0 && ticket.SendState != client.SendStateNotSent && !doubted && !inFlightAtBackup, "a call that never left is in doubt")
	never(slices.ContainsFunc(h.keys, func(key string) bool { return key != h.id }), "the key changed")
	never(arrived > 5 && !h.retries, "more than five attempts left")
	for i := 1; i < arrived && !h.idempotent; i++ {
		never(i > len(h.script) || !h.didNothing(h.script[i-1].status), "a call was sent again after a response that retry_on does not list")
	}
}
