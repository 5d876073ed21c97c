package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/test/harness"
)

// A resource is taken away for exhaustedFor, while a caller submits exhaustedRate calls a second.
const exhaustedFor, exhaustedRate = 8 * time.Second, 50

// exhaustion takes away the database's connections, and then fills its disk. Submits must be refused with Retry-After,
// and be accepted again afterwards.
func (c *campaign) exhaustion(ctx context.Context) error {
	for _, s := range []struct {
		name, database string
		inject         func(context.Context) (end func(), err error)
	}{
		{"connections", c.postgres.direct, c.exhaust},
		{"disk", c.postgres.login, c.fillDisk}, // Postgres may restart on another port, which only the proxy follows
	} {
		if err := c.startReplicas(ctx, 1, s.database); err != nil {
			return err
		}
		end, err := s.inject(ctx)
		if errors.Is(err, errCannot) {
			_, _ = fmt.Fprintf(c.out, "%-12s skipped: %v\n", s.name, err)
			continue
		} else if err != nil {
			return err
		}
		first, other, memory := c.besideOther(ctx, s.name, allowed, exhaustedRate, exhaustedFor)
		end()
		ended, n := time.Now(), 0
		err = harness.Until(ctx, func() (bool, error) {
			n++
			return c.peers.send(ctx, fmt.Sprintf("%s-after-%d", s.name, n), c.peers.key, allowed, 40, time.Second/8).statuses[202] == 5, nil
		})
		c.report(first.statuses[503] > 0 && first.clean() && other.clean() && memory <= maxMemory, s.name,
			"%s | recovery=%s memory=%dMiB", first, brief(time.Since(ended)), memory)
		if err == nil {
			_, err = c.checker.waitIdle(ctx, 0)
		}
		if err != nil {
			return err
		}
	}
	return c.checker.checkAll(ctx, c.dir)
}

// errCannot marks a scenario that this machine cannot run.
var errCannot = errors.New("not possible here")

// exhaust takes all of the database's connections, including those of the service.
func (c *campaign) exhaust(ctx context.Context) (func(), error) {
	owner, err := pgx.Connect(ctx, c.postgres.owner())
	if err != nil {
		return nil, err
	}
	holding, release := context.WithCancel(ctx)
	full, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		var held []*pgx.Conn
		for first := true; holding.Err() == nil; {
			conn, err := pgx.Connect(holding, c.postgres.direct)
			if err == nil {
				held = append(held, conn)
				continue
			}
			if first {
				first = false
				// End the service's connections. This loop takes their slots at once.
				_, _ = owner.Exec(ctx, `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'countersign_service' AND application_name LIKE 'countersign%'`)
				close(full)
			}
			time.Sleep(time.Millisecond)
		}
		for _, conn := range held {
			_ = conn.Close(ctx)
		}
		_ = owner.Close(ctx)
	}()
	select {
	case <-full:
	case <-ctx.Done():
	}
	return func() { release(); <-done }, ctx.Err()
}

// mountSmallDisk mounts a tmpfs for the database, so that it can be filled. It needs root.
func mountSmallDisk(ctx context.Context, dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	out, err := exec.CommandContext(ctx, "mount", "-t", "tmpfs", "-o", "size=3g,mode=755", "tmpfs", dir).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%w: cannot mount a tmpfs: %s", errCannot, bytes.TrimSpace(out))
	}
	return nil
}

// fillDisk fills the database's disk. If Postgres exits, the returned function restarts it, as an operator would.
func (c *campaign) fillDisk(ctx context.Context) (func(), error) {
	if c.diskErr != nil {
		return nil, c.diskErr
	}
	ended := c.postgres.db.Done()
	path := filepath.Join(c.postgres.dir, "ballast")
	file, err := os.Create(path)
	if err != nil {
		return nil, err
	}
	filling, enough := context.WithCancel(ctx)
	done, block := make(chan struct{}), make([]byte, 1<<20)
	for err == nil { // this takes seconds
		_, err = file.Write(block)
	}
	go func() { // also fill the space that Postgres frees
		defer close(done)
		for filling.Err() == nil {
			if _, err := file.Write(block); err != nil {
				time.Sleep(10 * time.Millisecond)
			}
		}
	}()
	return func() {
		enough()
		<-done
		_ = file.Close()
		_ = os.Remove(path)
		select {
		case <-ended:
			_, _ = fmt.Fprintln(c.out, "Postgres exited because the disk was full. Restarting it.")
			c.postgres.end()
			if err := c.postgres.start(ctx); err != nil {
				_, _ = fmt.Fprintln(c.out, "Postgres did not restart:", err)
			}
		default:
		}
	}, nil
}
