package reservations_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/reservations"
	"countersign/internal/call/unique"
)

// A restore can span an upgrade, so the same value must give the same key in every release.
func TestDerivedKeyIsStable(t *testing.T) {
	t.Parallel()
	value := approvals.Unique{Spellings: unique.Spellings("payout", []string{"7"})}
	key := reservations.Key("secret").Derivation([]approvals.Unique{value}).Key(reservations.Suspicion{})
	require.Equal(t, "unq_v0hd9dcrr5mf47e6et08xkdkmg", key.Value)
}
