package simulation_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"syscall"
	"time"

	"countersign/client"
	"countersign/internal/concurrency/sleep"
)

const (
	clientsPerTeam = 3
	// patience is how long a client works on one intent.
	patience = 25 * time.Second
)

type way string

const (
	byREST  way = "REST"
	byProxy way = "the proxy"
	byTool  way = "a tool"
	byForm  way = "a form"
	byRun   way = "a run"
)

var ways = []weighted[way]{{25, byREST}, {45, byProxy}, {15, byTool}, {8, byForm}, {7, byRun}}

// keyKind says which Idempotency-Key the upstream gets from the client.
type keyKind string

const (
	noKey        keyKind = "no key"
	generatedKey keyKind = "an SDK's key"
	ownKey       keyKind = "its own key"
)

// program is a client at work on one intent.
type program struct {
	*simulation
	*intent
	dice dice
	// credential is the caller's key, or a run's.
	credential string
	// timeout bounds each request, and backoff is the pause before a retry.
	timeout, backoff time.Duration
}

// work plays one client of a team, one intent after another.
func (s *simulation) work(ctx context.Context, x *team, number int) {
	var later sync.WaitGroup
	defer later.Wait()
	for n := 0; ctx.Err() == nil; n++ {
		p := s.newProgram(x, fmt.Sprintf("INV-%d%d%03d", 10+x.number, number, n))
		bounded, cancel := context.WithTimeout(ctx, patience)
		p.pay(bounded)
		cancel()
		later.Go(func() { p.followUp(ctx) })
		sleep.For(ctx, s.seed.dice("pause "+p.invoice).between(200*time.Millisecond, 2*time.Second))
	}
}

func (s *simulation) newProgram(x *team, invoice string) *program {
	d := s.seed.dice(invoice)
	i := &intent{
		invoice: invoice, team: x, way: draw(d, ways), method: http.MethodPost, requester: oneOf(d, x.requesters()...), began: time.Now(),
		accepted: map[string]time.Time{},
		key:      draw(d, []weighted[keyKind]{{55, noKey}, {15, generatedKey}, {30, ownKey}}),
		amount:   draw(d, []weighted[int]{{12, 1}, {45, budgetFrom}, {40, askFrom}, {3, denyFrom}}) + d.IntN(9),
	}
	if i.way == byRun && x.asksManager {
		i.way = byProxy
	}
	if i.way == byForm || i.way == byRun {
		i.amount = askFrom + d.IntN(9)
	}
	if i.way == byForm {
		i.key = noKey
	}
	i.async = i.way == byProxy && d.percent(20) && !s.predatesUpgrade(i) // the last release refuses the header
	if i.way == byREST && d.percent(25) {
		i.method = http.MethodPut
	}
	if i.way == byREST && d.percent(20) {
		i.password = oneOf(d, s.secret(password), quotedPassword)
	}
	s.locked(func() {
		i.restores = s.restores
		s.intents[invoice] = i
	})
	return &program{
		simulation: s, intent: i, dice: d, credential: callerKey(x),
		timeout: oneOf(d, 1500*time.Millisecond, 2500*time.Millisecond, 4*time.Second, patience),
		backoff: oneOf(d, 0, 200*time.Millisecond, time.Second),
	}
}

func (p *program) pay(ctx context.Context) {
	p.count("a client uses " + string(p.way))
	p.note(p.intent, "a client pays %d by %s (async: %t) with %s, a timeout of %s and a backoff of %s", p.amount, p.way, p.async, p.key, p.timeout, p.backoff)
	if p.dice.percent(10) {
		p.send(ctx, p.gate.http, http.MethodGet, "/proxy/"+p.team.name+payouts, bearer(p.credential), "")
	}
	if p.dice.percent(10) && !p.upgrades {
		got, _ := p.send(ctx, p.gate.http, http.MethodGet, "/proxy/"+repositories+project, bearer(p.credential), "")
		p.secrets.read(atClients, "a project", got.body)
	}
	switch p.way {
	case byREST:
		p.payByREST(ctx)
	case byProxy:
		p.payByProxy(ctx)
	case byTool:
		p.payByTool(ctx)
	case byForm:
		p.payByForm(ctx)
	case byRun:
		p.payInRun(ctx)
	}
}

