package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"countersign/test/harness"
)

// lease is how long a replica may be silent before the other takes over. Only a faultinject build can set it.
const lease = 1500 * time.Millisecond

// build compiles the program under test. Only the faults need crash points, and only they can run against a revision.
func build(ctx context.Context, dir string, o options) (binary string, err error) {
	binary = filepath.Join(dir, "countersign")
	if o.measure != "" {
		return binary, harness.Build(ctx, "", binary)
	}
	var tree string // the working tree
	if o.from != "" {
		if tree, err = harness.Checkout(ctx, o.from); err != nil {
			return "", err
		}
	}
	return binary, harness.Build(ctx, tree, binary, "faultinject")
}

// replica is a process of countersign serve.
type replica = harness.Server

func newReplica(ctx context.Context, n int, binary, dir, database string, w *peers) (*replica, error) {
	addr, err := harness.FreeAddress(ctx)
	if err != nil {
		return nil, err
	}
	config, err := ownConfig(w.config, filepath.Join(dir, fmt.Sprintf("replica-%d", n)))
	if err != nil {
		return nil, err
	}
	r := &replica{Name: fmt.Sprintf("replica %d", n), Addr: addr, Binary: binary}
	r.Args = []string{"serve", "--config", config, "--listen", addr}
	r.Env = append(append(os.Environ(), w.env...), "DATABASE_URL="+database, "CRASH_LEASE="+lease.String())
	r.Log, err = os.OpenFile(filepath.Join(dir, fmt.Sprintf("replica-%d.log", n)), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	return r, err
}

// ownConfig copies the configuration into a replica's directory, and gives the copy a checkpoint file there.
func ownConfig(shared, dir string) (path string, err error) {
	text, err := os.ReadFile(shared)
	if err != nil {
		return "", err
	}
	const key = "checkpoint_key: env:CHECKPOINT_KEY"
	own := strings.Replace(string(text), key, fmt.Sprintf("%s, publish: {file: %q}", key, filepath.Join(dir, "checkpoints.txt")), 1)
	path = filepath.Join(dir, "countersign.yaml")
	return path, errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(path, []byte(own), 0o600))
}
