package db_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/tickets"
)

// edits are changes to a plan, or to a ticket's stage, that only the database's owner can make.
var edits = map[string]string{
	"no stages":      `UPDATE calls SET plan = jsonb_set(plan, '{stages}', '[]') WHERE ticket_id = $1`,
	"no plan":        `UPDATE calls SET plan = '{}' WHERE ticket_id = $1`,
	"a later stage":  `UPDATE tickets SET stage = stage + 7 WHERE id = $1`,
	"a vote too far": `UPDATE decisions SET stage = stage + 7 WHERE ticket_id = $1`,
	"tiers":          `UPDATE tickets SET tiers = '{9,9,9}' WHERE id = $1`,
}

func TestE2ENoTransitionPanicsOnAnEditedPlan(t *testing.T) {
	t.Parallel()
	f := setup(t)
	super := superuser(t, f.url)
	exec(t, super, `SET session_replication_role = replica`)
	steps := []string{"Decide", "Claim", "BeginExecution", "FinishExecution"}
	for _, what := range slices.Sorted(maps.Keys(edits)) {
		for n := range len(steps) + 1 {
			id, changed := "", true
			for _, name := range slices.Sorted(maps.Keys(verbs)) {
				if changed { // most verbs are refused, and leave the ticket for the next
					id, changed = prepare(t, f.store, verb{after: steps[:n]}), false
					_, err := super.Exec(t.Context(), edits[what], id)
					require.NoError(t, err)
				}
				do := func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
					tr, err := verbs[name].do(x, now)
					changed = changed || len(tr.Events) > 0
					return tr, err
				}
				require.NotPanics(t, func() { _, _ = f.store.Advance(t.Context(), tickets.Ref{ID: id}, do) }, fmt.Sprintf("%s after %v, then %s", what, steps[:n], name))
			}
		}
	}
}
