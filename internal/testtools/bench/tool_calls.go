package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// maxToolCallCost is the goal for an allowed tool call, as a multiple of the same call through /proxy.
const maxToolCallCost = 1.3

const (
	toolResult = `{"resultType":"complete","content":[{"type":"text","text":"looked up"}]}`
	toolMeta   = `"_meta":{"io.modelcontextprotocol/protocolVersion":"2026-07-28","io.modelcontextprotocol/clientCapabilities":{}}`
	toolRules  = "  - {name: tool, match: {upstream: tools, tool: lookup}, action: allow}\n  - {name: raw, match: {upstream: raw}, action: allow}\n"
)

// toolUpstreams returns the same MCP server twice, as items of a YAML list: with protocol mcp, and as an HTTP API.
func (w *peers) toolUpstreams() string {
	return fmt.Sprintf(`, {name: tools, protocol: mcp, base_url: "%s/mcp"}, {name: raw, base_url: "%[1]s"}`, w.upstream)
}

// serveMCP is a stateless MCP server with one tool.
func serveMCP(rw http.ResponseWriter, r *http.Request) {
	var request struct {
		ID     json.RawMessage
		Method string
	}
	json.NewDecoder(r.Body).Decode(&request)
	result := toolResult
	switch request.Method {
	case "server/discover":
		result = `{"supportedVersions":["2026-07-28"],"capabilities":{"tools":{}}}`
	case "tools/list":
		result = `{"tools":[{"name":"lookup","inputSchema":{"type":"object"}}]}`
	}
	rw.Header().Set("Content-Type", "application/json")
	fmt.Fprintf(rw, `{"jsonrpc":"2.0","id":%s,"result":%s}`, request.ID, result)
}

// measureToolCalls sends the same tools/call through /proxy and through /mcp/<name>, in alternating turns.
func (b *bench) measureToolCalls(ctx context.Context) (err error) {
	b.peers.extraRules, b.peers.withTools = b.peers.extraRules+toolRules, true
	defer func() { b.peers.withTools = false }()
	p, err := b.serve(ctx, true)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.stop()) }()
	if err := awaitAllowed(ctx, newGetTarget(p.Addr, "/proxy/billing/ticket/42", p.key)); err != nil {
		return err
	}
	var sent atomic.Int64
	for _, conns := range []int{1, proxyConns} {
		probes := [2]probe{toolCalls(p, "/proxy/raw/mcp", conns, &sent), toolCalls(p, "/mcp/tools", conns, &sent)}
		got, err := byTurns(ctx, "tool", b.turns(), probes)
		if err != nil {
			return err
		}
		cost := got["ms"]
		ratio, low, high := cost.ratio()
		atMost(b.out, fmt.Sprintf("proxy_tool_call_cost_%d", conns), ratio, maxToolCallCost, "x",
			fmt.Sprintf("%d at once: %.2f ms against %.2f ms through /proxy; %.2f to %.2f", conns, cost.mean(1), cost.mean(0), low, high))
	}
	return nil
}

// toolCalls is a probe of the mean time of a call. Each call has other arguments, so that none joins another.
func toolCalls(p *process, path string, conns int, sent *atomic.Int64) probe {
	return func(ctx context.Context, _ string) (figures, error) {
		counts, errs := make([]int, conns), make([]error, conns)
		began := time.Now()
		var wg sync.WaitGroup
		for n := range conns {
			wg.Go(func() {
				c, err := dial(ctx, p.Addr)
				if errs[n] = err; err != nil {
					return
				}
				defer c.c.Close()
				for ; errs[n] == nil && time.Since(began) < turnFor; counts[n]++ {
					errs[n] = c.callTool(p, path, sent.Add(1))
				}
			})
		}
		wg.Wait()
		total := 0
		for _, count := range counts {
			total += count
		}
		return figures{"ms": ms(time.Since(began)) * float64(conns) / float64(total)}, errors.Join(errs...)
	}
}

func (c *conn) callTool(p *process, path string, n int64) error {
	body := fmt.Sprintf(`{"jsonrpc":"2.0","id":%d,"method":"tools/call","params":{"name":"lookup","arguments":{"n":%[1]d},%s}}`, n, toolMeta)
	routing := ""
	if strings.HasPrefix(path, "/mcp") {
		routing = "Mcp-Protocol-Version: 2026-07-28\r\nMcp-Method: tools/call\r\nMcp-Name: lookup\r\n"
	}
	_, err := fmt.Fprintf(c.c, "POST %s HTTP/1.1\r\nHost: %s\r\nAuthorization: Bearer %s\r\nAccept: application/json, text/event-stream\r\n"+
		"Content-Type: application/json\r\n%sContent-Length: %d\r\n\r\n%s", path, p.Addr, p.key, routing, len(body), body)
	if err != nil {
		return err
	}
	resp, err := http.ReadResponse(c.r, nil)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	got, err := io.ReadAll(resp.Body)
	if err == nil && !strings.Contains(string(got), "looked up") {
		err = fmt.Errorf("a call of %s got status %d: %s", path, resp.StatusCode, got)
	}
	return err
}
