package dbtest

// These let the tests see the budget of connections.
const (
	ClusterConnections = clusterConnections
	PackageConnections = packageConnections
)

// ReserveConnections is reserveConnections.
var ReserveConnections = reserveConnections
