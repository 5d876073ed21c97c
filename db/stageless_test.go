package db_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/db/tickets"
)

// An attacker with write access removes a plan's stages. No decision is possible then.
func TestAnOpenTicketWhosePlanHasLostItsStagesIsAnErrorAndNoPanic(t *testing.T) {
	t.Parallel()
	f := setup(t)
	id := prepare(t, f.store, verb{})
	super := superuser(t, f.url)
	exec(t, super, `SET session_replication_role = replica`)
	exec(t, super, `UPDATE calls SET plan = jsonb_set(plan, '{stages}', '[]') WHERE ticket_id = $1`, id)
	f.store.Unlearn()
	before := contents(t, super)
	for _, name := range []string{"Decide", "Ask", "Remind", "Escalate", "Cancel"} {
		_, err := f.store.Advance(t.Context(), tickets.Ref{ID: id}, verbs[name].do)
		require.ErrorIs(t, err, tickets.ErrUnproven, name)
	}
	require.Equal(t, before, contents(t, super), "nothing was written")
}
