package harness

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"time"
)

// The timeouts are generous, so that a busy machine does not fail a check.
const (
	StartTimeout = 2 * time.Minute
	stopTimeout  = time.Minute
)

// Server is a child process that serves HTTP on Addr. It can be started again after it exits.
type Server struct {
	Name, Addr, Binary string
	Args, Env          []string
	// Log gets the standard error, and the standard output if Stdout is nil.
	Log, Stdout *os.File

	cmd    *exec.Cmd
	exited chan struct{}
}

// Start launches the process and waits until it is ready.
func (s *Server) Start(ctx context.Context) error {
	if err := s.Launch(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, StartTimeout)
	defer cancel()
	err := Until(ctx, func() (bool, error) {
		if !s.Running() {
			return false, fmt.Errorf("the process exited, see %s", s.Log.Name())
		}
		return s.Ready(ctx), nil
	})
	if err != nil {
		return fmt.Errorf("start %s: %w", s.Name, err)
	}
	return nil
}

// Launch starts the process with extra environment variables and does not wait.
func (s *Server) Launch(env ...string) error {
	cmd := exec.Command(s.Binary, s.Args...)
	cmd.Env = slices.Concat(s.Env, env)
	cmd.Stdout, cmd.Stderr = cmp.Or(s.Stdout, s.Log), s.Log
	if err := cmd.Start(); err != nil {
		return err
	}
	exited := make(chan struct{})
	s.cmd, s.exited = cmd, exited
	go func() { _ = cmd.Wait(); close(exited) }()
	return nil
}

// Process returns the process that was launched last.
func (s *Server) Process() *os.Process { return s.cmd.Process }

// Launched reports whether the process was ever launched.
func (s *Server) Launched() bool { return s.cmd != nil }

// Running reports whether the process was launched and has not exited.
func (s *Server) Running() bool {
	select {
	case <-s.exited:
		return false
	default:
		return s.cmd != nil
	}
}

// Ready reports whether /readyz returns 200.
func (s *Server) Ready(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+s.Addr+"/readyz", nil)
	if err != nil {
		return false
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return false
	}
	_ = resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}

// Kill sends SIGKILL if the process is running, and waits for it to exit.
func (s *Server) Kill() {
	if s.Running() {
		_ = s.cmd.Process.Kill() // it may just have exited
		<-s.exited
	}
}

// Drain sends SIGTERM, as a deployment does, and requires exit code 0.
func (s *Server) Drain(ctx context.Context) error { return s.Stop(ctx, syscall.SIGTERM) }

// Stop sends a signal and requires exit code 0.
func (s *Server) Stop(ctx context.Context, signal os.Signal) error {
	if err := s.cmd.Process.Signal(signal); err != nil {
		return err
	}
	if !s.ExitsWithin(ctx, stopTimeout) {
		return fmt.Errorf("%s did not exit on signal %q", s.Name, signal)
	}
	if code := s.cmd.ProcessState.ExitCode(); code != 0 {
		return fmt.Errorf("%s exited with code %d on signal %q", s.Name, code, signal)
	}
	return nil
}

// ExitsWithin waits for the process to exit and reports whether it did so in time.
func (s *Server) ExitsWithin(ctx context.Context, timeout time.Duration) bool {
	select {
	case <-s.exited:
		return true
	case <-time.After(timeout):
	case <-ctx.Done():
	}
	return false
}

// Until polls f until it returns true or an error, or until ctx ends.
func Until(ctx context.Context, f func() (bool, error)) error {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		if ok, err := f(); ok || err != nil {
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
