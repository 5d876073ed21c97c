package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"

	"countersign/internal/concurrency/sleep"
	"countersign/test/harness"
)

const (
	proxyConns = 32
	apiConns   = 64
	// polledTickets is how many tickets the polls choose from.
	polledTickets = 10_000
)

// trial is a load under which the builds are compared.
type trial struct {
	name    string
	workers bool
	standby bool // the database has a synchronous standby
	counted bool // usageOfBoth follows the turns
	idle    bool // usageOfBoth replaces the turns
	noSlack bool
	// proxied leads the service to its database through a proxy, which counts statements, and adds delay to each round trip.
	proxied bool
	delay   time.Duration
	// people is the number of approvers; 0 means [approvers]. A new service looks up one of them every 3 s.
	people int
	rule   string // added to the rule that needs two approvals
	// prepare readies a build for the load, and returns the load.
	prepare func(ctx context.Context, s *side) (load, error)
	rows    []row
}

// load runs for one turn, and returns its figures and how many calls or tickets it completed. Each turn has a
// different label.
type load func(ctx context.Context, label string) (_ figures, completed int, err error)

const allowGET = "  - {name: read, match: {upstream: billing, methods: [GET]}, action: allow"

var trials = []trial{
	{name: "allowed", workers: true, rule: allowGET + "}", prepare: proxying(proxyConns), rows: []row{
		{"allowed calls with a ticket, a second", perSecond, leastRate},
		{"… peak memory, MiB", memoryMiB, mostUsage},
		{"… stored for each, KB", storedKB, noLimit},
	}},
	{name: "lone", workers: true, rule: allowGET + "}", prepare: proxying(1), rows: []row{{"one allowed call with a ticket, ms", medianMS, mostDelay}}},
	{name: "access", workers: true, rule: allowGET + ", record: access}", prepare: proxying(proxyConns), rows: []row{
		{"allowed calls with an access record, a second", perSecond, leastRate},
		{"… stored for each, KB", storedKB, noLimit},
	}},
	{name: "whole", workers: true, prepare: approving((*side).completeAtTopRate), rows: []row{
		{"whole tickets a second", perSecond, leastRate},
		{"… peak memory, MiB", memoryMiB, mostUsage},
		{"… stored for each, KB", storedKB, noLimit},
	}},
	{name: "paced", workers: true, prepare: pacing(15), rows: []row{
		{"decision to upstream, ms", decisionMS, mostDelay},
		{"response to callback, ms", callbackMS, mostDelay},
	}},
	{name: "delayed", workers: true, proxied: true, delay: time.Millisecond, prepare: pacing(15), rows: []row{
		{"with 1 ms to the database: decision to upstream, ms", decisionMS, mostDelay},
		{"… response to callback, ms", callbackMS, mostDelay},
	}},
	{name: "cost", workers: true, noSlack: true, proxied: true, counted: true, prepare: pacing(5), rows: []row{
		{"one whole ticket: statements", statements, mostUsage},
		{"… round trips", roundTrips, mostUsage},
		{"… WAL, KB", walKB, mostUsage},
		{"… processor time, ms", totalCPU, noLimit},
	}},
	{name: "submits", prepare: submitting, rows: []row{{"submits a second", perSecond, leastRate}, {"… peak memory, MiB", memoryMiB, mostUsage}}},
	{name: "polls", prepare: polling, rows: []row{{"polls a second", perSecond, leastRate}}},
	{name: "idle", workers: true, idle: true, people: 2, prepare: idling, rows: []row{
		{"idle: processor time, ms a second", totalCPU, mostUsage},
		{"… transactions a second", transactions, noLimit},
		{"… commits that write, a second", writes, noLimit},
	}},
	{name: "idle-standby", workers: true, standby: true, idle: true, people: 2, prepare: idling, rows: []row{
		{"idle with a standby: processor time, ms a second", totalCPU, mostUsage},
		{"… transactions a second", transactions, noLimit},
		{"… commits that write, a second", writes, noLimit},
	}},
	{name: "paused-standby", workers: true, standby: true, prepare: approving((*side).completeAfterPause), rows: []row{
		{"with a standby, after a pause: decision to upstream, ms", decisionMS, mostDelay},
	}},
	{name: "whole-standby", workers: true, standby: true, prepare: approving((*side).completeAtTopRate), rows: []row{
		{"with a standby: whole tickets a second", perSecond, leastRate},
	}},
	{name: "paced-standby", workers: true, standby: true, counted: true, prepare: pacing(5), rows: []row{
		{"with a standby: decision to upstream, ms", decisionMS, mostDelay},
		{"… response to callback, ms", callbackMS, mostDelay},
		{"… commits that write, for each ticket", writes, noLimit},
		{"… processor time for each ticket, ms", totalCPU, noLimit},
	}},
}

func trialNames() (names []string) {
	for _, t := range trials {
		names = append(names, t.name)
	}
	return names
}

