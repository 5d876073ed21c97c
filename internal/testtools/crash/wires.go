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

// wires are the connections of one caller: one more whenever all are busy. The load shares its processors with what it measures, and
// an http.Client takes more of them for a request than the service does to refuse it.
type wires struct {
	mu   sync.Mutex
	idle map[string][]*wire // by address
}

type wire struct {
	net.Conn
	from *bufio.Reader
}

// submit sends one, and reads the whole answer.
func (ws *wires) submit(ctx context.Context, addr, key, name, body string) (*http.Response, []byte, error) {
	w, err := ws.take(ctx, addr)
	if err != nil {
		return nil, nil, err
	}
	resp, text, err := w.submit(key, name, body)
	if err != nil || resp.Close {
		_ = w.Close()
		return resp, text, err
	}
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.idle == nil {
		ws.idle = make(map[string][]*wire)
	}
	ws.idle[addr] = append(ws.idle[addr], w)
	return resp, text, nil
}

func (w *wire) submit(key, name, body string) (*http.Response, []byte, error) {
	_ = w.SetDeadline(time.Now().Add(answerWithin))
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

func (ws *wires) take(ctx context.Context, addr string) (*wire, error) {
	ws.mu.Lock()
	if idle := ws.idle[addr]; len(idle) > 0 {
		defer ws.mu.Unlock()
		ws.idle[addr] = idle[:len(idle)-1]
		return idle[len(idle)-1], nil
	}
	ws.mu.Unlock()
	conn, err := (&net.Dialer{Timeout: answerWithin}).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	return &wire{conn, bufio.NewReader(conn)}, nil
}

// close is for when nothing is under way.
func (ws *wires) close() {
	for _, idle := range ws.idle {
		for _, w := range idle {
			_ = w.Close()
		}
	}
}
