package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"time"
)

// connPool has the connections of one caller, and opens another when all are busy. The load shares its processors
// with the service, and an http.Client needs more CPU time for a request than the service needs to refuse it.
type connPool struct {
	mu   sync.Mutex
	idle map[string][]*pooledConn // by address
}

type pooledConn struct {
	net.Conn
	from *bufio.Reader
}

// submit sends a submit and reads the whole response.
func (p *connPool) submit(ctx context.Context, addr, key, name, body string) (*http.Response, []byte, error) {
	w, err := p.take(ctx, addr)
	if err != nil {
		return nil, nil, err
	}
	resp, text, err := w.submit(key, name, body)
	if err != nil || resp.Close {
		_ = w.Close()
		return resp, text, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.idle == nil {
		p.idle = make(map[string][]*pooledConn)
	}
	p.idle[addr] = append(p.idle[addr], w)
	return resp, text, nil
}

func (w *pooledConn) submit(key, name, body string) (*http.Response, []byte, error) {
	_ = w.SetDeadline(time.Now().Add(responseTimeout))
	if _, err := fmt.Fprintf(w, "POST /v1/tickets HTTP/1.1\r\nHost: countersign\r\nAuthorization: Bearer %s\r\nIdempotency-Key: %s\r\n"+
		"Content-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", key, name, len(body), body); err != nil {
		return nil, nil, err
	}
	resp, err := http.ReadResponse(w.from, nil)
	if err != nil {
		return nil, nil, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return resp, text, err
}

func (p *connPool) take(ctx context.Context, addr string) (*pooledConn, error) {
	p.mu.Lock()
	if idle := p.idle[addr]; len(idle) > 0 {
		defer p.mu.Unlock()
		p.idle[addr] = idle[:len(idle)-1]
		return idle[len(idle)-1], nil
	}
	p.mu.Unlock()
	conn, err := (&net.Dialer{Timeout: responseTimeout}).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	return &pooledConn{conn, bufio.NewReader(conn)}, nil
}

// close closes the connections. No request may be running.
func (p *connPool) close() {
	for _, idle := range p.idle {
		for _, w := range idle {
			_ = w.Close()
		}
	}
}