// choose returns the trials that -only selects.
func choose(only string) (chosen []trial, err error) {
	if only == "" {
		return trials, nil
	}
	for name := range strings.SplitSeq(only, ",") {
		at := slices.Index(trialNames(), name)
		if at < 0 {
			return nil, fmt.Errorf("-only: unknown trial %q. Choose from %s", name, strings.Join(trialNames(), ", "))
		}
		chosen = append(chosen, trials[at])
	}
	return chosen, nil
}

// run measures both builds, each on a new database. A database from an earlier trial would have a backlog, and query
// plans made for another load.
func (t trial) run(ctx context.Context, o options, binaries [2]string) (got map[figure]pairs, err error) {
	var sides [2]*side
	var loads [2]load
	for i, name := range []string{"before", "now"} {
		s := &side{options: o, name: t.name + "-" + name}
		defer func() { err = errors.Join(err, s.stop()) }()
		if err := s.start(ctx, binaries[i], t); err != nil {
			return nil, err
		}
		if loads[i], err = t.prepare(ctx, s); err != nil {
			return nil, err
		}
		sides[i] = s
	}
	if t.idle {
		got = map[figure]pairs{}
		sleep.For(ctx, idleAfter)
	} else {
		got, err = measure(ctx, o.turns, sides, loads)
	}
	if err != nil || !t.idle && !t.counted {
		return got, err
	}
	used, err := usageOfBoth(ctx, 2*o.turns, sides, loads)
	for f := range used[0] {
		got[f] = pairs{{used[0][f], used[1][f]}}
	}
	return got, err
}

// measure has the sides take turns, and then reads their memory and storage.
func measure(ctx context.Context, turns int, sides [2]*side, loads [2]load) (map[figure]pairs, error) {
	got, err := byTurns(ctx, turns, [2]probe{sides[0].probe(loads[0]), sides[1].probe(loads[1])})
	if err != nil {
		return nil, err
	}
	got[memoryMiB], got[storedKB] = make(pairs, 1), make(pairs, 1)
	for i, s := range sides {
		got[memoryMiB][0][i] = harness.PeakResidentMiB(s.service.Process().Pid)
		if got[storedKB][0][i], err = s.storedPerCall(ctx); err != nil {
			return nil, err
		}
	}
	return got, nil
}

// proxying sends GETs through /proxy.
func proxying(conns int) func(context.Context, *side) (load, error) {
	return func(ctx context.Context, s *side) (load, error) {
		request := s.request(http.MethodGet, "/proxy/billing/customers/42", s.key, "", "")
		// On a new database, calls are stopped until the signer has checked the log.
		ctx, cancel := context.WithTimeout(ctx, harness.StartTimeout)
		defer cancel()
		err := s.connections(ctx, 1, func(c *conn, _ int) error {
			return harness.Until(ctx, func() (bool, error) {
				status, _, err := c.roundTrip(request)
				return status == http.StatusOK, err
			})
		})
		return s.repeat(conns, http.StatusOK, func(string) string { return request }), err
	}
}

func submitting(_ context.Context, s *side) (load, error) {
	return s.repeat(apiConns, http.StatusAccepted, s.submitRequest), nil
}

func polling(ctx context.Context, s *side) (load, error) {
	ids := make([]string, polledTickets)
	err := s.connections(ctx, apiConns, func(c *conn, first int) error {
		for i := first; i < len(ids) && ctx.Err() == nil; i += apiConns {
			t, err := c.open(s.submitRequest(fmt.Sprint("polled-", i)))
			if err != nil {
				return err
			}
			ids[i] = t.ID
		}
		return nil
	})
	return s.repeat(apiConns, http.StatusOK, func(string) string {
		return s.request(http.MethodGet, "/v1/tickets/"+ids[rand.IntN(len(ids))], s.key, "", "")
	}), err
}

// repeat returns a load that keeps one request in flight on each connection. request gets a unique label. A request
// that is refused for overload does not count.
func (s *side) repeat(conns, wantStatus int, request func(label string) string) load {
	return func(ctx context.Context, label string) (figures, int, error) {
		latencies, began := make([][]time.Duration, conns), time.Now()
		err := s.connections(ctx, conns, func(c *conn, n int) error {
			for i := 0; time.Since(began) < turnFor || len(latencies[n]) == 0 && ctx.Err() == nil; i++ {
				text, sent := request(fmt.Sprintf("%s-%d-%d", label, n, i)), time.Now()
				switch status, body, err := c.roundTrip(text); {
				case err != nil:
					return err
				case status == wantStatus:
					latencies[n] = append(latencies[n], time.Since(sent))
				case status != http.StatusTooManyRequests && status != http.StatusServiceUnavailable || time.Since(began) > patience:
					return fmt.Errorf("status %d: %s", status, body)
				}
			}
			return nil
		})
		all := slices.Concat(latencies...)
		return figures{perSecond: float64(len(all)) / time.Since(began).Seconds(), medianMS: median(all)}, len(all), err
	}
}

// median is in milliseconds.
func median(d []time.Duration) float64 {
	if len(d) == 0 {
		return 0
	}
	slices.Sort(d)
	return d[len(d)/2].Seconds() * 1000
}
