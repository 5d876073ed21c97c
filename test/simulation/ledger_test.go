package simulation_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/stretchr/testify/assert"

	"countersign/internal/concurrency/sleep"
	"countersign/test/ports"
)

// A POST to payouts pays an invoice. So does a PUT to balance, whose calls must arrive in the order of their approval.
const payouts, balance = "/ledger/payouts", "/ledger/balance"

// ledger is the upstream of all teams. Like Stripe, it stores the response for each idempotency key and replays it.
type ledger struct {
	s *simulation

	mu       sync.Mutex
	healthy  bool
	byKey    map[string]*payment
	payments map[*intent][]*payment
	arrivals []*arrival
	servers  map[*team]*http.Server
	// connected signals a new connection to a team's server.
	connected map[*team]chan struct{}
}

// payment is one effect.
type payment struct {
	id string
	// by is the request that caused it.
	by        *arrival
	bouncedAt time.Time
}

// arrival is one write that has reached the ledger.
type arrival struct {
	intent       *intent
	ticket, key  string
	method       string
	body         payout
	at, answered time.Time
	// status is 0 if the ledger cut the connection or hung.
	status int
	// payment is what the request has caused or replayed, or nil.
	payment *payment
}

// payout is the body of a write.
type payout struct {
	Invoice  string `json:"invoice"`
	Supplier string `json:"supplier"`
	Amount   int    `json:"amount"`
	PIN      string `json:"pin,omitempty"`
	Password string `json:"password,omitempty"`
	Note     string `json:"note,omitempty"`
}

// reaction is what the ledger does with a write.
type reaction struct {
	name   string
	pays   bool
	status int
	after  time.Duration
}

var (
	success   = reaction{"a success", true, http.StatusOK, 0}
	reactions = []weighted[reaction]{
		{68, success},
		{2, reaction{"a 200 that reports a failure", false, http.StatusOK, 0}},
		{8, reaction{"a slow success", true, http.StatusOK, 3 * time.Second}},
		{5, reaction{"a 429", false, http.StatusTooManyRequests, 0}},
		{1, reaction{"a 401", false, http.StatusUnauthorized, 0}},
		{2, reaction{"a 400", false, http.StatusBadRequest, 0}},
		{2, reaction{"a 503", false, http.StatusServiceUnavailable, 0}},
		{6, reaction{"a payment and a 502", true, http.StatusBadGateway, 0}},
		{1, reaction{"a payment and a 408", true, http.StatusRequestTimeout, 0}},
		{3, reaction{"a payment and a cut connection", true, 0, 0}},
		{1, reaction{"a cut connection", false, 0, 0}},
		{1, reaction{"a payment and a hang", true, 0, 6 * time.Second}},
	}
)

func newLedger(s *simulation) *ledger {
	l := &ledger{
		s: s, byKey: map[string]*payment{}, payments: map[*intent][]*payment{},
		servers: map[*team]*http.Server{}, connected: map[*team]chan struct{}{},
	}
	for _, x := range s.teams {
		x.address = ports.Reserve(s.t)
		l.connected[x] = make(chan struct{})
	}
	for _, x := range s.teams {
		l.open(x)
		s.t.Cleanup(func() { l.close(x) })
	}
	return l
}

func (l *ledger) locked(do func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	do()
}

// open serves a team's address.
func (l *ledger) open(x *team) {
	listener, err := net.Listen("tcp", x.address)
	if !assert.NoError(l.s.t, err) {
		return
	}
	server := &http.Server{Handler: l, ConnState: func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			select {
			case l.connected[x] <- struct{}{}:
			default:
			}
		}
	}}
	l.locked(func() { l.servers[x] = server })
	go server.Serve(listener)
}

// close cuts a team's connections, and refuses new ones.
func (l *ledger) close(x *team) { l.locked(func() { l.servers[x].Close() }) }

// recover makes every further write succeed.
func (l *ledger) recover() { l.locked(func() { l.healthy = true }) }

