package main

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"countersign/audit"
	"countersign/db/invariants"
)

// reading is a response that a caller got about its call. Without a ticket in it, only Status is known.
type reading struct {
	// Path identifies the call. Each call has its own path and its own Idempotency-Key.
	Path    string `json:"path"`
	Status  int    `json:"status"`
	Ticket  string `json:"ticket,omitempty"`
	State   string `json:"state,omitempty"`
	Version int64  `json:"version,omitempty"`
	Done    bool   `json:"done,omitempty"`
	// The request was sent at Asked, and the response arrived at Told.
	Asked time.Time `json:"asked"`
	Told  time.Time `json:"told"`

	digest string
}

// checkRecords checks what the recording callers, the upstream and the receiver saw against each other. It does not read
// the database, which a failover may have set back. The last reading of each call must be from after the failover.
func (l *observed) checkRecords() (found []invariants.Finding) {
	l.mu.Lock()
	defer l.mu.Unlock()
	add := func(p invariants.Promise, id, format string, args ...any) {
		found = append(found, invariants.Finding{Promise: p, Ticket: id, Detail: fmt.Sprintf(format, args...)})
	}
	readings, arrivals, callbacks := make(map[string][]reading), make(map[string][]arrival), make(map[string][]callback)
	for _, r := range l.readings {
		readings[r.Path] = append(readings[r.Path], r)
	}
	for _, a := range l.arrivals {
		arrivals[a.Path] = append(arrivals[a.Path], a)
	}
	for _, c := range l.callbacks {
		callbacks[c.Data.TicketID] = append(callbacks[c.Data.TicketID], c)
	}
	for _, path := range slices.Sorted(maps.Keys(readings)) {
		told := slices.DeleteFunc(slices.Clone(readings[path]), func(r reading) bool { return r.Ticket == "" })
		if len(told) == 0 {
			continue
		}
		id := told[0].Ticket
		checkArrivals(id, told, arrivals[path], add)
		if slices.ContainsFunc(readings[path], func(r reading) bool { return r.Status == http.StatusNotFound }) {
			add(invariants.Lost, id, "it was accepted, and then not found")
			continue
		}
		checkNothingUndone(id, told, add)
		checkOutcomeMessages(id, told[len(told)-1], callbacks[id], add)
	}
	return found
}

// checkNothingUndone compares each reading of a ticket with those that were complete before it was asked for.
func checkNothingUndone(id string, told []reading, add report) {
	for _, earlier := range told {
		for _, later := range told {
			if later.Ticket != id {
				add(invariants.Duplicated, id, "its key also returned %s", later.Ticket)
				return
			}
			wentBack := later.Version < earlier.Version || (isSettled(earlier) && later.State != earlier.State)
			forked := later.Version == earlier.Version && later.State != earlier.State
			if forked || (wentBack && earlier.Told.Before(later.Asked)) {
				add(audit.Reopened, id, "it read %s at version %d, and then %s at version %d", earlier.State, earlier.Version, later.State, later.Version)
				return
			}
		}
	}
}

// isSettled reports whether the state can never change. A late response may still replace an unknown outcome.
func isSettled(r reading) bool { return r.Done && r.State != "outcome_unknown" }

// checkArrivals checks what the upstream got for a call against what its caller was told.
func checkArrivals(id string, told []reading, got []arrival, add report) {
	was := func(state string) bool {
		return slices.ContainsFunc(told, func(r reading) bool { return r.State == state })
	}
	switch {
	case len(got) > 1:
		add(audit.Doubled, id, "the upstream got its call %d times", len(got))
	case len(got) == 1 && got[0].Ticket != id:
		add(invariants.Lost, got[0].Ticket, "the upstream got its call, but the caller got %s", id)
	case len(got) == 1 && was("cancelled"):
		add(audit.Unapproved, id, "it read cancelled, and the upstream got its call")
	case len(got) == 0 && was("succeeded"):
		add(audit.Guessed, id, "it read succeeded, and the upstream got nothing")
	}
}

// checkOutcomeMessages checks that the receiver got the ticket's outcome, under one webhook-id, and no other outcome.
func checkOutcomeMessages(id string, last reading, got []callback, add report) {
	ids := make(map[string]bool)
	for _, c := range got {
		switch {
		case c.Data.State == last.State && c.Data.Done:
			ids[c.ID] = true
		case isSettled(reading{State: c.Data.State, Done: c.Data.Done}):
			add(audit.Reopened, id, "the receiver was told %s, and the ticket is %s", c.Data.State, last.State)
		}
	}
	if last.Done && len(ids) != 1 {
		add(invariants.Untold, id, "its outcome arrived under %d webhook-ids", len(ids))
	}
}
