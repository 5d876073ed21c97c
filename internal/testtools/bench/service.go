package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"countersign/internal/testtools/harness"
	"countersign/policy"
)

// process is the service under test.
type process struct {
	harness.Server
	key     string        // the caller's API key
	startup time.Duration // from exec to ready
}

// serve starts the service and waits until it is ready.
func (b *bench) serve(ctx context.Context, workers bool) (*process, error) {
	addr, err := harness.FreeAddress(ctx)
	if err != nil {
		return nil, err
	}
	key, hash, err := policy.NewKey()
	if err != nil {
		return nil, err
	}
	yaml, env := b.peers.configuration(addr, hash)
	config := filepath.Join(b.dir, "bench.yaml")
	if err := os.WriteFile(config, []byte(yaml), 0o600); err != nil {
		return nil, err
	}
	p := &process{key: key, Server: harness.Server{
		Name: "the service", Addr: addr, Binary: b.binary, Log: os.Stderr,
		Args: []string{"serve", "--config", config, "--log-level", "warn"}, Env: append(env, "DATABASE_URL="+b.postgres.URL.Reveal()),
	}}
	b.started = append(b.started, p)
	if !workers {
		p.Args = append(p.Args, "--no-workers")
	}
	if b.profile != "" {
		p.Args = append(p.Args, "--cpu-profile", filepath.Join(b.profile, fmt.Sprintf("%s-%d.pprof", b.step, len(b.started))))
	}
	if !b.verbose {
		if p.Log, err = os.OpenFile(os.DevNull, os.O_WRONLY, 0); err != nil {
			return nil, err
		}
		defer p.Log.Close()
	}
	began := time.Now()
	if err := p.Start(ctx); err != nil {
		return nil, fmt.Errorf("%w (-v shows its log)", err)
	}
	p.startup = time.Since(began)
	return p, nil
}

func (p *process) stop() error { return p.Drain(context.Background()) }

func (p *process) cpu() time.Duration { return harness.Stat(p.Process().Pid).CPU }

func (p *process) residentMiB() float64 { return harness.ResidentMiB(p.Process().Pid) }

// idleFor lets every loop run a few times before the idle memory is read.
const idleFor = 5 * time.Second

// sizeAndStart measures the size of the binary, the time until it is ready, and its idle memory.
func (b *bench) sizeAndStart(ctx context.Context) error {
	file, err := os.Stat(b.binary)
	if err != nil {
		return err
	}
	atMost(b.out, "binary_size", float64(file.Size())/(1<<20), 60, "MiB", "")
	p, err := b.serve(ctx, true)
	if err != nil {
		return err
	}
	atMost(b.out, "serve_ready", ms(p.startup), 500, "ms", "from exec to the first 200 of /readyz, with all workers")
	time.Sleep(idleFor)
	atMost(b.out, "memory_idle", p.residentMiB(), 60, "MiB", "resident, including the pages of the binary")
	return p.stop()
}