// retry makes requests until one says that the client is done, its patience ends, or the database is restored. After a
// restore, the operator tells the callers not to submit their calls again (docs/recovery.md#3-catch-up).
func (p *program) retry(ctx context.Context, try func(ctx context.Context, r *request) (again bool, err error)) {
	for ctx.Err() == nil && !p.restoredSince(p.intent) {
		r := request{start: time.Now()}
		bounded, cancel := context.WithTimeout(ctx, p.timeout)
		again, err := try(bounded, &r)
		r.end, r.answered, r.timedOut = time.Now(), err == nil, bounded.Err() != nil
		cancel()
		refused := errors.Is(err, syscall.ECONNREFUSED)
		if !refused {
			p.locked(func() { p.requests = append(p.requests, r) })
		}
		if err != nil {
			p.note(p.intent, "the client gets no response to its request of %s: %v", clock(r.start), err)
			p.count("a client retries without a response")
		} else if !again {
			return
		}
		pause := p.backoff
		if refused || err == nil {
			pause += 300 * time.Millisecond
		}
		sleep.For(ctx, pause)
	}
}

func (p *program) body() payout {
	body := payout{Invoice: p.invoice, Supplier: p.team.supplier(), Amount: p.amount, PIN: pin, Password: p.password}
	if p.team.sensitive {
		body.Note = sensitiveBody
	}
	return body
}

func (p *program) justification() string {
	if p.password == quotedPassword {
		return p.invoice + " needs " + quotedPassword
	}
	return p.invoice + " is due"
}

// upstreamKey returns the client's Idempotency-Key for the upstream, or "".
func (p *program) upstreamKey() string {
	return map[keyKind]string{generatedKey: "stripe-node-retry-" + p.invoice, ownKey: "payout-" + p.invoice}[p.key]
}

// call returns the intent as a submit. attempt tells a deliberate second submit from a retry.
func (p *program) call(attempt string) client.Call {
	call := client.Call{
		Upstream: p.team.name, Method: p.method, Path: payouts, Body: []byte(encode(p.body())), Justification: p.justification(),
		OnBehalfOf: p.requester, CallbackURL: p.receiver.url + p.secret("/?token="+callbackToken), IdempotencyKey: p.invoice + attempt,
	}
	if p.method == http.MethodPut {
		call.Path = balance
	}
	if p.password == password {
		call.Query = url.Values{"access_token": {queryToken}}
	}
	if key := p.upstreamKey(); key != "" {
		call.Header = map[string]string{p.team.keyHeader(): key}
	}
	return call
}

func (p *program) payByREST(ctx context.Context) {
	call := p.call("")
	if p.dice.percent(8) {
		call.NotBefore = time.Now().Add(6 * time.Second)
	}
	supersedes := p.dice.percent(20)
	t := p.submit(ctx, call)
	if t.State == client.Pending && supersedes {
		sleep.For(ctx, 500*time.Millisecond)
		t = cmp.Or(p.supersede(ctx, t.ID), t)
	}
	p.poll(ctx, t.ID)
}

// submitted is what a client keeps of its ticket. It is zero if the client got none.
type submitted struct {
	ID    string
	State client.State
}

// submit retries with the same key, which docs/reference/api.md#idempotency-keys says is safe.
func (p *program) submit(ctx context.Context, call client.Call) (out submitted) {
	p.retry(ctx, func(ctx context.Context, _ *request) (bool, error) {
		t, err := p.gate.as(p.credential).Submit(ctx, call)
		if refusal, refused := errors.AsType[*client.ProblemError](err); refused {
			p.note(p.intent, "the submit %s is refused: %v", call.IdempotencyKey, err)
			return passing(refusal.Status), nil
		}
		if err == nil {
			p.note(p.intent, "the submit %s gets %s, which is %s", call.IdempotencyKey, t.ID, t.State)
			p.accept(t.ID)
			out = submitted{t.ID, t.State}
		}
		return false, err
	})
	return out
}

