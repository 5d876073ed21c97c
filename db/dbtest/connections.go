package dbtest

import (
	"context"
	"flag"
	"fmt"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/internal/concurrency/sleep"
)

// All packages share one cluster. This is their budget of connections, however many processors the machine has.
const (
	// maxParallel is how many tests of one package run at once. They wait most of the time.
	maxParallel = 4
	// packageConnections is enough for a whole service in each of those tests.
	packageConnections = 160
	// clusterConnections has room for three packages, and for others to wait.
	clusterConnections = 3*packageConnections + 20
)

// ServiceConnections is how many connections a test's service opens at most, as on a small server. Postgres fills its
// caches and plans each statement again for every connection, which is a large part of what a short test costs.
const ServiceConnections = 16

// limitParallel keeps the flag -parallel of go test, whose default is the number of processors, between 2 and maxParallel.
func limitParallel() error {
	flag.Parse()
	asked, _ := strconv.Atoi(flag.Lookup("test.parallel").Value.String())
	return flag.Set("test.parallel", strconv.Itoa(min(max(asked, 2), maxParallel)))
}

// reserveConnections waits until the cluster has room for this package's connections. The package keeps that room until
// the returned connection is closed.
func reserveConnections(ctx context.Context, clusterURL string) (*pgx.Conn, error) {
	conn, err := pgx.Connect(ctx, clusterURL)
	if err != nil {
		return nil, fmt.Errorf("connect to the cluster: %w", err)
	}
	for {
		var reserved bool
		err := conn.QueryRow(ctx, `SELECT EXISTS (SELECT FROM generate_series(1, greatest(current_setting('max_connections')::int / $1, 1)) AS slot
			WHERE pg_try_advisory_lock(hashtext('countersign test packages'), slot))`, packageConnections).Scan(&reserved)
		if err != nil {
			_ = conn.Close(ctx)
			return nil, fmt.Errorf("reserve connections: %w", err)
		}
		if reserved {
			return conn, nil
		}
		sleep.For(ctx, 100*time.Millisecond)
	}
}
