package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// conn is a client as light as can be, so that the load costs the machine little: one
// connection, requests written from prepared bytes, answers read by their length.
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

// roundTrip sends a request and returns the status and body of the answer, which is good until the next.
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

// open sends a submit that has to be taken.
func (c *conn) open(request string) (t opened, err error) {
	status, body, err := c.roundTrip(request)
	if err != nil {
		return t, err
	}
	if status != 202 {
		return t, fmt.Errorf("a submit was answered %d: %s", status, body)
	}
	return t, json.Unmarshal(body, &t)
}

// submitRequest is a submit of about the size that the yardstick's ticket has.
func (p *process) submitRequest(idempotencyKey, callback string) string {
	return p.submitMethod("DELETE", idempotencyKey, callback)
}

func (p *process) submitMethod(method, idempotencyKey, callback string) string {
	body := fmt.Sprintf(`{"upstream":"billing","method":"%s","path":"/customers/42","headers":{"Accept":"application/json"},`+
		`"body":{"reason":"%s"},"justification":"customer asked for erasure, case 991","callback":{"url":"%s/hook"},"metadata":{"case":"991"}}`,
		method, strings.Repeat("x", 600), callback)
	return fmt.Sprintf("POST /v1/tickets HTTP/1.1\r\nHost: %s\r\nAuthorization: Bearer %s\r\nContent-Type: application/json\r\n"+
		"Idempotency-Key: %s\r\nContent-Length: %d\r\n\r\n%s", p.addr, p.key, idempotencyKey, len(body), body)
}

// load is one measurement of submits.
type load struct {
	latencies []time.Duration
	rate      float64
	failed    int
	cpu       time.Duration // Postgres's, per submit
	own       time.Duration // the service's, per submit
	memory    float64
}

func (b *bench) submits(ctx context.Context, p *process, conns int, label string) (load, error) {
	var mu sync.Mutex
	var wg sync.WaitGroup
	var out load
	var firstErr error
	before, mine, began := b.postgresCPU(), processCPU(p.cmd.Process.Pid), time.Now()
	end := began.Add(b.duration)
	for n := range conns {
		wg.Go(func() {
			latencies, failed, err := b.submitUntil(ctx, p, end, fmt.Sprintf("%s-%d", label, n))
			mu.Lock()
			defer mu.Unlock()
			out.latencies, out.failed = append(out.latencies, latencies...), out.failed+failed
			if err != nil && firstErr == nil {
				firstErr = err
			}
		})
	}
	wg.Wait()
	out.rate = float64(len(out.latencies)) / time.Since(began).Seconds()
	out.cpu = perRequest(b.postgresCPU()-before, float64(len(out.latencies)))
	out.own = perRequest(processCPU(p.cmd.Process.Pid)-mine, float64(len(out.latencies)))
	out.memory = residentMiB(p.cmd.Process.Pid)
	sorted(out.latencies)
	return out, firstErr
}

func (b *bench) submitUntil(ctx context.Context, p *process, end time.Time, label string) (latencies []time.Duration, failed int, err error) {
	c, err := dial(ctx, p.addr)
	if err != nil {
		return nil, 0, err
	}
	defer c.c.Close()
	for i := 0; time.Now().Before(end) && ctx.Err() == nil; i++ {
		request := p.submitRequest(fmt.Sprintf("%s-%d", label, i), b.world.receiver)
		began := time.Now()
		status, body, err := c.roundTrip(request)
		if err != nil {
			return latencies, failed, err
		}
		if status != 202 {
			failed++
			if failed == 1 {
				err = fmt.Errorf("a submit was answered %d: %s", status, body)
				fmt.Fprintln(b.out, "#", err)
			}
			continue
		}
		latencies = append(latencies, time.Since(began))
	}
	return latencies, failed, nil
}

// atOther says what submits do over fewer and more connections than -conns.
func (b *bench) atOther(ctx context.Context, p *process, yardstick float64, counts ...int) (string, error) {
	var out strings.Builder
	for _, conns := range counts {
		got, err := b.submits(ctx, p, conns, fmt.Sprintf("at-%d-%d", b.served, conns))
		if err != nil {
			return "", err
		}
		_, _ = fmt.Fprintf(&out, "# over %d connections: %.2fx, %.0f submits/s, p50 %.1f ms, p99 %.1f ms, %d refused\n", conns, got.rate/yardstick, got.rate,
			ms(quantile(got.latencies, .5)), ms(quantile(got.latencies, .99)), got.failed)
	}
	return out.String(), nil
}

// yardstickAndSubmit measures submits against pgbench: alternating, so that a machine
// that drifts drifts under both.
func (b *bench) yardstickAndSubmit(ctx context.Context) error {
	y32, err := b.yardstick(ctx, 32)
	if err != nil {
		return err
	}
	p, err := b.serve(ctx, false)
	if err != nil {
		return err
	}
	if _, err := b.warming().submits(ctx, p, b.conns, "warm"); err != nil {
		return err
	}
	if err := b.resetStatements(ctx); err != nil {
		return err
	}
	many, err := b.submits(ctx, p, b.conns, "many")
	if err != nil {
		return err
	}
	if err := b.reportStatements(ctx, "A submit", float64(len(many.latencies))); err != nil {
		return err
	}
	again, err := b.yardstick(ctx, 32)
	if err != nil {
		return err
	}
	y1, err := b.yardstick(ctx, 1)
	if err != nil {
		return err
	}
	one, err := b.submits(ctx, p, 1, "one")
	if err != nil {
		return err
	}
	y := (y32.tps + again.tps) / 2
	others, err := b.atOther(ctx, p, y, 8, 256)
	if err != nil {
		return err
	}
	if err := p.stop(); err != nil {
		return fmt.Errorf("the service did not stop cleanly: %w", err)
	}
	fmt.Fprintf(b.out, "# yardstick: pgbench, one CTE of three inserts, 32 clients: %.0f and %.0f per second; 1 client: %.2f ms\n", y32.tps, again.tps, ms(y1.latency))
	note := fmt.Sprintf("%.0f submits/s, p50 %.1f ms, p99 %.1f ms, %d refused", many.rate, ms(quantile(many.latencies, .5)), ms(quantile(many.latencies, .99)), many.failed)
	fmt.Fprintf(b.out, "# CPU per submit: the service %d us, Postgres %d us; per pgbench transaction: Postgres %d us\n",
		many.own.Microseconds(), many.cpu.Microseconds(), ((y32.cpu + again.cpu) / 2).Microseconds())
	printRatio(b.out, "submit_ratio_no_workers", many.rate/y, note)
	fmt.Fprint(b.out, others)
	atMost(b.out, "submit_p99_over_p50", ms(quantile(many.latencies, .99))/ms(quantile(many.latencies, .5)), 4, "x", "")
	printRatio(b.out, "submit_postgres_cpu", float64(many.cpu)/float64((y32.cpu+again.cpu)/2), "per request, against pgbench's")
	printRatio(b.out, "submit_latency_1_connection", ms(quantile(one.latencies, .5))/ms(y1.latency), fmt.Sprintf("p50 %.2f ms", ms(quantile(one.latencies, .5))))
	atMost(b.out, "memory_under_submits", many.memory, 160, "MiB", "")
	return nil
}
