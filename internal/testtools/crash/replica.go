package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"countersign/internal/testtools/harness"
)

// lease is how long a replica may be silent before the other takes over. Only a faultinject build can set it.
const lease = 1500 * time.Millisecond

// build compiles the working tree, with or without crash points.
func build(ctx context.Context, dir string, points bool) (string, error) {
	binary := filepath.Join(dir, "countersign")
	if points {
		return binary, harness.Build(ctx, "", binary, "-tags", "faultinject")
	}
	return binary, harness.Build(ctx, "", binary)
}

// replica is a process of countersign serve.
type replica = harness.Server

func newReplica(ctx context.Context, n int, binary, dir, database string, w *peers) (*replica, error) {
	addr, err := harness.FreeAddress(ctx)
	if err != nil {
		return nil, err
	}
	r := &replica{Name: fmt.Sprintf("replica %d", n), Addr: addr, Binary: binary}
	r.Args = []string{"serve", "--config", w.config, "--listen", addr}
	r.Env = append(append(os.Environ(), w.env...), "DATABASE_URL="+database, "CRASH_LEASE="+lease.String())
	r.Log, err = os.OpenFile(filepath.Join(dir, fmt.Sprintf("replica-%d.log", n)), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	return r, err
}
