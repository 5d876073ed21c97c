package screens

import (
	"crypto/tls"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The states of a moodyAPI that are no status.
const (
	healthy = iota
	silent
	noHandshake
)

var apiFailures = []int{silent, noHandshake, 401, 403, 429, 500, 503}

// moodyAPI fails every request in one way, except those for /public. While it is healthy, a path ends with its status.
type moodyAPI struct {
	name string
	mu   sync.Mutex
	mood int
	log  []apiEntry
	// heard has the messages about it, with the time at which the test first saw each.
	heard []apiEntry
}

type apiEntry struct {
	at       time.Time
	text     string // the path, or the message
	approved bool
	status   int
}

func (a *moodyAPI) set(mood int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mood = mood
}

func (a *moodyAPI) handshake(*tls.ClientHelloInfo) (*tls.Config, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.mood != noHandshake {
		return nil, nil
	}
	a.log = append(a.log, apiEntry{at: now(), approved: true, status: noHandshake}) // the test sends no read meanwhile
	return nil, errors.New("down")
}

func (a *moodyAPI) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	a.mu.Lock()
	defer a.mu.Unlock()
	status := a.mood
	if status == healthy || strings.Contains(r.URL.Path, "/public/") {
		status, _ = strconv.Atoi(path.Base(r.URL.Path))
	}
	a.log = append(a.log, apiEntry{at: now(), text: r.URL.Path, approved: r.Method == http.MethodPost, status: status})
	if status == silent {
		panic(http.ErrAbortHandler)
	}
	w.WriteHeader(status)
}

// outage is a time in which the log says that the API needed an operator.
type outage struct {
	began time.Time
	// evidence is the first success after its last failure. With ended, an approved call has succeeded.
	evidence time.Time
	ended    bool
}

// outages reads the log by the rules of the manual.
func (a *moodyAPI) outages() (all []outage) {
	a.mu.Lock()
	defer a.mu.Unlock()
	var open *outage
	var failedPaths []string
	inARow := 0
	for _, e := range a.log {
		failed := slices.Contains(apiFailures, e.status)
		if e.approved && failed {
			inARow++
		} else if e.approved {
			inARow = 0
		}
		if open == nil && e.approved && (inARow == 3 || e.status == http.StatusUnauthorized || e.status == noHandshake) {
			all = append(all, outage{began: e.at})
			open = &all[len(all)-1]
		}
		switch {
		case open == nil:
		case failed:
			failedPaths, open.evidence = append(failedPaths, e.text), time.Time{}
		case e.status == http.StatusOK && (e.approved || slices.Contains(failedPaths, e.text)):
			if open.evidence.IsZero() {
				open.evidence = e.at
			}
			if e.approved {
				open.ended = true
				open, failedPaths = nil, nil
			}
		}
	}
	return all
}

// compare checks the alert channel against the log. It reports what is only missing to late, and what is false to t.
func (a *moodyAPI) compare(t *testing.T, late assert.TestingT, channel []string) {
	t.Helper()
	about := regexp.MustCompile(`(?i)^(. )?Incident( ended| closed)?\n(no recovery of )?upstream ` + a.name + ` |no approved call waits for upstream ` + a.name)
	channel = slices.DeleteFunc(slices.Clone(channel), func(text string) bool { return !about.MatchString(text) })
	for _, text := range channel[len(a.heard):] {
		a.heard = append(a.heard, apiEntry{at: now(), text: text})
	}
	var want []time.Time // the earliest time of each message
	due := 0
	for _, o := range a.outages() {
		want = append(want, o.began)
		due = len(want)
		if !o.evidence.IsZero() {
			want = append(want, o.evidence)
		}
		if o.ended {
			due++
		}
	}
	for n, m := range a.heard {
		justified := n < len(want) && m.at.After(want[n]) && strings.HasPrefix(m.text, []string{"🚨 Incident\n", "✅ Incident ended\n"}[n%2])
		assert.True(t, justified, "the log of %s does not justify %q", a.name, m.text)
	}
	assert.GreaterOrEqual(late, len(a.heard), due, "the alert channel lacks a message about %s, whose state is %d: %q", a.name, a.mood, channel)
}

// moodyWorld has an API for each failure, and one that stays healthy.
type moodyWorld struct {
	*incidentWorld
	apis   []*moodyAPI
	random *rand.Rand
	calls  int
}

