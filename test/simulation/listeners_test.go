package simulation_test

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/assert"

	"countersign/client"
	"countersign/internal/concurrency/sleep"
)

// This file has the two programs that only listen: the receiver of callbacks, and a follower of /v1/events.

// receiver keeps the newest final callback of each ticket. Its version rises also across a restore.
type receiver struct {
	url  string
	down atomic.Bool

	mu     sync.Mutex
	newest map[string]client.CallbackEvent
}

func newReceiver(s *simulation) *receiver {
	r := &receiver{newest: map[string]client.CallbackEvent{}}
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, request *http.Request) {
		body, err := io.ReadAll(request.Body)
		if err != nil || r.down.Load() {
			panic(http.ErrAbortHandler)
		}
		in := inCallbacks
		if request.URL.Path == defaultHook {
			in = inDefaultHook
		}
		s.secrets.read(in, "a callback", string(body))
		s.secrets.read(atReceiver, "a callback", request.RequestURI)
		var e client.CallbackEvent
		assert.NoError(s.t, json.Unmarshal(body, &e))
		r.mu.Lock()
		defer r.mu.Unlock()
		if e.Data.Done && e.Data.Version > r.newest[e.Data.TicketID].Data.Version {
			r.newest[e.Data.TicketID] = e
		}
	}))
	s.t.Cleanup(server.Close)
	r.url = server.URL
	return r
}

func (r *receiver) of(id string) client.CallbackData {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.newest[id].Data
}

func (s *simulation) allDelivered() (left []string) {
	for _, row := range s.gate.query(`SELECT ticket_id FROM deliveries WHERE state = 'pending'`) {
		left = append(left, row[0])
	}
	return left
}

type event = client.Event

// follower keeps the event with the highest sequence of each ticket, as openapi.yaml says.
type follower struct {
	mu     sync.Mutex
	cursor string
	// since is when it got its first cursor of this database.
	since  time.Time
	newest map[string]event
}

func (s *simulation) follow(ctx context.Context) {
	for ctx.Err() == nil {
		if !s.readEvents(ctx) {
			sleep.For(ctx, 500*time.Millisecond)
		}
	}
}

// readEvents reads one page, and reports whether it had any event.
func (s *simulation) readEvents(ctx context.Context) bool {
	f := s.follower
	f.mu.Lock()
	defer f.mu.Unlock()
	query := url.Values{"page_size": {"200"}}
	if f.cursor != "" {
		query.Set("after", f.cursor)
	}
	got, err := s.send(ctx, s.gate.http, http.MethodGet, "/v1/events?"+query.Encode(), bearer(personKey(operator)), "")
	var page struct {
		Events []event `json:"items"`
		Next   string  `json:"next_after"`
	}
	if err != nil || got.status != http.StatusOK || json.Unmarshal([]byte(got.body), &page) != nil {
		return false
	}
	s.secrets.read(inEvents, "/v1/events", got.body)
	if f.cursor == "" {
		f.since = time.Now()
	}
	f.cursor = page.Next
	for _, e := range page.Events {
		if e.Sequence > f.newest[e.TicketID].Sequence {
			f.newest[e.TicketID] = e
		}
	}
	return len(page.Events) > 0
}

// restart discards what the follower knows of a database that is gone.
func (f *follower) restart() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.cursor = ""
	clear(f.newest)
}

func (s *simulation) followerIsCurrent() (left []string) {
	s.follower.mu.Lock()
	defer s.follower.mu.Unlock()
	for _, row := range s.gate.query(`SELECT id, state FROM tickets WHERE updated_at > $1`, s.follower.since) {
		if got := s.follower.newest[row[0]].State; string(got) != row[1] {
			left = append(left, row[0]+" is "+row[1]+", but its newest event says "+string(got))
		}
	}
	return left
}
