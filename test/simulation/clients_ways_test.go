package simulation_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/stretchr/testify/assert"

	"countersign/client"
	"countersign/internal/concurrency/sleep"
)

// This file has the ways in besides REST.

// payByProxy behaves like an SDK, and like a person who runs a command again while its ticket waits.
func (p *program) payByProxy(ctx context.Context) {
	header := bearer(p.credential)
	header.Set("Content-Type", "application/json")
	header.Set("Countersign-Justification", p.justification())
	header.Set("Countersign-On-Behalf-Of", p.requester)
	if key := p.upstreamKey(); key != "" {
		header.Set(p.team.keyHeader(), key)
	}
	if p.async {
		header.Set("Countersign-Async", "true")
	}
	var accepted string
	upstreamErrors := 0
	p.retry(ctx, func(ctx context.Context, r *request) (bool, error) {
		got, err := p.send(ctx, p.gate.http, p.method, "/proxy/"+p.team.name+payouts, header, encode(p.body()))
		if err != nil {
			return false, err
		}
		p.secrets.read(atClients, "the proxy", got.body)
		id, state := got.header.Get("Countersign-Ticket"), client.State(got.header.Get("Countersign-State"))
		p.note(p.intent, "the request of %s gets %d, %s %s: %.160s", clock(r.start), got.status, id, state, got.body)
		switch {
		case id == "":
			return passing(got.status), nil
		case state == "": // the upstream's response
			p.told(got.status == http.StatusOK && !strings.Contains(got.body, `"failed"`))
			upstreamErrors++
			temporary := got.status == http.StatusRequestTimeout || got.status == http.StatusTooManyRequests || got.status >= http.StatusInternalServerError
			return temporary && upstreamErrors < 3, nil
		case got.status == http.StatusServiceUnavailable && state == client.Cancelled:
			r.withdrawn = id
			return true, nil
		case got.status == http.StatusAccepted:
			assert.True(p.t, p.async || p.predatesUpgrade(p.intent), "%s gets a 202 that it has not asked for", p.invoice)
			accepted = id
			p.accept(id)
		case slices.Contains(unfinished, state):
			r.waiting = id
			return true, nil
		}
		return false, nil
	})
	p.poll(ctx, accepted)
}

// payByTool behaves like an agent that calls its tool again after a timeout, and while the ticket waits.
func (p *program) payByTool(ctx context.Context) {
	header := bearer(p.credential)
	header.Set("Countersign-On-Behalf-Of", p.requester)
	host := &http.Client{Transport: withHeader{header, p.gate.http.Transport}}
	arguments := object{"method": p.method, "path": payouts, "body": p.body(), "justification": p.justification()}
	if p.key == ownKey {
		arguments["idempotency_key"] = p.upstreamKey()
	}
	p.retry(ctx, func(ctx context.Context, r *request) (bool, error) {
		transport := &mcp.StreamableClientTransport{Endpoint: p.gate.url + "/mcp", HTTPClient: host, DisableStandaloneSSE: true, MaxRetries: -1}
		session, err := mcp.NewClient(&mcp.Implementation{Name: "agent", Version: "1"}, nil).Connect(ctx, transport, nil)
		if err != nil {
			return true, nil // it has called no tool
		}
		defer func() { go session.Close() }()
		result, err := session.CallTool(ctx, &mcp.CallToolParams{Name: p.team.name + "_request", Arguments: arguments})
		if err != nil {
			return false, err
		}
		p.secrets.read(atClients, "a tool", encode(result))
		p.note(p.intent, "the tool call of %s gets %v: %.200s", clock(r.start), result.Meta, encode(result.Content))
		id := fmt.Sprint(result.Meta["countersign/ticket"])
		p.told(!result.IsError && !p.foundByOperator(id))
		if strings.Contains(encode(result.Content), "without an idempotency key does not wait") {
			r.withdrawn = id
			return true, nil
		}
		return slices.Contains(unfinished, client.State(fmt.Sprint(result.Meta["countersign/state"]))), nil
	})
}

type withHeader struct {
	header http.Header
	next   http.RoundTripper
}

func (h withHeader) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	for name := range h.header {
		r.Header.Set(name, h.header.Get(name))
	}
	return h.next.RoundTrip(r)
}

var (
	hiddenInput = regexp.MustCompile(`<input type="hidden" name="([a-z]+)" value="([^"]*)">`)
	asForm      = http.Header{"Content-Type": {"application/x-www-form-urlencoded"}}
)

// logIn returns a browser with a person's session in the console.
func (s *simulation) logIn(ctx context.Context, person string) (*http.Client, error) {
	browser := *s.gate.http
	browser.Jar, _ = cookiejar.New(nil)
	link, err := s.gate.as(personKey(person)).LoginLink(ctx)
	if err != nil {
		return nil, err
	}
	path, token, _ := strings.Cut(strings.TrimPrefix(link.URL, s.gate.url), "?")
	_, err = s.send(ctx, &browser, http.MethodPost, path, asForm, token)
	return &browser, err
}

// payByForm fills in the form in the console, and presses its button again if no response comes.
func (p *program) payByForm(ctx context.Context) {
	browser, err := p.logIn(ctx, p.requester)
	if err != nil {
		return
	}
	path := "/console/forms/" + p.team.name
	page, _ := p.send(ctx, browser, http.MethodGet, path, http.Header{}, "")
	values := url.Values{
		"field.invoice": {p.invoice}, "field.supplier": {p.team.supplier()}, "field.amount": {strconv.Itoa(p.amount)}, "field._why": {p.justification()},
		"field.note": {p.body().Note},
	}
	for _, input := range hiddenInput.FindAllStringSubmatch(page.body, -1) {
		values.Set(input[1], input[2])
	}
	p.retry(ctx, func(ctx context.Context, _ *request) (bool, error) {
		got, err := p.send(ctx, browser, http.MethodPost, path, asForm, values.Encode())
		p.note(p.intent, "the form gets %d %s", got.status, got.header.Get("Location"))
		return false, err
	})
}

// payInRun has a run approved, and then uses the proxy with the run's key.
func (p *program) payInRun(ctx context.Context) {
	caller := p.gate.as(p.credential)
	t, err := caller.RequestRun(ctx, client.RunRequest{Name: p.team.name, Justification: p.justification(), OnBehalfOf: p.requester})
	for ; err == nil && !t.Done && t.State != client.Approved; t, err = caller.Ticket(ctx, t.ID) {
		sleep.For(ctx, 500*time.Millisecond)
	}
	if err != nil || t.Done {
		return
	}
	run, err := caller.StartRun(ctx, t.ID, nil, nil)
	p.note(p.intent, "the client starts the run %s: %v", t.ID, err)
	if err != nil {
		return
	}
	command, exit := context.WithCancel(ctx)
	go func() {
		for ; command.Err() == nil; sleep.For(command, run.HeartbeatEvery) {
			run.Heartbeat(command)
		}
	}()
	p.credential = string(run.Key)
	p.payByProxy(command)
	p.credential = callerKey(p.team)
	exit()
	run.Finish(p.t.Context(), 0)
}
