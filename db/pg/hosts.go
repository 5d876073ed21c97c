package pg

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"countersign/internal/deadline"
)

// cancelTimeout bounds a request to cancel a statement.
const cancelTimeout = 2 * time.Second

// server is one address of a host in a connection string.
type server struct {
	host, ip string
	port     uint16
}

// lastResponded maps a list of hosts to the server that responded last. All pools of the process share it.
var lastResponded sync.Map

// tryRespondingHostFirst makes one connection start with the server that responded last. pgx tries hosts in order, so a
// frozen first host would cost every connection its whole timeout.
//
// It needs target_session_attrs. Without that setting, the order of the hosts is all that selects the primary.
func tryRespondingHostFirst(c *pgx.ConnConfig) {
	validate, lookup := c.ValidateConnect, c.LookupFunc
	if validate == nil {
		return
	}
	hosts := append([]*pgconn.FallbackConfig{{Host: c.Host, Port: c.Port, TLSConfig: c.TLSConfig}}, c.Fallbacks...)
	var key string
	for _, h := range hosts {
		key += fmt.Sprintf("%s:%d,", h.Host, h.Port)
	}
	stored, _ := lastResponded.Load(key)
	first, _ := stored.(server)
	hosts = moveToFront(hosts, func(h *pgconn.FallbackConfig) bool { return h.Host == first.host && h.Port == first.port })
	c.Host, c.Port, c.TLSConfig, c.Fallbacks = hosts[0].Host, hosts[0].Port, hosts[0].TLSConfig, hosts[1:]

	hostOf := make(map[string]string) // by IP address
	c.LookupFunc = func(ctx context.Context, host string) ([]string, error) {
		ips, err := lookup(ctx, host)
		for _, ip := range ips {
			hostOf[ip] = host
		}
		return moveToFront(ips, func(ip string) bool { return ip == first.ip }), err
	}
	// A standby counts as responding: it refuses quickly, and it may be the next primary.
	c.ValidateConnect = func(ctx context.Context, conn *pgconn.PgConn) error {
		ip, port, _ := net.SplitHostPort(conn.Conn().RemoteAddr().String()) // a Unix socket has neither
		if number, err := strconv.ParseUint(port, 10, 16); err == nil {
			lastResponded.Store(key, server{host: hostOf[ip], ip: ip, port: uint16(number)})
		}
		return validate(ctx, conn)
	}
}

// moveToFront returns the elements that match, followed by the others.
func moveToFront[T any](all []T, matches func(T) bool) []T {
	front := slices.DeleteFunc(slices.Clone(all), func(e T) bool { return !matches(e) })
	return append(front, slices.DeleteFunc(slices.Clone(all), matches)...)
}

// limitCancelRequests shortens the cancel request that pgx sends when one connection breaks. A frozen server never
// responds to it, and the connection would keep its place in the pool for 15 s.
func limitCancelRequests(c *pgx.ConnConfig) {
	var connected atomic.Bool // any later dial is a cancel request
	dial, afterConnect := c.DialFunc, c.AfterConnect
	c.AfterConnect = func(ctx context.Context, conn *pgconn.PgConn) error {
		connected.Store(true)
		if afterConnect == nil {
			return nil
		}
		return afterConnect(ctx, conn)
	}
	c.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if !connected.Load() {
			return dial(ctx, network, addr)
		}
		ctx, cancel := context.WithTimeout(ctx, deadline.Of(cancelTimeout))
		defer cancel()
		conn, err := dial(ctx, network, addr)
		if err == nil {
			deadline, _ := ctx.Deadline()
			_ = conn.SetDeadline(deadline) // it fails only if the connection is closed
		}
		return conn, err
	}
}
