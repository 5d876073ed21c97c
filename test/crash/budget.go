package main

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/audit"
	"countersign/db/invariants"
)

// Calls below budgetPath share a budget that about two of them use up, and the others are denied.
const (
	budgetPath   = "/ok/budget/"
	budgetMax    = 1_000_000
	budgetWindow = 3 * time.Second
)

// budgetRules returns the rules for budgetPath.
func (w *peers) budgetRules() string {
	return fmt.Sprintf(`
  - {name: budgeted, match: {path: "%[1]s{id}"}, action: allow, budget: {sum: body.n, max: %[2]d, per: %[3]s}}
  - {name: over-budget, match: {path: "%[1]s{id}"}, action: deny}`, budgetPath, budgetMax, budgetWindow)
}

// budgetedTicket is a ticket for a call below budgetPath.
type budgetedTicket struct {
	ID        string
	CreatedAt time.Time
}

// overspent reports calls that reached the upstream beyond the budget. It adds up what the callers submitted and the
// upstream received, so it does not rely on the service's own count.
func (w *peers) overspent(ctx context.Context, pool *pgxpool.Pool) (found []invariants.Finding, err error) {
	rows, err := pool.Query(ctx, `SELECT t.id, t.created_at FROM tickets t JOIN calls c ON c.ticket_id = t.id
		WHERE starts_with(c.path, $1) ORDER BY t.created_at`, budgetPath)
	if err != nil {
		return nil, err
	}
	tickets, err := pgx.CollectRows(rows, pgx.RowToStructByPos[budgetedTicket])
	if err != nil {
		return nil, err
	}
	sent, first, total := w.amountsSent(), 0, 0
	for _, t := range tickets {
		for ; !tickets[first].CreatedAt.After(t.CreatedAt.Add(-budgetWindow)); first++ {
			total -= sent[tickets[first].ID]
		}
		if total += sent[t.ID]; total > budgetMax {
			detail := fmt.Sprintf("the upstream got a total of %d within %s, and the budget is %d", total, budgetWindow, budgetMax)
			found = append(found, invariants.Finding{Promise: audit.Unapproved, Ticket: t.ID, Detail: detail})
		}
	}
	return found, nil
}

// amountsSent returns the amount of each budgeted call that reached the upstream, by ticket.
func (w *peers) amountsSent() map[string]int {
	w.mu.Lock()
	defer w.mu.Unlock()
	out := make(map[string]int)
	for _, a := range w.arrivals {
		var body struct{ N int }
		if strings.Contains(a.Path, budgetPath) && json.Unmarshal([]byte(a.Body), &body) == nil {
			out[a.Ticket] = body.N
		}
	}
	return out
}