func (l *ledger) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	l.s.secrets.read(atUpstream, r.URL.Path, fmt.Sprint(r.URL, r.Header, string(body)))
	w.Header().Set("Content-Type", "application/json")
	if r.URL.Path == project {
		l.s.secrets.read(atUpstream, project, runnersToken)
		json.NewEncoder(w).Encode(object{"id": 1, "runners_token": runnersToken})
		return
	}
	if r.Method == http.MethodGet {
		io.WriteString(w, `{"status": "open"}`)
		return
	}
	a := &arrival{ticket: ticketOfReceipt(r.Header.Get("Countersign-Receipt")), method: r.Method, at: time.Now()}
	assert.NoError(l.s.t, json.Unmarshal(body, &a.body))
	a.intent = l.s.intentIn(a.body.Invoice)
	if !assert.NotNil(l.s.t, a.intent, "no client has asked for %s", body) {
		return
	}
	a.key = r.Header.Get(a.intent.team.keyHeader())
	reaction := l.react(a)
	l.s.count("the ledger: " + reaction.name)
	l.s.note(a.intent, "the ledger gets %s with the key %s: %s", a.ticket, a.key, reaction.name)
	sleep.For(r.Context(), reaction.after)
	if reaction.status == 0 {
		panic(http.ErrAbortHandler)
	}
	response := object{"status": "failed", "echo": r.Header.Get("Authorization")}
	if reaction.status == http.StatusOK && a.payment != nil {
		response = object{"status": "paid", "id": a.payment.id}
	}
	if a.payment != nil && a.payment.by != a && a.intent.team.upstream["preset"] == "stripe" {
		w.Header().Set("Idempotent-Replayed", "true")
	}
	if a.intent.team.sensitive {
		response["account"] = sensitiveResult
	}
	if a.body.PIN != "" {
		response["confirmed"] = l.s.secret(echoedSecret)
	}
	w.Header().Set("Retry-After", "1")
	w.WriteHeader(reaction.status)
	json.NewEncoder(w).Encode(response)
}

// react records a write, and pays if its reaction says so.
func (l *ledger) react(a *arrival) reaction {
	trustsStatus := l.s.predatesUpgrade(a.intent)
	l.mu.Lock()
	defer l.mu.Unlock()
	earlier := slices.DeleteFunc(slices.Clone(l.arrivals), func(other *arrival) bool { return other.intent != a.intent })
	r := draw(l.s.seed.dice(fmt.Sprint("ledger ", a.intent.invoice, len(earlier))), reactions)
	misleads := (r.status == http.StatusOK && !r.pays) || r.status == http.StatusRequestTimeout
	if l.healthy || (misleads && trustsStatus) {
		r = success
	}
	if a.payment = l.byKey[a.key]; a.payment != nil {
		r = reaction{name: "a replay", status: http.StatusOK}
	}
	if r.pays {
		a.payment = &payment{id: fmt.Sprint("po_", len(l.byKey)), by: a}
		l.byKey[a.key] = a.payment
		l.payments[a.intent] = append(l.payments[a.intent], a.payment)
	}
	a.status, a.answered = r.status, a.at.Add(r.after)
	l.arrivals = append(l.arrivals, a)
	return r
}

func ticketOfReceipt(receipt string) string {
	var claims struct {
		Ticket string `json:"ticket_id"`
	}
	if parts := strings.Split(receipt, "."); len(parts) == 3 {
		payload, _ := base64.RawURLEncoding.DecodeString(parts[1])
		json.Unmarshal(payload, &claims)
	}
	return claims.Ticket
}

func (p *payment) stands() bool { return p != nil && p.bouncedAt.IsZero() }

// standing returns the payments of an intent that have not bounced.
func (l *ledger) standing(i *intent) (out []*payment) {
	l.locked(func() {
		out = slices.DeleteFunc(slices.Clone(l.payments[i]), func(p *payment) bool { return !p.stands() })
	})
	return out
}

// tookEffect reports whether a ticket's call has caused or replayed a payment that stands.
func (l *ledger) tookEffect(id string) (took bool) {
	l.locked(func() {
		took = slices.ContainsFunc(l.arrivals, func(a *arrival) bool { return a.ticket == id && a.payment.stands() })
	})
	return took
}

// bounce takes a payment back, and returns the tickets whose calls have caused or replayed it.
func (l *ledger) bounce(p *payment) (tickets []string) {
	l.locked(func() {
		p.bouncedAt = time.Now()
		for _, a := range l.arrivals {
			if a.payment == p {
				tickets = append(tickets, a.ticket)
			}
		}
	})
	return tickets
}
