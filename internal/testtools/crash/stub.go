package main

import (
	"context"
	"net/http"
	"os"
	"sync"
	"time"

	"countersign/internal/testtools/harness"
)

// stubCommand makes this program a server that refuses every submit.
const stubCommand = "stub"

func serveStub(addr string) error {
	server := &http.Server{Addr: addr, ReadHeaderTimeout: responseTimeout, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			w.Header().Set("Retry-After", "1")
			w.WriteHeader(http.StatusTooManyRequests)
		}
	})}
	return server.ListenAndServe()
}

// besideStub returns the other caller's p99 while the flood goes to the stub. That much is caused by the load
// generator on the same machine, not by the service.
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
	flood.Go(func() { c.peers.sendTo(ctx, addr, "stub", c.peers.key, allowed, rate, quietFor) })
	return p99(c.peers.send(ctx, "stub-other", c.peers.otherKey, allowed, otherRate, quietFor).took), nil
}
