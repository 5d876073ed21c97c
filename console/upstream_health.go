package console

import (
	"slices"
	"time"

	"countersign/db"
	"countersign/policy"
)

// healthTickets is how many of the newest tickets the health of upstreams is read from.
const healthTickets = 5000

// upstreamRow is an upstream with its health. Its URL is left out, because that of an MCP server can hold a secret.
type upstreamRow struct {
	Name, Host string
	Recent     db.UpstreamHealth
	Lane       db.HeldUp
}

func (v *visit) upstreamRows(lanes []db.HeldUp) (rows []upstreamRow, _ error) {
	recent, err := v.c.Store.UpstreamsHealth(v.ctx(), healthTickets)
	if err != nil {
		return nil, err
	}
	for _, u := range v.config.Upstreams {
		row := upstreamRow{Name: u.Name, Host: u.BaseURL.Host}
		if i := slices.IndexFunc(recent, func(h db.UpstreamHealth) bool { return h.Upstream == u.Name }); i >= 0 {
			row.Recent = recent[i]
		}
		if i := slices.IndexFunc(lanes, func(l db.HeldUp) bool { return l.Name == db.Lane{Upstream: u.Name}.Name() }); i >= 0 {
			row.Lane = lanes[i]
		}
		if i := slices.IndexFunc(lanes, func(l db.HeldUp) bool { return l.Name == db.Lane{Upstream: u.Name, Pausable: true}.Name() }); i >= 0 {
			row.Lane.Waiting += lanes[i].Waiting
		}
		rows = append(rows, row)
	}
	return rows, nil
}

// heldUp lists the lanes that delay calls. The stored state of a breaker means nothing once the breaker is removed.
func (v *visit) heldUp() (out []db.HeldUp, _ error) {
	lanes, err := v.c.Store.HeldUp(v.ctx())
	for _, l := range lanes {
		hasBreaker := func(u policy.Upstream) bool {
			return u.Breaker.Failures > 0 && l.Name == db.Lane{Upstream: u.Name}.Name()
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
