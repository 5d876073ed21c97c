package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"countersign/internal/testtools/harness"
)

const (
	proxyConns = 32
	// maxProxyMemory is the goal for the service's peak resident memory, in MiB.
	maxProxyMemory = 160
)

// proxyRow is one kind of allowed GET through /proxy, with its goals.
type proxyRow struct {
	// name is the prefix of the row's figures, the name of its rule, and the first segment of its path.
	name string
	// rule is the YAML of the rule's other fields.
	rule string
	// minRate is a share of pgbench's rate. maxLatency is a multiple of pgbench's latency.
	minRate, maxLatency float64
	maxStoredKB         float64
}

var proxyRows = []proxyRow{
	{name: "ticket", rule: "action: allow", minRate: 0.15, maxLatency: 12, maxStoredKB: 6},
	{name: "access", rule: "action: allow, record: access", minRate: 0.5, maxLatency: 4, maxStoredKB: 1},
}

// proxyRules returns the rules of proxyRows as items of a YAML list.
func proxyRules() string {
	var out strings.Builder
	for _, row := range proxyRows {
		fmt.Fprintf(&out, "  - {name: %s, match: {upstream: billing, methods: [GET], path: \"/%[1]s/{id}\"}, %s}\n", row.name, row.rule)
	}
	return out.String()
}

// getTarget is an address and the request to repeat there.
type getTarget struct{ addr, request string }

func newGetTarget(addr, path, key string) getTarget {
	return getTarget{addr, fmt.Sprintf("GET %s HTTP/1.1\r\nHost: %s\r\nAuthorization: Bearer %s\r\nAccept: application/json\r\n\r\n", path, addr, key)}
}

// proxyBaseline is what the rows are compared with.
type proxyBaseline struct {
	rate     float64       // pgbench's, with proxyConns clients
	latency  time.Duration // pgbench's, with one client
	upstream time.Duration // the median of a GET without any proxy
}

// proxying measures allowed GETs through /proxy, against pgbench and beside a plain reverse proxy.
func (b *bench) proxying(ctx context.Context) error {
	b.peers.extraRules = proxyRules()
	defer func() { b.peers.extraRules = "" }()
	base, err := b.measureProxyBaseline(ctx)
	if err != nil {
		return err
	}
	fmt.Fprintf(b.out, "# pgbench, %d clients: %.0f per second; 1 client: %.2f ms. The upstream alone: %.2f ms\n",
		proxyConns, base.rate, ms(base.latency), ms(base.upstream))
	if err := b.measurePlainProxy(ctx, base); err != nil {
		return fmt.Errorf("plain proxy: %w", err)
	}
	for _, row := range proxyRows {
		if err := b.measureProxyRow(ctx, row, base); err != nil {
			return fmt.Errorf("%s: %w", row.name, err)
		}
	}
	return b.measureToolCalls(ctx)
}

func (b *bench) measureProxyBaseline(ctx context.Context) (proxyBaseline, error) {
	many, err := b.pgbenchInserts(ctx, proxyConns)
	if err != nil {
		return proxyBaseline{}, err
	}
	one, err := b.pgbenchInserts(ctx, 1)
	if err != nil {
		return proxyBaseline{}, err
	}
	direct, err := b.briefly().gets(ctx, newGetTarget(strings.TrimPrefix(b.peers.upstream, "http://"), "/v1/plain/42", "none"), 1)
	return proxyBaseline{rate: many.tps, latency: one.latency, upstream: quantile(direct.latencies, .5)}, err
}

// measureProxyRow measures one row on a new process, so that its peak memory is its own.
func (b *bench) measureProxyRow(ctx context.Context, row proxyRow, base proxyBaseline) (err error) {
	p, err := b.serve(ctx, true)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.stop()) }()
	target, name := newGetTarget(p.Addr, "/proxy/billing/"+row.name+"/42", p.key), "proxy_"+row.name
	if err := awaitAllowed(ctx, target); err != nil {
		return err
	}
	if _, err := b.warming().gets(ctx, target, proxyConns); err != nil {
		return err
	}
	before, err := b.tableSizes(ctx)
	if err != nil {
		return err
	}
	many, err := b.gets(ctx, target, proxyConns)
	if err != nil {
		return err
	}
	after, err := b.tableSizes(ctx)
	if err != nil {
		return err
	}
	one, err := b.gets(ctx, target, 1)
	if err != nil {
		return err
	}
	stored, tables := growthPerCall(before, after, len(many.latencies))
	atLeast(b.out, name+"_rate", many.rate/base.rate, row.minRate, many.describe())
	atMost(b.out, name+"_added_latency", ms(base.added(one))/ms(base.latency), row.maxLatency, "x", fmt.Sprintf("%.2f ms", ms(base.added(one))))
	atMost(b.out, name+"_stored", stored, row.maxStoredKB, "KB", tables)
	atMost(b.out, name+"_peak_memory", harness.PeakResidentMiB(p.Process().Pid), maxProxyMemory, "MiB", "")
	return nil
}

// added returns how much a proxy adds to the median latency.
func (base proxyBaseline) added(l load) time.Duration {
	return quantile(l.latencies, .5) - base.upstream
}

func (l load) describe() string {
	return fmt.Sprintf("%.0f/s, p50 %.1f ms, p99 %.1f ms", l.rate, ms(quantile(l.latencies, .5)), ms(quantile(l.latencies, .99)))
}

// awaitAllowed waits until a GET succeeds. On a new database, calls are stopped until the signer has checked the log.
func awaitAllowed(ctx context.Context, target getTarget) (err error) {
	for range 50 {
		if _, err = getUntil(ctx, target, time.Now()); err == nil || ctx.Err() != nil {
			break
		}
		time.Sleep(200 * time.Millisecond)
	}
	return err
}

// gets repeats a GET over conns connections. Any status but 200 is an error.
func (b *bench) gets(ctx context.Context, target getTarget, conns int) (load, error) {
	latencies, errs := make([][]time.Duration, conns), make([]error, conns)
	began := time.Now()
	var wg sync.WaitGroup
	for n := range conns {
		wg.Go(func() { latencies[n], errs[n] = getUntil(ctx, target, began.Add(b.duration)) })
	}
	wg.Wait()
	all := sorted(slices.Concat(latencies...))
	return load{latencies: all, rate: float64(len(all)) / time.Since(began).Seconds()}, errors.Join(errs...)
}

// getUntil sends at least one GET, and more until end.
func getUntil(ctx context.Context, target getTarget, end time.Time) (latencies []time.Duration, err error) {
	c, err := dial(ctx, target.addr)
	if err != nil {
		return nil, err
	}
	defer c.c.Close()
	for len(latencies) == 0 || time.Now().Before(end) && ctx.Err() == nil {
		began := time.Now()
		if err := c.getOK(target.request); err != nil {
			return latencies, err
		}
		latencies = append(latencies, time.Since(began))
	}
	return latencies, nil
}

// getOK sends a request and reads the whole response, which may be chunked.
func (c *conn) getOK(request string) error {
	if _, err := io.WriteString(c.c, request); err != nil {
		return err
	}
	resp, err := http.ReadResponse(c.r, nil)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("a GET got status %d: %s", resp.StatusCode, body)
	}
	return err
}
