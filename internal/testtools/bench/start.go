package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// idleFor is how long the service is left alone before its memory is read: every worker has had some rounds by then.
const idleFor = 5 * time.Second

// sizeAndStart measures how large the program is, how soon it answers, and what it takes while it has nothing to do.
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
	atMost(b.out, "serve_ready", ms(p.start), 500, "ms", "from exec to the first 200 of /readyz, with all workers")
	time.Sleep(idleFor)
	atMost(b.out, "memory_idle", residentMiB(p.cmd.Process.Pid), 60, "MiB", "resident, the program's own pages included")
	if err := p.stop(); err != nil {
		return err
	}
	first, err := b.dev(ctx)
	if err != nil {
		return err
	}
	atMost(b.out, "dev_ready_first", ms(first), 4000, "ms", "its database is made, started and migrated")
	later, err := b.dev(ctx)
	if err != nil {
		return err
	}
	atMost(b.out, "dev_ready_later", ms(later), 1500, "ms", "")
	return nil
}

// dev is how long countersign dev takes until its /readyz says 200.
func (b *bench) dev(ctx context.Context) (time.Duration, error) {
	p := &process{cmd: exec.CommandContext(ctx, b.binary, "dev", "--json", "--port", "0", "--dir", filepath.Join(b.dir, "dev"))}
	p.cmd.Cancel = func() error { return p.cmd.Process.Signal(syscall.SIGTERM) }
	p.cmd.Env = append(os.Environ(), "DATABASE_URL=") // never somebody's own database
	var logged bytes.Buffer
	p.cmd.Stderr = &logged
	out, err := p.cmd.StdoutPipe()
	if err != nil {
		return 0, err
	}
	began := time.Now()
	if err := p.cmd.Start(); err != nil {
		return 0, err
	}
	var said struct{ API string }
	if err = json.NewDecoder(out).Decode(&said); err == nil {
		p.addr = strings.TrimPrefix(said.API, "http://")
		err = p.ready(ctx)
	}
	took := time.Since(began)
	if err := errors.Join(err, p.stop()); err != nil {
		return 0, fmt.Errorf("countersign dev: %w: %s", err, &logged)
	}
	return took, nil
}
