package console

import (
	"slices"
	"time"

	"countersign/db/execution"
	"countersign/db/reports"
	"countersign/internal/incident"
	"countersign/policy"
)

// healthTickets is how many of the newest tickets the health of upstreams is read from.
const healthTickets = 5000

// upstreamRow is an upstream with its health. Its URL is left out, because that of an MCP server can hold a secret.
type upstreamRow struct {
	Name, Host string
	Recent     reports.UpstreamHealth
	Lane       reports.HeldUp
	// Failing is true while it has an incident. Delayed counts the approved calls that something keeps from it.
	Failing bool
	Delayed int
}

func (v *visit) upstreamRows(page operationsPage) (rows []upstreamRow, _ error) {
	lanes := page.Lanes
	recent, err := v.store.UpstreamsHealth(v.ctx(), healthTickets)
	if err != nil {
		return nil, err
	}
	for _, u := range v.config.Upstreams {
		row := upstreamRow{Name: u.Name, Host: u.BaseURL.Host}
		if i := slices.IndexFunc(recent, func(h reports.UpstreamHealth) bool { return h.Upstream == u.Name }); i >= 0 {
			row.Recent = recent[i]
		}
		if i := slices.IndexFunc(lanes, func(l reports.HeldUp) bool { return l.Name == execution.Lane{Upstream: u.Name}.Name() }); i >= 0 {
			row.Lane = lanes[i]
		}
		row.Failing = slices.ContainsFunc(page.Incidents, func(i incident.Incident) bool { return i.OfUpstream() && i.Subject == u.Name })
		for _, w := range page.Waiting {
			if w.Unusual && w.Item.Upstream == u.Name {
				row.Delayed++
			}
		}
		rows = append(rows, row)
	}
	return rows, nil
}

// heldUp lists the lanes that delay calls. The stored state of a breaker means nothing once the breaker is removed.
func (v *visit) heldUp() (out []reports.HeldUp, _ error) {
	lanes, err := v.store.HeldUp(v.ctx())
	for _, l := range lanes {
		hasBreaker := func(u policy.Upstream) bool {
			return u.Breaker.Failures > 0 && l.Name == execution.Lane{Upstream: u.Name}.Name()
		}
		if !slices.ContainsFunc(v.config.Upstreams, hasBreaker) {
			l.Health.OpenUntil = time.Time{}
		}
		if l.Waiting > 0 || !l.Health.OpenUntil.IsZero() {
			out = append(out, l)
		}
	}
	return out, err
}
