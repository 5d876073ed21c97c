package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// conn is a minimal HTTP client on one connection, so that the load takes little CPU time from the service.
type conn struct {
	c   net.Conn
	r   *bufio.Reader
	buf []byte
}

func dial(ctx context.Context, addr string) (*conn, error) {
	c, err := (&net.Dialer{}).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	return &conn{c: c, r: bufio.NewReader(c)}, nil
}

// roundTrip sends a request and returns the status and the body. The body is valid until the next request.
func (c *conn) roundTrip(request string) (int, []byte, error) {
	c.buf = append(c.buf[:0], request...)
	if _, err := c.c.Write(c.buf); err != nil {
		return 0, nil, err
	}
	status, length := 0, 0
	for {
		line, err := c.r.ReadSlice('\n')
		if err != nil {
			return 0, nil, err
		}
		if line = bytes.TrimRight(line, "\r\n"); len(line) == 0 {
			break
		}
		if status == 0 && len(line) > 12 {
			status, _ = strconv.Atoi(string(line[9:12]))
		}
		if value, ok := bytes.CutPrefix(line, []byte("Content-Length: ")); ok {
			length, _ = strconv.Atoi(string(value))
		}
	}
	c.buf = slices.Grow(c.buf[:0], length)[:length]
	_, err := io.ReadFull(c.r, c.buf)
	return status, c.buf, err
}

// open sends a submit and requires 202.
func (c *conn) open(request string) (t opened, err error) {
	status, body, err := c.roundTrip(request)
	if err != nil {
		return t, err
	}
	if status != 202 {
		return t, fmt.Errorf("a submit got status %d: %s", status, body)
	}
	return t, json.Unmarshal(body, &t)
}

// submitRequest returns a submit of about the size of pgbench's ticket row.
func (p *process) submitRequest(idempotencyKey, callback string) string {
	return p.submitMethod("DELETE", idempotencyKey, callback)
}

func (p *process) submitMethod(method, idempotencyKey, callback string) string {
	body := fmt.Sprintf(`{"upstream":"billing","method":"%s","path":"/customers/42","headers":{"Accept":"application/json"},`+
		`"body":{"reason":"%s"},"justification":"customer asked for erasure, case 991","callback":{"url":"%s/hook"},"metadata":{"case":"991"}}`,
		method, strings.Repeat("x", 600), callback)
	return fmt.Sprintf("POST /v1/tickets HTTP/1.1\r\nHost: %s\r\nAuthorization: Bearer %s\r\nContent-Type: application/json\r\n"+
		"Idempotency-Key: %s\r\nContent-Length: %d\r\n\r\n%s", p.Addr, p.key, idempotencyKey, len(body), body)
}

// load is one measurement of requests.
type load struct {
	latencies []time.Duration
	rate      float64
	refused   int
	cpu       time.Duration // Postgres's, per request
	own       time.Duration // the service's, per request
}

func (b *bench) submits(ctx context.Context, p *process, conns int, label string) (load, error) {
	return b.measure(ctx, p, conns, func(n, i int) string {
		return p.submitRequest(fmt.Sprintf("%s-%d-%d", label, n, i), b.peers.receiver)
	})
}

// measure sends requests over conns connections for b.duration. request returns the ith request of connection n.
func (b *bench) measure(ctx context.Context, p *process, conns int, request func(n, i int) string) (load, error) {
	latencies := make([][]time.Duration, conns)
	var refused atomic.Int64
	postgres, own, began := b.postgresCPU(), p.cpu(), time.Now()
	err := inParallel(conns, func(n int) error {
		c, err := dial(ctx, p.Addr)
		if err != nil {
			return err
		}
		defer c.c.Close()
		for i := 0; time.Since(began) < b.duration && ctx.Err() == nil; i++ {
			text, sent := request(n, i), time.Now()
			switch status, body, err := c.roundTrip(text); {
			case status == http.StatusTooManyRequests || status == http.StatusServiceUnavailable:
				refused.Add(1)
			case err != nil || status > http.StatusAccepted:
				return errors.Join(err, fmt.Errorf("status %d: %s", status, body))
			default:
				latencies[n] = append(latencies[n], time.Since(sent))
			}
		}
		return nil
	})
	out := load{latencies: sorted(slices.Concat(latencies...)), refused: int(refused.Load())}
	n := float64(len(out.latencies))
	out.rate = n / time.Since(began).Seconds()
	out.cpu, out.own = perRequest(b.postgresCPU()-postgres, n), perRequest(p.cpu()-own, n)
	return out, err
}

func (b *bench) withoutWorkers(ctx context.Context) error {
	return b.submitRate(ctx, "no_workers", false)
}

// withWorkers measures submits while the same process also posts the cards.
func (b *bench) withWorkers(ctx context.Context) error { return b.submitRate(ctx, "all_workers", true) }

// submitRate measures submits against pgbench. pgbench runs before and after, so that a drift in speed affects both.
func (b *bench) submitRate(ctx context.Context, name string, workers bool) error {
	before, err := b.pgbenchInserts(ctx, 32)
	if err != nil {
		return err
	}
	p, err := b.serve(ctx, workers)
	if err != nil {
		return err
	}
	if _, err := b.warming().submits(ctx, p, b.conns, "warm"); err != nil {
		return err
	}
	got, err := b.submits(ctx, p, b.conns, name)
	if err != nil {
		return err
	}
	memory := p.residentMiB()
	if err := p.stop(); err != nil && !workers { // workers may be cut off with cards in flight
		return err
	}
	after, err := b.pgbenchInserts(ctx, 32)
	if err != nil {
		return err
	}
	fmt.Fprintf(b.out, "# pgbench, three inserts, 32 clients: %.0f and %.0f per second\n", before.tps, after.tps)
	printRatio(b.out, "submit_ratio_"+name, 2*got.rate/(before.tps+after.tps), fmt.Sprintf("%s, %d refused", got.describe(), got.refused))
	atMost(b.out, "submit_memory_"+name, memory, 160, "MiB", "")
	return nil
}
