package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// patience bounds each wait for the service.
const patience = time.Minute

// conn is a minimal HTTP client on one connection, so that the load takes little CPU time from the service.
type conn struct {
	net.Conn
	r   *bufio.Reader
	buf []byte
}

// connections calls do for n new connections at once, and returns the first error by index.
func (s *side) connections(ctx context.Context, n int, do func(c *conn, i int) error) error {
	var all sync.WaitGroup
	errs := make([]error, n)
	for i := range n {
		all.Go(func() {
			c, err := (&net.Dialer{}).DialContext(ctx, "tcp", s.service.Addr)
			if errs[i] = err; err == nil {
				defer c.Close()
				c.SetDeadline(time.Now().Add(5 * patience))
				errs[i] = do(&conn{Conn: c, r: bufio.NewReader(c)}, i)
			}
		})
	}
	all.Wait()
	return cmp.Or(errs...)
}

// request returns the text of a request. Each of headers ends in CRLF.
func (s *side) request(method, path, key, headers, body string) string {
	if body != "" {
		headers += fmt.Sprintf("Content-Type: application/json\r\nContent-Length: %d\r\n", len(body))
	}
	return fmt.Sprintf("%s %s HTTP/1.1\r\nHost: %s\r\nAuthorization: Bearer %s\r\n%s\r\n%s", method, path, s.service.Addr, key, headers, body)
}

// submitRequest returns a submit of about 1 kB that needs two approvals. Each has its own path, because calls to one path
// are sent one after another.
func (s *side) submitRequest(idempotencyKey string) string {
	body := fmt.Sprintf(`{"upstream":"billing","method":"DELETE","path":"/customers/%s","headers":{"Accept":"application/json"},`+
		`"body":{"reason":"%s"},"justification":"customer asked for erasure, case 991","callback":{"url":"%s/hook"},"metadata":{"case":"991"}}`,
		idempotencyKey, strings.Repeat("x", 600), s.peers.receiver.URL)
	return s.request(http.MethodPost, "/v1/tickets", s.key, "Idempotency-Key: "+idempotencyKey+"\r\n", body)
}

// roundTrip sends a request and returns the status and the body. The body is valid until the next request.
func (c *conn) roundTrip(request string) (status int, body []byte, err error) {
	c.buf = append(c.buf[:0], request...)
	if _, err := c.Write(c.buf); err != nil {
		return 0, nil, err
	}
	length := -1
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
	if length < 0 {
		if body, err = io.ReadAll(httputil.NewChunkedReader(c.r)); err == nil {
			_, err = c.r.ReadSlice('\n') // the end of the empty trailer
		}
		return status, body, err
	}
	c.buf = slices.Grow(c.buf[:0], length)[:length]
	_, err = io.ReadFull(c.r, c.buf)
	return status, c.buf, err
}

// opened is the response to a submit.
type opened struct {
	ID     string `json:"id"`
	Digest string `json:"digest"`
}

// open sends a submit and requires 202.
func (c *conn) open(request string) (t opened, err error) {
	status, body, err := c.roundTrip(request)
	if err != nil {
		return t, err
	}
	if status != http.StatusAccepted {
		return t, fmt.Errorf("a submit got status %d: %s", status, body)
	}
	return t, json.Unmarshal(body, &t)
}
