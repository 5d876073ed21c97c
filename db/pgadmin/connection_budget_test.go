package pgadmin_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/db/pgadmin"
)

func TestSplitUsesExactlyTheLimit(t *testing.T) {
	t.Parallel()
	for limit := pgadmin.Min; limit <= pgadmin.Max; limit++ {
		for workers, listeners := range map[bool]int32{true: 2, false: 1} {
			b := pgadmin.SplitConnections(limit, workers)
			const watchdog = 1
			require.EqualValues(t, limit, b.Main+b.Batches+b.River+b.Integrator+b.Signer+listeners+watchdog)
			require.GreaterOrEqual(t, b.Main, int32(4), "limit %d", limit)
		}
	}
}

func TestDefaultFitsTheServer(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		supply     pgadmin.Supply
		cpus, want int
	}{
		"stock Postgres":        {pgadmin.Supply{Limit: 97}, 2, 32},
		"many CPUs":             {pgadmin.Supply{Limit: 97}, 16, 32},
		"large server":          {pgadmin.Supply{Limit: 497}, 16, 64},
		"max_connections of 25": {pgadmin.Supply{Limit: 22}, 16, 16},
		"pooler":                {pgadmin.Supply{Limit: 497, Pooled: true}, 16, 16},
		"login limit of 15":     {pgadmin.Supply{Limit: 15}, 2, 13},
		"too small":             {pgadmin.Supply{Limit: 5}, 2, 10},
	} {
		require.Equal(t, c.want, pgadmin.DefaultConnections(c.supply, c.cpus), name)
	}
}