func newMoodyWorld(t *testing.T, seed uint64) *moodyWorld {
	t.Helper()
	m := &moodyWorld{incidentWorld: newIncidentWorld(t), random: rand.New(rand.NewPCG(seed, 0))} //nolint:gosec // it must repeat
	var upstreams, names string
	for n := range len(apiFailures) + 1 {
		a := &moodyAPI{name: fmt.Sprint("api", n)}
		server := httptest.NewUnstartedServer(a)
		server.TLS = &tls.Config{GetConfigForClient: a.handshake, MinVersion: tls.VersionTLS12}
		server.Config.ErrorLog = log.New(io.Discard, "", 0)
		server.Config.SetKeepAlivesEnabled(false)
		server.StartTLS()
		t.Cleanup(server.Close)
		m.writeFile("ca.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
		m.apis = append(m.apis, a)
		upstreams += fmt.Sprintf("  - {name: %s, base_url: %q, ca: file:ca.pem}\n", a.name, server.URL)
		names += a.name + ", "
	}
	m.reconfigure(strings.NewReplacer("\nupstreams:\n", "\nupstreams:\n"+upstreams, "upstreams: [", "upstreams: ["+names,
		"[POST]}, ", "[POST]}, execute_within: 25s, ").Replace(m.config))
	return m
}

// reconfigure waits until both processes have a new configuration.
func (i *incidentWorld) reconfigure(config string) {
	i.t.Helper()
	var before string
	require.NoError(i.t, i.w.pool.QueryRow(i.t.Context(), `SELECT min(config) FROM processes`).Scan(&before))
	i.writeFile("countersign.yaml", config)
	i.eventually(func(c *assert.CollectT) {
		var n int
		require.NoError(c, i.w.pool.QueryRow(i.t.Context(), `SELECT count(*) FROM processes WHERE config <> $1`, before).Scan(&n))
		assert.Equal(c, 2, n, i.lines.String())
	})
}

// call makes a call to its end. A POST needs an approval.
func (m *moodyWorld) call(a *moodyAPI, method, name string) {
	m.calls++
	ticket := m.submit(keyOf(m.team.caller()), method, a.name, name, fields{"metadata": fields{"n": strconv.Itoa(m.calls)}})
	if method == http.MethodPost {
		m.approve(ticket)
	}
	m.awaitTicket(ticket["id"].(string), `"finished_at":"`)
}

// write makes an approved call that a healthy API answers with a status.
func (m *moodyWorld) write(a *moodyAPI, status int) {
	m.call(a, http.MethodPost, fmt.Sprintf("%d/%d", m.calls, status))
}

// read makes a random allowed call.
func (m *moodyWorld) read(a *moodyAPI) {
	m.call(a, http.MethodGet, []string{"public/200", "public/404", "public/422", "private/200"}[m.random.IntN(4)])
}

// fail has an API fail some approved calls, between reads.
func (m *moodyWorld) fail(a *moodyAPI, mood, calls int) {
	a.set(mood)
	if mood == noHandshake {
		m.write(a, http.StatusOK)
		return
	}
	for range calls {
		m.write(a, http.StatusOK)
		m.read(a)
	}
}

// listen waits until every message that the logs ask for has arrived, and for at least some time. It shortens the quiet time
// of incidents, so that a false recovery shows soon.
func (m *moodyWorld) listen(atLeast time.Duration) {
	m.t.Helper()
	until := now().Add(atLeast)
	m.eventually(func(c *assert.CollectT) {
		_, err := m.w.pool.Exec(m.t.Context(), `UPDATE incidents SET missing_since = missing_since - interval '15 seconds' WHERE ended_at IS NULL AND missing_since IS NOT NULL`)
		require.NoError(c, err)
		channel := m.said(alertChannel)
		for _, a := range m.apis {
			a.compare(m.t, c, channel)
		}
		assert.True(c, now().After(until) || m.t.Failed())
	})
	require.False(m.t, m.t.Failed())
}

func TestE2EAlertsMatchTheLogsOfRandomUpstreams(t *testing.T) {
	t.Parallel()
	const seed, twoLooks = 86, 12 * time.Second
	m := newMoodyWorld(t, seed)
	steady := m.apis[len(apiFailures)]
	ordinary := func() int { return []int{http.StatusNotFound, http.StatusUnprocessableEntity}[m.random.IntN(2)] }
	brief := func() int { return []int{silent, 403, 429, 500, 503}[m.random.IntN(5)] }
	beHealthy := func(a *moodyAPI) {
		a.set(healthy)
		for range m.random.IntN(4) {
			m.write(a, ordinary())
			m.read(a)
		}
		m.write(a, http.StatusOK)
	}

	// Each API has one kind of failure. Before that, it fails twice, responds, and fails twice more, which is no incident.
	for n, at := range m.random.Perm(len(apiFailures)) {
		a := m.apis[n]
		m.fail(a, brief(), 2)
		a.set(healthy)
		m.write(a, ordinary())
		m.fail(a, brief(), 2)
		beHealthy(a)
		m.fail(a, apiFailures[at], 3)
		beHealthy(steady)
	}
	m.listen(0)

	// Something else goes wrong, and then calls get responses that show nothing.
	for _, a := range m.apis[:len(apiFailures)] {
		m.fail(a, brief(), 1)
		a.set(healthy)
		m.write(a, ordinary())
		m.call(a, http.MethodGet, "public/200")
	}
	m.listen(twoLooks)
	for _, a := range m.apis {
		beHealthy(a)
	}
	m.listen(0)

	// A failure that is over before a worker looks is announced too.
	for _, a := range m.apis[:len(apiFailures)] {
		m.fail(a, brief(), 1+m.random.IntN(4))
		beHealthy(a)
	}
	m.listen(twoLooks)
	require.NotContains(t, fmt.Sprint(m.said(alertChannel)), steady.name)
	require.NotContains(t, fmt.Sprint(m.said(alertChannel)), canary)
}
