package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"hash/crc32"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"countersign/test/harness"
)

const (
	// largeCalls concurrent responses of largeSize bytes must fit in largeMemory MiB.
	largeCalls, largeSize, largeMemory = 100, 8 << 20, 600
)

var largeBody = sync.OnceValue(func() []byte { return bytes.Repeat([]byte(rand.Text()[:16]), largeSize/16) })

// serveLarge responds with a document or with largeBody. It announces the length only for a path that ends in "sized".
func serveLarge(w http.ResponseWriter, r *http.Request) {
	if strings.Contains(r.URL.Path, documentsPath) {
		_, _ = io.WriteString(w, document(oldTextSize))
		return
	}
	if strings.HasSuffix(r.URL.Path, "/sized") {
		w.Header().Set("Content-Length", strconv.Itoa(largeSize))
	}
	_, _ = w.Write(largeBody())
}

// largeResponses sends allowed writes with large responses through a new process, all at once. It fails unless each client gets
// its whole response, and the process stays within its memory.
func (c *campaign) largeResponses(ctx context.Context) error {
	if err := c.peers.configure("{open: 500}"); err != nil {
		return err
	}
	for _, framing := range []string{"sized", "chunked"} {
		if err := c.startReplicas(ctx, 1, c.postgres.direct); err != nil {
			return err
		}
		var whole atomic.Int64
		var clients sync.WaitGroup
		began := time.Now()
		for n := range largeCalls {
			clients.Go(func() {
				if err := c.fetchLarge(ctx, fmt.Sprintf("/proxy/large/%d/%s", n, framing)); err != nil {
					_, _ = fmt.Fprintln(c.out, err)
					return
				}
				whole.Add(1)
			})
		}
		clients.Wait()
		memory := harness.PeakResidentMiB(c.replicas[0].Process().Pid)
		c.report(whole.Load() == largeCalls && memory <= largeMemory, framing,
			"%d of %d responses of %d MiB in %s | memory=%.0fMiB", whole.Load(), largeCalls, largeSize>>20, brief(time.Since(began)), memory)
	}
	return nil
}

func (c *campaign) fetchLarge(ctx context.Context, path string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+c.replicas[0].Addr+path, nil)
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+c.peers.key)
	req.Header.Set("Prefer", "wait=60")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	sum := crc32.NewIEEE()
	size, err := io.Copy(sum, resp.Body)
	if err == nil && (resp.StatusCode != http.StatusOK || sum.Sum32() != crc32.ChecksumIEEE(largeBody())) {
		err = fmt.Errorf("%s: status %d with %d bytes", path, resp.StatusCode, size)
	}
	return err
}
