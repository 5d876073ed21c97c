package main

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/test/harness"
)

// loadDisconnects has a few clients leave in the middle of allowed calls, whatever the cycle's fault. They close only
// their sending half, and wait for the replica to close the other. No ticket is therefore opened after the cycle.
func (w *peers) loadDisconnects(ctx context.Context, cycle int) {
	w.disconnect(ctx, fmt.Sprint("left-", cycle), 12, func(conn *net.TCPConn) {
		conn.CloseWrite()
		conn.SetReadDeadline(time.Now().Add(time.Minute))
		io.Copy(io.Discard, conn)
	})
}

// disconnect sends allowed calls through /proxy for about a second, and calls leave at a random moment of each: from
// before its ticket is committed until after its response.
func (w *peers) disconnect(ctx context.Context, name string, clients int, leave func(*net.TCPConn)) {
	var all sync.WaitGroup
	defer all.Wait()
	for n := range clients {
		s := &submission{Method: http.MethodGet, Path: fmt.Sprintf("/billing/%s/%s-%d", []string{"ok", "ok", "slow"}[n%3], name, n)}
		w.mu.Lock()
		w.submissions = append(w.submissions, s)
		w.mu.Unlock()
		all.Go(func() {
			time.Sleep(rand.N(time.Second))
			conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", w.replicas[n%len(w.replicas)].Addr)
			if err != nil {
				return // the replica is down
			}
			defer conn.Close()
			fmt.Fprintf(conn, "GET /proxy%s HTTP/1.1\r\nHost: countersign\r\nAuthorization: Bearer %s\r\n\r\n", s.Path, w.key)
			time.Sleep(rand.N(100 * time.Microsecond << rand.N(11)))
			leave(conn.(*net.TCPConn))
		})
	}
}

// disconnectOnly resets the connections of many clients, and injects no other fault. All their calls must succeed.
func disconnectOnly(ctx context.Context, c *campaign) error {
	name := fmt.Sprint("reset-", c.done)
	c.peers.disconnect(ctx, name, 150, func(conn *net.TCPConn) { conn.SetLinger(0) })
	conn, err := pgx.Connect(ctx, c.postgres.owner())
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	var others []string
	err = harness.Until(ctx, func() (ended bool, err error) {
		err = conn.QueryRow(ctx, `SELECT count(*) > 0 AND count(*) = count(t.finished_at), array_agg(t.id || ' ' || t.state) FILTER (WHERE t.state <> 'succeeded')
			FROM tickets t JOIN calls c ON c.ticket_id = t.id WHERE c.path LIKE $1`, "%/"+name+"-%").Scan(&ended, &others)
		return ended, err
	})
	if err == nil && len(others) > 0 {
		err = fmt.Errorf("calls did not succeed, although only their clients left: %q", others)
	}
	return err
}
