// Package mcpclient calls the tools of remote MCP servers over Streamable HTTP.
//
// It does not use the SDK's client, because every request must go through [egress.Executor]. The executor knows
// whether a request may have been sent, never repeats one, and removes credentials from responses.
package mcpclient

import (
	"context"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"countersign/internal/egress"
	"countersign/internal/lru"
	"countersign/internal/mcp/toolcall"
)

// maxServers bounds the cached sessions of a process.
const maxServers = 1024

// Client keeps a session and a list of tools for each server and caller. It is safe for concurrent use.
type Client struct {
	executor *egress.Executor
	now      func() time.Time
	mu       sync.Mutex
	servers  lru.Cache[serverKey, *Server]
}

// serverKey includes the caller, because a session may hold state that other callers must not see.
type serverKey struct{ upstreamDigest, caller string }

// New returns a Client.
func New(executor *egress.Executor, now func() time.Time) *Client {
	return &Client{executor: executor, now: now, servers: lru.New[serverKey, *Server](maxServers)}
}

// Server returns a caller's connection to the upstream with this digest.
func (c *Client) Server(upstreamDigest, caller string) *Server {
	c.mu.Lock()
	defer c.mu.Unlock()
	key := serverKey{upstreamDigest, caller}
	s, ok := c.servers.Get(key)
	if !ok {
		s = &Server{client: c, refreshing: make(chan struct{}, 1)}
		c.servers.Add(key, s)
	}
	return s
}

// Server is one caller's connection to one MCP server.
type Server struct {
	client     *Client
	refreshing chan struct{} // a lock whose wait can be cancelled
	latest     atomic.Pointer[Catalog]
}

// Catalog is a server's tools, with the session that listed them.
type Catalog struct {
	Tools []toolcall.Tool
	// Warnings say which of the server's tools are not among Tools, and why.
	Warnings []string

	session *session
	asked   time.Time
}

// Instructions returns what the server wants models to know about its tools.
func (c *Catalog) Instructions() string { return c.session.instructions }

// Endpoint returns the address of the session. It differs from the base URL after a redirect.
func (c *Catalog) Endpoint() url.URL { return c.session.endpoint }

// Close ends the session.
func (c *Catalog) Close(ctx context.Context, up egress.Upstream) {
	c.session.rejected.Store(true)
	c.session.end(ctx, up)
}

// Latest returns the last catalog, however old, or nil.
func (s *Server) Latest() *Catalog { return s.latest.Load() }

// Since returns the last catalog if it was requested at or after a time and its session is usable. Otherwise it
// returns nil.
func (s *Server) Since(t time.Time) *Catalog {
	if c := s.latest.Load(); c != nil && !c.asked.Before(t) && !c.session.rejected.Load() {
		return c
	}
	return nil
}

// Refresh asks the server for its tools, and opens a session if it needs one. Concurrent calls share a request. The
// base URL may have a query.
func (s *Server) Refresh(ctx context.Context, up egress.Upstream) (*Catalog, error) {
	started := s.client.now()
	select {
	case s.refreshing <- struct{}{}:
		defer func() { <-s.refreshing }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if c := s.Since(started.Add(time.Nanosecond)); c != nil {
		return c, nil
	}
	c := &Catalog{asked: s.client.now()}
	if err := s.fill(ctx, up, c); err != nil {
		return nil, err
	}
	s.latest.Store(c)
	return c, nil
}

// fill lists the tools in the current session. If the server rejects that session, it opens another.
func (s *Server) fill(ctx context.Context, up egress.Upstream, c *Catalog) (err error) {
	if before := s.latest.Load(); before != nil && !before.session.rejected.Load() {
		c.session = before.session
		if err = c.list(ctx, up); !isRejection(err) {
			return err
		}
		c.session.rejected.Store(true)
	}
	if c.session, err = openSession(ctx, s.client.executor, up); err != nil {
		return err
	}
	if err = c.list(ctx, up); err != nil {
		c.session.end(ctx, up)
	}
	return err
}

func (c *Catalog) list(ctx context.Context, up egress.Upstream) error {
	definitions, err := c.session.listTools(ctx, up)
	c.Tools, c.Warnings = readTools(definitions)
	return err
}
