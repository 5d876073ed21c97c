package main

import (
	"context"
	"net/http"
	"os"
	"sync"
	"time"

	"countersign/internal/testtools/harness"
)

// stubCommand has this program refuse whatever comes to an address, until it is killed.
const stubCommand = "stub"

func serveStub(addr string) error {
	server := &http.Server{Addr: addr, ReadHeaderTimeout: answerWithin, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			w.Header().Set("Retry-After", "1")
			w.WriteHeader(http.StatusTooManyRequests)
		}
	})}
	return server.ListenAndServe()
}

// besideStub is the other caller's p99 while the flood goes to a process that only refuses. So much is the doing of a load that comes
// from the same machine, whatever the service does with it.
func (c *campaign) besideStub(ctx context.Context, rate float64) (time.Duration, error) {
	self, err := os.Executable()
	if err != nil {
		return 0, err
	}
	addr, err := harness.FreeAddress(ctx)
	if err != nil {
		return 0, err
	}
	stub := &replica{Name: "the stub", Addr: addr, Binary: self, Args: []string{stubCommand, addr}, Log: os.Stderr}
	if err := stub.Start(ctx); err != nil {
		return 0, err
	}
	defer stub.Kill()
	var flood sync.WaitGroup
	defer flood.Wait()
	flood.Go(func() { c.world.sendTo(ctx, addr, "stub", c.world.key, allowed, rate, quietFor) })
	return p99(c.world.send(ctx, "stub-calm", c.world.calm, allowed, calmRate, quietFor).took), nil
}
