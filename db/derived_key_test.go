package db_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

func TestDerivedKeyChangesOnlyAfterACallWasSent(t *testing.T) {
	t.Parallel()
	f := setup(t)
	open := func(invoices ...string) (string, approvals.DerivedKey) {
		r := payout(t, invoices...)
		r.Plan.Unique[0].Ask = len(invoices) > 1
		x := submitted(t, f.store, r).Ticket
		return x.ID, *x.Plan.DerivedKey
	}
	fail := func(id string) {
		for _, name := range []string{"Decide", "Claim", "BeginExecution"} {
			f.advance(t, id, verbs[name].do)
		}
		f.advance(t, id, failWith(400))
	}
	cancelled, first := open("a")
	f.advance(t, cancelled, verbs["Cancel"].do)
	sent, key := open("only asks", "a")
	require.Equal(t, first, key)
	fail(sent)
	id, second := open("a")
	require.NotEqual(t, first.Value, second.Value)
	fail(id)

	past(t, f)(`DELETE FROM unique_values WHERE ticket_id = $1`, sent) // as a retention does
	_, third := open("a")
	require.Equal(t, 2, third.Number)
	_, other := open("b")
	require.NotEqual(t, first.Value, other.Value)
}