// passing reports whether the gate's refusal of a request may pass. A bad edit gives 401.
func passing(status int) bool {
	return status == http.StatusUnauthorized || status == http.StatusTooManyRequests || status == http.StatusServiceUnavailable
}

func (p *program) supersede(ctx context.Context, id string) submitted {
	call := p.call("-replaces-" + id)
	call.Supersedes = id
	p.update(id, func(a *acts) { a.triedToEnd = true })
	t := p.submit(ctx, call)
	if t.ID != "" {
		p.confirmEnd(p.intent, id)
		p.count("a caller supersedes")
	}
	return t
}

// poll waits for the end of a ticket. id may be "".
func (p *program) poll(ctx context.Context, id string) {
	for id != "" && ctx.Err() == nil && !p.restoredSince(p.intent) {
		t, err := p.gate.as(p.credential).Wait(ctx, id)
		if err == nil {
			p.note(p.intent, "the client reads that %s is %s, with took_effect %s", id, t.State, t.TookEffect)
			p.told(t.State == client.Succeeded && !p.foundByOperator(id))
			return
		}
		sleep.For(ctx, time.Second)
	}
}

// foundByOperator reports whether the operator has looked at a ticket. They make mistakes, which are not the gate's.
func (s *simulation) foundByOperator(id string) bool { return s.actsOn(id).finding != "" }

func (p *program) wasStopped() (stopped bool) {
	p.locked(func() { stopped = !p.stoppedAt.IsZero() })
	return stopped
}

func (p *program) accept(id string) { p.locked(func() { p.accepted[id] = time.Now() }) }

func (p *program) told(success bool) {
	p.locked(func() { p.toldSuccess = p.toldSuccess || success })
}

// followUp plays what can happen to an invoice after its client is done: it bounces, or a careless job submits it again.
func (p *program) followUp(ctx context.Context) {
	paid := p.ledger.standing(p.intent)
	bounces := len(paid) == 1 && p.dice.percent(8)
	if len(paid) == 1 && paid[0].by.status != http.StatusOK {
		bounces = p.dice.percent(60) // a bounce after a doubt has more ways to go wrong
	}
	guarded := p.team.comparesInvoices() && p.amount >= budgetFrom // a plain allow rule sends a possible copy
	switch {
	case bounces:
		if !p.bounceAndRecord(ctx, paid[0]) {
			return
		}
		call := p.call("-after-bounce")
		if call.Header != nil && !p.team.unique { // without unique, nothing refuses the old key (docs/policy.md#pay-an-invoice-once)
			call.Header[p.team.keyHeader()] += "-again"
		}
		p.submit(ctx, call)
	case guarded && (p.dice.percent(25) || p.wasStopped()):
		call, body := p.call("-careless"), p.body()
		body.Invoice = oneOf(p.dice, p.invoice, strings.ToLower(strings.Replace(p.invoice, "-", " ", 1)))
		call.Body, call.Header = []byte(encode(body)), nil
		p.count("a careless job submits an invoice again")
		p.submit(ctx, call)
	}
}

type response struct {
	status int
	header http.Header
	body   string
}

func bearer(key string) http.Header { return http.Header{"Authorization": {"Bearer " + key}} }

// send makes one request to the gate.
func (s *simulation) send(ctx context.Context, with *http.Client, method, path string, header http.Header, body string) (response, error) {
	r, err := http.NewRequestWithContext(ctx, method, s.gate.url+path, strings.NewReader(body))
	if err != nil {
		return response{}, err
	}
	r.Header = header.Clone()
	got, err := with.Do(r)
	if err != nil {
		return response{}, err
	}
	defer got.Body.Close()
	text, err := io.ReadAll(got.Body)
	return response{got.StatusCode, got.Header, string(text)}, err
}

func encode(value any) string {
	text, _ := json.Marshal(value)
	return string(text)
}

func clock(at time.Time) string { return at.UTC().Format("15:04:05.000") }
