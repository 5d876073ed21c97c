package reports

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/encryption"
)

const (
	exportedGrants = `SELECT t.id, coalesce(t.grant_state::text, 'null'), coalesce(d.terms::text, '[]') FROM tickets t
		LEFT JOIN (SELECT ticket_id, jsonb_agg(grant_terms ORDER BY seq) AS terms, count(grant_terms) AS chosen
			FROM decisions WHERE ticket_id %[1]s GROUP BY ticket_id) d ON d.ticket_id = t.id
		WHERE t.id %[1]s AND (t.grant_state IS NOT NULL OR d.chosen > 0) ORDER BY t.id`
	exportedBudgetUses = `SELECT u.ticket_id, u.caller, u.rule, u.counts, u.at, u.expires_at, u.amount::text, u.total::text, %s
		FROM budget_uses u WHERE u.ticket_id %s ORDER BY u.ticket_id`
)

// allowances writes the stored state of grants and budgets.
func (x *export) allowances(ctx context.Context, s Selection) error {
	x.to.BeginAllowances()
	ticketIDs, args := x.ticketCondition(s)
	if err := x.eachRow(ctx, fmt.Sprintf(exportedGrants, ticketIDs), args, x.grant); err != nil {
		return err
	}
	key := `NULL::bytea[]`
	if x.box != nil {
		key = `(SELECT ` + encryption.KeyOf + ` FROM tickets t WHERE t.id = u.ticket_id)`
	}
	return x.eachRow(ctx, fmt.Sprintf(exportedBudgetUses, key, ticketIDs), args, x.budgetUse)
}

func (x *export) grant(rows pgx.Rows) error {
	var id, state, terms string
	if err := rows.Scan(&id, &state, &terms); err != nil {
		return err
	}
	return x.to.Grant(audit.BundleGrant{Ticket: id, State: []byte(state), Terms: []byte(terms)})
}

func (x *export) budgetUse(rows pgx.Rows) error {
	var u audit.BundleBudgetUse
	var at, expiresAt pgtype.Timestamptz
	var wrapped encryption.KeptKey
	if err := rows.Scan(&u.Ticket, &u.Caller, &u.Rule, &u.Counts, &at, &expiresAt, &u.Amount, &u.Total, &wrapped); err != nil {
		return err
	}
	u.At, u.ExpiresAt = formatTime(at), formatTime(expiresAt)
	// A key that cannot be decrypted is reported with the ticket's contents.
	if key, err := encryption.Unwrap(x.box, wrapped, u.Ticket); err == nil && !key.IsZero() {
		u.Commitment = approvals.Budget{Amount: u.Amount}.Commit(key).Commitment
	}
	return x.to.BudgetUse(u)
}
