package mcp

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"
)

// sessionHeader tells the clients of one caller apart, because each numbers its requests from the start. Its value is
// random and is stored nowhere, so every replica accepts it.
const sessionHeader = "Mcp-Session-Id"

// requestName identifies a tool call by its caller, its sessionHeader and its JSON-RPC id.
type requestName struct{ caller, client, id string }

// runningCalls tracks the tool calls that this process is serving.
//
// Before the revision 2026-07-28, a client that gives up sends notifications/cancelled and may leave the response
// open. The hold must end then, or the outcome would count as collected and the client's retry would be a new call.
type runningCalls struct {
	mu      sync.Mutex
	cancels map[requestName][]*context.CancelFunc
	// early has the time of each cancellation that found no call. It comes on its own connection, so it can overtake
	// its call.
	early map[requestName]time.Time
}

// A cancellation without a call is remembered for earlyFor. At most maxEarly are, each of up to maxEarlyName bytes.
const (
	earlyFor     = 10 * time.Second
	maxEarly     = 4096
	maxEarlyName = 256
)

func (r *runningCalls) add(name requestName, cancel context.CancelFunc, now time.Time) (remove func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if at, found := r.early[name]; found && now.Sub(at) < earlyFor {
		cancel()
	}
	delete(r.early, name)
	if r.cancels == nil {
		r.cancels = make(map[requestName][]*context.CancelFunc)
	}
	r.cancels[name] = append(r.cancels[name], &cancel)
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.cancels[name] = slices.DeleteFunc(r.cancels[name], func(other *context.CancelFunc) bool { return other == &cancel })
		if len(r.cancels[name]) == 0 {
			delete(r.cancels, name)
		}
	}
}

func (r *runningCalls) cancel(name requestName, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, cancel := range r.cancels[name] {
		(*cancel)()
	}
	if len(r.cancels[name]) > 0 || len(name.client)+len(name.id) > maxEarlyName {
		return
	}
	maps.DeleteFunc(r.early, func(_ requestName, at time.Time) bool { return now.Sub(at) >= earlyFor })
	if r.early == nil {
		r.early = make(map[requestName]time.Time)
	}
	if len(r.early) < maxEarly {
		r.early[name] = now
	}
}
