package pgadmin

const (
	// Min is the fewest connections with which everything works.
	Min = 10
	// Max bounds database.max_connections.
	Max = 1000
	// small is the default on a small server or behind a pooler. It leaves room for the CLI in PgBouncer's default
	// pool of 20.
	small = 16
)

// DefaultConnections returns the limit for a process that has no database.max_connections. It takes a third of the server's
// supply, so that two processes can overlap during an upgrade, but no more than its CPUs can use.
func DefaultConnections(s Supply, cpus int) int {
	useful := min(max(32, 24+4*cpus), 64)
	if s.Pooled {
		useful = small
	}
	return max(Min, min(useful, max(small, s.Limit/3), s.Limit-2))
}

// ConnectionBudget is the size of each connection pool of a process. A zero Batches or River shares the Main pool.
type ConnectionBudget struct {
	Main, Batches, River, Integrator, Signer int32
	// Standby counts against the read replica, not against the primary.
	Standby int32
}

// SplitConnections divides a limit of at least [Min] connections. It sets aside one connection for each LISTEN, and one for the
// watchdog's checks.
func SplitConnections(limit int, workers bool) ConnectionBudget {
	b := ConnectionBudget{Standby: Min}
	rest := int32(min(limit, Max)) - 2 //nolint:gosec // bounded by Max
	if workers {
		b.Integrator, b.Signer = 1, 2 // the signer holds a lock on one connection while it works on the other
		rest -= 1 + b.Integrator + b.Signer
	}
	if rest >= 10 { // fewer connections are better used in one pool
		if workers {
			b.River = min(max(rest/6, 2), 4)
		}
		b.Batches = min((rest-b.River)*6/11, 12)
	}
	b.Main = rest - b.River - b.Batches
	return b
}
