package main

import (
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/audit"
	"countersign/db/invariants"
)

func TestCheckRecords(t *testing.T) {
	t.Parallel()
	// read is a response to a request that was open from second asked to second told.
	read := func(asked, told int64, state string, version int64) reading {
		return reading{
			Path: "/a", Status: http.StatusOK, Ticket: "t1", State: state, Version: version,
			Done: state == "succeeded" || state == "cancelled", Asked: time.Unix(asked, 0), Told: time.Unix(told, 0),
		}
	}
	message := func(id, state string) (c callback) {
		c.ID, c.Data.TicketID, c.Data.State, c.Data.Done = id, "t1", state, true
		return c
	}
	sent := arrival{Ticket: "t1", Path: "/a"}
	accepted, succeeded := read(1, 2, "approved", 2), read(8, 9, "succeeded", 5)
	other := read(3, 4, "approved", 2)
	other.Ticket = "t2"
	first := message("m1", "succeeded")
	once, outcome := []arrival{sent}, []callback{first}
	for name, c := range map[string]struct {
		readings  []reading
		arrivals  []arrival
		callbacks []callback
		want      invariants.Promise
	}{
		"a repeated callback":    {[]reading{accepted, succeeded}, once, []callback{first, first}, ""},
		"overlapping polls":      {[]reading{read(2, 3, "executing", 4), read(1, 4, "approved", 2), succeeded}, once, outcome, ""},
		"a ticket that is gone":  {[]reading{accepted, {Path: "/a", Status: http.StatusNotFound}}, nil, nil, invariants.Lost},
		"a second ticket":        {[]reading{accepted, other}, nil, nil, invariants.Duplicated},
		"an older version":       {[]reading{accepted, read(3, 4, "pending", 1)}, nil, nil, audit.Reopened},
		"one version, twice":     {[]reading{accepted, read(1, 2, "pending", 2)}, nil, nil, audit.Reopened},
		"sent twice":             {[]reading{succeeded}, []arrival{sent, {Ticket: "t2", Path: "/a"}}, outcome, audit.Doubled},
		"sent for a lost ticket": {[]reading{accepted}, []arrival{{Ticket: "t0", Path: "/a"}}, nil, invariants.Lost},
		"cancelled and sent":     {[]reading{read(1, 2, "cancelled", 3)}, once, []callback{message("m1", "cancelled")}, audit.Unapproved},
		"succeeded, never sent":  {[]reading{succeeded}, nil, outcome, audit.Guessed},
		"two webhook-ids":        {[]reading{succeeded}, once, []callback{first, message("m2", "succeeded")}, invariants.Untold},
		"no callback":            {[]reading{succeeded}, once, nil, invariants.Untold},
		"two outcomes":           {[]reading{succeeded}, once, []callback{first, message("m2", "cancelled")}, audit.Reopened},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			found := (&observed{mu: &sync.Mutex{}, readings: c.readings, arrivals: c.arrivals, callbacks: c.callbacks}).checkRecords()
			if c.want == "" {
				require.Empty(t, found)
				return
			}
			require.Len(t, found, 1)
			require.Equal(t, c.want, found[0].Promise)
		})
	}
}
